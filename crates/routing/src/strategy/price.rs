//! Prefers the cheapest endpoint. As a mode it chooses that endpoint almost always; as a sort, always.

use fastrand::Rng;

use super::{Shortlist, Table};
use crate::record::Considered;
use crate::{Settings, weight};

pub(super) fn weigh(settings: &Settings, output: u32, considered: &mut [Considered]) {
    weight::weigh(settings, settings.steep_price_exponent, output, considered);
}

pub(super) fn pick(table: &Table<'_>, shortlist: &Shortlist, rng: &mut Rng, strict: bool) -> usize {
    if strict { table.lowest(shortlist, |one| one.price) } else { table.draw(shortlist, rng) }
}
