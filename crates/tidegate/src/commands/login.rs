//! `tidegate login`, `token` and `logout`: short-lived tokens of the company's identity provider, in place of an API key.
//!
//! The gateway only says where to sign in. Tokens come from the identity provider, and the refresh token goes nowhere else.

mod callback;
mod oauth;
mod session;
mod store;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use clap::{Args, ValueHint};
use tidegate_identity::{Authorization, Pkce};

use crate::output::{Output, moment};
use callback::Callback;
use oauth::{Client, Login, Reply};
use session::{Session, Tokens};
use store::{Sessions, Store};

/// `tidegate login`.
#[derive(Debug, Args)]
#[command(after_help = "\
Prints an address to open in a browser on any device, and waits until you have signed in there.
If the client has a secret that the gateway does not publish, put it into TIDEGATE_CLIENT_SECRET.

Example:
  tidegate login https://llm.example.org")]
pub(crate) struct LoginArgs {
    /// URL of the gateway.
    #[arg(value_name = "GATEWAY", value_hint = ValueHint::Url)]
    gateway: String,
    /// Name of the identity provider, if the gateway has several.
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// PEM file of additional CAs for the gateway and the identity provider. `tidegate token` uses it too.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    ca: Option<PathBuf>,
    /// Sign in with a browser on this machine instead of a device code. The default if the identity provider has no device flow.
    #[arg(long)]
    browser: bool,
    /// The port of the redirect URI `http://127.0.0.1:PORT/callback`. Default: any free port.
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    redirect_port: u16,
}

/// `tidegate token` and `tidegate logout`.
#[derive(Debug, Args)]
pub(crate) struct SessionArgs {
    /// URL of the gateway. Default: the only one that you are signed in to.
    #[arg(value_name = "GATEWAY", value_hint = ValueHint::Url)]
    gateway: Option<String>,
}

pub(super) fn login(args: &LoginArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let gateway = oauth::gateway_url(&args.gateway)?;
    let store = Store::of_user()?;
    let ca = args.ca.as_deref().map(std::path::absolute).transpose().context("find the file of `--ca`")?;
    let client = Client::new(ca.as_deref())?;
    let mut login = choose(client.logins(&gateway)?, args.issuer.as_deref())?;
    login.client_secret = std::env::var("TIDEGATE_CLIENT_SECRET").ok().filter(|secret| !secret.is_empty()).or(login.client_secret);
    let endpoints = client.discover(&login.issuer)?;
    let mut session = Session::new(login, endpoints, ca);
    let show = |output: &mut Output, address: &str| {
        output.note(format_args!(
            "To sign in to {gateway} with your account at {}, open

  {address}
",
            session.login.issuer
        ));
    };
    let tokens = if args.browser || session.endpoints.device_authorization_endpoint.is_none() {
        in_browser(&client, &session, args.redirect_port, |address| show(output, address))?
    } else {
        let device = client.authorize_device(&session.login, &session.endpoints, Pkce::new(random()?))?;
        show(output, device.verification_uri_complete.as_ref().unwrap_or(&device.verification_uri));
        output.note(format_args!("and confirm the code {}", device.user_code));
        client.wait_for_tokens(&session.login, &session.endpoints, &device)?
    };
    session.accept(tokens, now())?;
    if let Some(reason) = client.rejection(&gateway, &session.token)? {
        bail!("{gateway} does not accept your token: {reason}");
    }
    if session.refresh_token.is_none() {
        let until = moment(session.expires_at);
        output.note(format_args!("The identity provider gave no refresh token, so you must sign in again at {until}."));
    }
    let _lock = store.lock()?;
    let mut sessions = store.read().unwrap_or_else(|error| {
        output.note(format_args!("warning: earlier sign-ins are lost: {}", error.root_cause()));
        Sessions::new()
    });
    sessions.insert(gateway.clone(), session);
    store.write(&sessions)?;
    output.line(format_args!("Signed in to {gateway}. `tidegate token` prints a token for it."));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn token(args: &SessionArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let store = Store::of_user()?;
    let (gateway, seen) = take(&mut store.read()?, args.gateway.as_deref())?;
    let token = current_token(&store, &gateway, &seen, output)?;
    output.line(token);
    Ok(ExitCode::SUCCESS)
}

/// A sign-in, for the commands that call the client API.
pub(super) struct SignedIn {
    pub(super) gateway: String,
    pub(super) ca: Option<PathBuf>,
    pub(super) token: String,
}

/// The sign-in to the gateway at `url`, or without one the only sign-in. `None` if there is none.
pub(super) fn signed_in(url: Option<&str>, output: &mut Output) -> anyhow::Result<Option<SignedIn>> {
    let Ok(store) = Store::of_user() else { return Ok(None) };
    let mut sessions = store.read()?;
    let is_known = |url| oauth::gateway_url(url).is_ok_and(|gateway| sessions.contains_key(&gateway));
    if sessions.is_empty() || url.is_some_and(|url| !is_known(url)) {
        return Ok(None);
    }
    let (gateway, seen) = take(&mut sessions, url).context("choose the gateway with `--url`")?;
    let token = current_token(&store, &gateway, &seen, output)?;
    Ok(Some(SignedIn { gateway, ca: seen.ca, token }))
}

fn current_token(store: &Store, gateway: &str, seen: &Session, output: &mut Output) -> anyhow::Result<String> {
    if now() < seen.refresh_at { Ok(seen.token.clone()) } else { refreshed(store, gateway, seen, output) }
}

pub(super) fn logout(args: &SessionArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let store = Store::of_user()?;
    let lock = store.lock()?;
    let mut sessions = store.read()?;
    if sessions.is_empty() {
        output.line("You are not signed in.");
        return Ok(ExitCode::SUCCESS);
    }
    let (gateway, session) = take(&mut sessions, args.gateway.as_deref())?;
    store.write(&sessions)?;
    drop(lock);
    if let Err(error) = Client::new(session.ca.as_deref()).and_then(|client| client.revoke(&session)) {
        output.note(format_args!("warning: the refresh token was deleted here, but not revoked: {error:#}"));
    }
    output.line(format_args!("Signed out of {gateway}. Copies of the last token work until {}.", moment(session.expires_at)));
    Ok(ExitCode::SUCCESS)
}

/// The authorization code flow. `show` gets the address to open.
fn in_browser(client: &Client, session: &Session, port: u16, show: impl FnOnce(&str)) -> anyhow::Result<Tokens> {
    let callback = Callback::listen(port)?;
    let flow = Authorization::new([random()?, random()?, random()?]);
    show(&Client::authorization_url(&session.login, &session.endpoints, &flow, &callback.uri)?);
    client.exchange(session, &flow, &callback.uri, &callback.code(&flow.state)?)
}

/// Many identity providers end the session when a refresh token is used twice, so one process refreshes and the others take its result.
fn refreshed(store: &Store, gateway: &str, seen: &Session, output: &mut Output) -> anyhow::Result<String> {
    let _lock = store.lock()?;
    let mut sessions = store.read()?;
    let (_, mut session) = take(&mut sessions, Some(gateway))?;
    if session.token != seen.token && now() < session.expires_at {
        return Ok(session.token);
    }
    let reply = Client::new(session.ca.as_deref()).and_then(|client| client.refresh(&session));
    let problem = match reply {
        Ok(Some(Reply::Granted(tokens))) => {
            let accepted = session.accept(tokens, now());
            // Also without a usable token: the old refresh token may be spent.
            sessions.insert(gateway.to_owned(), session.clone());
            store.write(&sessions)?;
            accepted.err()
        }
        Ok(Some(Reply::Rejected(rejection))) if rejection.error == "invalid_grant" => {
            store.write(&sessions)?;
            bail!("your session at {} has ended ({rejection}): run `tidegate login {gateway}`", session.login.issuer);
        }
        Ok(Some(Reply::Rejected(rejection))) => Some(anyhow::Error::msg(rejection)),
        Ok(None) => Some(anyhow::anyhow!("there is no refresh token")),
        Err(error) => Some(error),
    };
    match problem {
        Some(error) if now() >= session.expires_at => {
            bail!("the token has expired and cannot be refreshed: {error:#}. Try again, or run `tidegate login {gateway}`")
        }
        Some(error) => {
            output.note(format_args!("warning: the token expires at {} and was not refreshed: {error:#}", moment(session.expires_at)))
        }
        None => {}
    }
    Ok(session.token)
}

/// Takes the session of this gateway out, or the only one.
fn take(sessions: &mut Sessions, gateway: Option<&str>) -> anyhow::Result<(String, Session)> {
    let Some(gateway) = gateway else {
        if sessions.len() > 1 {
            bail!("you are signed in to several gateways; name one of {}", sessions.keys().cloned().collect::<Vec<_>>().join(", "));
        }
        return sessions.pop_first().context("you are not signed in: run `tidegate login GATEWAY_URL`");
    };
    let gateway = oauth::gateway_url(gateway)?;
    sessions.remove_entry(&gateway).with_context(|| format!("you are not signed in: run `tidegate login {gateway}`"))
}

fn choose(mut logins: Vec<Login>, name: Option<&str>) -> anyhow::Result<Login> {
    let names = logins.iter().map(|login| login.name.as_str()).collect::<Vec<_>>().join(", ");
    logins.retain(|login| name.is_none_or(|name| login.name == name));
    logins
        .pop()
        .filter(|_| logins.is_empty())
        .with_context(|| format!("choose the identity provider with `--issuer`: the gateway has {names}"))
}

fn random() -> anyhow::Result<[u8; 32]> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).context("get randomness from the system")?;
    Ok(bytes)
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs()
}
