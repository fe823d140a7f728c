use std::sync::Arc;

use tidegate_routing::{
    AttemptOutcome, AttemptPlan, CredentialSpec, EndpointSpec, Intent, LimitScope, ModelIndex, ModelSpec, Needs, Next, Plan, Preferences,
    Price, Probe, Progress, ProviderSpec, Settings, Snapshot, SnapshotSpec,
};

use super::*;
use crate::record::PROBE_TIMEOUT;

const MODELS: u32 = 5;
const NEVER: f64 = f64::INFINITY;

/// How a canary for a model ends that is sent in a second, and after how many seconds.
type Provider = fn(u32, f64) -> (AttemptEnd, f64);

const HEALTHY: Provider = |_, _| (AttemptEnd::Success, 1.0);
const HANGS: Provider = |_, _| (AttemptEnd::Success, NEVER);

/// One edge in virtual time. The providers `a` and `b` serve every model, and every request prefers `a`.
struct Edge {
    snapshot: Snapshot,
    health: Health,
    canaries: Canaries,
    a: Provider,
    second: f64,
    /// The model and the second of each canary.
    sent: Vec<(u32, f64)>,
    running: Vec<(Plan, AttemptPlan, AttemptEnd, f64)>,
    waiting: Vec<(Plan, AttemptPlan)>,
    raced_at: Vec<f64>,
}

impl Edge {
    fn new(a: Provider) -> Edge {
        Edge::with(a, Settings::default(), |_| ())
    }

    fn with(a: Provider, settings: Settings, change: fn(&mut EndpointSpec)) -> Edge {
        let credentials = vec![CredentialSpec { name: "main".into(), weight: 1 }];
        let mut spec = SnapshotSpec { settings, ..SnapshotSpec::default() };
        for model in 0..MODELS {
            spec.models.push(ModelSpec { slug: format!("acme/m{model}"), ..ModelSpec::default() });
        }
        for provider in ["a", "b"] {
            spec.providers.push(ProviderSpec { slug: provider.into(), name: provider.into(), credentials: credentials.clone() });
            for model in 0..MODELS {
                let mut endpoint = EndpointSpec::new(format!("{provider}/m{model}"), provider, format!("acme/m{model}"));
                // The first model is the dearest, at $5 and $25 per million tokens.
                let prompt = u64::from(MODELS - model) * 1_000_000;
                endpoint.price = Price { prompt, completion: 5 * prompt, ..Price::default() };
                change(&mut endpoint);
                spec.endpoints.push(endpoint);
            }
        }
        let snapshot = Snapshot::build(spec).unwrap();
        let health = Health::new(&snapshot, None);
        let (canaries, sent, running, waiting, raced_at) = Default::default();
        Edge { snapshot, health, canaries, a, second: 0.0, sent, running, waiting, raced_at }
    }

    fn now(&self) -> Timestamp {
        Timestamp(1_000_000_000 + (self.second * 1e6) as u64)
    }

    fn start(&self, intent: Intent) -> (Plan, AttemptPlan) {
        let mut plan = Plan::new(&self.snapshot, intent).unwrap();
        let Next::Attempt(attempt) = plan.next(&self.snapshot, &self.health, self.now()) else { panic!("no attempt") };
        (plan, attempt)
    }

    fn request(&self, model: u32, needs: Needs) -> (Plan, AttemptPlan) {
        let preferences = Arc::new(Preferences { order: vec!["a".into()], ..Preferences::default() });
        self.start(Intent { needs, preferences, ..Intent::new(ModelIndex::new(model), self.now() + Duration::from_secs(600), 1) })
    }

    /// Sends a request for the first model that gets no response.
    fn wait(&mut self) -> &mut Edge {
        self.waiting.push(self.request(0, whole()));
        self
    }

    fn goes_to_a(&self, model: u32) -> bool {
        self.request(model, whole()).1.endpoint.get() < MODELS as usize
    }

    fn run_until(&mut self, second: f64) -> &mut Edge {
        while self.second < second {
            self.second += Canaries::LOOK_EVERY.as_secs_f64();
            let now = self.now();
            for (mut plan, attempt, end, _) in self.running.extract_if(.., |(.., ends)| *ends <= self.second) {
                plan.ended(&self.snapshot, &self.health, &attempt, &AttemptOutcome::new(end, now - attempt.started), now);
            }
            for (plan, attempt) in &mut self.waiting {
                plan.check(&self.snapshot, &self.health, attempt, Progress::Waiting, now);
            }
            for canary in self.canaries.look(Routing { snapshot: &self.snapshot, health: &self.health }, 1, now) {
                self.send(canary);
            }
            let raced =
                self.waiting.extract_if(.., |(plan, attempt)| plan.race(&self.snapshot, &self.health, attempt, true, now).is_some());
            self.raced_at.extend(raced.map(|_| self.second));
        }
        self
    }

    fn send(&mut self, Canary { endpoint, id, .. }: Canary) {
        let target = self.snapshot.endpoint(endpoint);
        let (credential, _) = self.snapshot.provider(target.provider()).credentials().next().unwrap();
        let probe = Some(Probe { endpoint, credential, is_canary: true });
        let (plan, attempt) =
            self.start(Intent { probe, is_unobserved: true, ..Intent::new(target.model(), self.now() + PROBE_TIMEOUT, id) });

        let model = endpoint.get() as u32;
        let (end, took) = (self.a)(model, self.second);
        let timeout = PROBE_TIMEOUT.as_secs_f64();
        let end = if took > timeout { AttemptEnd::FirstTokenTimeout } else { end };
        self.sent.push((model, self.second));
        self.running.push((plan, attempt, end, self.second + took.min(timeout)));
    }

    fn seconds_sent(&self, model: u32) -> Vec<f64> {
        self.sent.iter().filter(|(to, _)| *to == model).map(|(_, second)| *second).collect()
    }

    fn hear_of_silence(&self) {
        let scope = self.snapshot.endpoints()[0].id().0;
        self.canaries.heard(&[SilentScope { scope, age_ms: 5_000 }], &[], self.now());
    }
}

fn whole() -> Needs {
    Needs { prompt_tokens: 5_000, buffered: true, ..Needs::default() }
}

#[test]
fn a_thought_is_never_raced_and_its_canaries_come_at_doubling_intervals() {
    let mut edge = Edge::new(HEALTHY);
    edge.wait().run_until(340.0);
    assert_eq!(edge.seconds_sent(0), [4.0, 10.0, 20.0, 40.0, 80.0, 160.0, 320.0]);
    assert!(edge.raced_at.is_empty());
    assert!(edge.goes_to_a(0));
}

#[test]
fn a_hang_is_raced_after_9_seconds_and_overrides_an_order() {
    let mut edge = Edge::new(HANGS);
    assert!(edge.wait().run_until(8.5).goes_to_a(0));
    assert!(!edge.run_until(9.0).goes_to_a(0));
    assert_eq!(edge.raced_at, [9.0]);
}

#[test]
fn two_more_silent_models_stand_for_the_whole_provider() {
    let mut edge = Edge::new(HANGS);
    assert!(edge.wait().run_until(13.5).goes_to_a(1));
    assert!(!edge.run_until(14.0).goes_to_a(1));
    assert_eq!([1, 2, 3, 4].map(|model| edge.seconds_sent(model).first().copied()), [None, None, Some(9.0), Some(9.0)], "the cheapest");

    let mut edge = Edge::new(|model, _| (AttemptEnd::Success, if model == 0 { NEVER } else { 1.0 }));
    edge.wait().run_until(60.0);
    assert!(!edge.goes_to_a(0));
    assert!(edge.goes_to_a(1), "only one model hangs");
    assert_eq!(edge.seconds_sent(4), [9.0], "and the others are asked once");
}

#[test]
fn models_that_the_account_lacks_give_way_to_others() {
    let mut edge = Edge::new(|model, _| if model >= 3 { (AttemptEnd::ModelNotFound, 0.5) } else { (AttemptEnd::Success, NEVER) });
    assert!(!edge.wait().run_until(15.0).goes_to_a(4));
}

#[test]
fn canaries_find_the_recovery_and_no_client_has_to() {
    let mut edge = Edge::new(|_, second| (AttemptEnd::Success, if second < 600.0 { NEVER } else { 1.0 }));
    edge.wait().run_until(14.0);
    for second in 15..600 {
        assert!(!edge.run_until(second.into()).goes_to_a(0), "{second}");
    }
    edge.run_until(617.0);
    assert!((0..MODELS).all(|model| edge.goes_to_a(model)));
    let sent = edge.run_until(650.0).sent.len();
    assert_eq!(edge.run_until(900.0).sent.len(), sent, "then they stop");
}

#[test]
fn one_slow_canary_moves_nothing_but_a_lost_one_starts_a_race() {
    let mut edge = Edge::new(|_, second| (AttemptEnd::Success, if second == 4.0 { 8.0 } else { 1.0 }));
    assert!(edge.wait().run_until(10.0).goes_to_a(0));
    assert!(edge.run_until(60.0).raced_at.is_empty());

    for (prompt_tokens, raced_at) in [(5_000, 13.0), (300_000, 24.0)] {
        let mut edge = Edge::new(|_, second| (AttemptEnd::Success, if second < 5.0 { NEVER } else { 1.0 }));
        edge.waiting.push(edge.request(0, Needs { prompt_tokens, ..whole() }));
        assert!(edge.run_until(10.0).goes_to_a(0));
        assert_eq!(edge.run_until(60.0).raced_at, [raced_at]);
    }
}

#[test]
fn a_provider_that_queues_gets_more_time_after_its_first_canary() {
    let mut edge = Edge::new(|_, _| (AttemptEnd::Success, 8.0));
    assert_eq!(edge.wait().run_until(30.0).raced_at, [9.0]);
    assert_eq!(edge.wait().run_until(300.0).raced_at, [9.0], "the second request is left alone");
    assert!(edge.goes_to_a(0));
}

#[test]
fn the_queue_of_one_model_gives_the_others_more_time_for_a_minute() {
    for (second, raced_at) in [(30.0, &[9.0][..]), (120.0, &[9.0, 129.0])] {
        let mut edge = Edge::new(|_, _| (AttemptEnd::Success, 6.0));
        edge.wait().run_until(second);
        edge.waiting.push(edge.request(1, whole()));
        assert_eq!(edge.run_until(second + 30.0).raced_at, raced_at);
    }
}

#[test]
fn a_long_prompt_waits_3_seconds_more_for_a_provider_that_begins_to_queue() {
    let long = Needs { prompt_tokens: 300_000, ..whole() };
    let queues: Provider = |_, _| (AttemptEnd::Success, 7.0);
    let hangs_briefly: Provider = |_, second| (AttemptEnd::Success, if second < 7.0 { NEVER } else { 2.0 });
    for (a, raced_at) in [(queues, &[][..]), (HANGS, &[12.0]), (hangs_briefly, &[10.0])] {
        let mut edge = Edge::new(a);
        edge.waiting.push(edge.request(0, long));
        edge.run_until(9.5);
        assert!(!edge.goes_to_a(0));
        assert_eq!(edge.request(0, long).1.endpoint.get(), 0, "it keeps its cache");
        assert_eq!(edge.run_until(100.0).raced_at, raced_at);
    }
}

#[test]
fn a_slow_spell_is_forgotten_after_a_minute_of_quick_responses() {
    let mut edge = Edge::new(|_, second| (AttemptEnd::Success, if second < 10.0 { 4.5 } else { NEVER }));
    edge.wait().run_until(9.0).waiting.clear();
    let (mut plan, attempt) = edge.run_until(70.0).request(0, whole());
    plan.ended(&edge.snapshot, &edge.health, &attempt, &AttemptOutcome::new(AttemptEnd::Success, Duration::ZERO), edge.now());
    assert_eq!(edge.run_until(80.0).wait().run_until(100.0).raced_at, [89.0]);
}

#[test]
fn errors_are_no_silence_and_make_canaries_rare() {
    let mut edge = Edge::new(|_, _| (AttemptEnd::RateLimited, 0.5));
    edge.wait().run_until(300.0);
    assert!(edge.raced_at.is_empty());
    assert!(edge.sent.len() <= 9, "{:?}", edge.sent);
    assert!(edge.goes_to_a(0));
}

#[test]
fn none_is_sent_where_it_would_say_nothing_or_is_not_allowed() {
    let flex = Needs { scope: LimitScope { api: 0, tier: LimitScope::FLEX }, ..whole() };
    let default = Settings::default;
    let cases: [(_, fn(&mut EndpointSpec), _); 5] = [
        (default(), |endpoint| endpoint.has_queue = true, whole()),
        (default(), |endpoint| endpoint.can_be_probed = false, whole()),
        (default(), |_| (), flex),
        (Settings { probe_spend_per_day: 0.0, ..default() }, |_| (), whole()),
        (Settings { early_failover: false, ..default() }, |_| (), whole()),
    ];
    for (case, (settings, change, needs)) in cases.into_iter().enumerate() {
        let mut edge = Edge::with(HANGS, settings, change);
        edge.waiting.push(edge.request(0, needs));
        assert!(edge.run_until(60.0).sent.is_empty(), "case {case}");
    }
}

#[test]
fn a_later_response_or_the_canary_of_another_edge_saves_one() {
    let mut edge = Edge::new(HEALTHY);
    edge.wait().run_until(1.0);
    let (mut plan, attempt) = edge.request(0, Needs::default());
    plan.first_token(&edge.snapshot, &edge.health, &attempt, Duration::ZERO, edge.now());
    assert!(edge.run_until(9.0).sent.is_empty());

    let mut edge = Edge::new(HEALTHY);
    edge.wait().run_until(3.0);
    let endpoint = edge.snapshot.endpoints()[0].id().0;
    edge.canaries.heard(&[], &[ServedCanary { endpoint, age_ms: 1_000, took_ms: 800 }], edge.now());
    assert!(edge.run_until(9.0).sent.is_empty());
}

#[test]
fn the_silence_of_others_counts_unless_a_canary_from_here_is_served() {
    for (a, goes_to_a) in [(HANGS, false), (HEALTHY, true)] {
        let mut edge = Edge::new(a);
        edge.hear_of_silence();
        assert!(edge.run_until(1.5).goes_to_a(0), "its own canary has not had its time");
        assert_eq!(edge.run_until(2.0).goes_to_a(0), goes_to_a);
        assert_eq!(edge.seconds_sent(0)[0], 0.5);
    }

    let mut edge = Edge::with(HANGS, Settings::default(), |endpoint| endpoint.can_be_probed = false);
    edge.hear_of_silence();
    assert!(!edge.run_until(15.0).goes_to_a(0));
    assert!(edge.run_until(16.0).goes_to_a(0), "what is not heard again expires");
}

#[test]
fn a_day_of_long_calls_stays_within_the_budget_and_still_finds_a_hang() {
    const DAY: f64 = 86_400.0;
    let mut edge = Edge::new(|_, second| (AttemptEnd::Success, if second < DAY { 1.0 } else { NEVER }));
    // Each costs $0.01, of which 1% pays for less than a quarter of a canary.
    let outcome = AttemptOutcome { output_tokens: Some(400), ..AttemptOutcome::new(AttemptEnd::Success, Duration::from_secs(30)) };
    let mut spend = 0.0;
    while edge.second < DAY {
        let until = edge.second + 30.0;
        let (mut plan, attempt) = edge.wait().run_until(until).waiting.pop().expect("it was not raced");
        plan.ended(&edge.snapshot, &edge.health, &attempt, &outcome, edge.now());
        spend += 0.01;
    }
    let cost = edge.sent.len() as f64 * (10.0 * 5.0 + 16.0 * 25.0) / 1e6;
    let allowed = 0.01 * spend + 0.10;
    assert!((0.9 * allowed..allowed + 0.05).contains(&cost), "${cost} of ${allowed}, and half a day's amount at the start");

    let raced_at = edge.wait().run_until(DAY + 100.0).raced_at[0];
    assert!(raced_at < DAY + 40.0, "5 s after its wait has become unusual, at the latest: {raced_at}");
}
