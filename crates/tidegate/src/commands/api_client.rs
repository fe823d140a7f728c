//! Calls the client API of a gateway, with an API key or the token of `tidegate login`.

use std::path::PathBuf;

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::{Args, ValueHint};
use http::{Method, Request, StatusCode, header};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidegate_admin::api::Received;
use tidegate_runtime::http_client::{ClientLimits, Transport};

use super::login;
use crate::admin_client::{LocalGateway, parse};
use crate::blocking_client::BlockingClient;
use crate::output::Output;

/// Which gateway to call, and as whom.
#[derive(Debug, Args)]
pub(crate) struct ApiArgs {
    /// Address of the API. Default: that of the gateway on this machine, else the one that you are signed in to, else `http://127.0.0.1:8080/v1`.
    #[arg(long, env = "TIDEGATE_URL", value_hint = ValueHint::Url)]
    url: Option<String>,
    #[command(flatten)]
    local: LocalGateway,
    /// API key. Prefer the environment variable to the flag. Default: the token of `tidegate login`.
    #[arg(long, env = "TIDEGATE_KEY", hide_env_values = true, value_name = "KEY")]
    key: Option<SecretString>,
    /// PEM file of CAs to trust. Default: the system's CAs.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    ca: Option<PathBuf>,
}

pub(super) struct ApiClient {
    client: BlockingClient,
    pub(super) url: String,
    credential: Option<SecretString>,
}

#[derive(Deserialize)]
struct Failed {
    error: Option<Failure>,
}

#[derive(Deserialize)]
struct Failure {
    message: String,
}

impl ApiClient {
    /// A token goes only to the gateway that it was issued for.
    pub(super) fn new(args: &ApiArgs, limits: ClientLimits, output: &mut Output) -> anyhow::Result<Self> {
        let url = match &args.url {
            // As `tidegate login` takes it.
            Some(url) if url.parse::<http::Uri>().is_ok_and(|uri| uri.path() == "/") => Some(format!("{}/v1", url.trim_end_matches('/'))),
            Some(url) => Some(url.clone()),
            None => args.local.find(LOCAL_API)?.map(|server| server.addresses.api + "/v1"),
        };
        if args.key.is_none()
            && let Some(signed_in) = login::signed_in(url.as_deref(), output)?
        {
            let url = format!("{}/v1", signed_in.gateway);
            let client = match &args.ca {
                Some(ca) => BlockingClient::new(&url, Some(ca), limits)?,
                None => {
                    let transport = Transport::external(signed_in.ca.as_deref()).context("load the trusted CAs")?;
                    BlockingClient::with_transport(&url, transport, limits)?
                }
            };
            return Ok(Self { client, url, credential: Some(signed_in.token.into()) });
        }
        let url = url.unwrap_or_else(|| format!("{LOCAL_API}/v1"));
        Ok(Self { client: BlockingClient::new(&url, args.ca.as_deref(), limits)?, url, credential: args.key.clone() })
    }

    /// The error of a response that is no success has the gateway's message.
    pub(super) fn send<T: DeserializeOwned>(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Received<T>> {
        let mut request = Request::builder().method(method).header(header::CONTENT_TYPE, "application/json");
        if let Some(credential) = &self.credential {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", credential.expose_secret().trim()));
        }
        let response = self.client.send(request, path, body)?;
        let status = response.status();
        let not_the_api = || format!("{} is no API for models: {status}", self.url);
        if status.is_success() {
            return parse(response.body()).with_context(not_the_api);
        }
        let failed = parse::<Failed>(response.body()).with_context(not_the_api)?.body;
        if status == StatusCode::UNAUTHORIZED && self.credential.is_none() {
            bail!(
                "{status}: the gateway needs an API key. Set TIDEGATE_KEY to one, which `tidegate keys create` makes, or run `tidegate login`"
            );
        }
        bail!("{status}: {}", failed.error.as_ref().map_or("no reason was given", |error| &error.message))
    }
}

const LOCAL_API: &str = "http://127.0.0.1:8080";
