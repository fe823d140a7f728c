//! Always chooses the first usable endpoint in configuration order.

use super::Pool;

pub(super) fn pick(pool: &Pool) -> usize {
    pool[0]
}
