//! Compares the record with seeded outages of known length. `TIDEGATE_SEEDS` multiplies the runs; `--nocapture` prints the results.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod causes;
mod company;
mod scripts;

use company::{Company, EPOCH, Fault, Scenario};
use fastrand::Rng;
use tidegate_health::record::{Archive, ReportedProvider, SETTLED_AFTER, provider_id, watched_id};
use tidegate_routing::{EndpointId, ObservedState, UptimeWindow};

#[expect(clippy::disallowed_methods, reason = "the test is no part of the pure crate")]
fn runs(each: u64) -> std::ops::Range<u64> {
    0..each * std::env::var("TIDEGATE_SEEDS").map_or(1, |seeds| seeds.parse().unwrap())
}

/// The fault begins after 5 minutes.
fn scenario(seed: u64, fault: Fault, seconds: f64) -> Scenario {
    let mut rng = Rng::with_seed(seed);
    let during = 300.0..300.0 + seconds;
    Scenario {
        seed,
        scale: 1,
        edges: rng.usize(1..=2),
        providers: rng.usize(1..=2),
        fault,
        only_model: None,
        has_probes: true,
        last_request: during.end + 60.0,
        end: during.end as u64 + 700,
        during,
    }
}

fn seconds_down(company: &Company, id: EndpointId) -> f64 {
    company.recorder.times(id).0[ObservedState::Down as usize] as f64 / 1e3
}

fn report(archive: &Archive) -> Option<ReportedProvider> {
    archive.report(EPOCH / 86_400..EPOCH / 86_400 + 1, 0.999, EPOCH + 90_000).into_iter().next()
}

#[test]
fn downtime_is_within_20_seconds_or_5_percent_of_the_truth() {
    let mut compared = 0;
    let mut misses = Vec::new();
    for seed in runs(40) {
        let mut rng = Rng::with_seed(!seed);
        let scale = if seed % 10 == 9 { 100 } else { 1 };
        let fault = rng.choice([Fault::Errors, Fault::Hangs, Fault::Stalls]).unwrap();
        let only_model = rng.choice([None, None, Some(0), Some(1)]).unwrap();
        let scenario = Scenario { scale, only_model, ..scenario(seed, fault, 3.0 * 1_200_f64.powf(rng.f64())) };
        let company = Company::run(&scenario);
        let endpoints = [0, 1, 2].map(|model| (EndpointId::of(&format!("m{model}@a")), company.met_at[model]));
        let provider = only_model.is_none().then(|| (provider_id("a"), company.met_at.into_iter().flatten().reduce(f64::min)));
        for (number, (id, met_at)) in endpoints.into_iter().chain(provider).enumerate() {
            let truth = met_at.map_or(0.0, |at| scenario.during.end - at);
            let counted = seconds_down(&company, id);
            compared += usize::from(met_at.is_some());
            let bound = (truth / 20.0).max(20.0);
            // After a failover only probes see the end of an outage, and they may be one interval late.
            assert!((counted - truth).abs() <= 1.5 * bound, "record {number}: {counted} s for {truth:.0} s in {scenario:?}");
            if (counted - truth).abs() > bound {
                misses.push(format!("record {number}: {counted} s for {truth:.0} s in {scenario:?}"));
            }
        }
        assert_eq!(company.probes[2], 0, "an unused model costs nothing");
        let expected = 1.0 - seconds_down(&company, provider_id("a")) / ((scenario.end - 1 - SETTLED_AFTER) / 60 * 60) as f64;
        let sum = |id: EndpointId| company.histories[&id.0].sum(UptimeWindow::Month, (EPOCH + scenario.end) / 60);
        for uptime in [sum(provider_id("a")).watched_for(sum(watched_id("a"))).uptime(), report(&company.archive).unwrap().uptime] {
            assert!((uptime.unwrap() - expected).abs() < 0.01, "{uptime:?} for {expected} in {scenario:?}");
        }
    }
    println!("{} of {compared} downtimes are off:\n{}", misses.len(), misses.join("\n"));
    assert!(misses.len() <= compared.div_ceil(100));
}

#[test]
fn a_day_with_scattered_errors_and_a_silent_night_has_no_downtime() {
    for (seed, (scale, hours)) in runs(2).zip([(1, 10.0), (100, 0.1)].into_iter().cycle()) {
        let scenario =
            Scenario { scale, last_request: hours * 3_600.0, end: (hours * 2.4 * 3_600.0) as u64, ..scenario(seed, Fault::Errors, 0.0) };
        let company = Company::run(&scenario);
        let row = report(&company.archive).unwrap();
        println!(
            "{hours} h at {scale} times the traffic, {} providers: {:?} probes, {} s down, unwell for {} s",
            scenario.providers, company.probes, row.down_seconds, company.unwell.0
        );
        assert_eq!((row.uptime, &*row.incidents), (Some(1.0), &[][..]), "{scenario:?}");
        assert!(company.unwell.0 < 15, "it would alert: {scenario:?}");
        assert!((row.coverage - hours / 24.0).abs() < 0.02 && (0.015..0.025).contains(&row.failed_share.unwrap()), "{row:?}");
    }
}

#[test]
fn only_the_providers_own_faults_are_downtime() {
    for (fault, providers, has_probes, expected) in [
        (Fault::Rejections, 2, true, 280.0..=320.0),
        (Fault::Rejections, 1, true, 0.0..=0.0),
        (Fault::LacksFeature, 2, true, 0.0..=0.0),
        (Fault::NoCredit, 2, true, 0.0..=0.0),
        (Fault::Throttled, 2, true, 0.0..=0.0),
        (Fault::ErrorsAndThrottled, 2, true, 280.0..=320.0),
        (Fault::LargeRequests, 1, true, 280.0..=320.0),
        (Fault::Errors, 1, false, 280.0..=320.0),
        (Fault::Hangs, 1, false, 0.0..=0.0),
    ] {
        let company = Company::run(&Scenario { providers, has_probes, last_request: 620.0, ..scenario(1, fault, 300.0) });
        let row = report(&company.archive).unwrap();
        assert!(expected.contains(&(row.down_seconds as f64)), "{fault:?} {providers}: {row:?}");
        assert!(fault == Fault::ErrorsAndThrottled || (row.account_faults > 0) == matches!(fault, Fault::NoCredit | Fault::Throttled));
        assert!(fault != Fault::Hangs || row.up_seconds < 520, "what could not be probed is unknown: {row:?}");
    }
}

#[test]
fn a_provider_that_fails_most_attempts_for_an_hour_shows_in_its_intervals() {
    let company = Company::run(&Scenario { providers: 1, ..scenario(1, Fault::SomeErrors, 3_600.0) });
    let row = report(&company.archive).unwrap();
    let [(end_ms, sum)] = &*row.error_periods().collect::<Vec<_>>() else { panic!("{row:?}") };
    assert_eq!([sum.start_ms, *end_ms].map(|at| at / 1_000 - EPOCH), [300, 3_900]);
    assert!((sum.error_rate() - 0.65).abs() < 0.03 && (row.interval_error_rate.unwrap() - 0.65 * 12.0 / 15.0).abs() < 0.03, "{row:?}");
}

#[test]
fn a_target_is_met_or_missed_only_with_evidence() {
    for (last_request, end, outage, expected) in
        [(3.0, 200, 0.0, None), (900.0, 1_000, 0.0, Some(true)), (900.0, 30_000, 0.0, None), (900.0, 30_000, 300.0, Some(false))]
    {
        let company = Company::run(&Scenario { providers: 1, last_request, end, ..scenario(1, Fault::Errors, outage) });
        assert_eq!(report(&company.archive).unwrap().meets_target, expected, "{last_request} {end} {outage}");
    }
}

#[test]
fn one_of_two_models_counts_with_its_share_and_its_incident_is_kept_for_13_months() {
    let mut archive = Company::run(&Scenario { only_model: Some(0), providers: 1, ..scenario(1, Fault::Errors, 600.0) }).archive;
    let row = report(&archive).unwrap();
    let [incident] = &*row.incidents else { panic!("{row:?}") };
    assert!(row.down_seconds.abs_diff(270) < 60 && incident.down_seconds.abs_diff(600) < 30 && incident.endpoints == ["m0"], "{row:?}");
    for (minutes, expected) in [(8, Some(&row)), (397 * 1_440, Some(&row)), (430 * 1_440, None)] {
        archive.compact(EPOCH / 60 + minutes);
        archive = Archive::from_proto(archive.to_proto());
        assert_eq!(report(&archive).as_ref(), expected);
    }
}
