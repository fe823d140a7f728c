//! Counts the instructions of each function under valgrind, at two sizes.
//!
//! In a debug build an element costs thousands of instructions, which would hide a cheap quadratic loop in the total. The function that contains
//! the loop grows by a factor near 100 at once.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::Command;
use std::{env, fs, thread};

/// Runs the calling test again under valgrind, where `run` gets a range of the cases and the number of elements.
pub(crate) fn compare(cases: usize, run: impl Fn(Range<usize>, usize)) {
    if let Ok(task) = env::var(TASK) {
        let (start, n): (usize, usize) = serde_json::from_str(&task).unwrap();
        return run(start..cases.min(start + BATCH), n);
    }
    for start in (0..cases).step_by(BATCH) {
        let small = profile(start, N);
        let large = profile(start, 10 * N);
        assert!(large.keys().any(|function| function.contains("tidegate_edge")), "the test binary has no symbols");
        // Some code runs only on large inputs. It stays below the cost of the cheapest loop over all pairs.
        let costly = large.iter().filter(|(_, count)| **count >= MIN_INSTRUCTIONS_PER_PAIR * (10 * N as u64).pow(2));
        let factors = costly.map(|(function, count)| (*count as f64 / small.get(function).copied().unwrap_or(1) as f64, function));
        let (factor, function) = factors.max_by(|one, other| one.0.total_cmp(&other.0)).unwrap();
        println!("cases from {start}: the highest growth is {factor:.1} x, in {function}");
        assert!(factor <= MAX_GROWTH, "10 times the input costs {factor:.1} times the instructions in {function}");
    }
}

fn profile(start: usize, n: usize) -> BTreeMap<String, u64> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let child = Command::new("valgrind")
        // Older versions demand one simulation, and that of branches is cheaper. Mangled names keep the instances of a generic function apart.
        .args(["--tool=cachegrind", "--cache-sim=no", "--branch-sim=yes", "--demangle=no", "--quiet"])
        .arg(format!("--cachegrind-out-file={}", file.path().display()))
        .arg(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(TASK, format!("[{start},{n}]"))
        .output()
        .expect("this test needs valgrind");
    assert!(child.status.success(), "{}", String::from_utf8_lossy(&child.stderr));
    // `fn=NAME` is followed by lines of numbers: a source line, its instructions, and other events.
    let profile = fs::read_to_string(file.path()).unwrap();
    let mut costs = BTreeMap::new();
    let mut function = "";
    for line in profile.lines() {
        if let Some(name) = line.strip_prefix("fn=") {
            function = name;
        } else if line.starts_with(|first: char| first.is_ascii_digit()) {
            let count: u64 = line.split(' ').nth(1).unwrap().parse().unwrap();
            [function, "total"].into_iter().for_each(|name| *costs.entry(name.to_owned()).or_default() += count);
        }
    }
    costs
}

/// Set for the process under valgrind: its first case, and the number of elements.
const TASK: &str = "TIDEGATE_GROWTH_TASK";
const N: usize = 200;
/// Cases in one profile. With many more, their linear work would hide the quadratic work of one in the same function.
const BATCH: usize = 20;
/// Linear work gives 10 and quadratic work 100. A binary search for each element gives about 15.
const MAX_GROWTH: f64 = 45.0;
const MIN_INSTRUCTIONS_PER_PAIR: u64 = 5;
