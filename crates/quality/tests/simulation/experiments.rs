//! Conversations of very different lengths and sizes, whose errors and latencies cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use tidegate_quality::{
    Analysis, ComparisonResult, Conclusion, Experiment, ExperimentReport, Feedback, Report, ShadowTraffic, Status, StopLimits, TurnOutcome,
    Variant,
};

fn split(share: f64) -> Experiment {
    Experiment {
        name: "trial".into(),
        model: "a/big".into(),
        candidate: "a/small".into(),
        provider: None,
        workspaces: vec!["*".into()],
        share,
        limits: StopLimits { errors: 0.02, invalid: 0.02, latency: 2.0, cost: 1.5 },
        shadow: None,
    }
}

fn shadow(budget: u64) -> Experiment {
    Experiment { shadow: Some(ShadowTraffic { budget, until: 1_000, judge: Some("a/judge".into()) }), ..split(1.0) }
}

/// The means of a variant.
#[derive(Clone, Copy)]
struct Truth {
    cost: f64,
    latency: f64,
    errors: f64,
    invalid: f64,
    score: f64,
    /// Of each conversation. Otherwise they have 1 to about 30, and 4 on average.
    turns: Option<usize>,
}

const BASELINE: Truth = Truth { cost: 0.1, latency: 2.0, errors: 0.03, invalid: 0.05, score: 0.8, turns: None };
const CHEAPER: Truth = Truth { cost: 0.05, latency: 3.0, errors: 0.04, invalid: 0.05, score: 0.7, turns: None };

fn normal(rng: &mut Rng) -> f64 {
    (-2.0 * (1.0 - rng.f64()).ln()).sqrt() * (std::f64::consts::TAU * rng.f64()).cos()
}

fn traffic(experiment: &Experiment, candidate: Truth, conversations: usize, rng: &mut Rng) -> Report {
    traffic_at(experiment, [BASELINE, candidate], conversations, 1, rng)
}

fn traffic_at(experiment: &Experiment, [baseline, candidate]: [Truth; 2], conversations: usize, now_ms: u64, rng: &mut Rng) -> Report {
    let mut report = Report::default();
    let mut feedback = Vec::new();
    let tally = report.tally(experiment.slice("lab"));
    for _ in 0..conversations {
        let assigned = experiment.assign(rng.u64(..));
        let turns = baseline.turns.unwrap_or_else(|| 1 + (0..100).take_while(|_| rng.f64() < 0.75).count());
        // 1 on average.
        let size = (0.7 * normal(rng) - 0.245).exp();
        let variants = if experiment.shadow.is_some() { vec![Variant::Baseline, Variant::Candidate] } else { vec![assigned.variant] };
        for variant in variants {
            let truth = if variant == Variant::Baseline { baseline } else { candidate };
            let assignment = assigned.on(variant);
            let is_troubled = rng.f64() < 2.0 * truth.errors;
            let slowness = normal(rng);
            for _ in 0..turns {
                let latency = Some(Duration::from_secs_f64(truth.latency * (0.5 * slowness + 0.5 * normal(rng)).exp()));
                let cost = truth.cost / 4.0 * size * (0.5 + rng.f64());
                tally.add(assignment, TurnOutcome { cost, is_error: is_troubled && rng.bool(), latency, first_token: None });
            }
            tally.add_inspected(assignment, rng.f64() >= truth.invalid);
            let group = assignment.group();
            let score = Some(("solved".to_owned(), f64::from(u8::from(rng.f64() < truth.score))));
            feedback.push(Feedback {
                experiment: experiment.id(),
                variant,
                group,
                generation: rng.u64(..).to_string(),
                created_ms: now_ms,
                workspace: "lab".into(),
                score,
                at_ms: now_ms,
            });
        }
    }
    Report { feedback, ..report }
}

fn reported(experiment: &Experiment, report: &Report) -> ExperimentReport {
    let mut analysis = Analysis::default();
    analysis.take(report, std::slice::from_ref(experiment), 1);
    restarted(&analysis).report(experiment, 1)
}

fn restarted(analysis: &Analysis) -> Analysis {
    let records = analysis.records();
    assert!(records.iter().all(|record| record.value.len() < 48_000), "a record must fit into an entry of the log");
    Analysis::restore(records.iter().map(|record| (&*record.key, &*record.value)), 1)
}

fn coverage(experiment: &Experiment, conversations: usize, runs: usize) {
    let truths = [
        ("cost", CHEAPER.cost, 0.5),
        ("latency", CHEAPER.latency, 1.5),
        ("errors", CHEAPER.errors, 0.01),
        ("invalid", CHEAPER.invalid, 0.0),
        ("score:solved", CHEAPER.score, -0.1),
    ];
    let mut covered = [[0; 2]; 5];
    for seed in 0..runs {
        let report = reported(experiment, &traffic(experiment, CHEAPER, conversations, &mut Rng::with_seed(seed as u64)));
        for ((metric, value, change), covered) in truths.iter().zip(&mut covered) {
            let found = report.comparisons.iter().find(|one| one.metric == *metric).expect("every metric is there");
            for (count, (estimate, truth)) in covered.iter_mut().zip([(found.candidate, value), (found.change, change)]) {
                *count += usize::from(estimate.is_some_and(|estimate| (estimate.low..=estimate.high).contains(truth)));
            }
        }
    }
    let shares = covered.map(|pair| pair.map(|count| count * 100 / runs));
    println!("shadow {}, {conversations} conversations: % covered, value and change: {shares:?}", experiment.shadow.is_some());
    assert!(shares.as_flattened().iter().all(|share| *share >= if runs >= 1_000 { 92 } else { 88 }), "{shares:?}");
}

#[test]
fn intervals_cover_the_truth() {
    coverage(&split(0.5), 200, 150);
    coverage(&shadow(u64::MAX), 100, 150);
}

#[test]
#[ignore = "40 million requests"]
fn intervals_cover_the_truth_at_every_size() {
    for conversations in [400, 2_000, 10_000] {
        coverage(&split(0.2), conversations, 1_000);
        coverage(&shadow(u64::MAX), conversations / 5, 1_000);
    }
}

/// Three periods with a rising share, in which prompts grow, responses slow down and the work gets harder.
fn drifting(candidate: Truth, baseline: Truth, conversations: usize, seed: u64) -> ExperimentReport {
    let mut analysis = Analysis::default();
    let mut rng = Rng::with_seed(seed);
    for (share, drift, now_ms) in [(0.1, 1.0, 1), (0.3, 2.0, 100), (0.7, 4.0, 200)] {
        let drifted = |truth: Truth| Truth {
            cost: truth.cost * drift,
            latency: truth.latency * drift,
            errors: truth.errors * drift,
            invalid: truth.invalid * drift,
            score: truth.score - 0.1 * drift,
            ..truth
        };
        let report = traffic_at(&split(share), [baseline, candidate].map(drifted), conversations / 3, now_ms, &mut rng);
        analysis.take(&report, &[split(share)], now_ms);
    }
    analysis.report(&split(0.7), 200)
}

/// In percent of the runs: how often each figure of equal models differs, and how often a cheaper model is found.
fn verdicts_under_drift(runs: u64, most_wrong: f64) {
    let percent = |count: usize| 100.0 * count as f64 / runs as f64;
    let count = |reports: &[ExperimentReport], metric: &str, verdicts: &[ComparisonResult]| {
        let figures = reports.iter().flat_map(|report| &report.comparisons);
        percent(figures.filter(|one| one.metric == metric && verdicts.contains(&one.verdict)).count())
    };
    for (name, truth) in [("usual", BASELINE), ("rare", Truth { errors: 0.001, invalid: 0.001, ..BASELINE })] {
        let reports: Vec<_> = (0..runs).map(|seed| drifting(truth, truth, 500, seed)).collect();
        let wrong = ["cost", "latency", "errors", "invalid", "score:solved"]
            .map(|metric| (metric, count(&reports, metric, &[ComparisonResult::Better, ComparisonResult::Worse])));
        println!("equal models, {name} failures: % that differ: {wrong:?}");
        assert!(wrong.iter().all(|(_, share)| *share <= most_wrong), "{wrong:?}");
    }
    // Where the number of turns varies too, 500 conversations do not say as much.
    for (turns, least_found) in [(Some(20), 90.0), (Some(1), 90.0), (None, 65.0)] {
        let baseline = Truth { turns, ..BASELINE };
        let cheaper = Truth { cost: 0.07, ..baseline };
        let even = |seed| reported(&split(0.5), &traffic_at(&split(0.5), [baseline, cheaper], 500, 1, &mut Rng::with_seed(seed)));
        let found = count(&(0..runs).map(even).collect::<Vec<_>>(), "cost", &[ComparisonResult::Better]);
        let reports: Vec<_> = (0..runs).map(|seed| drifting(cheaper, baseline, 500, seed)).collect();
        let [found_in_drift, reversed] =
            [ComparisonResult::Better, ComparisonResult::Worse].map(|verdict| count(&reports, "cost", &[verdict]));
        println!(
            "30% cheaper, {turns:?} turns: found in {found}% at a share of 0.5, with drift in {found_in_drift}%; worse in {reversed}%"
        );
        assert!(found >= least_found && reversed < 0.5);
    }
}

#[test]
fn drift_and_changing_shares_decide_no_verdict() {
    verdicts_under_drift(40, 15.0);
}

#[test]
#[ignore = "30 million requests"]
fn drift_and_changing_shares_decide_no_verdict_in_1000_runs() {
    verdicts_under_drift(1_000, 7.0);
}

#[test]
fn a_report_concludes_and_shows_the_promotion() {
    let experiment = split(0.5);
    let of = |candidate, conversations| reported(&experiment, &traffic(&experiment, candidate, conversations, &mut Rng::with_seed(1)));
    let sound = Truth { errors: 0.0, invalid: 0.0, cost: 0.05, score: 0.9, ..BASELINE };
    assert!(matches!(of(sound, 40).conclusion, Some(Conclusion::NeedsData { conversations: Some(50..=200) })));
    let good = of(sound, 1_000);
    assert_eq!(good.conclusion, Some(Conclusion::GoodEnough));
    assert!(good.promotion.is_some_and(|yaml| yaml.contains("share: 1 ")));
    let worse = of(Truth { score: 0.5, ..sound }, 1_000);
    assert_eq!((worse.conclusion, worse.promotion), (Some(Conclusion::Worse { metrics: vec!["Score: solved".into()] }), None));
}

#[test]
fn a_workspace_has_only_its_own_figures() {
    let experiments = [split(0.5)];
    let mut analysis = Analysis::default();
    analysis.take(&traffic(&experiments[0], CHEAPER, 200, &mut Rng::with_seed(1)), &experiments, 1);
    let requests = |name: &str| analysis.reports(&experiments, Some(&BTreeSet::from([name.to_owned()])), 1)[0].baseline.requests;
    assert_eq!([requests("lab"), requests("other")], [analysis.report(&experiments[0], 1).baseline.requests, 0]);
}

#[test]
fn a_split_from_before_the_upgrade_keeps_its_data_and_its_assignment() {
    let experiments = [split(0.5)];
    let more = |seed| traffic(&experiments[0], CHEAPER, 200, &mut Rng::with_seed(seed));
    let (_, (_, tally)) = more(1).slices.pop_first().unwrap();
    let key = format!("progress/{:016x}", experiments[0].id());
    let record = serde_json::json!({ "tally": tally, "first_ms": 1, "last_ms": 1, "ignored_scores": 0, "version": 1 }).to_string();
    let mut upgraded = Analysis::restore([(&*key, record.as_bytes())], 1);
    upgraded.take(&more(2), &experiments, 2);
    let upgraded = restarted(&upgraded);
    let report = upgraded.report(&experiments[0], 2);
    assert!((380..=420).contains(&(report.baseline.conversations + report.candidate.conversations)), "{report:?}");
    assert_eq!(upgraded.directives().earlier, BTreeSet::from([experiments[0].id()]));
}

#[test]
fn raising_the_share_moves_nobody_back() {
    let at = |share: f64| (0..10_000).map(move |conversation| split(share).assign(conversation).variant == Variant::Candidate);
    assert!(at(0.1).zip(at(0.3)).all(|(before, after)| !before || after));
    assert!((900..1_100).contains(&at(0.1).filter(|is_in| *is_in).count()));
    assert!(at(1.0).all(|is_in| is_in) && !at(0.0).any(|is_in| is_in));
}

#[test]
fn a_split_stops_only_beyond_its_limits() {
    let cases = [
        (BASELINE, None),
        (CHEAPER, None),
        (Truth { errors: 0.3, ..BASELINE }, Some("errors rose")),
        (Truth { invalid: 0.3, ..BASELINE }, Some("invalid responses rose")),
        (Truth { latency: 8.0, ..BASELINE }, Some("the response time")),
        (Truth { cost: 0.4, ..BASELINE }, Some("the cost per conversation")),
    ];
    let experiments = [split(0.3)];
    for (candidate, expected) in cases {
        for seed in 0..5 {
            let mut analysis = Analysis::default();
            let mut rng = Rng::with_seed(seed);
            (1..60).for_each(|now_ms| analysis.take(&traffic(&experiments[0], candidate, 20, &mut rng), &experiments, now_ms));
            let reason = analysis.report(&experiments[0], 0).reason;
            assert_eq!(reason.as_deref().map(|reason| &reason[..expected.map_or(0, str::len)]), expected, "seed {seed}: {reason:?}");

            let relaxed = Experiment { limits: StopLimits { errors: 1.0, ..experiments[0].limits }, ..split(0.3) };
            assert_eq!(analysis.report(&relaxed, 0).status, Status::Running);
        }
    }
}

#[test]
fn a_split_without_a_baseline_stops_only_for_a_gross_fault() {
    for (errors, status) in [(0.1, Status::Running), (0.9, Status::Stopped)] {
        let experiment = split(1.0);
        let report = traffic(&experiment, Truth { errors, ..BASELINE }, 200, &mut Rng::with_seed(1));
        assert_eq!(reported(&experiment, &report).status, status);
    }
}

#[test]
fn copies_that_fail_are_no_saving() {
    let experiment = shadow(u64::MAX);
    let report = reported(&experiment, &traffic(&experiment, Truth { errors: 0.5, ..CHEAPER }, 1_000, &mut Rng::with_seed(1)));
    assert!(report.monthly_saving.is_none() && report.notes()[0].contains("copies have failed"), "{report:?}");
}

#[test]
fn a_promoted_candidate_that_breaks_is_stopped() {
    let mut analysis = Analysis::default();
    let mut rng = Rng::with_seed(1);
    for (share, candidate, status) in
        [(0.5, BASELINE, Status::Running), (1.0, BASELINE, Status::Running), (1.0, Truth { invalid: 1.0, ..BASELINE }, Status::Stopped)]
    {
        analysis.take(&traffic(&split(share), candidate, 300, &mut rng), &[split(share)], 1);
        assert_eq!(analysis.report(&split(share), 1).status, status);
    }
}

#[test]
fn a_late_fault_stops_a_split_with_much_good_data() {
    let experiments = [split(0.5)];
    let mut analysis = Analysis::default();
    let mut rng = Rng::with_seed(1);
    analysis.take(&traffic(&experiments[0], BASELINE, 8_000, &mut rng), &experiments, 1);
    analysis.take(&traffic(&experiments[0], Truth { invalid: 0.9, ..BASELINE }, 100, &mut rng), &experiments, 7_200_000);
    assert_eq!(analysis.report(&experiments[0], 0).status, Status::Stopped);
}

#[test]
fn few_conversations_are_not_enough_data_however_many_requests_they_have() {
    let experiment = split(0.5);
    let mut report = Report::default();
    (0..30).for_each(|_| report.merge(traffic(&experiment, CHEAPER, 40, &mut Rng::with_seed(1))));
    let report = reported(&experiment, &report);
    assert!(report.baseline.requests > 1_000 && report.baseline.conversations < 30, "{report:?}");
    assert!(report.comparisons.iter().all(|one| one.verdict == ComparisonResult::NotEnoughData) && report.monthly_saving.is_none());
}

#[test]
fn the_saving_is_that_of_all_eligible_traffic_in_30_days() {
    for experiment in [split(0.3), shadow(u64::MAX)] {
        let experiments = [experiment];
        let mut analysis = Analysis::default();
        let mut rng = Rng::with_seed(1);
        for now_ms in [1, 1 + 86_400_000] {
            let copied = if experiments[0].shadow.is_some() { 200 } else { 1_000 };
            let mut report = traffic(&experiments[0], CHEAPER, copied, &mut rng);
            report.tally(experiments[0].slice("lab")).eligible = 4_000;
            analysis.take(&report, &experiments, now_ms);
        }
        let saving = analysis.report(&experiments[0], 0).monthly_saving.expect("there is enough data").usd;
        assert!((saving.low..saving.high).contains(&(2_000.0 * 30.0 * 0.05)), "{saving:?}");
    }
}

#[test]
fn repeated_feedback_replaces_the_earlier_and_a_fifth_name_is_reported() {
    let experiment = split(0.5);
    let mut report = traffic(&experiment, CHEAPER, 400, &mut Rng::with_seed(1));
    let again = |name: &str| {
        let score = Some((name.to_owned(), 0.25));
        report.feedback.iter().map(|one| Feedback { score: score.clone(), ..one.clone() }).collect::<Vec<_>>()
    };
    let more = ["solved", &"a".repeat(32), &"b".repeat(32), &"c".repeat(32), "fifth"].map(again).concat();
    let late: Vec<_> = again("solved").into_iter().map(|one| Feedback { score: Some(("solved".into(), 9.0)), at_ms: 0, ..one }).collect();
    report.feedback.extend([more, late].concat());
    let report = reported(&experiment, &report);
    let solved = report.comparisons.iter().find(|one| one.metric == "score:solved").and_then(|one| one.candidate);
    assert_eq!((solved.map(|estimate| estimate.value), report.ignored_scores), (Some(0.25), 400));
}

#[test]
fn shadow_traffic_ends_with_its_budget_or_its_date() {
    let experiments = [shadow(1_000_000)];
    let mut analysis = Analysis::default();
    let mut report = Report::default();
    report.tally(experiments[0].slice("")).spent = 0.6;
    let statuses = [1, 2].map(|now_ms| (analysis.take(&report, &experiments, now_ms), analysis.report(&experiments[0], now_ms).status).1);
    assert_eq!(statuses, [Status::Running, Status::Ended]);
    assert_eq!([3, 1_000_000].map(|now_ms| analysis.report(&shadow(2_000_000), now_ms).status), [Status::Running, Status::Ended]);
}
