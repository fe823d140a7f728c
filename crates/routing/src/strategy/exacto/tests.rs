use fastrand::Rng;
use proptest::prelude::*;

use super::*;
use crate::strategy::Strategy as Choosing;
use crate::weight::tests::candidate;
use crate::{Mode, Quality, weight};

fn by_speed(speeds: &[Option<f32>]) -> Vec<Considered> {
    let one =
        |(at, speed): (usize, &Option<f32>)| Considered { quality: Quality { speed: *speed, tools: None }, ..candidate(at as u32, 1e6) };
    speeds.iter().enumerate().map(one).collect()
}

fn everybody(considered: &[Considered]) -> Shortlist {
    (0..considered.len()).collect()
}

fn tiers(considered: &[Considered]) -> Vec<Tier> {
    let bar = bar(&Settings::default(), considered, &everybody(considered));
    considered.iter().map(|one| bar.map_or(Tier::Good, |bar| tier(bar, one))).collect()
}

#[test]
fn tiers_follow_the_speed_if_it_is_known_for_enough_endpoints() {
    use Tier::{Good, Poor, Unknown};
    for (what, considered, expected) in [
        ("one outlier", by_speed(&[Some(0.99), Some(0.98), Some(1.0), Some(0.6)]), vec![Good, Good, Good, Poor]),
        ("nearly equal", by_speed(&[Some(1.0), Some(1.0), Some(1.0), Some(0.96)]), vec![Good; 4]),
        ("all as bad", by_speed(&[Some(0.5), Some(0.55), Some(0.48), Some(0.5)]), vec![Good; 4]),
        ("a new one", by_speed(&[Some(1.0), None, Some(1.0), Some(1.0), Some(1.0)]), vec![Good, Unknown, Good, Good, Good]),
        ("three known", by_speed(&[Some(1.0), Some(1.0), Some(0.1), None]), vec![Good; 4]),
    ] {
        assert_eq!(tiers(&considered), expected, "{what}");
    }
}

#[test]
fn models_are_compared_within_themselves_unless_they_are_chosen_from_together() {
    let mut considered = by_speed(&[Some(1.0), Some(1.0), Some(1.0), Some(0.5)]);
    considered[3].model = 1;
    let settings = Settings::default();
    assert!(bar(&settings, &considered, &Shortlist::from_slice(&[0, 1, 2])).is_none());
    assert!(bar(&settings, &considered, &everybody(&considered)).is_some());
}

fn share(considered: &[Considered], of: usize) -> f64 {
    let mut weighed = considered.to_vec();
    weight::weigh(&Settings::default(), 2, 100, &mut weighed);
    let table = Table { settings: &Settings::default(), considered: &weighed };
    let shortlist = everybody(considered);
    let hits = (0..4_000).filter(|seed| pick(&table, &shortlist, &mut Rng::with_seed(*seed)) == of);
    hits.count() as f64 / 4_000.0
}

#[test]
fn the_poor_get_nothing_and_the_unknown_a_little() {
    let considered = by_speed(&[Some(1.0), Some(1.0), Some(1.0), Some(1.0), Some(0.5), None]);
    assert_eq!(share(&considered, 4), 0.0);
    let unknown = share(&considered, 5);
    assert!((0.01..0.04).contains(&unknown), "a fifth of a tenth: {unknown}");
    assert_eq!(share(&by_speed(&[Some(0.5), None]), 0), share(&by_speed(&[None, None]), 0));
}

proptest! {
    #[test]
    fn somebody_is_never_poor(shares in prop::collection::vec(prop::option::of(0.0_f32..=1.0), 1..9)) {
        prop_assert!(tiers(&by_speed(&shares)).iter().any(|tier| *tier != Tier::Poor));
    }

    #[test]
    fn a_better_endpoint_is_in_no_worse_tier(shares in prop::collection::vec(0.0_f32..=1.0, 4..9)) {
        let tiers = tiers(&by_speed(&shares.iter().copied().map(Some).collect::<Vec<_>>()));
        for (one, tier) in shares.iter().zip(&tiers) {
            for (other, worse) in shares.iter().zip(&tiers) {
                prop_assert!(one < other || tier <= worse);
            }
        }
    }

    #[test]
    fn without_enough_to_compare_it_is_the_balanced_choice(
        seed: u64, prices in prop::collection::vec(1e3_f64..1e9, 1..9), known in prop::collection::vec(0.0_f32..=1.0, 0..4),
    ) {
        let mut considered: Vec<Considered> = prices.iter().enumerate().map(|(at, price)| candidate(at as u32, *price)).collect();
        for (one, share) in considered.iter_mut().zip(&known) {
            one.quality = Quality { speed: Some(share * 100.0), tools: Some(*share) };
        }
        weight::weigh(&Settings::default(), 2, 100, &mut considered);
        let table = Table { settings: &Settings::default(), considered: &considered };
        let pick = |mode| Choosing { mode, strict: false }.pick(&table, &everybody(&considered), &mut Rng::with_seed(seed));
        prop_assert_eq!(pick(Mode::Exacto), pick(Mode::Balanced));
    }
}
