//! `tidegate kubernetes keys`: API keys that are configured by name, each stored in its own Secret.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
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
The JSON file maps key names to bodies of `POST /admin/v1/keys`: `organisation`, `workspace`, `policy`. A key whose Secret exists is
skipped. To replace a key, revoke it and delete its Secret.

Example:
  echo '{\"search\": {\"workspace\": \"search\"}}' > keys.json
  tidegate kubernetes keys -f keys.json --namespace llm --control https://control.example.org:7203 --identity certs/admin")]
pub(crate) struct KeysArgs {
    /// JSON file of the keys to create.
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
    #[serde(alias = "organization")]
    organisation: String,
    workspace: String,
    policy: Option<Value>,
}

pub(super) fn run(args: &KeysArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let server = ApiServer::of(&args.cluster, CALL)?;
    let control = AdminClient::new(&args.plane)?;
    KeyIssuer::new(&args.cluster, &args.reason).issue_missing(&args.file, &server, &control, output)?;
    Ok(ExitCode::SUCCESS)
}

/// Creates keys and stores them in Secrets.
pub(super) struct KeyIssuer<'a> {
    cluster: &'a Cluster,
    reason: &'a Reason,
    /// Keys whose Secret could not be written, by the name of that Secret. A retry stores them instead of creating more.
    unstored: BTreeMap<String, Content>,
}

impl<'a> KeyIssuer<'a> {
    pub(super) fn new(cluster: &'a Cluster, reason: &'a Reason) -> Self {
        Self { cluster, reason, unstored: BTreeMap::new() }
    }

    /// Creates each key of the file that has no Secret.
    pub(super) fn issue_missing(
        &mut self,
        file: &Path,
        server: &ApiServer,
        control: &AdminClient,
        output: &mut Output,
    ) -> anyhow::Result<()> {
        let text = std::fs::read_to_string(file).with_context(|| format!("read {}", file.display()))?;
        let keys: BTreeMap<String, Option<KeySpec>> =
            serde_json::from_str(&text).with_context(|| format!("{} is not a file of keys", file.display()))?;
        for (name, spec) in keys {
            let secret = format!("{}-key-{name}", self.cluster.name);
            if server.secret(&secret)?.is_some() {
                continue;
            }
            let content = match self.unstored.remove(&secret) {
                Some(content) => content,
                None => self.create(control, &name, spec.unwrap_or_default()).with_context(|| format!("create the key `{name}`"))?,
            };
            if let Err(error) = server.put(&secret, None, &content) {
                self.unstored.insert(secret, content);
                return Err(error);
            }
            output.line(format_args!("{secret}  key {}", content["id"]));
        }
        Ok(())
    }

    fn create(&self, control: &AdminClient, name: &str, KeySpec { organisation, workspace, policy }: KeySpec) -> anyhow::Result<Content> {
        let reason = self.reason.or(format!("tidegate kubernetes keys: {name}"));
        let body = json!({ "name": name, "organisation": organisation, "workspace": workspace, "policy": policy, "reason": reason });
        let response = control.send_json(Method::POST, "/keys", &body)?;
        let key = response["key"].as_str().context("the response contains no key")?;
        Ok(Content::from([("key".to_owned(), key.to_owned()), ("id".to_owned(), response["id"].as_str().unwrap_or_default().to_owned())]))
    }
}
