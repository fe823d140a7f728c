//! Three providers fail together or alone, with checks of their hosts here and in another region.

use std::ops::Range;

use tidegate_health::record::{Archive, Configured, Recorder, ReportedProvider, provider_id};
use tidegate_proto::v1::{Diagnosis, FailedHop, HostCheck, RegionReach};
use tidegate_routing::{EndpointId, Observation, Observations, ObservedState, OutageCause, Sign};

use crate::company::EPOCH;

const SLUGS: [&str; 3] = ["a", "b", "c"];
const FAULT: Range<u64> = 100..400;

/// The hop that fails for each provider during the fault.
type Hops = [FailedHop; 3];

/// Returns the report, and the seconds in which the region was cut off. A provider that is reached returns errors if it `is_broken`.
fn run(here: Hops, elsewhere: Option<Hops>, vendors: [&str; 3], is_broken: bool) -> (Vec<ReportedProvider>, Vec<u64>) {
    let (mut recorder, mut archive, mut cut_off) = (Recorder::default(), Archive::default(), Vec::new());
    // The other region checks at other moments, so it sees the beginning later or the end sooner.
    let round = |hops: Hops, at: u64| -> Vec<HostCheck> {
        let failed = |one: usize| if FAULT.contains(&at) { hops[one] } else { FailedHop::None }.into();
        (0..3)
            .map(|one| HostCheck { provider: SLUGS[one].into(), vendor: vendors[one].into(), at: EPOCH + at, failed: failed(one) })
            .collect()
    };
    for now in 0..900 {
        for (id, hop) in (0..).map(EndpointId).zip(here).filter(|(id, _)| vendors[id.0 as usize] != "unused") {
            let fails = FAULT.contains(&now) && (hop != FailedHop::None || (is_broken && id.0 == 0));
            let signs = if fails { &[Sign::Failed][..] } else { &[Sign::Served, Sign::Finished] };
            let all = signs.iter().map(|sign| Observation { second: EPOCH + now, sign: *sign, count: 1 }).collect();
            recorder.add(id, &Observations { all, ..Observations::default() });
        }
        let other = elsewhere.map(|hops| RegionReach { region: "us".into(), hosts: round(hops, now / 8 * 8), ..RegionReach::default() });
        recorder.set_checks(round(here, now / 6 * 6), &Vec::from_iter(&other), EPOCH + now);
        let configured = |(id, provider)| Configured { id: EndpointId(id), name: provider, provider, ..Configured::default() };
        for (minute, counts) in recorder.update(&mut (0..).zip(SLUGS).map(configured), EPOCH + now) {
            counts.iter().for_each(|count| archive.take("eu", minute, count));
        }
        cut_off.extend(recorder.is_cut_off().then_some(now));
        let is_out = recorder.status(EndpointId(0)).is_out();
        assert!(now != 200 || is_out == (is_broken || here[0] != FailedHop::None), "routing avoids it whoever is at fault");
    }
    let rows = archive.report(EPOCH / 86_400..EPOCH / 86_400 + 1, 0.999, EPOCH + 900);
    let counted = recorder.times(provider_id("a")).0[ObservedState::Down as usize] / 1_000;
    assert_eq!(Some(counted), rows.iter().find(|row| row.provider == "a").map(|row| row.down_seconds), "the metric agrees with the report");
    (rows, cut_off)
}

#[test]
fn each_fault_has_one_cause() {
    use FailedHop::{Host, None as Works, Proxy, Resolver};
    use OutageCause::{OurNetwork, Provider, Unknown};
    let one_vendor = ["a"; 3];
    let table = [
        ("our proxy", [Proxy; 3], None, SLUGS, OurNetwork, false),
        ("our resolver", [Resolver; 3], Some([Works; 3]), SLUGS, OurNetwork, true),
        ("our egress", [Host; 3], Some([Works; 3]), SLUGS, OurNetwork, true),
        ("our egress, beside a private link", [Host, Host, Works], Some([Works; 3]), SLUGS, OurNetwork, false),
        ("our egress, beside an unused link", [Host, Host, Works], Some([Works; 3]), ["a", "b", "unused"], OurNetwork, true),
        ("one vendor, here", [Host, Works, Works], Some([Works; 3]), SLUGS, Provider, false),
        ("two hosts of one vendor, here", [Host, Host, Works], Some([Works; 3]), ["a", "a", "c"], Provider, false),
        ("two vendors, everywhere", [Host, Host, Works], Some([Host, Host, Works]), SLUGS, Provider, false),
        ("the only vendor, everywhere", [Host; 3], Some([Host; 3]), one_vendor, Provider, false),
        ("the only vendor, here", [Host; 3], Some([Works; 3]), one_vendor, Unknown, true),
        ("errors over the vendor's TLS", [Works; 3], None, SLUGS, Provider, false),
        ("all, without a witness", [Host; 3], None, SLUGS, Unknown, false),
        ("all, everywhere", [Host; 3], Some([Host; 3]), SLUGS, Unknown, false),
    ];
    for (name, here, elsewhere, vendors, cause, withdraws) in table {
        let (rows, cut_off) = run(here, elsewhere, vendors, here == [Works; 3]);
        let a = rows.iter().find(|row| row.provider == "a").unwrap();
        let shared = rows.iter().filter(|row| row.provider.is_empty()).flat_map(|row| &row.incidents);
        let [incident] = &*a.incidents.iter().chain(shared).collect::<Vec<_>>() else { panic!("{name}: {rows:#?}") };
        assert!(
            incident.cause == cause && incident.down_seconds.abs_diff(300) <= 3 && !incident.evidence.is_empty(),
            "{name}: {incident:?}"
        );
        let meets_target = match cause {
            Provider => Some(false),
            Unknown => None,
            OurNetwork => Some(true),
        };
        assert_eq!(
            (a.down_seconds > 0, a.failed_share > Some(0.0), a.meets_target),
            (cause == Provider, cause == Provider, meets_target),
            "{name}"
        );
        assert_eq!(cut_off.first().map(|first| first - FAULT.start <= 15), withdraws.then_some(true), "{name}: {cut_off:?}");
        assert!(cut_off.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{name} flaps: {cut_off:?}");
    }
}

/// The downtime of `a`, and the causes of the region's incidents. `fails` says whether a connection to a provider fails in a second of the fault.
fn blame(fault: Range<u64>, checks_from: u64, mut fails: impl FnMut(usize) -> bool) -> (u64, Vec<OutageCause>) {
    let (mut recorder, mut archive, mut checks) = (Recorder::default(), Archive::default(), Vec::new());
    for now in 0..600 {
        for one in 0..SLUGS.len() {
            let has_failed = fault.contains(&now) && fails(one);
            let signs = if has_failed { [Sign::Failed, Sign::NotConnected] } else { [Sign::Served, Sign::Finished] };
            let all = signs.map(|sign| Observation { second: EPOCH + now, sign, count: 1 }).into();
            recorder.add(EndpointId(one as u64), &Observations { all, ..Observations::default() });
        }
        if now >= checks_from && now % 3 == 0 {
            let check = |(one, slug): (usize, &str)| {
                let failed = if fault.contains(&now) && fails(one) { FailedHop::Host } else { FailedHop::None };
                HostCheck { provider: slug.into(), vendor: slug.into(), at: EPOCH + now, failed: failed.into() }
            };
            checks = SLUGS.into_iter().enumerate().map(check).collect();
        }
        recorder.set_checks(checks.clone(), &[], EPOCH + now);
        let configured = |(id, provider)| Configured { id: EndpointId(id), name: provider, provider, ..Configured::default() };
        for (minute, counts) in recorder.update(&mut (0..).zip(SLUGS).map(configured), EPOCH + now) {
            counts.iter().for_each(|count| archive.take("eu", minute, count));
        }
    }
    let rows = archive.report(EPOCH / 86_400..EPOCH / 86_400 + 1, 0.999, EPOCH + 600);
    let shared = rows.iter().filter(|row| row.provider.is_empty()).flat_map(|row| &row.incidents);
    (rows.iter().find(|row| row.provider == "a").unwrap().down_seconds, shared.map(|incident| incident.cause).collect())
}

#[test]
fn a_short_or_partial_fault_is_a_vendors_only_if_the_others_work() {
    assert_eq!(blame(100..108, 110, |_| true), (0, vec![OutageCause::Unknown]));
    assert_eq!(blame(100..108, 110, |one| one == 0), (8, Vec::new()));
    for seed in 0..5 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (down, causes) = blame(100..200, 105, |_| rng.f64() < 0.8);
        assert!(down == 0 && !causes.is_empty(), "seed {seed}: {down} s, {causes:?}");
    }
}

/// The downtime of each provider, and the causes of the region's incidents. Each returns errors for a time, while all hosts are reached.
/// `elsewhere` is what another region says, in which `a` is down too.
fn errors(faults: [Range<u64>; 3], vendors: [&str; 3], elsewhere: Option<&RegionReach>) -> ([u64; 3], Vec<OutageCause>) {
    let mut recorder = Recorder::default();
    let mut archive = Archive::default();
    for now in 0..900 {
        for (id, fault) in (0..).map(EndpointId).zip(&faults) {
            let signs = if fault.contains(&now) { &[Sign::Failed][..] } else { &[Sign::Served, Sign::Finished] };
            let all = signs.iter().map(|sign| Observation { second: EPOCH + now, sign: *sign, count: 1 }).collect();
            recorder.add(id, &Observations { all, ..Observations::default() });
        }
        let check = |(slug, vendor): (&str, &str)| HostCheck { provider: slug.into(), vendor: vendor.into(), at: EPOCH + now, failed: 0 };
        let is_checked = faults.iter().any(|fault| (fault.start + 2..fault.end + 2).contains(&now));
        let checks = if is_checked { SLUGS.into_iter().zip(vendors).map(check).collect() } else { Vec::new() };
        recorder.set_checks(checks, &Vec::from_iter(elsewhere), EPOCH + now);
        if elsewhere.is_some() && now == 130 {
            assert_eq!(recorder.diagnoses().len(), 3, "other regions must hear of all, also of one that is down there");
        }
        let configured = |(id, provider)| {
            let is_down_elsewhere = id == 0 && elsewhere.is_some() && faults[0].contains(&now);
            Configured { id: EndpointId(id), name: provider, provider, is_down_elsewhere, ..Configured::default() }
        };
        for (minute, counts) in recorder.update(&mut (0..).zip(SLUGS).map(configured), EPOCH + now) {
            for count in &counts {
                archive.take("eu", minute, count);
            }
        }
    }
    let rows = archive.report(EPOCH / 86_400..EPOCH / 86_400 + 1, 0.999, EPOCH + 900);
    let down = SLUGS.map(|slug| rows.iter().find(|row| row.provider == slug).unwrap().down_seconds);
    let shared = rows.iter().filter(|row| row.provider.is_empty()).flat_map(|row| &row.incidents);
    (down, shared.map(|incident| incident.cause).collect())
}

#[test]
fn errors_that_begin_together_at_all_vendors_are_nobodys_downtime() {
    for faults in [[FAULT; 3], [100..125, 103..126, 108..124], [100..108, 100..108, 100..108]] {
        assert_eq!(errors(faults.clone(), SLUGS, None), ([0; 3], vec![OutageCause::Unknown]), "{faults:?}");
    }
}

#[test]
fn other_errors_are_the_vendors_own() {
    assert_eq!(errors([FAULT, FAULT, 0..0], SLUGS, None), ([300, 300, 0], Vec::new()), "a third vendor serves");
    assert_eq!(errors([FAULT; 3], ["a"; 3], None), ([300; 3], Vec::new()), "all are one vendor");
    assert_eq!(errors([100..400, 150..400, 200..400], SLUGS, None), ([300, 250, 200], Vec::new()), "one after the other");
    assert_eq!(errors([FAULT, 200..230, 200..230], SLUGS, None).0, [300, 0, 0], "one had begun before");
    assert_eq!(errors([FAULT, 100..120, 100..120], SLUGS, None).0, [300, 0, 0], "one goes on alone");
}

#[test]
fn another_region_shows_whose_errors_they_are_unless_it_cannot_tell_either() {
    let mut other = RegionReach { region: "us".into(), ..RegionReach::default() };
    assert_eq!(errors([FAULT; 3], SLUGS, Some(&other)).0, [300, 0, 0]);
    other.diagnoses.push(Diagnosis { provider: "a".into(), regional: true, ..Diagnosis::default() });
    assert_eq!(errors([FAULT; 3], SLUGS, Some(&other)).0, [0; 3]);
}
