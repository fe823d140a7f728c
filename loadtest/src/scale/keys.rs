//! The API keys of the simulated mesh.

use anyhow::{Context, Result};
use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::Key;

use crate::backup::{Backup, copy_of};

pub(super) const ORGANISATIONS: u64 = 1_000;

pub(super) fn id(key: u64) -> String {
    format!("{key:010}")
}

pub(super) fn organisation(key: u64) -> String {
    format!("org-{}", key % ORGANISATIONS)
}

/// Copies the only key of a backup until there are `keys`. Returns the new backup and the id of the original key.
pub(super) fn multiply(backup: &[u8], keys: u64) -> Result<(Vec<u8>, String)> {
    let mut backup = Backup::read(backup)?;
    let original = backup.keys()?.pop().context("it has no key")?;
    for number in 1..keys {
        let key = Key { name: format!("key-{number}"), organisation: organisation(number), ..copy_of(&original, id(number)) };
        backup.add(Kind::Key, id(number), key.encode_to_vec());
    }
    Ok((backup.write()?, original.public_id))
}
