//! Recovery at start-up: finds the records after a checkpoint, and the requests that were open when the process exited.
//!
//! A torn write at the end of the newest segment is truncated and logged. Each open
//! request becomes a record of an interrupted response, which is charged for the output noted as delivered, or is free if there was none.

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tidegate_ledger::{ApiType, Charge, Ending, Generation, Itemization, Money, Usage};
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{Begun, Delivered, GenerationRecord, Holding};

use crate::checkpoint::{self, Checkpoint};
use crate::segment::{self, Item, Position, SegmentReader};

/// What was found.
#[derive(Debug, Default)]
pub struct Recovered {
    /// Requests that had begun and not ended.
    pub open: Vec<(Begun, Option<Delivered>)>,
    /// What attempts of the open requests have reserved, by the request's id, in the order of the reservations.
    pub holding: HashMap<String, Vec<Holding>>,
    /// Records of which it is not known whether their reservation was settled with the counting store.
    pub unsettled: Vec<GenerationRecord>,
    /// Where the journal ends.
    pub end: Position,
    /// Bytes that were no entries and were cut off.
    pub torn_bytes: u64,
    /// Segments whose rest could not be read, other than the newest.
    pub damaged: Vec<u64>,
    /// Entries that this version does not know.
    pub foreign: u64,
}

/// The requests that are not done at the place that the reader has reached.
#[derive(Default)]
struct Reading {
    open: HashMap<String, (Begun, Option<Delivered>)>,
    holding: HashMap<String, Vec<Holding>>,
    unsettled: HashMap<String, GenerationRecord>,
}

/// Reads the journal after a checkpoint. `count` gets each record.
pub fn recover(directory: &Path, checkpoint: Checkpoint, count: &mut dyn FnMut(&Generation)) -> io::Result<Recovered> {
    segment::remove_unbegun(directory)?;
    let numbers = segment::numbers(directory)?;
    let position = checkpoint::position_of(&checkpoint);
    let Checkpoint { open, delivered, holding, unsettled, .. } = checkpoint;
    let mut found = Recovered { end: position, ..Recovered::default() };
    let mut reading = Reading {
        open: open.into_iter().map(|begun| (begun.id.clone(), (begun, None))).collect(),
        holding: HashMap::new(),
        unsettled: unsettled.into_iter().map(|record| (record.id.clone(), record)).collect(),
    };
    for entry in delivered.into_iter().map(Entry::Delivered).chain(holding.into_iter().map(Entry::Holding)) {
        found.take(entry, &mut reading, count);
    }
    let newest = numbers.last().copied();
    for number in numbers.into_iter().filter(|number| *number >= position.segment) {
        let from = if number == position.segment { position } else { Position { segment: number, offset: 0 } };
        let mut reader = match SegmentReader::open(directory, from) {
            Ok(reader) => reader,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                found.damaged.push(number);
                continue;
            }
            Err(error) => return Err(error),
        };
        let torn = loop {
            match reader.read_next()? {
                Item::Entry(entry) => found.take(entry, &mut reading, count),
                Item::Foreign => found.foreign += 1,
                Item::End => break false,
                Item::Torn => break true,
            }
        };
        found.end = reader.position;
        if torn && Some(number) == newest {
            found.torn_bytes = truncate(directory, reader.position)?;
        } else if torn {
            found.damaged.push(number);
        }
    }
    found.open = reading.open.into_values().collect();
    found.holding = reading.holding;
    found.unsettled = reading.unsettled.into_values().collect();
    // In the order in which they began, so that a recovery is the same each time.
    found.open.sort_by(|a, b| a.0.id.cmp(&b.0.id));
    found.unsettled.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(found)
}

impl Recovered {
    fn take(&mut self, entry: Entry, reading: &mut Reading, count: &mut dyn FnMut(&Generation)) {
        match entry {
            Entry::Begun(begun) => {
                reading.open.insert(begun.id.clone(), (begun, None));
            }
            Entry::Delivered(delivered) => {
                if let Some(request) = reading.open.get_mut(&delivered.id) {
                    request.1 = Some(delivered);
                }
            }
            Entry::Holding(held) => {
                if reading.open.contains_key(&held.id) {
                    reading.holding.entry(held.id.clone()).or_default().push(held);
                }
            }
            Entry::Rejected(_) => {}
            Entry::Ended(record) => {
                reading.open.remove(&record.id);
                reading.holding.remove(&record.id);
                match Generation::try_from(record.clone()) {
                    Ok(generation) => count(&generation),
                    Err(_) => self.foreign += 1,
                }
                if !(record.reservation.is_empty() && record.attempt_reservation.is_empty()) {
                    reading.unsettled.insert(record.id.clone(), record);
                }
            }
        }
    }
}

/// Cuts a segment off where its last whole entry ends; returns how many bytes were removed.
fn truncate(directory: &Path, end: Position) -> io::Result<u64> {
    let file = OpenOptions::new().write(true).open(segment::path(directory, end.segment))?;
    let torn = file.metadata()?.len().saturating_sub(end.offset);
    file.set_len(end.offset)?;
    file.sync_data()?;
    Ok(torn)
}

/// The record of a request that a crash ended.
pub fn record_of(begun: &Begun, delivered: Option<&Delivered>) -> Generation {
    let nothing: Arc<str> = "".into();
    let text = |text: &str| -> Option<Arc<str>> { (!text.is_empty()).then(|| text.into()) };
    let owned = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let money = |amount: Option<&tidegate_proto::v1::Amount>| amount.map(Money::from).unwrap_or_default();
    // Before the first token, a checkpoint has only the provider's cost of the prompt.
    let has_output = |delivered: &Delivered| {
        money(delivered.charged.as_ref()) > Money::ZERO || delivered.usage.as_ref().is_some_and(|usage| usage.completion_tokens > 0)
    };
    Generation {
        id: begun.id.as_str().into(),
        upstream_id: None,
        request_id: begun.id.as_str().into(),
        session_id: None,
        created_ms: begun.created_ms,
        model: delivered.map_or(begun.model.as_str(), |delivered| &delivered.model).into(),
        provider_name: delivered.map_or(Arc::clone(&nothing), |delivered| delivered.provider_name.as_str().into()),
        endpoint: delivered.map_or(nothing, |delivered| delivered.endpoint.as_str().into()),
        router: None,
        api_type: ApiType::Completions,
        api: begun.api.clone().into(),
        streamed: begun.streamed,
        ending: if delivered.is_some_and(has_output) { Ending::Cut } else { Ending::Failed },
        first_token_us: None,
        generation_us: None,
        finish_reason: None,
        native_finish_reason: None,
        usage: delivered.and_then(|delivered| delivered.usage.as_ref()).map(Usage::from).unwrap_or_default(),
        usage_estimated: true,
        charge: delivered.and_then(|delivered| delivered.charge.as_ref()).map(Charge::from).unwrap_or_default(),
        itemization: Itemization::default(),
        fee: money(delivered.and_then(|delivered| delivered.fee.as_ref())),
        charged: money(delivered.and_then(|delivered| delivered.charged.as_ref())),
        upstream_cost: money(delivered.and_then(|delivered| delivered.upstream_cost.as_ref())),
        is_byok: delivered.is_some_and(|delivered| delivered.own_key),
        service_tier: None,
        data_region: None,
        region: begun.region.as_str().into(),
        origin: None,
        http_referer: owned(&begun.http_referer),
        app_title: owned(&begun.app_title),
        user_agent: None,
        client_address: None,
        external_user: None,
        preset_id: None,
        key: begun.key.as_str().into(),
        organisation: text(&begun.organisation),
        workspace: text(&begun.workspace),
        error_type: "server".into(),
        tags: begun.tags.clone(),
        credential: delivered.map_or("", |delivered| &delivered.credential).into(),
        requested: delivered.map_or(&begun.requested, |delivered| &delivered.requested).clone(),
        month: begun.month.clone(),
        recovered: true,
        attempts: Vec::new(),
        end_user_budgets: begun.end_user_budgets.iter().map(Into::into).collect(),
    }
}

#[cfg(test)]
mod tests;
