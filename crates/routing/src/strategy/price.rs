//! Prefers the cheapest endpoint. As a mode it chooses that endpoint almost always; as a sort, always.

use fastrand::Rng;

use super::{Pool, Table};
use crate::record::Considered;
use crate::{Settings, weight};

pub(super) fn weigh(settings: &Settings, output: u32, considered: &mut [Considered]) {
    weight::weigh(settings, settings.steep_price_exponent, output, considered);
}

pub(super) fn pick(table: &Table<'_>, pool: &Pool, rng: &mut Rng, strict: bool) -> usize {
    if strict { table.lowest(pool, |one| one.price) } else { table.draw(pool, rng) }
}
