//! Counts the cost of cases at two sizes and compares them.

use std::{collections::BTreeMap, env, fs, path::Path, process::Command, thread};

use crate::case::{Case, Upstream};

/// Costs by the name of a step or of a function.
type Costs = BTreeMap<String, u64>;

/// Compares the bytes that each step of each case allocates.
pub(crate) fn allocations(cases: fn(usize) -> Vec<Case>, n: usize) {
    let upstreams = Upstream::all();
    let [small, large] = [n, 10 * n].map(|n| {
        let mut costs = Costs::new();
        for case in cases(n) {
            case.run(&upstreams, &mut |name, work| {
                let earlier = costs.insert(name.to_owned(), allocation_counter::measure(work).bytes_total);
                assert_eq!(earlier, None, "two steps are named `{name}`");
            });
        }
        costs
    });
    compare(&small, &large, "bytes allocated");
}

/// Compares the instructions that each function executes over all cases.
///
/// In a debug build an element costs tens of thousands of instructions, which would hide a cheap quadratic loop in the total at any affordable size.
/// The function that contains the loop grows by a factor near 100 at once.
///
/// The calling test runs again under cachegrind, once for each size, and reads the cases from files so that generating them is not counted.
pub(crate) fn instructions(cases: fn(usize) -> Vec<Case>, n: usize) {
    if let Some(folder) = env::var_os(FOLDER) {
        return run_from(Path::new(&folder));
    }
    let mut small = profile(&cases(n));
    let mut large = profile(&cases(10 * n));
    assert!(large.keys().any(|function| function.contains("tidegate_wire")), "the test binary has no symbols");
    let totals = [&small, &large].map(|costs| costs.values().sum::<u64>());
    // Some code runs only on large inputs, such as the splitting of a tree's nodes. It stays below the cost of the cheapest loop over all pairs.
    large.retain(|_, instructions| *instructions >= MIN_INSTRUCTIONS_PER_PAIR * (10 * n as u64).pow(2));
    // The standard library sorts short and long slices with different functions.
    large.retain(|function, _| !function.contains("4core5slice4sort"));
    large.retain(|function, _| !METERED.iter().any(|part| function.contains(part)));
    small.insert("total".to_owned(), totals[0]);
    large.insert("total".to_owned(), totals[1]);
    compare(&small, &large, "instructions");
}

/// The instructions of each function for these cases.
fn profile(cases: &[Case]) -> Costs {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    fs::write(file("cases"), serde_json::to_vec(cases).unwrap()).unwrap();
    for (index, case) in cases.iter().enumerate() {
        fs::write(file(&format!("request-{index}")), &case.request).unwrap();
        fs::write(file(&format!("response-{index}")), &case.response).unwrap();
    }
    let child = Command::new("valgrind")
        // Older versions demand one simulation, and that of branches is cheaper. Mangled names keep the instances of a generic function apart.
        .args(["--tool=cachegrind", "--cache-sim=no", "--branch-sim=yes", "--demangle=no", "--quiet"])
        .arg(format!("--cachegrind-out-file={}", file("profile").display()))
        .arg(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(FOLDER, folder.path())
        .output()
        .expect("this test needs valgrind, which `bash .ci/test rust` installs");
    assert!(child.status.success(), "{}", String::from_utf8_lossy(&child.stderr));

    // `fn=NAME` is followed by lines of numbers: a source line, its instructions, and other events.
    let profile = fs::read_to_string(file("profile")).unwrap();
    let mut costs = Costs::new();
    let mut function = "";
    for line in profile.lines() {
        if let Some(name) = line.strip_prefix("fn=") {
            function = name;
        } else if line.starts_with(|first: char| first.is_ascii_digit()) {
            *costs.entry(function.to_owned()).or_default() += line.split(' ').nth(1).unwrap().parse::<u64>().unwrap();
        }
    }
    costs
}

fn run_from(folder: &Path) {
    let read = |name: &str| fs::read(folder.join(name)).unwrap();
    let upstreams = Upstream::all();
    for (index, mut case) in tidegate_json::from_slice::<Vec<Case>>(&read("cases")).unwrap().into_iter().enumerate() {
        case.request = read(&format!("request-{index}")).into();
        case.response = read(&format!("response-{index}")).into();
        case.run(&upstreams, &mut |_, work| work());
    }
}

fn compare(small: &Costs, large: &Costs, unit: &str) {
    let growth = |(name, &large): (&String, &u64)| {
        let small = small.get(name).copied().unwrap_or(0);
        let factor = large as f64 / small.max(1) as f64;
        (factor, format!("{factor:5.1} x  {name} ({small} to {large} {unit})"))
    };
    let mut all: Vec<(f64, String)> = large.iter().map(growth).collect();
    all.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    report(&format!("the highest of {} growth factors:", all.len()));
    all.iter().take(5).for_each(|(_, line)| report(line));
    let over: Vec<&str> = all.iter().filter(|(factor, _)| *factor > MAX_GROWTH).map(|(_, line)| line.as_str()).collect();
    assert!(over.is_empty(), "10 times the input costs more than {MAX_GROWTH} times as much:\n{}", over.join("\n"));
}

#[expect(clippy::print_stdout, reason = "the figures are for whoever runs the test")]
fn report(line: &str) {
    println!("{line}");
}

/// Parts of the mangled names of functions that begin to run at 8 KiB of JSON, where its memory budget starts. They count only in the total.
const METERED: [&str; 6] = ["serde", "metered", "4core3num", "4core6option", "4core6result", "core..result"];

/// Set for the process under valgrind: the folder with its cases.
const FOLDER: &str = "TIDEGATE_GROWTH_CASES";

/// Linear work gives 10 and quadratic work 100. A buffer that doubles gives up to 20, and a binary search for each element about 30.
const MAX_GROWTH: f64 = 45.0;

const MIN_INSTRUCTIONS_PER_PAIR: u64 = 5;
