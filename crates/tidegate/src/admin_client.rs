//! How commands talk to the admin API of a control node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::{Args, ValueHint};
use http::{Method, Request, header};
use prometheus::Registry;
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;
use tidegate_runtime::Clock;
use tidegate_runtime::http_client::{Limits, Transport};
use tidegate_runtime::mesh::{Dial, Expect, Identity, IdentityFiles, MeshMetrics, MtlsDialer, MtlsOptions, PlainDialer, Role};

use crate::blocking_client::{BlockingClient, is_connect_error};

/// Where the control node is, and who calls.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Control plane")]
pub(crate) struct ControlPlane {
    /// Admin API URL of any control node. `https` requires `--identity`.
    #[arg(long = "control", value_name = "URL", default_value = DEFAULT_CONTROL, env = "TIDEGATE_CONTROL", value_hint = ValueHint::Url)]
    pub(crate) url: String,
    /// Directory with an admin client certificate for mTLS: `tls.crt`, `tls.key` and `ca.crt`.
    #[arg(long, value_name = "DIR", env = "TIDEGATE_IDENTITY", value_hint = ValueHint::DirPath)]
    pub(crate) identity: Option<PathBuf>,
    /// Bearer token. Prefer the environment variable to the flag.
    #[arg(long, value_name = "TOKEN", env = "TIDEGATE_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<SecretString>,
    /// Print the response as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Seconds to retry while the control node is unreachable or there is no leader. The default covers a leader change and one connection timeout.
    /// Scripts that start together with the mesh need more.
    #[arg(long, alias = "patience", value_name = "SECONDS", default_value_t = 10, env = timeout_variable())]
    pub(crate) timeout: u64,
}

/// The environment variable of `--timeout`. Its former name still works when the current one is not set.
fn timeout_variable() -> &'static str {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    if is_set("TIDEGATE_PATIENCE") && !is_set("TIDEGATE_TIMEOUT") { "TIDEGATE_PATIENCE" } else { "TIDEGATE_TIMEOUT" }
}

/// Why something is changed; lands in the audit log.
#[derive(Debug, Clone, Args)]
pub(crate) struct Reason {
    /// Reason to record in the audit log. Default: the command itself.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
}

impl Reason {
    /// The reason that was given, or else the command.
    pub(crate) fn or(&self, command: impl Into<String>) -> String {
        self.reason.clone().unwrap_or_else(|| command.into())
    }
}

/// A control node on this machine.
pub(crate) const DEFAULT_CONTROL: &str = "http://127.0.0.1:7203";
/// The operations port of an edge on this machine.
pub(crate) const LOCAL_EDGE: &str = "http://127.0.0.1:9090";
/// A joining node may have to catch up before it responds. The size allows for a backup of a million keys.
const LIMITS: Limits = Limits { timeout: Duration::from_secs(90), max_response_bytes: 1 << 30 };
/// Wait between two tries.
const AGAIN: Duration = Duration::from_millis(500);
/// Path that every route of the admin API begins with.
const PREFIX: &str = "/admin/v1";

/// Calls one control node.
pub(crate) struct AdminClient {
    client: BlockingClient,
    url: String,
    token: Option<SecretString>,
    /// How long to retry while the node is unreachable or there is no leader.
    retry_for: Duration,
}

/// The control node did nothing; the same request may succeed later.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct NotYet(String);

impl AdminClient {
    pub(crate) fn new(plane: &ControlPlane) -> anyhow::Result<AdminClient> {
        let (scheme, rest) =
            plane.url.split_once("://").with_context(|| format!("`{}` is no address: write `http://HOST:PORT`", plane.url))?;
        let address = rest.trim_end_matches('/').to_owned();
        if address.is_empty() || address.contains('/') || address.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
            bail!("`{}` is not the admin address of a control node: write `http://127.0.0.1:7203`", plane.url);
        }
        let dial: Arc<dyn Dial> = match (scheme, &plane.identity) {
            ("https", Some(folder)) => {
                let identity = Identity::load(IdentityFiles::in_dir(folder), Identity::DEFAULT_OVERLAP, Clock::start().unix_seconds())
                    .with_context(|| format!("load the identity in {}", folder.display()))?;
                let metrics = MeshMetrics::register(&Registry::new()).context("count connections")?;
                Arc::new(MtlsDialer::new(identity, metrics, MtlsOptions::default()))
            }
            ("https", None) => bail!("`https` needs `--identity DIR`: a certificate of role admin (`tidegate certs dev` makes one)"),
            ("http", _) => Arc::new(PlainDialer::default()),
            (other, _) => bail!("`{other}` is no scheme of the admin API: use `http` or `https`"),
        };
        let transport = Transport::Mesh(dial, Expect::role(Role::Control));
        Ok(AdminClient {
            client: BlockingClient::with_transport(&format!("{scheme}://{address}{PREFIX}"), transport, LIMITS)?,
            url: plane.url.clone(),
            token: plane.token.clone(),
            retry_for: Duration::from_secs(plane.timeout),
        })
    }

    /// For the read routes, which a standalone edge serves too. If no control node is named and none runs on this machine, it calls the local edge.
    pub(crate) fn for_reads(plane: &ControlPlane) -> anyhow::Result<AdminClient> {
        let is_absent = |url: &str| {
            let client = Self::new(&ControlPlane { url: url.to_owned(), timeout: 0, ..plane.clone() });
            client.and_then(|client| client.get("/models")).is_err_and(|error| is_connect_error(&error))
        };
        let is_standalone = plane.url == DEFAULT_CONTROL && is_absent(DEFAULT_CONTROL) && !is_absent(LOCAL_EDGE);
        Self::new(&ControlPlane { url: if is_standalone { LOCAL_EDGE.to_owned() } else { plane.url.clone() }, ..plane.clone() })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Reads JSON.
    pub(crate) fn get(&self, path: &str) -> anyhow::Result<Value> {
        parse(&self.send(Method::GET, path, Bytes::new())?)
    }

    /// Reads a file.
    pub(crate) fn download(&self, path: &str) -> anyhow::Result<Bytes> {
        self.send(Method::GET, path, Bytes::new())
    }

    /// Sends JSON.
    pub(crate) fn send_json(&self, method: Method, path: &str, body: &Value) -> anyhow::Result<Value> {
        parse(&self.send(method, path, body.to_string().into())?)
    }

    /// Sends a body of any kind.
    pub(crate) fn send(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Bytes> {
        let since = Instant::now();
        loop {
            match self.exchange(method.clone(), path, body.clone()) {
                Err(error) if is_unavailable(&error) && since.elapsed() < self.retry_for => std::thread::sleep(AGAIN),
                outcome => return outcome,
            }
        }
    }

    fn exchange(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Bytes> {
        let mut request = Request::builder().method(method);
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.expose_secret()));
        }
        let response = match self.client.send(request, path, body) {
            Err(error) if is_connect_error(&error) => {
                let hint = format!("reach the control node at {}: does it run, and is this its admin address?", self.url);
                return Err(error.context(NotYet(hint)));
            }
            other => other?,
        };
        let (status, body) = (response.status(), response.into_body());
        if status.is_success() {
            return Ok(body);
        }
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let error = &answer["error"];
        let mut message = error["message"].as_str().map_or_else(|| format!("the control node returned {status}"), str::to_owned);
        let problems = error["problems"].as_array().map(Vec::as_slice).unwrap_or_default();
        if problems.len() > 1 {
            for problem in problems {
                message.push_str(&format!("\n  {}", problem_line(problem)));
            }
        }
        // These codes say that the control node did nothing.
        if matches!(error["code"].as_str(), Some("no_leader" | "not_running")) {
            return Err(NotYet(message).into());
        }
        bail!("{message}")
    }
}

/// Whether the control node did nothing because it is unreachable or has no leader.
pub(crate) fn is_unavailable(error: &anyhow::Error) -> bool {
    error.is::<NotYet>()
}

fn problem_line(problem: &Value) -> String {
    let text = |key: &str| problem[key].as_str().unwrap_or_default();
    let mut line = format!("{} `{}`", text("kind"), text("name"));
    if !text("path").is_empty() {
        line.push_str(&format!(": {}", text("path")));
    }
    line.push_str(&format!(": {}", text("message")));
    for help in problem["help"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        line.push_str(&format!("; {help}"));
    }
    line
}

/// Percent-encodes a value for a query or a path.
pub(crate) fn encode(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => out.push(char::from(byte)),
            other => out.push_str(&format!("%{other:02X}")),
        }
    }
    out
}

fn parse(body: &[u8]) -> anyhow::Result<Value> {
    serde_json::from_slice(body).context("the response is not JSON: is this the admin address of a control node?")
}
