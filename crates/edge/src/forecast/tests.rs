use super::*;

const HERE: EndpointId = EndpointId(1);
const NOW: Timestamp = Timestamp(0);

/// Turn `number` of a conversation that begins with 50,000 tokens by bytes, and grows by 1,000.
fn turn(conversation: u64, number: u32) -> Prompt {
    let tokens = 50_000 + 1_000 * number;
    Prompt { key: 1, conversation: Some(conversation), tokens, messages: 1 + 2 * number, is_later_turn: number > 0, is_plain: true }
}

/// A provider that counts a fifth more tokens has served these turns of conversation 1.
fn after(turns: impl IntoIterator<Item = u32>, has_cache: bool) -> Forecasts {
    let forecasts = Forecasts::default();
    for number in turns {
        let prompt_tokens = u64::from(turn(1, number).tokens) * 6 / 5;
        let cached_tokens = if has_cache && number > 0 { prompt_tokens - 1_200 } else { 0 };
        let usage = Usage { prompt_tokens, cached_tokens, completion_tokens: 300, ..Usage::default() };
        forecasts.reported(&forecasts.of(turn(1, number), NOW), &usage, HERE, NOW);
    }
    forecasts
}

fn uncached(usage: Usage) -> u64 {
    usage.prompt_tokens - usage.cached_tokens
}

#[test]
fn a_reservation_assumes_a_cache_sooner_than_a_charge() {
    for (name, forecasts, prompt, reserved, charged) in [
        ("nothing is known", after([], true), turn(1, 10), 1_000, 60_000),
        ("a first turn", after(0..5, true), turn(2, 0), 60_000, 60_000),
        ("no read yet", after([0], true), turn(1, 1), 1_200, 61_200),
        ("the next turn", after(0..10, true), turn(1, 10), 1_200, 1_200),
        ("other edges served the turns in between", after([1, 4], true), turn(1, 10), 1_200, 1_200),
        ("another conversation of the key", after(0..5, true), turn(2, 10), 1_200, 1_200),
        ("a large result of a tool", after(0..10, true), Prompt { tokens: 79_000, ..turn(1, 10) }, 24_000, 24_000),
        ("a key without a cache", after(0..10, false), turn(1, 10), 72_000, 72_000),
        ("its other conversation", after(0..10, false), turn(2, 10), 72_000, 72_000),
    ] {
        let forecast = forecasts.of(prompt, NOW);
        assert_eq!([forecast.to_reserve(), forecast.to_charge(HERE, false)].map(uncached), [reserved, charged], "{name}");
    }
}

#[test]
fn a_cache_is_not_charged_at_another_endpoint_or_after_a_break() {
    let forecasts = after(0..10, true);
    assert_eq!(uncached(forecasts.of(turn(1, 10), NOW).to_charge(EndpointId(2), false)), 72_000);
    assert_eq!(uncached(forecasts.of(turn(1, 10), NOW + RECENT).to_charge(HERE, false)), 72_000);
}

#[test]
fn only_tries_without_output_are_charged_as_cached_for_ever() {
    for (is_fresh, had_output, expected) in [(true, true, 3), (true, false, 3), (false, true, 3), (false, false, 20)] {
        let forecasts = after(0..10, true);
        let is_cheap = |number: &u32| {
            let now = NOW + *number * Duration::from_secs(60);
            let forecast = forecasts.of(turn(if is_fresh { 2 + u64::from(*number) } else { 1 }, 10), now);
            forecasts.assumed(&forecast, had_output, HERE, now);
            forecast.to_charge(HERE, false).cached_tokens > 0
        };
        assert_eq!((0..20).filter(is_cheap).count(), expected, "{is_fresh} {had_output}");
    }
}

#[test]
fn a_burst_of_unseen_conversations_is_mostly_reserved_as_cold() {
    let forecasts = Forecasts::default();
    assert_eq!((0..50).filter(|id| forecasts.of(turn(*id, 3), NOW).to_reserve().cached_tokens > 0).count(), 8);
}

#[test]
fn the_output_rests_near_its_mean_and_its_95th_percentile() {
    let mut random = fastrand::Rng::with_seed(4);
    let output = (0..20_000).fold(Output { mean: 5.0, p95: 5.0 }, |known, _| known.with(1_000.0 * random.f32()));
    assert!((300.0..700.0).contains(&output.mean) && (850.0..1_050.0).contains(&output.p95), "{output:?}");
}

#[test]
fn a_key_without_reports_writes_to_the_cache_as_its_request_says() {
    for (body, expected) in [
        (r#"{"text":"\"cache_control\""}"#, [0, 0]),
        (r#"{"cache_control":{"type":"ephemeral"},"text":"1h"}"#, [50_000, 0]),
        (r#"{"cache_control": {"ttl": "1h"}}"#, [50_000, 50_000]),
    ] {
        let usage = Forecasts::default().of(turn(1, 0), NOW).with_marks_of(body.as_bytes()).to_charge(HERE, false);
        assert_eq!([usage.cache_write_tokens, usage.cache_write_1h_tokens], expected, "{body}");
    }
}

#[test]
fn other_edges_vouch_for_a_few_conversations_and_their_retries() {
    let forecasts = Forecasts::default();
    let confirmed = [1, 1, 1, 2, 3, 4, 4, 3].map(|id| forecasts.confirm(&forecasts.of(turn(id, 3), NOW)));
    assert_eq!(confirmed, [true, true, true, true, true, false, false, true]);
}
