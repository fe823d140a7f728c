//! The `instructions` command: what one request costs, counted instead of timed.
//!
//! It counts instructions with callgrind and system calls with strace, and reads context switches and CPU time from the kernel's accounting.
//! Instructions do not depend on the load of the machine, so they show changes that are too small for any clock. They do not show behavior that
//! depends on time: everything is about 50 times slower under valgrind.
//!
//! By default Tidegate is counted beside the floor F, and nothing is judged. With `--against` it is counted beside another build and judged.

mod against;
mod calls;
mod profile;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, bail};

use super::cases::{CASES, CHAT_BODY, Case, NATIVE_BODIES, SCENARIOS, plan_of, send};
use super::certificate::Certificate;
use super::fleet::{self, Contender, Kind, LaunchContext, PROFILE, Size, Valgrind};
use super::launch::find_program;
use super::tidegate::{ENDPOINTS_PER_MODEL, Part, SAME_DIALECT, extra_model, key};
use crate::console;
use crate::load::{self, Plan, RequestStyle};
use crate::scenario::Scenario;
use calls::Calls;
use profile::Counts;

/// Arguments of `instructions`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  \
    tidegate-loadtest instructions                                            every case, Tidegate beside F\n  \
    tidegate-loadtest instructions --tidegate <new> --against <old>           fail if a case costs over 3 % more than before\n  \
    tidegate-loadtest instructions --only json,json-1m --tidegate <file>      two cases of a binary that exists\n  \
    tidegate-loadtest instructions --only json --without-floor --count calls  system calls of Tidegate alone\n  \
    tidegate-loadtest instructions --only json --without limits,journal       what is left of it without quotas and journal\n  \
    tidegate-loadtest instructions --count scale                              4,000 endpoints and 100,000 keys over 3 and 10\n  \
    tidegate-loadtest instructions --count scale --cache                      the same with what they miss in a cache of 1 MiB")]
pub(crate) struct Arguments {
    /// Tidegate's binary; built with `cargo build --profile dist -p tidegate` when not given. Line tables make the profiles readable:
    /// `CARGO_PROFILE_DIST_DEBUG=line-tables-only RUSTFLAGS=-Cstrip=none`.
    #[arg(long)]
    tidegate: Option<PathBuf>,
    /// An earlier binary, built by the same compiler in the same way. Both are counted, and the command fails if a case exceeds --limit.
    #[arg(long, value_name = "BINARY", conflicts_with_all = ["without_floor", "cache"])]
    against: Option<PathBuf>,
    /// With --against: by how many percent a count may grow. Use 1 for a change that adds a feature which is off.
    #[arg(long, value_name = "PERCENT", default_value_t = 3.0, value_parser = against::percent, requires = "against")]
    limit: f64,
    /// Requests per case, instead of each case's own number (12 to 1,500). Fewer are quicker and less exact.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    requests: Option<u64>,
    /// Cases to count, separated by commas; all when not given.
    #[arg(long, value_delimiter = ',', value_parser = clap::builder::PossibleValuesParser::new(CASES.iter().map(|case| case.name)))]
    only: Vec<String>,
    /// What to count, separated by commas.
    #[arg(long, value_enum, value_delimiter = ',', default_values = ["user", "calls"])]
    count: Vec<What>,
    /// Leave the floor out.
    #[arg(long)]
    without_floor: bool,
    /// What Tidegate is to do without, separated by commas: what a part costs is the difference.
    #[arg(long, value_enum, value_delimiter = ',')]
    without: Vec<Part>,
    /// YAML to append to Tidegate's configuration, to count a feature that is off by default: `defaults: {rules: {cache: always}}`.
    #[arg(long, value_name = "YAML")]
    with_config: Option<String>,
    /// Simulate caches too, and print what a request's reads and writes of data miss: a first one of 32 KiB, and a last one of so many
    /// bytes (1 MiB when no number is given: what a core has for itself). One core of valgrind's runs all threads, so that what cores
    /// take from each other is not in it.
    #[arg(long, value_name = "BYTES", num_args = 0..=1, default_missing_value = "1048576")]
    cache: Option<u32>,
    /// How Tidegate's threads share connections: `per-core` or `shared`.
    #[arg(long, default_value = "per-core", value_parser = ["per-core", "shared"])]
    runtime: String,
    /// Count the edge as an enterprise runs it: with a control node, Redis, a JWT, a budget per user, guardrails and a capacity pool.
    #[arg(long, conflicts_with_all = ["runtime", "without"])]
    enterprise: bool,
    /// Folder for profiles and logs [default: target/loadtest/TIMESTAMP]. A profile is read with `callgrind_annotate`.
    #[arg(long)]
    out: Option<PathBuf>,
}

/// A kind of count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum What {
    /// Instructions of the program itself (needs valgrind).
    User,
    /// System calls (needs strace), switches, CPU time.
    Calls,
    /// Instructions with 4,000 endpoints and 100,000 keys over those with 3 and 10 (needs valgrind, takes minutes).
    Scale,
}

/// Without valgrind, this many times more requests are sent.
const REQUEST_FACTOR: u64 = 12;
/// Connections without valgrind, as in the figures.
const MANY_CONNECTIONS: usize = 64;
/// The aim of G19. It is reported, and never fails a run.
const NATIVE_AIM: f64 = 1.25;
/// Different conversations of the scale count, spread over keys and models.
const SCALE_VARIANTS: usize = 256;
const SCALE_REQUESTS: u64 = 2_000;
/// Keys and endpoints that are compared.
const SCALE_SIZES: [(usize, usize); 2] = [(10, 3), (100_000, 4_000)];

/// Counts and prints.
pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    if arguments.against.is_some() && arguments.count.contains(&What::Scale) {
        bail!("--against compares the counts `user` and `calls`; count `scale` without it");
    }
    if arguments.enterprise && arguments.count.contains(&What::Scale) {
        bail!("`scale` counts a standalone edge; count it without --enterprise");
    }
    let baseline = arguments.against.as_deref().map(|file| file.canonicalize().with_context(|| format!("find {}", file.display())));
    let baseline = baseline.transpose()?;
    let valgrind = find_program("valgrind").context("valgrind is not installed (Debian and Ubuntu: apt-get install valgrind)")?;
    let control = find_program("callgrind_control").context("callgrind_control, a part of valgrind, is missing")?;
    let binary = super::tidegate_binary(arguments.tidegate.as_deref(), super::shipped::plain)?;
    let out = super::out_folder(arguments.out.as_deref())?;
    let certificate = Certificate::create(&out)?;
    let (_mock, upstream) = fleet::start_mock(&out, None)?;
    let (_secure_mock, secure_upstream) = fleet::start_secure_mock(&out, &certificate)?;
    let ground = LaunchContext {
        directory: &out,
        started: Cell::new(0),
        upstream,
        secure_upstream,
        certificate: &certificate,
        workers: crate::serve::threads(None),
        tidegate: Some(&binary),
        without: &arguments.without,
        more_config: arguments.with_config.as_deref().unwrap_or_default(),
        scenarios: SCENARIOS,
        valgrind: None,
    };
    let counted = Valgrind { program: &valgrind, last_cache: arguments.cache };
    let counter = Counter { tls: load::tls_client(&certificate.cert)?, control };
    let tidegate = match arguments.runtime.as_str() {
        _ if arguments.enterprise => Kind::Enterprise,
        "shared" => Kind::TidegateShared,
        _ => Kind::Tidegate,
    };
    let kinds = if arguments.without_floor { vec![tidegate] } else { vec![tidegate, Kind::Floor] };
    let chosen = CASES.iter().filter(|case| arguments.only.is_empty() || arguments.only.iter().any(|name| name == case.name));
    let cases: Vec<_> = chosen.map(|case| case.with_requests(arguments.requests)).collect();
    console::progress(format!("profiles and logs: {}", out.display()));
    if let Some(baseline) = &baseline {
        let comparison = against::Comparison { counter: &counter, kind: tidegate, baseline, cases: &cases, limit: arguments.limit };
        return comparison.run(&arguments.count, ground, counted);
    }
    for what in &arguments.count {
        match what {
            What::User => {
                counter.user(&LaunchContext { valgrind: Some(counted), started: ground.started.clone(), ..ground }, &kinds, &cases)?
            }
            What::Calls => counter.calls(&ground, &kinds, &cases)?,
            What::Scale => counter.scale(&LaunchContext { valgrind: Some(counted), started: ground.started.clone(), ..ground })?,
        }
    }
    Ok(())
}

struct Counter {
    tls: Arc<rustls::ClientConfig>,
    /// Path of `callgrind_control`.
    control: PathBuf,
}

impl Counter {
    /// Counts instructions of the program itself.
    fn user(&self, ground: &LaunchContext<'_>, kinds: &[Kind], cases: &[Case]) -> Result<()> {
        console::progress("starting under valgrind");
        let contenders = kinds.iter().map(|kind| ground.start(*kind)).collect::<Result<Vec<_>>>()?;
        console::result("thousand instructions of the program per request");
        console::result(format!("{:<24}{:>12}{:>12}{:>8}", "case", "tidegate", "F", "ratio"));
        let mut misses = Vec::new();
        let mut ours = Vec::new();
        for case in cases {
            let mut figures = Vec::new();
            for one in &contenders {
                let Some(plan) = case.plan(one, &self.tls) else { continue };
                let profile = one.folder.join(format!("{}.callgrind", case.name));
                let counts = self.instructions(one, &plan, case.requests, &profile)?;
                figures.push(counts.instructions / 1e3);
                misses.extend(counts.misses.map(|misses| format!("{:<24}{:<12}{misses}", case.name, one.name)));
            }
            console::result(format!("{:<24}{}", case.name, beside(&figures)));
            ours.extend(figures.first().map(|figure| (case.name, *figure)));
        }
        native_ratios(Kind::Tidegate.name(), &ours).into_iter().for_each(console::result);
        misses.into_iter().for_each(console::result);
        Ok(())
    }

    /// Counts what the kernel is asked to do, by contenders that run without valgrind.
    fn calls(&self, ground: &LaunchContext<'_>, kinds: &[Kind], cases: &[Case]) -> Result<()> {
        let contenders = kinds.iter().map(|kind| ground.start(*kind)).collect::<Result<Vec<_>>>()?;
        console::result("per request, tidegate | F");
        console::result(format!(
            "{:<24}{:>20}{:>20}{:>26}  most frequent calls",
            "case", "system calls", "switches", "CPU µs program + kernel"
        ));
        for case in cases {
            let mut counted = Vec::new();
            for one in &contenders {
                let Some(plan) = case.plan(one, &self.tls) else { continue };
                let plan = Plan { connections: MANY_CONNECTIONS, ..plan };
                let pid = one.pid.context("the contender has no process")?;
                let requests = case.requests * REQUEST_FACTOR;
                send(&plan, requests / 4)?;
                counted.push(Calls::count(pid, &one.folder.join(format!("{}.strace", case.name)), requests, |count| send(&plan, count))?);
            }
            let column = |show: &dyn Fn(&Calls) -> String| counted.iter().map(show).collect::<Vec<_>>().join(" | ");
            console::result(format!(
                "{:<24}{:>20}{:>20}{:>26}  {}",
                case.name,
                column(&|calls| calls.total.map_or_else(|| "-".to_owned(), |total| format!("{total:.2}"))),
                column(&|calls| format!("{:.2}", calls.switches)),
                column(&|calls| format!("{:.1} + {:.1}", calls.user_us, calls.kernel_us)),
                column(&|calls| calls.frequent()),
            ));
        }
        Ok(())
    }

    /// Compares a small and a large configuration: neither keys nor endpoints may cost anything per request.
    fn scale(&self, ground: &LaunchContext<'_>) -> Result<()> {
        let mut figures = Vec::new();
        for (keys, endpoints) in SCALE_SIZES {
            let models = endpoints.div_ceil(ENDPOINTS_PER_MODEL);
            let name = format!("tidegate-{endpoints}x{keys}");
            console::progress(format!("starting {name} under valgrind"));
            let size = Size { keys, extra_models: models - 1, all_models: false };
            let one = ground.start_as(Kind::Tidegate, &name, size)?;
            let style = RequestStyle { headers: Vec::new(), body_bytes: 2_000, variants: SCALE_VARIANTS };
            let requests = load::requests(&one.plain, Scenario::Json, &style, |variant| {
                let model = match variant * (models - 1) / SCALE_VARIANTS {
                    0 => format!("{SAME_DIALECT}/{}", Scenario::Json),
                    number => extra_model(number - 1),
                };
                (model, vec![("authorization".to_owned(), format!("Bearer {}", key(variant * keys / SCALE_VARIANTS)))])
            });
            let plan = plan_of(&one, Scenario::Json, requests);
            let counts = self.instructions(&one, &plan, SCALE_REQUESTS, &one.folder.join("scale.callgrind"))?;
            console::result(format!("{name:<28}{:>12.1} thousand instructions per request", counts.instructions / 1e3));
            if let Some(misses) = counts.misses {
                console::result(format!("{name:<28}{misses}"));
            }
            figures.push(counts.instructions);
        }
        if let [small, large] = figures[..] {
            console::result(format!("G15: {:.3}", large / small));
        }
        Ok(())
    }

    /// Sends so many requests under callgrind and keeps the profile of all but the first ones.
    fn instructions(&self, one: &Contender, plan: &Plan, requests: u64, profile: &Path) -> Result<Counts> {
        let pid = one.pid.context("the contender has no process")?;
        self.tell(&["--instr=on"], pid)?;
        send(plan, requests / 4 + 20)?;
        self.tell(&["--zero"], pid)?;
        send(plan, requests)?;
        self.tell(&["--dump"], pid)?;
        let dump = newest(&one.folder)?;
        std::fs::rename(&dump, profile).with_context(|| format!("keep {}", dump.display()))?;
        let text = std::fs::read_to_string(profile).with_context(|| format!("read {}", profile.display()))?;
        Counts::per_request(&text, requests)
    }

    /// Sends a command to callgrind inside the process. The command has been carried out when this returns.
    fn tell(&self, what: &[&str], pid: u32) -> Result<()> {
        let output = Command::new(&self.control).args(what).arg(pid.to_string()).output().context("run callgrind_control")?;
        if !output.status.success() {
            bail!("callgrind_control {what:?}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }
}

/// Target G19: the instructions of an agent's body in each native API over those of the same body as chat, for the cases that were counted.
fn native_ratios(binary: &str, counts: &[(&str, f64)]) -> Option<String> {
    let count = |name: &str| counts.iter().find(|(case, _)| *case == name).map(|(_, count)| *count);
    let chat = count(CHAT_BODY)?;
    let ratios: Vec<_> = NATIVE_BODIES.iter().filter_map(|name| Some((name, count(name)? / chat))).collect();
    let reached = if ratios.iter().all(|(_, ratio)| *ratio <= NATIVE_AIM) { "reached" } else { "not reached" };
    let shown: Vec<_> = ratios.iter().map(|(name, ratio)| format!("{name} {ratio:.2}")).collect();
    (!shown.is_empty()).then(|| format!("G19, {binary}, ratio to {CHAT_BODY}: {} (aim of {NATIVE_AIM} {reached})", shown.join(", ")))
}

/// Tidegate's figure, F's, and their ratio, as far as they were measured.
fn beside(figures: &[f64]) -> String {
    match figures {
        [ours, floor] => format!("{ours:>12.1}{floor:>12.1}{:>8.2}", ours / floor),
        [ours] => format!("{ours:>12.1}"),
        _ => String::new(),
    }
}

/// The dump that was just written: dumps are numbered, and each is moved away before the next.
fn newest(folder: &Path) -> Result<PathBuf> {
    let files = std::fs::read_dir(folder).with_context(|| format!("look into {}", folder.display()))?;
    let numbered = format!("{PROFILE}.");
    let mut dumps: Vec<_> = files
        .filter_map(|file| Some(file.ok()?.path()))
        .filter(|path| path.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(&numbered)))
        .collect();
    dumps.sort();
    dumps.pop().context("callgrind wrote no profile")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_only_dump_is_the_newest_one() {
        let folder = tempfile::tempdir().unwrap();
        assert!(newest(folder.path()).is_err());
        for name in ["callgrind.out", "callgrind.out.2", "json.callgrind"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        assert_eq!(newest(folder.path()).unwrap().file_name().unwrap(), "callgrind.out.2");
    }

    #[test]
    fn native_bodies_are_compared_with_chat() {
        let counts = [("json", 70.0), ("body-chat", 200.0), ("body-messages", 220.0), ("body-gemini", 300.0)];
        let line = native_ratios("new", &counts).unwrap();
        assert_eq!(line, "G19, new, ratio to body-chat: body-messages 1.10, body-gemini 1.50 (aim of 1.25 not reached)");
        assert!(native_ratios("new", &counts[..3]).unwrap().ends_with("(aim of 1.25 reached)"));
        assert_eq!((native_ratios("new", &counts[..2]), native_ratios("new", &counts[2..])), (None, None));
    }

    #[test]
    fn a_figure_without_a_floor_stands_alone() {
        assert_eq!(beside(&[110.0, 55.0]).split_whitespace().collect::<Vec<_>>(), ["110.0", "55.0", "2.00"]);
        assert_eq!(beside(&[110.0]).trim(), "110.0");
    }
}
