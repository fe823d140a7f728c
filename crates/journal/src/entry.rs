//! Encodes journal entries as protobuf by hand. An edge writes two per request, and building the generated messages first would copy every
//! name.
//!
//! The field numbers are therefore repeated here. Tests decode the output with the generated code.
//!
//! Only the check for an empty field is inlined. A record has about 50 fields, and 50 copies of the encoder would cost more in instruction
//! cache misses than the calls do.

use std::net::IpAddr;

use smallvec::SmallVec;
use tidegate_ledger::{Addend, ApiType, BudgetMark, Charge, Itemization, LineItem, Money, Rate, Usage};

/// What is written of a request's beginning.
#[expect(missing_docs, reason = "they are the fields of the message, which the schema describes")]
pub struct Beginning<'a> {
    pub id: &'a str,
    pub created_ms: u64,
    pub key: &'a str,
    pub organisation: &'a str,
    pub workspace: &'a str,
    pub model: &'a str,
    pub region: &'a str,
    pub streamed: bool,
    pub reservation: &'a [u8],
    pub app_title: &'a str,
    pub http_referer: &'a str,
    pub api: &'a str,
    pub tags: &'a str,
    pub requested: &'a str,
    pub month: &'a str,
    pub end_user_budgets: &'a [BudgetMark],
}

/// A generation that has ended, as chunks that lie elsewhere.
#[expect(missing_docs, reason = "they are the fields of the message, which the schema describes")]
pub struct Record<'a> {
    pub id: &'a str,
    /// Who served whom, and what it cost.
    pub addend: Addend<'a>,
    /// `None` in a record without line items.
    pub itemization: Option<&'a Itemization>,
    pub upstream_id: Option<&'a str>,
    pub session_id: Option<&'a str>,
    /// The API in which the client asked.
    pub api: &'a str,
    pub api_type: ApiType,
    pub streamed: bool,
    pub first_token_us: Option<u64>,
    pub generation_us: Option<u64>,
    pub finish_reason: Option<&'a str>,
    pub native_finish_reason: Option<&'a str>,
    pub service_tier: Option<&'a str>,
    pub data_region: Option<&'a str>,
    pub origin: Option<&'a str>,
    pub http_referer: Option<&'a str>,
    pub app_title: Option<&'a str>,
    pub user_agent: Option<&'a str>,
    pub client_address: Option<IpAddr>,
    pub external_user: Option<&'a str>,
    pub preset_id: Option<&'a str>,
    pub attempts: SmallVec<Attempt<'a>, 2>,
    pub end_user_budgets: &'a [BudgetMark],
    /// `None` for most requests.
    pub remarks: Option<&'a Remarks>,
}

/// What only the records of failed requests, and of those with findings of guardrails, have.
#[derive(Debug, Default)]
#[expect(missing_docs, reason = "they are the fields of the message, which the schema describes")]
pub struct Remarks {
    pub failure_cause: &'static str,
    pub guardrail_actions: Vec<&'static str>,
    pub error_message: String,
}

/// One of its attempts.
#[expect(missing_docs, reason = "they are the fields of the message, which the schema describes")]
pub struct Attempt<'a> {
    pub number: u8,
    pub provider_name: &'a str,
    pub model: &'a str,
    pub endpoint: &'a str,
    pub status: Option<u16>,
    pub outcome: &'a str,
    pub latency_us: u64,
    pub upstream_id: Option<&'a str>,
    pub is_byok: bool,
    pub sent_us: u64,
    pub duration_us: u64,
}

/// Appends the bytes of a `JournalEntry` that says that a request has begun.
pub fn begun(beginning: &Beginning<'_>, out: &mut Vec<u8>) {
    message::<2>(out, 1, |out| {
        text(out, 1, beginning.id);
        number(out, 2, beginning.created_ms);
        text(out, 3, beginning.key);
        text(out, 4, beginning.organisation);
        text(out, 5, beginning.workspace);
        text(out, 6, beginning.model);
        text(out, 7, beginning.region);
        flag(out, 8, beginning.streamed);
        bytes(out, 9, beginning.reservation);
        text(out, 10, beginning.app_title);
        text(out, 11, beginning.http_referer);
        text(out, 12, beginning.api);
        text(out, 13, beginning.tags);
        marks(out, 14, beginning.end_user_budgets);
        text(out, 15, beginning.requested);
        text(out, 16, beginning.month);
    });
}

fn marks(out: &mut Vec<u8>, field: u8, marks: &[BudgetMark]) {
    for mark in marks {
        message::<1>(out, field, |out| {
            text(out, 1, &mark.name);
            number(out, 2, mark.day.into());
        });
    }
}

/// Appends the bytes of a `JournalEntry` that says that a generation has ended.
pub fn ended(record: &Record<'_>, reservation: &[u8], attempt_reservation: &[u8], out: &mut Vec<u8>) {
    let addend = &record.addend;
    message::<2>(out, 3, |out| {
        text(out, 1, record.id);
        some_text(out, 2, record.upstream_id);
        // A request is one generation.
        text(out, 3, record.id);
        some_text(out, 4, record.session_id);
        number(out, 5, addend.created_ms);
        text(out, 6, addend.model);
        text(out, 7, addend.provider);
        text(out, 8, addend.endpoint);
        text(out, 10, record.api_type.as_str());
        flag(out, 11, record.streamed);
        text(out, 12, addend.ending.as_str());
        some_number(out, 13, record.first_token_us);
        some_number(out, 14, record.generation_us);
        some_text(out, 15, record.finish_reason);
        some_text(out, 16, record.native_finish_reason);
        message::<1>(out, 17, |out| usage(out, addend.usage));
        flag(out, 18, record.addend.is_estimated);
        message::<1>(out, 19, |out| charge(out, addend.charge));
        amount(out, 20, addend.fee);
        amount(out, 21, addend.charged);
        amount(out, 22, addend.upstream_cost);
        flag(out, 23, addend.is_byok);
        some_text(out, 24, record.service_tier);
        some_text(out, 25, record.data_region);
        text(out, 26, addend.region);
        some_text(out, 27, record.origin);
        some_text(out, 28, record.http_referer);
        some_text(out, 29, record.app_title);
        some_text(out, 30, record.user_agent);
        some_text(out, 31, record.external_user);
        some_text(out, 32, record.preset_id);
        text(out, 33, addend.key);
        some_text(out, 34, addend.organisation.map(AsRef::as_ref));
        some_text(out, 35, addend.workspace.map(AsRef::as_ref));
        text(out, 36, addend.error_type);
        for one in &record.attempts {
            message::<2>(out, 38, |out| attempt(out, one));
        }
        bytes(out, 39, reservation);
        bytes(out, 40, attempt_reservation);
        text(out, 41, record.api);
        if let Some(itemization) = record.itemization {
            for item in &itemization.items {
                message::<1>(out, 42, |out| line_item(out, item));
            }
            for what in &itemization.unpriced {
                some_text(out, 43, Some(what));
            }
            flag(out, 44, itemization.cost_mismatch);
        }
        text(out, 45, addend.tags);
        match record.client_address {
            Some(IpAddr::V4(address)) => some_bytes(out, 46, &address.octets()),
            Some(IpAddr::V6(address)) => some_bytes(out, 46, &address.octets()),
            None => {}
        }
        if let Some(remarks) = record.remarks {
            remarks_of(out, remarks);
        }
        marks(out, 51, record.end_user_budgets);
        some_text(out, 52, addend.credential.map(AsRef::as_ref));
        text(out, 53, addend.requested);
        text(out, 54, addend.month);
    });
}

#[cold]
fn remarks_of(out: &mut Vec<u8>, remarks: &Remarks) {
    text(out, 47, remarks.failure_cause);
    for action in &remarks.guardrail_actions {
        text(out, 48, action);
    }
    text(out, 50, &remarks.error_message);
}

fn line_item(out: &mut Vec<u8>, item: &LineItem) {
    text(out, 1, &item.unit);
    number(out, 2, item.quantity);
    some_number(out, 3, item.rate.map(Rate::picodollars));
    if item.rate.is_none() {
        amount(out, 4, item.amount);
    }
    some_text(out, 5, item.source.as_deref());
}

fn attempt(out: &mut Vec<u8>, attempt: &Attempt<'_>) {
    number(out, 1, attempt.number.into());
    text(out, 2, attempt.provider_name);
    text(out, 3, attempt.model);
    text(out, 4, attempt.endpoint);
    some_number(out, 5, attempt.status.map(Into::into));
    text(out, 6, attempt.outcome);
    number(out, 7, attempt.latency_us);
    some_text(out, 9, attempt.upstream_id);
    flag(out, 10, attempt.is_byok);
    number(out, 11, attempt.sent_us);
    number(out, 12, attempt.duration_us);
}

fn usage(out: &mut Vec<u8>, usage: &Usage) {
    number(out, 1, usage.prompt_tokens);
    number(out, 2, usage.cached_tokens);
    number(out, 3, usage.cache_write_tokens);
    number(out, 4, usage.cache_write_1h_tokens);
    number(out, 5, usage.completion_tokens);
    number(out, 6, usage.reasoning_tokens);
    number(out, 7, usage.image_count);
    number(out, 8, usage.audio_tokens);
    number(out, 9, usage.search_units);
}

fn charge(out: &mut Vec<u8>, charge: &Charge) {
    amount(out, 1, charge.total);
    amount(out, 2, charge.prompt);
    amount(out, 3, charge.completion);
    amount(out, 4, charge.request);
    amount(out, 5, charge.cache_discount);
}

/// Writes the number of a field and its wire type.
#[inline(always)]
fn tag(out: &mut Vec<u8>, field: u8, wire: u8) {
    if field < 16 {
        out.push(field << 3 | wire);
    } else {
        out.extend_from_slice(&[field << 3 | wire | MORE, field >> 4]);
    }
}

/// Seven bits a byte, the lowest first; all but the last say that more follow.
#[inline]
fn varint(out: &mut Vec<u8>, mut value: u64) {
    if value >> 56 == 0 {
        // All groups at once: halves, quarters and bytes are moved apart.
        let spread = value & 0x0fff_ffff | (value & 0x00ff_ffff_f000_0000) << 4;
        let spread = spread & 0x0000_3fff_0000_3fff | (spread & 0x0fff_c000_0fff_c000) << 2;
        let spread = spread & 0x007f_007f_007f_007f | (spread & 0x3f80_3f80_3f80_3f80) << 1;
        // From 0 to 7.
        let last = (63 - (value | 1).leading_zeros()) / 7;
        let more = 0x8080_8080_8080_8080 & ((1 << (8 * last)) - 1);
        let end = out.len() + last as usize + 1;
        out.extend_from_slice(&(spread | more).to_le_bytes());
        return out.truncate(end);
    }
    let mut bytes = [0; LONGEST_VARINT];
    let mut length = 0;
    while value >= u64::from(MORE) && length < LONGEST_VARINT - 1 {
        bytes[length] = value as u8 | MORE;
        value >>= 7;
        length += 1;
    }
    bytes[length] = value as u8;
    out.extend_from_slice(&bytes[..=length]);
}

#[inline(always)]
fn number(out: &mut Vec<u8>, field: u8, value: u64) {
    if value != 0 {
        any_number(out, field, value);
    }
}

#[inline(always)]
fn some_number(out: &mut Vec<u8>, field: u8, value: Option<u64>) {
    if let Some(value) = value {
        any_number(out, field, value);
    }
}

#[inline(never)]
fn any_number(out: &mut Vec<u8>, field: u8, value: u64) {
    tag(out, field, NUMBER);
    if value < u64::from(MORE) { out.push(value as u8) } else { varint(out, value) }
}

#[inline(always)]
fn flag(out: &mut Vec<u8>, field: u8, value: bool) {
    number(out, field, value.into());
}

#[inline(always)]
fn text(out: &mut Vec<u8>, field: u8, text: &str) {
    bytes(out, field, text.as_bytes());
}

#[inline(always)]
fn some_text(out: &mut Vec<u8>, field: u8, text: Option<&str>) {
    if let Some(text) = text {
        some_bytes(out, field, text.as_bytes());
    }
}

#[inline(always)]
fn bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        some_bytes(out, field, bytes);
    }
}

#[inline(never)]
fn some_bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    if bytes.len() < usize::from(MORE) {
        let length = bytes.len() as u8;
        if field < 16 {
            out.extend_from_slice(&[field << 3 | DELIMITED, length]);
        } else {
            out.extend_from_slice(&[field << 3 | DELIMITED | MORE, field >> 4, length]);
        }
    } else {
        tag(out, field, DELIMITED);
        varint(out, bytes.len() as u64);
    }
    out.extend_from_slice(bytes);
}

/// Writes an amount as `v1::Amount` has it: whole dollars, and the pico-dollars beyond them.
#[inline(never)]
fn amount(out: &mut Vec<u8>, field: u8, amount: Money) {
    let small = i64::try_from(amount.picodollars()).ok().filter(|small| small.unsigned_abs() < DOLLAR);
    match small {
        // Most fees, discounts and charges per request.
        Some(0) => {
            tag(out, field, DELIMITED);
            out.push(0);
        }
        // Below a dollar, as nearly all amounts of one request are.
        Some(small) => message::<1>(out, field, |out| number(out, 2, zigzag(small))),
        None => {
            let tidegate_proto::v1::Amount { dollars, picodollars } = amount.into();
            message::<1>(out, field, |out| {
                number(out, 1, zigzag(dollars));
                number(out, 2, zigzag(picodollars));
            });
        }
    }
}

/// Writes a nested message after its length, for which `ROOM` bytes are reserved. A length that needs fewer bytes is padded with zeros, which every
/// reader of the format accepts; for one that needs more bytes the message is moved.
#[inline(always)]
fn message<const ROOM: usize>(out: &mut Vec<u8>, field: u8, write: impl FnOnce(&mut Vec<u8>)) {
    tag(out, field, DELIMITED);
    let start = out.len();
    out.extend_from_slice(&[0; ROOM]);
    write(out);
    let length = out.len() - start - ROOM;
    if length >> (7 * ROOM) > 0 {
        return make_room(out, start, ROOM, length);
    }
    for (index, byte) in out[start..start + ROOM].iter_mut().enumerate() {
        let more = if index + 1 < ROOM { MORE } else { 0 };
        *byte = (length >> (7 * index)) as u8 & (MORE - 1) | more;
    }
}

#[cold]
fn make_room(out: &mut Vec<u8>, start: usize, room: usize, length: usize) {
    let mut head = Vec::with_capacity(LONGEST_VARINT);
    varint(&mut head, length as u64);
    out.splice(start..start + room, head);
}

/// Maps signed numbers to unsigned ones, so that numbers near zero stay small.
fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// Another byte of the number follows.
const MORE: u8 = 0x80;
/// Bytes of the longest number.
const LONGEST_VARINT: usize = 10;
/// The wire types: numbers, and texts, bytes and messages.
const NUMBER: u8 = 0;
const DELIMITED: u8 = 2;
/// In pico-dollars.
const DOLLAR: u64 = 1_000_000_000_000;

#[cfg(test)]
mod tests;
