//! `tidegate login`, `token` and `logout`: short-lived tokens of the company's identity provider, in place of an API key.
//!
//! The gateway only says where to sign in. Tokens come from the identity provider, and the refresh token goes nowhere else.

mod oauth;
mod session;
mod store;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use clap::{Args, ValueHint};

use crate::output::{Output, moment};
use oauth::{Client, Login, Reply};
use session::Session;
use store::{Sessions, Store};

/// `tidegate login`.
#[derive(Debug, Args)]
#[command(after_help = "\
Prints an address to open in a browser on any device, and waits until you have signed in there.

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
}

/// `tidegate token` and `tidegate logout`.
#[derive(Debug, Args)]
pub(crate) struct SessionArgs {
    /// URL of the gateway. Default: the only one that you are signed in to.
    #[arg(value_name = "GATEWAY", value_hint = ValueHint::Url)]
    gateway: Option<String>,
}

pub(super) fn login(args: &LoginArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let (gateway, store) = (oauth::gateway_url(&args.gateway)?, Store::of_user()?);
    let ca = args.ca.as_deref().map(std::path::absolute).transpose().context("find the file of `--ca`")?;
    let client = Client::new(ca.as_deref())?;
    let login = choose(client.logins(&gateway)?, args.issuer.as_deref())?;
    let endpoints = client.discover(&login.issuer)?;
    let device = client.authorize_device(&login, &endpoints)?;
    output.note(format_args!("To sign in to {gateway} with your account at {}, open", login.issuer));
    output.note(format_args!("\n  {}\n", device.verification_uri_complete.as_ref().unwrap_or(&device.verification_uri)));
    output.note(format_args!("and confirm the code {}", device.user_code));

    let tokens = client.wait_for_tokens(&login, &endpoints, &device)?;
    let mut session = Session::new(login, endpoints, ca);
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
    let token = if now() < seen.refresh_at { seen.token } else { refreshed(&store, &gateway, &seen, output)? };
    output.line(token);
    Ok(ExitCode::SUCCESS)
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
        Ok(Some(Reply::Refused(refusal))) if refusal.error == "invalid_grant" => {
            store.write(&sessions)?;
            bail!("your session at {} has ended ({refusal}): run `tidegate login {gateway}`", session.login.issuer);
        }
        Ok(Some(Reply::Refused(refusal))) => Some(anyhow::Error::msg(refusal)),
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

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs()
}
