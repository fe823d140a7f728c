//! The default strategy, which weighs price, success rate, headroom and speed.
//!
//! Two endpoints are drawn by weight, and the one that would respond sooner is chosen. The draws are independent, so the same endpoint can
//! be drawn twice: with two *different* endpoints, a model that has only two would always compare both, and their prices would not matter
//! at all.

use fastrand::Rng;

use super::{Pool, Table, sticky};
use crate::record::Considered;
use crate::{Settings, weight};

pub(super) fn weigh(settings: &Settings, output: u32, considered: &mut [Considered]) {
    weight::weigh(settings, settings.price_exponent, output, considered);
}

pub(super) fn pick(table: &Table<'_>, pool: &Pool, rng: &mut Rng) -> usize {
    if pool.len() == 1 {
        return pool[0];
    }
    if table.is_hashed(pool) {
        return sticky::better_of_two(table, pool);
    }
    let one = table.draw(pool, rng);
    let other = table.draw(pool, rng);
    table.faster(one, other)
}
