//! A node's move from one cluster to its successor. It is written down first and done at the next start, so a crash only delays it.
//!
//! The data of the old cluster is moved to `previous` in the data directory, where it stays until the next transition.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidegate_consensus::DATA_FILES;
use tidegate_durable::{Readers, rename};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Transition {
    /// Restores [`Self::backup_path`].
    Recover {
        cluster_id: String,
        actor: String,
        reason: String,
    },
    Rejoin {
        peers: Vec<String>,
    },
}

impl Transition {
    pub(crate) fn backup_path(directory: &Path) -> PathBuf {
        directory.join("recovery.backup")
    }

    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        unless_absent(fs::remove_dir_all(directory.join(PREVIOUS)))?;
        tidegate_durable::replace(&directory.join(REQUESTED), &serde_json::to_vec(self)?, Readers::Everybody)
    }

    /// The transition that is still to be finished. The directory then has no data of the old cluster. Call it before any of that is opened.
    pub(crate) fn resume(directory: &Path, audit_archive: &Path, now: u64) -> io::Result<Option<Self>> {
        if directory.join(REQUESTED).exists() {
            let previous = directory.join(PREVIOUS);
            fs::create_dir_all(&previous)?;
            for name in DATA_FILES.into_iter().chain(["usage", SUCCESSOR]) {
                unless_absent(rename(&directory.join(name), &previous.join(name)))?;
            }
            // The successor numbers its entries anew from where it began.
            unless_absent(rename(&audit_archive.join("audit.jsonl"), &audit_archive.join(format!("audit-until-{now}.jsonl"))))?;
            rename(&directory.join(REQUESTED), &directory.join(BEGUN))?;
        }
        if !directory.join(BEGUN).exists() {
            return Ok(None);
        }
        Ok(Some(serde_json::from_slice(&fs::read(directory.join(BEGUN))?)?))
    }

    pub(crate) fn finish(directory: &Path) -> io::Result<()> {
        unless_absent(fs::remove_file(Self::backup_path(directory)))?;
        fs::remove_file(directory.join(BEGUN))
    }
}

fn unless_absent(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// The file with the ID of the cluster that has replaced this node's.
pub(crate) const SUCCESSOR: &str = "successor";
const PREVIOUS: &str = "previous";
const REQUESTED: &str = "transition.requested";
const BEGUN: &str = "transition.begun";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_start_continues_and_leaves_the_new_clusters_data_in_place() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path();
        let transition = Transition::Rejoin { peers: vec!["a:1".to_owned()] };
        fs::write(directory.join("log.redb"), "old").unwrap();
        transition.save(directory).unwrap();
        assert_eq!(Transition::resume(directory, directory, 0).unwrap().as_ref(), Some(&transition));
        fs::write(directory.join("log.redb"), "new").unwrap();
        assert_eq!(Transition::resume(directory, directory, 0).unwrap(), Some(transition));
        Transition::finish(directory).unwrap();
        assert_eq!(Transition::resume(directory, directory, 0).unwrap(), None);
        assert_eq!(["previous/log.redb", "log.redb"].map(|name| fs::read_to_string(directory.join(name)).unwrap()), ["old", "new"]);
    }
}
