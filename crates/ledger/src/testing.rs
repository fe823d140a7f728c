//! A sample for the tests of other crates. Behind a feature, it would make Cargo compile every crate above this one again for the tests.

use crate::{ApiType, AttemptRecord, Billable, Ending, Generation, Invoice, Money, PriceOptions, PriceTable, Rate, Usage};

/// A record in which every field has a value.
#[must_use]
pub fn record() -> Generation {
    let usage = Usage { prompt_tokens: 1_200, cached_tokens: 1_000, completion_tokens: 34, reasoning_tokens: 10, ..Usage::default() };
    let prices = PriceTable {
        prompt: Rate::per_million_usd("0.15").expect("a price"),
        completion: Rate::per_million_usd("0.6").expect("a price"),
        ..PriceTable::default()
    };
    let mut invoice = Invoice::default();
    invoice.add(&prices, &Billable { usage: &usage, metered: &[], options: PriceOptions::default(), utc_hhmm: 0, source: None });
    invoice.add_unpriced("x/y", &usage, "advisor_message");
    invoice.itemization.cost_mismatch = true;
    let Invoice { charge, itemization } = invoice;
    Generation {
        id: "gen-1".into(),
        upstream_id: Some("up".to_owned()),
        request_id: "gen-1".into(),
        session_id: Some("session".to_owned()),
        created_ms: 1_795_410_218_250,
        model: "a/b".into(),
        provider_name: "A".into(),
        endpoint: "a/b@a".into(),
        router: Some("auto".into()),
        api_type: ApiType::Completions,
        api: "messages".into(),
        streamed: true,
        ending: Ending::Cut,
        first_token_us: Some(1),
        generation_us: None,
        finish_reason: Some("stop".into()),
        native_finish_reason: Some("end_turn".to_owned()),
        usage,
        usage_estimated: true,
        charge,
        itemization,
        fee: Money::from_picodollars(-7),
        charged: Money::from_picodollars(3_000_000_000_005),
        upstream_cost: charge.total,
        is_byok: true,
        service_tier: Some("flex".to_owned()),
        data_region: Some("eu".into()),
        region: "local".into(),
        origin: Some("o".to_owned()),
        http_referer: Some("r".to_owned()),
        app_title: Some("t".to_owned()),
        client_address: Some([203, 0, 113, 7].into()),
        user_agent: Some("u".to_owned()),
        external_user: Some("e".to_owned()),
        end_user_budgets: Vec::new(),
        preset_id: Some("p".into()),
        key: "ci".into(),
        organisation: Some("org".into()),
        workspace: Some("ws".into()),
        error_type: "timeout".into(),
        recovered: true,
        tags: "team=search".to_owned(),
        credential: "openai/main".into(),
        requested: "company/fast".to_owned(),
        month: "2026-11 Europe/Berlin".to_owned(),
        attempts: vec![AttemptRecord {
            number: 2,
            provider_name: "A".into(),
            model: "a/b".into(),
            endpoint: "a/b@a".into(),
            status: Some(503),
            outcome: "server".into(),
            latency_us: 9,
            service_tier: Some("flex".to_owned()),
            upstream_id: Some("x".to_owned()),
            is_byok: true,
        }],
    }
}
