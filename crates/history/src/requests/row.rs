//! A request as a row. What is searched or erased has a column, and the rest of its record is one protobuf message.

use std::mem::take;
use std::net::IpAddr;

use prost::Message;
use rusqlite::{Connection, Row, named_params};
use tidegate_proto::v1::GenerationRecord;

use super::{Class, erasure, record};
use crate::database::Result;

pub(super) const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS requests (
        at INTEGER NOT NULL, id TEXT NOT NULL, class INTEGER NOT NULL, bytes INTEGER NOT NULL, edge TEXT NOT NULL, region TEXT NOT NULL,
        key TEXT NOT NULL, organisation TEXT NOT NULL, workspace TEXT NOT NULL, model TEXT NOT NULL, provider TEXT NOT NULL,
        earlier_providers TEXT, ending TEXT NOT NULL, duration INTEGER NOT NULL, kind INTEGER, app TEXT NOT NULL,
        unserved INTEGER NOT NULL, cached INTEGER NOT NULL, flagged INTEGER NOT NULL,
        address TEXT NOT NULL, user_digest INTEGER, user TEXT, session TEXT, message TEXT NOT NULL, record BLOB NOT NULL
    ) STRICT;
    CREATE UNIQUE INDEX IF NOT EXISTS by_at ON requests (at, id);
    CREATE INDEX IF NOT EXISTS by_class ON requests (class, at);
    CREATE INDEX IF NOT EXISTS by_key ON requests (key, at);
    CREATE INDEX IF NOT EXISTS by_organisation ON requests (organisation, at);
    CREATE INDEX IF NOT EXISTS by_workspace ON requests (workspace, at);
    CREATE INDEX IF NOT EXISTS by_model ON requests (model, at);
    CREATE INDEX IF NOT EXISTS by_provider ON requests (provider, at);
    CREATE INDEX IF NOT EXISTS by_ending ON requests (ending, at);
    CREATE INDEX IF NOT EXISTS by_duration ON requests (duration, at);
    CREATE INDEX IF NOT EXISTS by_address ON requests (address, at);
    CREATE INDEX IF NOT EXISTS by_user_digest ON requests (user_digest, at) WHERE user_digest IS NOT NULL;
    CREATE INDEX IF NOT EXISTS by_retried ON requests (at) WHERE earlier_providers IS NOT NULL;
    CREATE INDEX IF NOT EXISTS by_unserved ON requests (at) WHERE unserved;
    CREATE INDEX IF NOT EXISTS by_cached ON requests (at) WHERE cached;
    CREATE INDEX IF NOT EXISTS by_flagged ON requests (at) WHERE flagged;
";

/// The columns that [`read`] needs.
pub(super) const COLUMNS: &str = "record, id, region, key, organisation, workspace, model, ending, address, user, session, message";

/// Stores a request that arrived `at` this time. Returns about how many bytes it takes, or 0 if it is there already.
pub(super) fn insert(connection: &Connection, at: u64, edge: &str, mut record: GenerationRecord) -> Result<u64> {
    let class = Class::of(&record);
    let request = record::summary(&record);
    let organisation = request.organisation.unwrap_or_default();
    let workspace = request.workspace.unwrap_or_default();
    let (provider, earlier) = request.providers.split_last().map_or(("", &[][..]), |(last, earlier)| (last, earlier));
    let earlier = (!earlier.is_empty()).then(|| provider_list(earlier));
    let address = request.client_address.map(|address| address.to_string()).unwrap_or_default();
    let app = request.app.to_lowercase();
    let user = record.external_user.take();
    let session = record.session_id.take();
    let message = take(&mut record.error_message);
    let rest = without_columns(record).encode_to_vec();

    let indexed = [&*request.id, &request.key, &organisation, &workspace, &request.model, provider, &request.ending, &address];
    let optional = [&earlier, &user, &session].map(|text| text.as_deref().unwrap_or_default());
    let in_table = indexed.iter().chain(&optional).chain(&[edge, &request.region, &app, &message]).map(|text| text.len()).sum::<usize>();
    let in_indexes = indexed.iter().map(|text| text.len()).sum::<usize>();
    // A table's pages are nearly full, and those of an index can be half empty.
    let bytes = ((ROW_BYTES + in_table + rest.len()) * 5 / 4 + (INDEX_BYTES + in_indexes) * 2) as u64;

    let mut statement = connection.prepare_cached(
        "INSERT OR IGNORE INTO requests VALUES (:at, :id, :class, :bytes, :edge, :region, :key, :organisation, :workspace, :model, :provider,
            :earlier, :ending, :duration, :kind, :app, :unserved, :cached, :flagged, :address, :digest, :user, :session, :message, :record)",
    )?;
    let inserted = statement.execute(named_params! {
        ":at": at, ":id": request.id, ":class": class as u8, ":bytes": bytes, ":edge": edge, ":region": request.region, ":key": request.key,
        ":organisation": organisation, ":workspace": workspace, ":model": request.model, ":provider": provider, ":earlier": earlier,
        ":ending": request.ending, ":duration": request.duration_ms.unwrap_or_default(), ":kind": request.kind.map(|kind| kind as u8),
        ":app": app, ":unserved": request.cause.is_some(), ":cached": request.cached, ":flagged": !request.guardrail_actions.is_empty(),
        ":address": address, ":digest": user.as_deref().map(erasure::digest_of), ":user": user, ":session": session, ":message": message,
        ":record": rest,
    })?;
    Ok(if inserted > 0 { bytes } else { 0 })
}

/// The record in a row of [`COLUMNS`].
pub(super) fn read(row: &Row<'_>) -> rusqlite::Result<GenerationRecord> {
    let rest = GenerationRecord::decode(row.get_ref(0)?.as_blob()?).map_err(|error| rusqlite::types::FromSqlError::Other(error.into()))?;
    let optional = |column| row.get::<_, String>(column).map(|text| (!text.is_empty()).then_some(text));
    Ok(GenerationRecord {
        id: row.get(1)?,
        request_id: row.get(1)?,
        region: row.get(2)?,
        key: row.get(3)?,
        organisation: optional(4)?,
        workspace: optional(5)?,
        model: row.get(6)?,
        ending: row.get(7)?,
        client_address: match row.get_ref(8)?.as_str()?.parse() {
            Ok(IpAddr::V4(address)) => address.octets().to_vec().into(),
            Ok(IpAddr::V6(address)) => address.octets().to_vec().into(),
            Err(_) => Default::default(),
        },
        external_user: row.get(9)?,
        session_id: row.get(10)?,
        error_message: row.get(11)?,
        ..rest
    })
}

/// Each name is between line breaks, so that a list of one name is found in a longer list.
pub(super) fn provider_list(names: &[String]) -> String {
    format!("\n{}\n", names.join("\n"))
}

fn without_columns(mut record: GenerationRecord) -> GenerationRecord {
    for text in [&mut record.id, &mut record.request_id, &mut record.region, &mut record.key, &mut record.model, &mut record.ending] {
        text.clear();
    }
    record.client_address.clear();
    GenerationRecord { organisation: None, workspace: None, ..record }
}

/// A row's header and numbers.
const ROW_BYTES: usize = 60;
/// A header, the time and the rowid, in each of 11 indexes.
const INDEX_BYTES: usize = 11 * 17;
