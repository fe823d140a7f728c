//! Checks that no request and no upstream response costs an edge more than linear work, or more memory than 8 times its size plus 4 MiB.
//!
//! The cases are generated: each shape goes into each field of each sample, and each route of the edge must have a sample. They run through a real
//! edge with guardrails, the cache and stored responses on. This is a binary of its own because it counts every allocation of the process.
//!
//! `TIDEGATE_GROWTH=all` runs every case, and any other value runs the cases whose names contain it. `TIDEGATE_GROWTH_SEED` draws another sample.
//! `TIDEGATE_GROWTH_SKIP` resumes a run after that many cases.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a case that cannot run has failed, and the figures are for the reader")]

mod instructions;
mod rig;
mod samples;
mod shapes;

use std::collections::HashMap;
use std::env;

use parking_lot::Mutex;
use peak_alloc::PeakAlloc;

use self::rig::Rig;
use self::samples::Sample;
use self::shapes::Case;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;
/// Tests that share a process would count each other's memory.
static ALONE: Mutex<()> = Mutex::new(());

/// A sample that is rejected would make all of its cases look cheap.
#[test]
fn every_route_has_a_sample_that_is_served() {
    let _alone = ALONE.lock();
    let mut rig = Rig::start();
    let wrong = |sample: &Sample| {
        let outcome = rig.run(sample, &Case::unchanged(sample).input(0));
        (outcome.status != sample.status).then(|| format!("{}: {}", sample.name, outcome.beginning))
    };
    let wrong: Vec<String> = samples::all().iter().filter_map(wrong).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn memory_is_bounded_by_the_size_of_the_input() {
    let _alone = ALONE.lock();
    let samples = samples::all();
    let mut rig = Rig::start();
    let mut over = Vec::new();
    let mut worst = (0.0, String::new());
    let cases = selected(&samples, 40);
    let is_screened = env::var("TIDEGATE_GROWTH").is_ok();
    let mut bases = HashMap::new();
    for (done, case) in cases.iter().enumerate() {
        if done % 500 == 499 {
            println!("{} cases; the worst so far: {}", done + 1, worst.1);
        }
        // The first request of a kind fills caches of the process.
        let unchanged = |rig: &mut Rig| rig.run(case.sample, &Case::unchanged(case.sample).input(0)).peak;
        let base = *bases.entry(&case.sample.name).or_insert_with(|| unchanged(&mut rig).min(unchanged(&mut rig)));
        for bytes in [BYTES, 10 * BYTES] {
            let input = case.sized(bytes);
            let bound = 8 * input.size + (4 << 20) + case.allowance(input.size);
            // Work in the background, such as the validation of an earlier case's tool calls, can add to one measurement.
            let mut outcome = rig.run(case.sample, &input);
            for _ in 0..2 {
                if outcome.peak > bound {
                    outcome = rig.run(case.sample, &input);
                }
            }
            let share = outcome.peak as f64 / bound as f64;
            let line = format!("{case}: {} bytes take {} ({share:.2} of the bound), status {}", input.size, outcome.peak, outcome.status);
            if share > 1.0 {
                println!("{line}");
                over.push(line.clone());
            }
            if share > worst.0 {
                worst = (share, line);
            }
            if outcome.status >= 500 {
                // Failures in a row would open the circuit breaker.
                unchanged(&mut rig);
            }
            // The larger size takes most of the time of a long run.
            if is_screened && outcome.peak.saturating_sub(base) < SCREEN * BYTES {
                break;
            }
        }
    }
    println!("the worst of {} cases: {}", cases.len(), worst.1);
    assert!(over.is_empty(), "too much memory:\n{}", over.join("\n"));
}

#[test]
fn work_is_linear() {
    let _alone = ALONE.lock();
    let samples = samples::all();
    let cases = selected(&samples, 6);
    instructions::compare(cases.len(), |batch, n| {
        let mut rig = Rig::start();
        cases[batch].iter().for_each(|case| drop(rig.run(case.sample, &case.input(n))));
    });
}

/// The cases that the environment asks for, or a seeded sample of this size.
fn selected(samples: &[Sample], size: usize) -> Vec<Case<'_>> {
    let mut cases: Vec<Case<'_>> = samples.iter().flat_map(Case::all_of).collect();
    let total = cases.len();
    let seed = env::var("TIDEGATE_GROWTH_SEED").map_or(1, |seed| seed.parse().unwrap());
    fastrand::Rng::with_seed(seed).shuffle(&mut cases);
    match env::var("TIDEGATE_GROWTH") {
        Ok(part) => cases.retain(|case| part == "all" || case.to_string().contains(&part)),
        Err(_) => cases.truncate(size),
    }
    cases.drain(..env::var("TIDEGATE_GROWTH_SKIP").map_or(0, |done| done.parse().unwrap()));
    assert!(!cases.is_empty(), "no case has this in its name");
    println!("{} of {total} cases, seed {seed}", cases.len());
    cases
}

/// The smaller size of a shape. The larger one exceeds the bound from 24 bytes of memory per byte.
const BYTES: usize = 26_000;
/// Bytes of memory per byte. In a long run, a case below this at the smaller size is not run at the larger one.
const SCREEN: usize = 14;
