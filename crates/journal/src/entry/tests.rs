use std::sync::Arc;

use proptest::prelude::*;
use prost::Message;
use tidegate_ledger::testing::record;
use tidegate_ledger::{AttemptRecord, Generation};
use tidegate_proto::v1;

use super::*;

const PICO: i128 = DOLLAR as i128;

/// A record as edges make them, with `id` as the request's id too and none of what only other calls have.
fn made_here(record: Generation) -> Generation {
    let attempts = record.attempts.iter().map(|attempt| AttemptRecord { service_tier: None, ..attempt.clone() }).collect();
    Generation { request_id: Arc::clone(&record.id), router: None, recovered: false, attempts, ..record }
}

fn parts(record: &Generation) -> Record<'_> {
    Record {
        id: &record.id,
        addend: record.into(),
        itemization: Some(&record.itemization),
        upstream_id: record.upstream_id.as_deref(),
        session_id: record.session_id.as_deref(),
        api: &record.api,
        api_type: record.api_type,
        streamed: record.streamed,
        first_token_us: record.first_token_us,
        generation_us: record.generation_us,
        finish_reason: record.finish_reason.as_deref(),
        native_finish_reason: record.native_finish_reason.as_deref(),
        service_tier: record.service_tier.as_deref(),
        data_region: record.data_region.as_deref(),
        origin: record.origin.as_deref(),
        http_referer: record.http_referer.as_deref(),
        app_title: record.app_title.as_deref(),
        client_address: record.client_address,
        end_user_budgets: &record.end_user_budgets,
        user_agent: record.user_agent.as_deref(),
        external_user: record.external_user.as_deref(),
        preset_id: record.preset_id.as_deref(),
        attempts: record.attempts.iter().map(parts_of_attempt).collect(),
        remarks: None,
    }
}

fn parts_of_attempt(attempt: &AttemptRecord) -> Attempt<'_> {
    Attempt {
        number: attempt.number,
        provider_name: &attempt.provider_name,
        model: &attempt.model,
        endpoint: &attempt.endpoint,
        status: attempt.status,
        outcome: &attempt.outcome,
        latency_us: attempt.latency_us,
        upstream_id: attempt.upstream_id.as_deref(),
        is_byok: attempt.is_byok,
        sent_us: 0,
        duration_us: 0,
    }
}

/// What the generated code reads from an entry that was written straight.
fn read_straight(record: &Generation, reservation: &[u8], attempt: &[u8]) -> v1::GenerationRecord {
    let mut bytes = Vec::new();
    ended(&parts(record), reservation, attempt, &mut bytes);
    let entry = v1::JournalEntry::decode(bytes.as_slice()).unwrap().entry;
    let Some(v1::journal_entry::Entry::Ended(read)) = entry else { panic!("{entry:?}") };
    read
}

#[test]
fn remarks_and_the_times_of_attempts_are_read_by_the_generated_code() {
    let generation = made_here(record());
    let remarks = Remarks { failure_cause: "timeout", guardrail_actions: vec!["mask", "block"], error_message: "too late".to_owned() };
    let mut record = Record { remarks: Some(&remarks), ..parts(&generation) };
    record.attempts[0].sent_us = 300;
    record.attempts[0].duration_us = 7_000;
    let mut bytes = Vec::new();
    ended(&record, &[], &[], &mut bytes);

    let Some(v1::journal_entry::Entry::Ended(read)) = crate::segment::decode(&bytes) else { panic!("no record") };
    assert_eq!((&*read.failure_cause, &*read.error_message), ("timeout", "too late"));
    assert_eq!(read.guardrail_actions, ["mask", "block"]);
    assert_eq!((read.attempts[0].sent_us, read.attempts[0].duration_us), (300, 7_000));
}

#[test]
fn an_entry_that_is_written_straight_is_the_record() {
    let long = "x".repeat(70_000);
    let bare = Generation {
        upstream_id: None,
        session_id: Some(String::new()),
        first_token_us: Some(0),
        attempts: Vec::new(),
        charged: Money::ZERO,
        organisation: None,
        usage: Usage::default(),
        charge: Charge::default(),
        ..record()
    };
    let large = Generation { user_agent: Some(long), charged: Money::from_picodollars(i128::MAX / 3), ..record() };
    for record in [record(), bare, large].map(made_here) {
        for (reservation, attempt) in [(&b""[..], &b""[..]), (b"{}", b""), (b"held", b"held, too")] {
            let made = v1::GenerationRecord {
                reservation: reservation.to_vec().into(),
                attempt_reservation: attempt.to_vec().into(),
                ..(&record).into()
            };
            assert_eq!(read_straight(&record, reservation, attempt), made);
        }
    }
}

#[test]
fn a_beginning_that_is_written_straight_is_what_was_begun() {
    let long = "x".repeat(20_000);
    for (app_title, reservation) in [("", &b""[..]), ("An app", b"{}"), (&long, b"held")] {
        let beginning = Beginning {
            id: "gen-1",
            created_ms: 1_795_410_218_250,
            key: "ci",
            organisation: "org",
            workspace: "",
            model: "a/b",
            region: "local",
            streamed: true,
            reservation,
            app_title,
            http_referer: "r",
            api: "chat",
            tags: "a=b",
            requested: "company/fast",
            month: "2026-11 UTC",
            end_user_budgets: &[BudgetMark { name: "n".into(), day: 7 }],
        };
        let mut bytes = Vec::new();
        begun(&beginning, &mut bytes);
        let made = v1::Begun {
            id: "gen-1".to_owned(),
            created_ms: 1_795_410_218_250,
            key: "ci".to_owned(),
            organisation: "org".to_owned(),
            workspace: String::new(),
            model: "a/b".to_owned(),
            region: "local".to_owned(),
            streamed: true,
            reservation: reservation.to_vec().into(),
            app_title: app_title.to_owned(),
            http_referer: "r".to_owned(),
            api: "chat".to_owned(),
            tags: "a=b".to_owned(),
            requested: "company/fast".to_owned(),
            month: "2026-11 UTC".to_owned(),
            end_user_budgets: vec![v1::BudgetMark { name: "n".to_owned(), day: 7 }],
        };
        let read = v1::JournalEntry::decode(bytes.as_slice()).unwrap().entry;
        assert_eq!(read, Some(v1::journal_entry::Entry::Begun(made)));
    }
}

proptest! {
    #[test]
    fn every_number_and_amount_is_read_as_it_was(created_ms in any::<u64>(), dollars in any::<i64>(), part in -999_999_999_999_i64..1_000_000_000_000, text in 0..300_usize) {
        let charged = Money::from_picodollars(i128::from(dollars / 1_000) * PICO + i128::from(part));
        let upstream_id = Some("x".repeat(text));
        let record = made_here(Generation { created_ms, charged, fee: Money::from_picodollars(part.into()), upstream_id, ..record() });
        prop_assert_eq!(read_straight(&record, b"", b""), v1::GenerationRecord::from(&record));
    }
}

#[test]
fn numbers_of_every_length_are_read_as_they_were() {
    for bits in 0..64 {
        for value in [1_u64 << bits, (1 << bits) - 1, u64::MAX >> bits, 0x5555_5555_5555_5555 >> bits] {
            let mut bytes = Vec::new();
            varint(&mut bytes, value);
            let mut rest = bytes.as_slice();
            assert_eq!(prost::encoding::decode_varint(&mut rest), Ok(value));
            assert!(rest.is_empty(), "{bytes:?}");
            assert_eq!(bytes.len(), prost::encoding::encoded_len_varint(value), "{value}");
        }
    }
}
