//! Two endpoints of one model, and tenants whose own failure rates differ.

use fastrand::Rng;
use tidegate_quality::{Action, Analysis, Check, Defect, Finding, Inspected, Monitor, Report, Sample, TurnKind};

/// Gets 80% of the traffic, as an endpoint at half the price does.
const CHEAP: u64 = 1;
const OTHER: u64 = 2;

struct World {
    monitor: Monitor,
    rng: Rng,
    /// The failure rate of each tenant's requests at a sound endpoint. Tenant `n` sends 1/(n+1) as much as the first.
    rates: Vec<f64>,
    cheap_share: f64,
    is_pinned: bool,
    now_ms: u64,
}

impl World {
    fn new(seed: u64, rates: &[f64]) -> Self {
        Self {
            monitor: Monitor::default(),
            rng: Rng::with_seed(seed),
            rates: rates.to_vec(),
            cheap_share: 0.8,
            is_pinned: false,
            now_ms: 0,
        }
    }

    fn tenant(&mut self) -> usize {
        let mut mark = self.rng.f64() * (1..=self.rates.len()).map(|rank| 1.0 / rank as f64).sum::<f64>();
        let is_reached = |at: &usize| {
            mark -= 1.0 / (at + 1) as f64;
            mark < 0.0
        };
        (0..self.rates.len()).find(is_reached).unwrap_or(0)
    }

    fn action(&self, endpoint: u64, tenant: &str) -> Option<Action> {
        let own = self.monitor.findings().filter(|one| one.endpoint == endpoint && one.tenant.as_deref().is_none_or(|only| only == tenant));
        own.filter_map(Finding::action).max_by_key(|action| *action == Action::Demote)
    }

    fn route(&mut self, tenant: &str) -> u64 {
        let first = if self.rng.f64() < self.cheap_share { CHEAP } else { OTHER };
        let kept = match self.action(first, tenant) {
            Some(Action::Demote) => 0.05,
            Some(Action::Compare) => 0.5,
            _ => 1.0,
        };
        if self.rng.f64() < kept { first } else { CHEAP + OTHER - first }
    }

    fn sample(&mut self, tenant: &str, endpoint: u64, has_failed: bool) -> Sample {
        let response = Some(Inspected { check: Check::Tools, defect: has_failed.then_some(Defect::InvalidToolCall), cost: 0.01 });
        let tenant = tenant.to_owned();
        let conversation = self.rng.u32(..);
        Sample { endpoint, tenant, is_workspace: true, is_pinned: self.is_pinned, conversation, response, ..Sample::default() }
    }

    fn observe(&mut self, sample: &Sample) {
        self.now_ms += 100;
        self.monitor.expire(self.now_ms);
        self.monitor.observe(sample, self.now_ms);
    }

    /// One conversation, which retries 4 times if it fails. `fault` is added to the rate at the cheap endpoint. Returns its endpoint.
    fn converse(&mut self, fault: f64) -> u64 {
        let at = self.tenant();
        let tenant = format!("t{at}");
        let endpoint = self.route(&tenant);
        let has_failed = self.rng.f64() < self.rates[at] + if endpoint == CHEAP { fault } else { 0.0 };
        let sample = self.sample(&tenant, endpoint, has_failed);
        (0..if has_failed { 5 } else { 1 }).for_each(|_| self.observe(&sample));
        endpoint
    }

    fn run(&mut self, conversations: usize, fault: f64) -> usize {
        (0..conversations).filter(|_| self.converse(fault) == CHEAP).count()
    }

    /// Samples of the cheap endpoint until `is_done`.
    fn samples_until(&mut self, fault: f64, is_done: impl Fn(&Self) -> bool) -> usize {
        let mut samples = 0;
        for _ in 0..100_000 {
            if is_done(self) {
                return samples;
            }
            samples += self.run(1, fault);
        }
        usize::MAX
    }
}

/// The median and the 95th percentile.
fn spread(mut values: Vec<usize>) -> (usize, usize) {
    values.sort_unstable();
    (values[values.len() / 2], values[values.len() * 95 / 100])
}

#[test]
fn an_endpoint_that_was_never_usable_loses_its_traffic() {
    for (tenants, cheap_share) in [(1, 0.8), (1, 0.96), (1, 1.0), (3, 0.8), (8, 0.8)] {
        let needed = (0..100).map(|seed| {
            let mut world = World { cheap_share, ..World::new(seed, &vec![0.01; tenants]) };
            let is_known = |world: &World| world.action(CHEAP, if tenants == 1 { "t0" } else { "new" }) == Some(Action::Demote);
            (1..10_000).find(|_| (world.converse(1.0), is_known(&world)).1).unwrap_or(usize::MAX)
        });
        let (median, p95) = spread(needed.collect());
        println!("always unusable, {tenants} workspaces, share {cheap_share}: demoted after {median} conversations, p95 {p95}");
        assert!(p95 <= 100, "{tenants} {cheap_share}");
    }
}

#[test]
fn a_rise_of_the_failure_rate_is_found_for_everybody() {
    for (tenants, fault, most) in [(1, 0.15, 150), (2, 0.15, 250), (3, 0.15, 150), (8, 0.15, 150), (30, 0.15, 150), (8, 0.04, 1_000)] {
        let needed = (0..30).map(|seed| {
            let mut world = World::new(seed, &vec![0.01; tenants]);
            world.run(10_000, 0.0);
            world.samples_until(fault, |world| world.action(CHEAP, if tenants == 1 { "t0" } else { "new" }) == Some(Action::Demote))
        });
        let (median, p95) = spread(needed.collect());
        println!("1% to {:.0}%, {tenants} workspaces: demoted after {median} samples, p95 {p95}", 1.0 + fault * 100.0);
        assert!(median <= most, "{tenants} {fault}");
    }
}

/// The runs in which an honest tenant's traffic was moved. The hostile one sends a third of all samples.
fn false_alarms(runs: u64, samples: usize) -> usize {
    let is_hit = |seed: &u64| {
        let mut world = World::new(*seed, &[0.01, 0.2, 0.01, 0.0, 0.05, 0.01, 0.002, 0.1]);
        (0..samples / 3).any(|_| {
            world.run(2, 0.0);
            // It fails at one endpoint only, and reaches that one at will.
            let endpoint = if world.rng.bool() { CHEAP } else { OTHER };
            let sample = world.sample("hostile", endpoint, endpoint == CHEAP + seed % 2);
            world.observe(&sample);
            let found = world.monitor.findings().find(|finding| finding.is_confirmed && finding.tenant.as_deref() != Some("hostile"));
            found.inspect(|finding| println!("seed {seed}: {finding:?}")).is_some()
        })
    };
    (0..runs).filter(is_hit).count()
}

#[test]
fn bursts_and_a_hostile_tenant_demote_nothing_for_others() {
    assert_eq!(false_alarms(10, 30_000), 0);
}

#[test]
#[ignore = "20 million samples"]
fn no_false_alarm_in_200_long_runs() {
    assert_eq!(false_alarms(200, 100_000), 0);
}

#[test]
fn many_keys_without_a_workspace_have_one_vote() {
    let mut world = World::new(1, &[0.0]);
    for number in 0..2_000 {
        let endpoint = if number % 2 == 0 { CHEAP } else { OTHER };
        let sample = Sample { is_workspace: false, ..world.sample(&format!("key{}", number % 15), endpoint, endpoint == CHEAP) };
        world.observe(&sample);
    }
    assert_eq!((world.action(CHEAP, "key3"), world.action(CHEAP, "t0")), (Some(Action::Demote), None));
}

#[test]
fn a_tenant_cannot_hide_a_fault_with_easy_requests() {
    let mut world = World::new(1, &[0.01; 4]);
    world.run(5_000, 0.0);
    let is_found = (0..600).any(|_| {
        world.converse(0.3);
        for endpoint in [CHEAP, CHEAP, CHEAP, OTHER] {
            let sample = world.sample("hostile", endpoint, endpoint == OTHER);
            world.observe(&sample);
        }
        world.action(CHEAP, "new") == Some(Action::Demote)
    });
    assert!(is_found);
}

#[test]
fn a_harder_workload_is_not_blamed_on_an_endpoint() {
    let mut ever = 0;
    let mut still = 0;
    for seed in 0..100 {
        let mut world = World::new(seed, &[0.01; 3]);
        world.run(3_000, 0.0);
        world.rates[0] = 0.4;
        let is_demoted = |world: &World| world.monitor.findings().any(|finding| finding.is_confirmed);
        ever += usize::from((0..1_500).filter(|_| (world.converse(0.0), is_demoted(&world)).1).count() > 0);
        still += usize::from(is_demoted(&world));
    }
    println!("a workspace goes from 1% to 40% at all endpoints: a demotion in {ever} of 100 runs, which lasts in {still}");
    assert!(ever <= 10 && still == 0);
}

#[test]
fn a_demotion_lasts_as_long_as_the_fault() {
    for fault in [1.0, 0.15] {
        let needed = (0..20).map(|seed| {
            let mut world = World::new(seed, &[0.01; 3]);
            world.run(5_000, 0.0);
            world.run(2_000, fault);
            assert!(world.run(5_000, fault) < 500, "seed {seed}");
            world.samples_until(0.0, |world| world.action(CHEAP, "new").is_none())
        });
        let (median, p95) = spread(needed.collect());
        println!("recovery from {:.0}%: after {median} samples, p95 {p95}", fault * 100.0);
        assert!(p95 < 300);
    }
}

#[test]
fn a_single_endpoint_alerts_against_its_own_history() {
    let mut world = World { cheap_share: 1.0, is_pinned: true, ..World::new(1, &[0.01]) };
    world.run(1_000, 0.0);
    assert!(world.samples_until(0.5, |world| world.action(CHEAP, "t0") == Some(Action::Alert)) < 60);
    assert_eq!(world.run(2_000, 0.5), 2_000);
    assert_eq!(world.action(CHEAP, "t0"), Some(Action::Alert), "the baseline is frozen");
    world.monitor.expire(world.now_ms + 24 * 3_600_000);
    assert_eq!(world.action(CHEAP, "t0"), None);
}

#[test]
fn lost_cache_hits_raise_the_price_and_inflated_counts_only_alert() {
    for is_pinned in [false, true] {
        let mut world = World { is_pinned, ..World::new(1, &[0.0]) };
        for number in 0..3_000 {
            assert!(number != 2_500 || world.monitor.findings().count() == 0);
            let endpoint = if world.rng.f64() < 0.8 { CHEAP } else { OTHER };
            let is_faulty = number >= 2_500 && endpoint == CHEAP;
            let ratio = (0.8 + world.rng.f32() * 0.3) * if is_faulty { 1.4 } else { 1.0 };
            let cache_hit = Some(!is_faulty && world.rng.f64() < 0.85);
            let sample = Sample { cache_hit, input_ratio: Some(ratio), output_ratio: Some(1.0), ..world.sample("t0", endpoint, false) };
            world.observe(&sample);
        }
        let mut found: Vec<_> = world.monitor.findings().map(|one| (one.check, one.endpoint, one.action())).collect();
        found.sort_by_key(|(check, ..)| *check);
        let both = [(Check::Cache, CHEAP, Some(Action::Reprice)), (Check::InputTokens, CHEAP, Some(Action::Alert))];
        assert_eq!(found, both[..if is_pinned { 1 } else { 2 }]);
    }
}

#[test]
fn a_new_leader_keeps_a_finding_until_the_recovery_and_then_has_an_incident() {
    let mut world = World::new(1, &[0.0]);
    let mut stored = std::collections::BTreeMap::<String, Vec<u8>>::new();
    for is_faulty in [true, true, false] {
        let now_ms = 1_000_000 * (stored.len() as u64 + 1);
        let mut analysis = Analysis::restore(stored.iter().map(|(key, value)| (&**key, &**value)), now_ms);
        let samples = (0..200).map(|number| world.sample("t0", CHEAP + number % 2, is_faulty && number % 2 == 0)).collect();
        analysis.take(&Report { samples, ..Report::default() }, &[], now_ms);
        for record in analysis.changes(stored.keys().map(String::as_str), now_ms + 60_000) {
            if record.value.is_empty() {
                stored.remove(&record.key)
            } else {
                stored.insert(record.key, record.value)
            };
        }
        let kinds: Vec<_> = stored.keys().filter_map(|key| key.split('/').next()).collect();
        assert_eq!(kinds, [if is_faulty { "finding" } else { "incident" }, "validity", "validity"]);
    }
    let analysis = Analysis::restore(stored.iter().map(|(key, value)| (&**key, &**value)), 0);
    assert_eq!(analysis.valid_responses().map(|(_, all)| (all.samples, all.valid)).collect::<Vec<_>>(), [(300, 100), (300, 300)]);
}

/// Whether the cheap endpoint is demoted after each conversation. Agents have 20 turns at one endpoint, sampled as an edge does. Their prompts
/// grow evenly, and reach a bound of [`TurnKind::length`] at `bound_turn`. The last 4 turns fail at the `broken` endpoints.
fn with_late_faults(seed: u64, broken: &[u64], bound_turn: u32) -> impl Iterator<Item = bool> {
    let mut world = World { cheap_share: 0.96, ..World::new(seed, &[0.0]) };
    (0..300).map(move |_| {
        let conversation = world.rng.u32(..);
        let endpoint = world.route("t0");
        for turn in 0..20 {
            if world.rng.u32(..=2 * turn) < 6 {
                let length = (turn * 8 / bound_turn).checked_ilog2().map_or(0, |doubled| doubled as u8 + 1);
                let kind = TurnKind { length, follows_result: turn > 0 };
                let sample = world.sample("t0", endpoint, turn >= 16 && broken.contains(&endpoint));
                world.observe(&Sample { conversation, kind, ..sample });
            }
        }
        world.action(CHEAP, "t0") == Some(Action::Demote)
    })
}

#[test]
fn a_fault_of_the_last_turns_is_found_although_the_peer_has_little_traffic() {
    // The earlier the bound, the more sound turns are of the same kind as the failing ones. At 9, those are of two kinds.
    for bound_turn in [9, 10, 14] {
        let runs = |broken: &'static [u64]| (0..200).map(move |seed| with_late_faults(seed, broken, bound_turn));
        let (median, p95) = spread(runs(&[CHEAP]).map(|mut run| run.position(|is_demoted| is_demoted).unwrap_or(usize::MAX)).collect());
        let everywhere: Vec<Vec<bool>> = runs(&[CHEAP, OTHER]).map(Iterator::collect).collect();
        let ever = everywhere.iter().filter(|run| run.contains(&true)).count();
        let lasting = everywhere.iter().filter(|run| run.ends_with(&[true])).count();
        println!("bound at turn {bound_turn}: demoted after {median} conversations, p95 {p95}");
        println!("  when all endpoints fail: in {ever} of 200 runs, lasting in {lasting}");
        assert!(p95 <= 120 && ever <= 10 && lasting <= 3);
    }
}
