//! Chooses the seeds of a test, and replays one.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// How many seeds: the usual number times `TIDEGATE_SEEDS`.
fn seeds(usual: u64) -> u64 {
    usual * number("TIDEGATE_SEEDS").unwrap_or(1).max(1)
}

/// Runs a test over its seeds, or over the one that `TIDEGATE_SEED` names.
#[expect(clippy::print_stderr, reason = "a failure says how to replay it")]
pub(crate) fn each_seed(usual: u64, mut run: impl FnMut(u64)) {
    let range = match number("TIDEGATE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..seeds(usual),
    };
    for seed in range {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(seed))) {
            // The test harness names a test's thread after the test.
            let thread = std::thread::current();
            let test = thread.name().expect("called on the thread of a test");
            eprintln!("replay: TIDEGATE_SEED={seed} cargo test --workspace --test simulation -- --exact {test}");
            resume_unwind(panic);
        }
    }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
