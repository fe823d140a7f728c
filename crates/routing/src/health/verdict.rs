//! Computes a region's health verdict on an endpoint from the reports of its edges.
//!
//! This is a pure function from counts to a [`Finding`]. No single edge decides: the weight of each edge is capped, a quorum of edges must
//! see the failures themselves, and enough failures must remain when the third of the edges that reports the most is excluded. So `f`
//! faulty reporters among `n ≥ 3f + 1` eject nothing, whatever they claim and whatever chance failures the others see. [`Course`] decides
//! what follows from a finding over time (open, probe, close), and [`elsewhere`] what it means for other regions.

mod course;
mod elsewhere;

pub use course::{Course, CourseReport, Probes};
pub use elsewhere::{Elsewhere, RegionReport, elsewhere};

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What a region concluded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegionVerdict {
    /// Nothing is wrong.
    #[default]
    Healthy,
    /// Its weight is lower, and its breakers open sooner.
    Degraded,
    /// Taken out; one edge of the region may try it.
    Probing,
    /// Taken out.
    Ejected,
}

impl RegionVerdict {
    /// Whether edges send no requests there.
    #[must_use]
    pub const fn is_out(self) -> bool {
        matches!(self, RegionVerdict::Probing | RegionVerdict::Ejected)
    }

    /// Label from a fixed set, for tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            RegionVerdict::Healthy => "healthy",
            RegionVerdict::Degraded => "degraded",
            RegionVerdict::Probing => "probing",
            RegionVerdict::Ejected => "ejected",
        }
    }
}

/// Which rule a finding followed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// Too few samples to say anything.
    #[default]
    NoEvidence,
    /// A quorum of at least four active edges.
    Quorum,
    /// Fewer than four active edges: all edges with enough samples must agree, and the endpoint can only be degraded.
    FewEdges,
}

impl Rule {
    /// Label from a fixed set, for tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Rule::NoEvidence => "no evidence",
            Rule::Quorum => "quorum",
            Rule::FewEdges => "few edges",
        }
    }
}

/// The numbers that verdicts are based on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct VerdictRules {
    /// Failure ratio from which an edge, and the region, count as failing.
    pub ratio: f64,
    /// Samples in ten seconds that a quorum needs in total.
    pub samples: f64,
    /// Largest share of the whole weight that one edge can have.
    pub reporter_cap: f64,
    /// Active edges below which no quorum is possible.
    pub few_edges: usize,
    /// Samples that an edge needs for its vote to count when there are few edges.
    pub few_samples: f64,
    /// The same when another edge has an open breaker: as many samples as can open a breaker are enough to contradict it.
    pub few_contradict: f64,
    /// Shortest window that counts when there are few edges.
    pub few_window: Duration,
    /// One in this many edges may be faulty.
    pub faulty_in: usize,
    /// Fewest failing edges that make a quorum, however small the region.
    pub least_quorum: usize,
    /// Failures that must remain when the loudest edges are left out: more than chance produces at an ordinary failure rate of a few percent. Of
    /// ten samples at 3 %, six fail once in seven million cases; five fail often enough to happen within an hour in which edges send false
    /// reports.
    pub rest_failures: f64,
    /// It is also enough if one of the remaining edges has an open breaker after this many failures, because those were in a row.
    pub rest_open: f64,
    /// Failure ratio that the remaining edges must have together.
    pub rest_ratio: f64,
}

impl Default for VerdictRules {
    fn default() -> VerdictRules {
        VerdictRules {
            ratio: 0.5,
            samples: 20.0,
            reporter_cap: 0.2,
            few_edges: 4,
            few_samples: 10.0,
            few_contradict: 5.0,
            few_window: Duration::from_secs(2),
            faulty_in: 3,
            least_quorum: 2,
            rest_failures: 6.0,
            rest_open: 5.0,
            rest_ratio: 0.25,
        }
    }
}

impl VerdictRules {
    /// Number of edges that may be faulty without harm.
    #[must_use]
    pub fn faulty(&self, active_edges: usize) -> usize {
        active_edges.saturating_sub(1) / self.faulty_in
    }

    /// Number of failing edges, counted by their confidence, that is needed to eject: one more than may be faulty.
    #[must_use]
    pub fn quorum(&self, active_edges: usize) -> usize {
        self.least_quorum.max(self.faulty(active_edges) + 1)
    }
}

/// What one edge saw of one endpoint in a window of time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Reporter {
    /// Attempts that say something about the endpoint.
    pub samples: f64,
    /// Failures among them; a soft failure counts half.
    pub failed: f64,
    /// Failures of classes that point at the edge itself.
    pub maybe_own_fault: f64,
    /// How much the edge trusts itself, 0 to 1.
    pub confidence: f64,
    /// Whether the counts come from an open breaker. This edge will send no more requests there, so a few samples are enough.
    pub open: bool,
}

/// What the edges saw in a window of time that ends now.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Seen {
    /// Length of the window.
    pub length: Duration,
    /// The edges with samples.
    pub reporters: Vec<Reporter>,
}

impl Reporter {
    fn ratio(&self) -> f64 {
        self.failed / self.samples
    }

    fn counts(&self) -> bool {
        self.samples > 0.0 && self.confidence > 0.0
    }

    /// Whether this edge sees the endpoint fail.
    fn fails(&self, rules: &VerdictRules) -> bool {
        self.ratio() >= rules.ratio
    }
}

/// The conclusion from all reports now.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Finding {
    /// Healthy, degraded or ejected.
    pub verdict: RegionVerdict,
    /// The rule it followed.
    pub rule: Rule,
    /// Weighted share of failures, 0 to 1.
    pub failure_ratio: f64,
    /// Samples of all reporters.
    pub samples: f64,
    /// Edges with samples.
    pub reporters: usize,
    /// min(1, reporters / 3), each counted by its own confidence.
    pub confidence: f64,
    /// Whether most failures are of classes that point at the region's own egress.
    pub ours: bool,
}

/// Judges one endpoint over several windows of time that end now, shortest first, the whole ten seconds last.
///
/// In the whole window, a fault that follows seconds of success reaches half of the samples only after it has lasted half of that time. A shorter
/// window shows the fault sooner. But it holds fewer samples, so its failure ratio must exceed the limit by more than its own noise (one standard
/// deviation). An open breaker counts in every window that holds all the failures that opened it: there, the other edges had as much time to see
/// something else.
#[must_use]
pub fn judge_windows(windows: &[Seen], active_edges: usize, rules: &VerdictRules) -> Finding {
    let Some((whole, shorter)) = windows.split_last() else { return Finding::default() };
    let finding = judge(&whole.reporters, active_edges, rules);
    if finding.verdict != RegionVerdict::Healthy || whole.reporters.iter().all(|one| one.failed <= 0.0) {
        return finding;
    }
    let few = active_edges < rules.few_edges;
    for Seen { length, reporters } in shorter {
        // The cheap half of the rule comes first, because it nearly always excludes the window.
        let hopeless = if few { *length < rules.few_window } else { failing(reporters, rules) < rules.quorum(active_edges) as f64 };
        if hopeless {
            continue;
        }
        let early = judge(reporters, active_edges, rules);
        let noise = (early.failure_ratio * (1.0 - early.failure_ratio) / early.samples.max(1.0)).sqrt();
        if early.verdict != RegionVerdict::Healthy && early.failure_ratio - noise >= rules.ratio {
            return Finding { samples: finding.samples, reporters: finding.reporters, confidence: finding.confidence, ..early };
        }
    }
    finding
}

/// Judges one endpoint over one window. `active_edges` is the number of edges in the region that send reports and do not consider themselves sick.
#[must_use]
pub fn judge(reporters: &[Reporter], active_edges: usize, rules: &VerdictRules) -> Finding {
    let counting = || reporters.iter().filter(|reporter| reporter.counts());
    let samples: f64 = counting().map(|reporter| reporter.samples).sum();
    let failed: f64 = counting().map(|reporter| reporter.failed).sum();
    if samples <= 0.0 {
        return Finding::default();
    }
    let trust: f64 = counting().map(|reporter| reporter.confidence.min(1.0)).sum();
    let weighted = weigh(reporters, rules.reporter_cap);
    let failure_ratio = ratio_of(&weighted);
    let few = active_edges < rules.few_edges;
    let (verdict, enough) = if few {
        let least = if counting().any(|one| one.open && one.fails(rules)) { rules.few_contradict } else { rules.few_samples };
        let mut voters = counting().filter(|reporter| reporter.open || reporter.samples >= least).peekable();
        let enough = voters.peek().is_some();
        let fails = enough && voters.all(|voter| voter.fails(rules));
        (if fails { RegionVerdict::Degraded } else { RegionVerdict::Healthy }, enough)
    } else {
        let quorum = rules.quorum(active_edges) as f64;
        let open: f64 = counting().filter(|one| one.open && one.fails(rules)).map(|one| one.confidence.min(1.0)).sum();
        let enough = samples >= rules.samples || open >= quorum;
        let out = enough
            && failure_ratio >= rules.ratio
            && failing(reporters, rules) >= quorum
            && fails_without_the_loudest(weighted, rules.faulty(active_edges), rules);
        (if out { RegionVerdict::Ejected } else { RegionVerdict::Healthy }, enough)
    };
    Finding {
        verdict,
        rule: match (enough, few) {
            (false, _) => Rule::NoEvidence,
            (true, true) => Rule::FewEdges,
            (true, false) => Rule::Quorum,
        },
        failure_ratio,
        samples,
        reporters: counting().count(),
        confidence: (trust / TRUSTED_REPORTERS).min(1.0),
        ours: failed > 0.0 && counting().map(|reporter| reporter.maybe_own_fault).sum::<f64>() * 2.0 >= failed,
    }
}

/// Number of edges that see the endpoint fail, each counted by its confidence.
fn failing(reporters: &[Reporter], rules: &VerdictRules) -> f64 {
    let failing = reporters.iter().filter(|one| one.counts() && one.fails(rules));
    failing.map(|one| one.confidence.min(1.0)).sum()
}

/// One reporter with its weight.
#[derive(Clone, Copy, Debug)]
struct Weighted {
    /// Samples multiplied by confidence, capped.
    weight: f64,
    ratio: f64,
    samples: f64,
    open: bool,
}

/// Reporters weighed by samples and confidence, with no edge above `cap` of the whole weight; heaviest first.
fn weigh(reporters: &[Reporter], cap: f64) -> Vec<Weighted> {
    let counting = reporters.iter().filter(|reporter| reporter.counts());
    let mut weighted: Vec<Weighted> = counting
        .map(|reporter| Weighted {
            weight: reporter.samples * reporter.confidence.min(1.0),
            ratio: reporter.ratio(),
            samples: reporter.samples,
            open: reporter.open,
        })
        .collect();
    weighted.sort_by(|a, b| b.weight.total_cmp(&a.weight));
    let limit = limit_of(&weighted, cap);
    weighted.iter_mut().for_each(|one| one.weight = one.weight.min(limit));
    weighted
}

fn ratio_of(weighted: &[Weighted]) -> f64 {
    let total: f64 = weighted.iter().map(|one| one.weight).sum();
    weighted.iter().map(|one| one.weight * one.ratio).sum::<f64>() / total
}

/// Whether the edges that remain without the `faulty` loudest ones (those whose failures count most) still see the endpoint fail. If a faulty edge
/// is among those that remain, an honest edge whose failures count more was left out in its place.
fn fails_without_the_loudest(mut weighted: Vec<Weighted>, faulty: usize, rules: &VerdictRules) -> bool {
    weighted.sort_by(|a, b| (b.weight * b.ratio).total_cmp(&(a.weight * a.ratio)).then(b.samples.total_cmp(&a.samples)));
    let rest = weighted.get(faulty..).unwrap_or_default();
    let failures: f64 = rest.iter().map(|one| one.samples * one.ratio).sum();
    let open = rest.iter().any(|one| one.open && one.ratio >= rules.ratio && one.samples * one.ratio >= rules.rest_open);
    (failures >= rules.rest_failures || open) && ratio_of(rest) >= rules.rest_ratio
}

/// The highest weight that one reporter may have. Reporters above it are cut to it, and then have at most the share `cap` of the new total. If there
/// are too few reporters for that, all weigh the same.
fn limit_of(descending: &[Weighted], cap: f64) -> f64 {
    let mut rest: f64 = descending.iter().map(|one| one.weight).sum();
    for (cut, Weighted { weight, .. }) in descending.iter().enumerate() {
        // If the `cut` largest weights are set to the limit: limit = cap · (cut · limit + rest).
        let share = 1.0 - cap * cut as f64;
        if share <= 0.0 {
            break;
        }
        let limit = cap * rest / share;
        if *weight <= limit {
            return limit.max(*weight);
        }
        rest -= weight;
    }
    descending.last().map_or(0.0, |one| one.weight)
}

/// More reporters than this add no confidence.
const TRUSTED_REPORTERS: f64 = 3.0;

#[cfg(test)]
mod tests;
