//! Always chooses the first usable endpoint in configuration order.

use super::Shortlist;

pub(super) fn pick(shortlist: &Shortlist) -> usize {
    shortlist[0]
}
