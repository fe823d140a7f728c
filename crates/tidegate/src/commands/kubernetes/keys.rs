//! `tidegate kubernetes keys`: callers' keys that are declared by name, each in a Secret of its own.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, ValueHint};
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Cluster;
use super::api::{ApiServer, CALL, Content};
use crate::admin_client::{AdminClient, ControlPlane, Reason};
use crate::output::Output;

/// `tidegate kubernetes keys`.
#[derive(Debug, Args)]
#[command(after_help = "\
A JSON file maps names of keys to what `POST /admin/v1/keys` takes: `organisation`, `workspace`, `policy`. A key whose Secret exists is
left alone; to make another one, revoke it and delete the Secret.

Example:
  echo '{\"search\": {\"workspace\": \"search\"}}' > keys.json
  tidegate kubernetes keys -f keys.json --namespace llm --control https://control.example.org:7203 --identity certs/admin")]
pub(crate) struct KeysArgs {
    /// The keys.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    #[command(flatten)]
    cluster: Cluster,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

/// A key as it is declared.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct KeySpec {
    organisation: String,
    workspace: String,
    policy: Option<Value>,
}

pub(super) fn run(args: &KeysArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let text = std::fs::read_to_string(&args.file).with_context(|| format!("read {}", args.file.display()))?;
    let keys: BTreeMap<String, Option<KeySpec>> =
        serde_json::from_str(&text).with_context(|| format!("{} is not a file of keys", args.file.display()))?;
    let (server, control) = (ApiServer::of(&args.cluster, CALL)?, AdminClient::new(&args.plane)?);
    for (name, declared) in keys {
        let secret = format!("{}-key-{name}", args.cluster.name);
        if server.secret(&secret)?.is_some() {
            continue;
        }
        let KeySpec { organisation, workspace, policy } = declared.unwrap_or_default();
        let reason = args.reason.or(format!("tidegate kubernetes keys: {name}"));
        let body = json!({ "name": name, "organisation": organisation, "workspace": workspace, "policy": policy, "reason": reason });
        let answer = control.send_json(Method::POST, "/keys", &body)?;
        let key = answer["key"].as_str().context("the answer holds no key")?;
        let content =
            Content::from([("key".to_owned(), key.to_owned()), ("id".to_owned(), answer["id"].as_str().unwrap_or_default().to_owned())]);
        server.put(&secret, None, &content)?;
        output.line(format_args!("{secret}  key {}", answer["id"].as_str().unwrap_or_default()));
    }
    Ok(ExitCode::SUCCESS)
}
