//! Erases end users from their requests. The requests stay, without what identifies the user.
//!
//! An erasure is kept for as long as a request of its days can be stored, because an edge may send such a request later.

use rusqlite::{Connection, params};
use tidegate_proto::v1::{GenerationRecord, UsageErasure};

use super::DAY_MS;
use crate::database::Result;

/// `organisation` is empty for all.
pub(super) const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS erasures (
        digest BLOB NOT NULL, organisation TEXT NOT NULL, last_day INTEGER NOT NULL, PRIMARY KEY (digest, organisation)
    ) STRICT, WITHOUT ROWID;
";

/// Stores and applies an erasure, unless it is known. Returns whether a request was changed.
pub(super) fn add(connection: &Connection, erasure: &UsageErasure) -> Result<bool> {
    let Some(digest) = erasure.user_digest.first_chunk().copied().map(i64::from_be_bytes) else { return Ok(false) };
    let organisation = erasure.organisation.as_deref().unwrap_or_default();
    let store = "INSERT INTO erasures VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET last_day = ?3 WHERE last_day < ?3";
    if connection.prepare_cached(store)?.execute(params![&*erasure.user_digest, organisation, erasure.last_day])? == 0 {
        return Ok(false);
    }
    let apply = "UPDATE requests INDEXED BY by_user_digest SET user_digest = NULL, user = NULL, session = NULL, address = '', message = ''
        WHERE user_digest = ?1 AND (?2 = '' OR organisation = ?2) AND at < ?3";
    let until_ms = (u64::from(erasure.last_day) + 1) * DAY_MS;
    Ok(connection.prepare_cached(apply)?.execute(params![digest, organisation, until_ms])? > 0)
}

/// Applies the stored erasures to a request that arrived `at` this time.
pub(super) fn apply(connection: &Connection, at: u64, record: &mut GenerationRecord) -> Result<()> {
    let Some(user) = &record.external_user else { return Ok(()) };
    let find = "SELECT 1 FROM erasures WHERE digest = ?1 AND (organisation = '' OR organisation = ?2) AND last_day >= ?3";
    if connection.prepare_cached(find)?.exists(params![hash_of(user), record.organisation, at / DAY_MS])? {
        record.external_user = None;
        record.session_id = None;
        record.client_address.clear();
        record.error_message.clear();
    }
    Ok(())
}

pub(super) fn all(connection: &Connection) -> Result<Vec<UsageErasure>> {
    let mut statement = connection.prepare_cached("SELECT digest, nullif(organisation, ''), last_day FROM erasures")?;
    let rows = statement.query_map([], |row| {
        Ok(UsageErasure { user_digest: row.get::<_, Vec<u8>>(0)?.into(), organisation: row.get(1)?, last_day: row.get(2)? })
    })?;
    Ok(rows.collect::<rusqlite::Result<_>>()?)
}

/// What the index has of a name.
pub(super) fn digest_of(user: &str) -> i64 {
    i64::from_be_bytes(hash_of(user).first_chunk().copied().unwrap_or_default())
}

/// An e-mail address matches in any letter case, and its erasure always names it in lower case too.
fn hash_of(user: &str) -> [u8; 32] {
    if user.contains('@') { blake3::hash(user.to_ascii_lowercase().as_bytes()).into() } else { blake3::hash(user.as_bytes()).into() }
}
