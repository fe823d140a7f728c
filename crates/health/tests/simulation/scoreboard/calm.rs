//! Healthy traffic that looks like a hang. Nothing of it may be cut or moved, and canaries and races may add only 1% to its bill.

use fastrand::Rng;
use tidegate_routing::ReasoningEffort;

use super::clients::run;
use super::oracle::Oracle;
use super::providers::{Fault, Providers};
use super::tidegate::{Deployment, Tidegate};
use super::workload::{EDGES_PER_REGION, FAULT, Request, SPEED, Workload};

type Change = fn(Request, &mut Rng) -> Request;

const LOOKS_HUNG: [(&str, Change); 4] = [
    ("thoughts of up to 6 minutes, with pings", |turn, rng| Request { thinking: 360.0 * rng.f64(), has_early_head: true, ..turn }),
    ("the same without a byte", |turn, rng| Request { thinking: 360.0 * rng.f64(), effort: ReasoningEffort::High, ..turn }),
    ("prompts of 300,000 tokens", |turn, _| Request { prompt_tokens: 300_000, earlier_tokens: 0, ..turn }),
    ("calls of 10 to 60 s that are not streamed", |turn, rng| Request {
        is_streamed: false,
        output_tokens: (SPEED * (10.0 + 50.0 * rng.f64())) as u32,
        ..turn
    }),
];

/// Each of so many conversations has a turn every minute, from a cold start.
fn turns(conversations: u64, change: Change, rng: &mut Rng) -> Vec<Request> {
    let mut all = Vec::new();
    for conversation in 1..=conversations {
        for minute in 0..10 {
            let chat = Request::chat(FAULT + 60.0 * (f64::from(minute) + rng.f64()), 0, rng);
            let edge = rng.usize(..EDGES_PER_REGION);
            let earlier_tokens = if minute == 0 { 0 } else { 20_000 };
            let turn = Request { conversation, edge, earlier_tokens, prompt_tokens: 21_000, is_streamed: true, pause: 0.0, ..chat };
            all.push(change(turn, rng));
        }
    }
    all
}

#[test]
fn traffic_that_looks_hung_is_left_alone() {
    for (name, change) in LOOKS_HUNG {
        for conversations in [1, 30] {
            let requests = turns(conversations, change, &mut Rng::with_seed(conversations));
            let oracle = run(&mut Oracle::new(Workload::Drawn, Fault::None), Workload::Drawn, Fault::None, &requests);
            let mut gateway = Tidegate::new(Workload::Drawn, Providers::new(Workload::Drawn, Fault::None), Deployment::Mesh, 1);
            let score = run(&mut gateway, Workload::Drawn, Fault::None, &requests);

            let case = format!("{name}, {conversations} conversations: {score:?}");
            println!("{name}, {conversations}: ${:.4} of ${:.2} are wasted", score.dollars_wasted, score.bill);
            assert_eq!((score.failed, score.abandoned), (0.0, 0.0), "{case}");
            assert_eq!(score.moved.percent(), 0.0, "{case}");
            assert!(score.dollars_wasted <= 0.01 * oracle.bill, "{case}");
        }
    }
}
