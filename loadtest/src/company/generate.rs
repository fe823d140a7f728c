//! Builds the company's installation twice: as a control node, and as `tidegate serve`.
//!
//! Only a control node has a listener for usage reports, so the history reaches `serve` in that node's backup.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use chrono::{DateTime, NaiveDate};
use prost::Message;
use serde::{Deserialize, Serialize};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Key, Person};

use super::client::Client;
use super::history::History;
use super::meter;
use super::shape::{self, KEY_BUDGET_USD, Shape};
use super::site::{self, CLUSTER_ID, CONTROL_DIRECTORY, SERVE_DIRECTORY, Site};
use crate::backup::{Backup, copy_of};
use crate::compare::launch::free_address;
use crate::console;
use crate::process::Usage;

/// What a run must know of the generated data. It is stored beside them once they are whole.
#[derive(Serialize, Deserialize)]
pub(super) struct Installation {
    pub(super) shape: Shape,
    /// When the history ends, in Unix seconds.
    generated_at: i64,
    /// The data has these addresses in it, so each run uses them again.
    pub(super) provider: SocketAddr,
    pub(super) issuer: SocketAddr,
    pub(super) raft: SocketAddr,
    /// The secret of a key that has budget left.
    pub(super) key: String,
    /// The secret of a key that has spent its budget, which only the history says.
    pub(super) spent_key: String,
}

impl Installation {
    /// Generates it unless `directory` has it.
    pub(super) fn open(binary: &Path, directory: &Path, shape: Shape) -> Result<Self> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs().cast_signed();
        let manifest = directory.join(MANIFEST);
        let shown = directory.display();
        if !manifest.exists() {
            ensure!(fs::read_dir(directory)?.next().is_none(), "{shown} has files, but no whole installation: empty it, or choose another");
            let installation = Self::generate(&Site { binary: binary.to_owned(), directory: directory.to_owned() }, shape, now)?;
            fs::write(manifest, serde_json::to_vec_pretty(&installation)?)?;
            return Ok(installation);
        }

        let installation: Self = serde_json::from_slice(&fs::read(&manifest)?).with_context(|| format!("parse {}", manifest.display()))?;
        ensure!(installation.shape == shape, "{shown} has another company: choose another directory. It has: {}", installation.shape);
        let month = |seconds| date(seconds).format("%Y-%m").to_string();
        ensure!(month(installation.generated_at) == month(now), "the history in {shown} ends before this month's budgets begin: empty it");
        Ok(installation)
    }

    /// The last day of the history.
    pub(super) fn last_day(&self) -> NaiveDate {
        date(self.generated_at)
    }

    pub(super) fn person_id(&self, person: usize) -> String {
        format!("http://{}#{}", self.issuer, shape::subject(person))
    }

    fn generate(site: &Site, shape: Shape, now: i64) -> Result<Self> {
        let began = Instant::now();
        let step = |what: &str| console::progress(format!("{:>4} s  {what}", began.elapsed().as_secs()));
        let [provider, issuer, raft] = [free_address()?, free_address()?, free_address()?];

        step("applying the configuration");
        site.write(COMPANY_FILE, serde_json::to_vec_pretty(&shape.configuration(provider, issuer))?)?;
        let seed = site.control_node("seed", raft)?;
        site.run(&seed, &["control", "init", "--cluster-id", "seed"])?;
        site.run(&seed, &["apply", "-f", COMPANY_FILE, "--yes", "--immediate"])?;
        let (_, key) = create_key(&seed.admin, "in-use", KEY_BUDGET_USD)?;
        let (spent_id, spent_key) = create_key(&seed.admin, "spent", KEY_BUDGET_USD)?;
        site.run(&seed, &["control", "backup", "--output", BACKUP])?;
        site::stop(seed.process)?;
        fs::remove_dir_all(site.directory.join("seed"))?;
        let installation = Self { shape, generated_at: now, provider, issuer, raft, key, spent_key };

        step("adding the API keys and people");
        let backup = site.directory.join(BACKUP);
        site.write(BACKUP, installation.populate(&fs::read(&backup)?).context("add keys and people to the backup")?)?;
        let node = site.control_node(CONTROL_DIRECTORY, raft)?;
        site.run(&node, &["control", "restore", BACKUP, "--cluster-id", CLUSTER_ID])?;
        fs::remove_file(&backup)?;

        step("reporting the history");
        History::new(shape, u32::try_from(now / 3_600)?).report(node.sync, &spent_id)?;
        meter::rest("the control node", node.process.pid())?;
        step(&format!("making a backup; the control node has used {:.1?} of CPU", Usage::of_tree(node.process.pid()).cpu));
        site.run(&node, &["control", "backup", "--output", BACKUP])?;
        site::stop(node.process)?;

        step(&format!("restoring {} MB into {SERVE_DIRECTORY}", fs::metadata(&backup)?.len() / 1_000_000));
        let server = site.serve(&["--restore", BACKUP])?;
        meter::rest("serve", server.process.pid())?;
        step(&format!("stopping; serve has used {:.1?} of CPU", Usage::of_tree(server.process.pid()).cpu));
        site::stop(server.process)?;
        fs::remove_file(&backup)?;
        step("generated");
        Ok(installation)
    }

    /// Adds all keys and people to a backup that has the configuration and a key.
    fn populate(&self, backup: &[u8]) -> Result<Vec<u8>> {
        let mut backup = Backup::read(backup)?;
        let original = backup.keys()?.pop().context("it has no key")?;
        for number in 0..self.shape.keys {
            let name = format!("service-{number}");
            let key = Key { name, workspace: self.shape.workspace_of(number), ..copy_of(&original, shape::key_id(number)) };
            backup.add(Kind::Key, key.public_id.clone(), key.encode_to_vec());
        }
        for number in 0..self.shape.people {
            let person = Person {
                name: shape::email(number),
                claims: self.shape.claims(number).to_string().into(),
                workspaces: vec![self.shape.workspace_of(number)],
                has_issuer: true,
                token_ids: vec![shape::usage_id(number)],
                confirmed_at: self.generated_at.cast_unsigned(),
                ..Person::default()
            };
            backup.add(Kind::Person, self.person_id(number), person.encode_to_vec());
        }
        backup.write()
    }
}

/// Returns its id and its secret.
pub(super) fn create_key(admin: &Client, name: &str, budget_usd: f64) -> Result<(String, String)> {
    let created = admin.json("POST", "/admin/v1/keys", Some(&shape::new_key(name, budget_usd)))?;
    let field = |name: &str| created[name].as_str().map(str::to_owned).with_context(|| format!("a new key has no `{name}`"));
    Ok((field("id")?, field("key")?))
}

fn date(unix_seconds: i64) -> NaiveDate {
    DateTime::from_timestamp(unix_seconds, 0).unwrap_or_default().date_naive()
}

pub(super) const COMPANY_FILE: &str = "company.yaml";
const MANIFEST: &str = "installation.json";
const BACKUP: &str = "company.backup";
