//! Draws traffic and an incident at random, and judges each request by the time that it has lost.
//!
//! Some provider that a request may use can always serve it, if need be at an SDK's retry. So all the time until the serving attempt began is lost,
//! and all that slowness adds.

use std::fmt;

use fastrand::Rng;

use super::clients::{Loss, run_with, time};
use super::providers::{ALPHA, Fault, Incident, PROVIDERS, Providers};
use super::tidegate::{Deployment, Tidegate};
use super::workload::{EDGES, EDGES_PER_REGION, FAULT, Request, Workload, session};

const FAULTS: [Fault; 8] = [
    Fault::Hangs(100),
    Fault::HangsAfterHead,
    Fault::Hangs(5),
    Fault::Stalls(100),
    Fault::Slow(100),
    Fault::Errors(100),
    Fault::Errors(30),
    Fault::Throttled(30),
];

struct Drawn {
    seed: u64,
    /// The first is at alpha, and the second at beta.
    incidents: Vec<Incident>,
    requests: Vec<Request>,
}

/// What the requests of some runs have lost.
#[derive(Debug, Default, PartialEq)]
struct Losses {
    requests: usize,
    failed: usize,
    over_15_seconds: usize,
    /// Those that were sent 15 s after the first attempt met the incident, or later, and have lost over 2 s.
    late: usize,
    longest: f64,
    seed_of_longest: u64,
}

impl Drawn {
    fn new(seed: u64, fault: Fault) -> Drawn {
        let mut rng = Rng::with_seed(seed);
        // From 5 s to 10 minutes, with as many short ones as long ones.
        let until = FAULT + 5.0 * 120.0_f64.powf(rng.f64());
        let first = Incident { fault, provider: ALPHA, model: None, until };
        let incidents = match rng.u8(..4) {
            0 => vec![Incident { model: Some(0), ..first }],
            1 => vec![first],
            2 => vec![first, Incident { provider: ALPHA + 1, ..first }],
            _ => vec![first, Incident { provider: ALPHA + 1, fault: Fault::Throttled(10), ..first }],
        };
        // A third provider would hide what happens between one that is faulty and one that is throttled.
        let has_third = incidents.last().is_some_and(|last| last.fault != Fault::Throttled(10));
        let requests = requests(&mut rng, until + 60.0, if has_third { PROVIDERS.len() } else { 2 });
        Drawn { seed, incidents, requests }
    }

    fn run(&self, deployment: Deployment, losses: &mut Losses) {
        let providers = || Providers::with_incidents(self.incidents.clone());
        let mut gateway = Tidegate::new(Workload::Drawn, providers(), deployment, self.seed);
        let result = run_with(&mut gateway, Workload::Drawn, providers(), &self.requests);
        for Loss { called_at, seconds, has_failed } in result.losses {
            losses.requests += 1;
            losses.failed += usize::from(has_failed);
            losses.over_15_seconds += usize::from(seconds > 15.0);
            losses.late += usize::from(seconds > 2.0 && result.first_met.is_some_and(|met| called_at >= met + 15.0));
            if seconds > losses.longest {
                losses.longest = seconds;
                losses.seed_of_longest = self.seed;
            }
        }
    }
}

/// One agent, chats, or embeddings, by an SDK with its defaults.
fn requests(rng: &mut Rng, until: f64, providers: usize) -> Vec<Request> {
    let is_cold = rng.bool();
    let edges = if rng.bool() { EDGES } else { EDGES_PER_REGION };
    let api = rng.u8(..3);
    let is_streamed = rng.bool();
    let size = [1, 1, 10][rng.usize(..3)];
    let rate = [0.1, 0.5, 2.0][rng.usize(..3)];
    let kind = rng.u8(..4);

    let mut all = Vec::new();
    let mut at = if is_cold { FAULT } else { 1.0 };
    while at < until {
        let chat = Request { edge: rng.usize(..edges), pause: 0.0, ..Request::chat(at, rng.usize(..Workload::Drawn.models()), rng) };
        at -= (1.0 - rng.f64()).ln() / rate;
        match kind {
            0 => {
                let turns = session(Request { model: 0, ..chat }, rng);
                at = turns.last().map_or(at, |last| last.at + last.thinking + last.writing());
                all.extend(turns.into_iter().map(|turn| Request { waits_its_turn: true, pause: 0.0, ..turn }));
            }
            1 => all.push(Request { is_embedding: true, is_streamed: false, prompt_tokens: rng.u32(10..8_000), output_tokens: 0, ..chat }),
            _ => all.push(Request { is_streamed, prompt_tokens: (size * chat.prompt_tokens).min(300_000), ..chat }),
        }
    }
    all.into_iter().filter(|request| request.at < until).map(|request| Request { api, providers, retries: 2, ..request }).collect()
}

fn losses(fault: Fault, deployment: Deployment, seeds: impl IntoIterator<Item = u64>) -> Losses {
    let mut losses = Losses::default();
    for seed in seeds {
        Drawn::new(seed, fault).run(deployment, &mut losses);
    }
    losses
}

impl fmt::Display for Losses {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Losses { failed, over_15_seconds, late, longest, seed_of_longest, .. } = self;
        write!(out, "{failed} / {over_15_seconds} / {late} / {longest:.0} s (seed {seed_of_longest})")
    }
}

#[test]
fn a_hang_loses_time_and_errors_hardly_any() {
    let hang = losses(Fault::Hangs(100), Deployment::Mesh, 0..2);
    assert!(hang.longest > 4.0, "nothing tells a hang from work at once: {hang:?}");
    assert_eq!(hang, losses(Fault::Hangs(100), Deployment::Mesh, 0..2), "a seed decides everything");

    let errors = losses(Fault::Errors(100), Deployment::Mesh, 0..2);
    assert!(errors.requests > 0 && errors.failed == 0 && errors.longest < 2.0, "{errors:?}");
}

#[test]
fn a_silent_provider_costs_15_seconds_at_first_and_then_nothing_in_any_region() {
    for fault in [Fault::Hangs(100), Fault::HangsAfterHead] {
        // A hang that ends before its canary is sent looks like a single lost request.
        let lasts = |drawn: &Drawn| drawn.incidents[0].until >= FAULT + 30.0;
        let is_alone = |drawn: &Drawn| drawn.incidents[1..].iter().all(|other| other.fault != fault);
        let mut losses = Losses::default();
        for drawn in (0..).map(|seed| Drawn::new(seed, fault)).filter(|drawn| lasts(drawn) && is_alone(drawn)).take(3) {
            drawn.run(Deployment::Mesh, &mut losses);
        }
        assert!(losses.longest > 4.0, "no request has met the hang: {losses:?}");
        assert_eq!((losses.failed, losses.over_15_seconds, losses.late), (0, 0, 0), "{fault:?}: {losses}");
    }
}

#[test]
fn a_provider_is_shown_as_up_and_no_longer_held_back_within_a_minute_of_its_repair() {
    let until = FAULT + 60.0;
    let providers = || Providers::with_incidents(vec![Incident { fault: Fault::Hangs(100), provider: ALPHA, model: None, until }]);
    let mut rng = Rng::with_seed(1);
    let chat = |half_seconds| Request { pause: 0.0, ..Request::chat(f64::from(half_seconds) / 2.0, rng.usize(..3), &mut rng) };
    let requests: Vec<_> = (400..2 * (until as u32 + 120)).map(chat).collect();
    for deployment in [Deployment::Mesh, Deployment::Standalone] {
        let mut gateway = Tidegate::new(Workload::Drawn, providers(), deployment, 1);
        run_with(&mut gateway, Workload::Drawn, providers(), &requests);
        assert!(gateway.last_unwell > time(until), "{deployment:?}");
        assert!(gateway.last_unwell <= time(until + 60.0), "{deployment:?}: {:?}", gateway.last_unwell);
    }
}

#[test]
#[ignore = "the whole table needs an optimized build"]
fn table() {
    let seeds = std::env::var("SIMULATION_SEEDS").map_or(30, |seeds| seeds.parse().expect("SIMULATION_SEEDS is a number"));
    let only = std::env::var("SIMULATION_ONLY").unwrap_or_default();
    println!("Requests that fail / lose over 15 s / are sent late and lose over 2 s / the longest loss, in {seeds} incidents\n");
    println!("| Fault | Requests | Mesh | Standalone edges |\n|---|---|---|---|");
    for fault in FAULTS.into_iter().filter(|fault| format!("{fault:?}").starts_with(&only)) {
        let [mesh, standalone] = [Deployment::Mesh, Deployment::Standalone].map(|deployment| losses(fault, deployment, 0..seeds));
        println!("| {fault:?} | {} | {mesh} | {standalone} |", mesh.requests);
    }
}
