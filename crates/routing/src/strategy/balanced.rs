//! The default strategy: a draw by price, in which slower, more distant and less preferred endpoints weigh less.

use crate::gate::Gate;
use crate::record::Considered;
use crate::{Settings, weight};

pub(super) fn weigh(settings: &Settings, output: u32, considered: &mut [Considered]) {
    weight::weigh(settings, settings.price_exponent, output, considered);
    let nearest = considered.iter().filter_map(|one| one.round_trip_ms).min();
    let is_beyond =
        |one: &Considered, near: Option<u16>| one.round_trip_ms.zip(near).is_some_and(|(own, near)| own.saturating_sub(near) > NEAR_MS);
    let has_preferred = considered.iter().any(|one| one.preferred);
    for at in 0..considered.len() {
        let one = considered[at];
        if one.halvings == 0 && !has_preferred && !is_beyond(&one, nearest) {
            continue;
        }
        let is_alternative = |other: &&Considered| other.gate == Gate::Open && other.rank == one.rank && other.slow == 0;
        let alternatives = considered.iter().filter(is_alternative);
        let is_slower =
            alternatives.clone().any(|other| other.halvings < one.halvings && other.price <= settings.slow_price_multiple * one.price);
        let is_nearer = |other: &Considered| match other.preferred == one.preferred {
            true => is_beyond(&one, other.round_trip_ms) && other.price <= one.price,
            false => other.preferred,
        };
        let is_as_good = |other: &&Considered| other.halvings <= one.halvings && weight::headroom(settings, other) >= 1.0;
        let nearer = alternatives.filter(is_as_good).filter(|other| is_nearer(other)).map(|other| other.price).reduce(f64::min);
        // A preference holds whatever the prices are, so a lower price must not make up for it.
        let by_price = nearer.map_or(1.0, |price| (one.price.max(1.0) / price.max(1.0)).min(1.0).powi(settings.price_exponent));
        let halvings = if is_slower { one.halvings } else { 0 } + if nearer.is_some() { FAR_HALVINGS } else { 0 };
        considered[at] = Considered { far: nearer.is_some(), weight: one.weight * by_price * 0.5_f64.powi(halvings.into()), ..one };
    }
}

/// Round trips that differ by no more are equal. The regions of one continent are about that far apart.
const NEAR_MS: u16 = 25;
/// Two distant deployments together keep 3% of the traffic, which shows when they are quicker.
const FAR_HALVINGS: u8 = 6;
