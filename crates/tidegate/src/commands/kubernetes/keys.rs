//! `tidegate kubernetes keys`: API keys that are configured by name, each stored in its own Secret.
//!
//! Only the keys in these Secrets are ever changed. The Secret `NAME-applied-keys` has a record of each.

pub(crate) mod plan;
mod settings;
mod stored;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, ValueHint};
use http::Method;
use tidegate_admin::api::requests::NewKey;
use tidegate_admin::api::{IssuedKey, KeyList, KeyView, NodeStatus};
use tidegate_config::chart;
use tidegate_proto::FeatureLevel;

use self::settings::{KeySpec, Settings};
use self::stored::{KeyRecord, ManagedKey};
use super::Cluster;
use super::api::{ApiServer, CALL, Content, Secret};
use super::lineage::Lineage;
use super::rotation::{self, Rotation, key_in};
use crate::admin_client::{AdminClient, ControlPlane, Reason, encode, is_unavailable};
use crate::output::Output;

/// `tidegate kubernetes keys`.
#[derive(Debug, Args)]
#[command(after_help = "\
The JSON file maps key names to bodies of `POST /admin/v1/keys`: `organisation`, `workspace`, `policy`. A key whose Secret exists is
updated. A change of its `rotation` gives it a new secret, and the old one works for `overlapSeconds` more.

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

pub(super) fn run(args: &KeysArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let server = ApiServer::of(&args.cluster, CALL)?;
    let control = AdminClient::new(&args.plane)?;
    let pass = KeyPass {
        cluster: &args.cluster,
        reason: &args.reason,
        server: &server,
        control: &control,
        undeclared: Undeclared::Keep,
        force: false,
        only_repairs: false,
    };
    for warning in pass.run(&args.file, &mut Unstored::new(), output)?.warnings {
        output.note(format_args!("warning: {warning}"));
    }
    Ok(ExitCode::SUCCESS)
}

/// Keys whose Secret could not be written, by name. A retry stores them instead of creating more.
pub(super) type Unstored = BTreeMap<String, Content>;

/// One comparison of the declared keys with the cluster.
pub(super) struct KeyPass<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) reason: &'a Reason,
    pub(super) server: &'a ApiServer,
    pub(super) control: &'a AdminClient,
    pub(super) undeclared: Undeclared,
    /// Overwrites what operators have edited.
    pub(super) force: bool,
    /// Looks only at the keys that were last seen in another cluster.
    pub(super) only_repairs: bool,
}

/// What becomes of the keys that are no longer declared.
#[derive(Clone, Copy)]
pub(super) enum Undeclared {
    /// The file may have only some of the release's keys.
    Keep,
    /// Until they are declared again.
    Disable,
    Revoke,
}

#[derive(Default)]
pub(super) struct KeyOutcome {
    pub(super) has_changed_keys: bool,
    pub(super) warnings: Vec<String>,
}

impl KeyPass<'_> {
    /// A key that is rejected does not hold up the others.
    pub(super) fn run(&self, file: &Path, unstored: &mut Unstored, output: &mut Output) -> anyhow::Result<KeyOutcome> {
        let text = std::fs::read_to_string(file).with_context(|| format!("read {}", file.display()))?;
        let mut declared: BTreeMap<String, Option<KeySpec>> =
            serde_json::from_str(&text).with_context(|| format!("{} is not a file of keys", file.display()))?;
        let cluster = Lineage::of(self.control)?;
        let source = stores_declarations(self.control)?.then(|| chart::source(&self.cluster.name));
        let record_name = format!("{}-applied-keys", self.cluster.name);
        let before = self.server.secret(&record_name)?;
        let recorded = before.as_ref().and_then(|secret| secret.content.get("keys")).map_or("{}", String::as_str);
        let mut records: BTreeMap<String, KeyRecord> = serde_json::from_str(recorded).with_context(|| format!("read `{record_name}`"))?;
        for name in declared.keys() {
            records.entry(name.clone()).or_default();
        }
        let mut outcome = KeyOutcome::default();
        let mut failure = None;
        for (name, record) in records.iter_mut().filter(|(_, record)| !self.only_repairs || record.is_of_another(&cluster)) {
            let reason = self.reason.or(format!("tidegate kubernetes keys: {name}"));
            let mut key = ManagedKey { control: self.control, name, reason, record, source: source.as_deref(), changes: Vec::new() };
            let warning = key.revoke_earlier(&cluster).and_then(|()| match declared.remove(name) {
                Some(spec) => self.declare(&mut key, spec, &cluster, unstored),
                None => self.retire(&mut key, &cluster),
            });
            outcome.has_changed_keys |= !key.changes.is_empty();
            key.changes.iter().for_each(|change| output.line(format_args!("{}  key {} {change}", self.secret_name(name), key.record.id)));
            match warning.with_context(|| format!("apply the key `{name}`")) {
                Ok(warning) => outcome.warnings.extend(warning.map(|warning| format!("the key `{name}` {warning}"))),
                Err(error) => failure = Some(error),
            }
            if failure.as_ref().is_some_and(is_unavailable) {
                break;
            }
        }
        records.retain(|_, record| !record.id.is_empty());
        let after = serde_json::to_string(&records)?;
        if after != recorded {
            self.server.put(&record_name, before.as_ref(), &Content::from([("keys".to_owned(), after)]))?;
        }
        failure.map_or(Ok(outcome), Err)
    }

    fn declare(
        &self,
        key: &mut ManagedKey<'_>,
        spec: Option<KeySpec>,
        cluster: &Lineage,
        unstored: &mut Unstored,
    ) -> anyhow::Result<Option<String>> {
        let spec = KeySpec::or_empty(spec, &key.record.applied)?;
        let name = self.secret_name(key.name);
        let rotation = spec.rotation();
        let settings = Settings::from(spec);
        let secret = match self.server.secret(&name)? {
            Some(secret) if !(key.record.pruned && id_in(&secret.content).as_ref() == Some(&key.record.id)) => secret,
            before => {
                key.expire(rotation.end_of_overlap())?;
                let content = unstored.remove(key.name).map_or_else(|| self.create(key, &settings, &rotation), Ok)?;
                let mut before = before.unwrap_or_else(|| Secret::new(&self.cluster.namespace, &name));
                rotation::forget(&mut before);
                let secret =
                    self.server.write(&before, &content).inspect_err(|_| drop(unstored.insert(key.name.to_owned(), content.clone())))?;
                key.changes.push("created".to_owned());
                secret
            }
        };
        let id = id_in(&secret.content)
            .with_context(|| format!("the Secret `{name}` has no API key: delete it, or add the key's `id` to it"))?;
        if id != key.record.id {
            key.replace_by(id)?;
        }
        key.resume()?;
        // Before a rotation too: after a restore, the secret that is in use must be the one that gets the overlap.
        let warning = key.update(&secret.content, settings.clone(), cluster, self.force)?;
        if !rotation.is_due(&secret.content) || !key.exists()? {
            return Ok(warning);
        }

        let content = rotation.run(&key.record.id, secret, self.server, self.control, &key.reason)?;
        key.changes.push("rotated".to_owned());
        key.update(&content, settings, cluster, self.force)
    }

    fn retire(&self, key: &mut ManagedKey<'_>, cluster: &Lineage) -> anyhow::Result<Option<String>> {
        if key.record.revoked && !key.record.is_of_another(cluster) {
            return Ok(None);
        }
        if !key.record.revoked && key.exists()? {
            let still_works = format!("is no longer declared, but still works: run `tidegate keys revoke {}`", key.record.id);
            match self.undeclared {
                Undeclared::Keep => return Ok(key.is_enabled()?.then_some(still_works)),
                Undeclared::Disable => {
                    key.suspend(cluster)?;
                    return Ok(key.is_enabled()?.then_some(still_works));
                }
                Undeclared::Revoke => key.record.pruned = true,
            }
        }
        key.revoke()?;
        key.record.cluster = Some(cluster.clone());
        Ok(None)
    }

    fn create(&self, key: &ManagedKey<'_>, settings: &Settings, rotation: &Rotation) -> anyhow::Result<Content> {
        let (organisation, workspace, policy) = settings.parts();
        let body = NewKey {
            name: key.name.to_owned(),
            organisation,
            workspace,
            policy,
            declaration: key.declaration(settings, &rotation.name),
            reason: key.reason.to_owned(),
            ..NewKey::default()
        };
        let IssuedKey { id, key, .. } = self.control.send_json(Method::POST, "/keys", &body)?.body;
        let mut content = Content::from([("key".to_owned(), key.context("the response contains no key")?), ("id".to_owned(), id)]);
        content.extend(rotation.field());
        Ok(content)
    }

    fn secret_name(&self, key: &str) -> String {
        format!("{}-key-{key}", self.cluster.name)
    }
}

fn stores_declarations(control: &AdminClient) -> anyhow::Result<bool> {
    Ok(control.get::<NodeStatus>("/status")?.feature_level.current >= Some(FeatureLevel::V8.get()))
}

/// The keys of the control plane that `is_wanted` selects. It reads them in pages, because a mesh may have 100,000.
pub(crate) fn list(control: &AdminClient, is_wanted: &dyn Fn(&KeyView) -> bool) -> anyhow::Result<Vec<KeyView>> {
    let mut wanted = Vec::new();
    let mut after = String::new();
    loop {
        let KeyList { keys, more, .. } = control.get(&format!("/keys?limit=2000&after={}", encode(&after)))?.body;
        let last = keys.last().map(|last| last.key.id.clone());
        wanted.extend(keys.into_iter().filter(is_wanted));
        match last {
            Some(last) if more => after = last,
            Some(_) | None => return Ok(wanted),
        }
    }
}

fn id_in(secret: &Content) -> Option<String> {
    key_in(secret).map(|key| key.public_id().to_owned()).or_else(|| secret.get("id").cloned())
}
