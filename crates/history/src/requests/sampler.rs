//! Decides which requests are listed when too many arrive.
//!
//! The budget is per class and minute of arrival. So a burst is listed whole, and so is a backlog that an edge sends at once. Once a minute's
//! budget is used, each of its seconds still gets some examples.

use std::collections::BTreeMap;

use tidegate_proto::v1::OmittedRequests;

use super::{Class, MINUTE_MS};

/// Counts what it has admitted and omitted.
#[derive(Default)]
pub struct Sampler {
    minutes: BTreeMap<(u64, u32), Minute>,
    omitted: BTreeMap<(u64, u32), u64>,
}

struct Minute {
    admitted: u32,
    /// The examples of each second after the budget was used.
    examples: [u8; 60],
}

impl Sampler {
    /// Whether to list a request. Otherwise it is counted as omitted.
    pub fn admit(&mut self, class: Class, arrival_ms: u64) -> bool {
        let minute = self.minute(arrival_ms / MINUTE_MS, class as u32);
        if minute.admitted < PER_MINUTE {
            minute.admitted += 1;
            return true;
        }
        let examples = &mut minute.examples[(arrival_ms % MINUTE_MS / 1_000) as usize];
        if *examples < EXAMPLES_PER_SECOND {
            *examples += 1;
            return true;
        }
        self.omit(class, arrival_ms, 1);
        false
    }

    /// Counts requests that are not listed.
    pub fn omit(&mut self, class: Class, arrival_ms: u64, count: u64) {
        // While nobody takes the counts, the oldest go.
        if self.omitted.len() >= MOST_MINUTES {
            self.omitted.pop_first();
        }
        *self.omitted.entry((arrival_ms / MINUTE_MS, class as u32)).or_default() += count;
    }

    /// Ends the budgets of the minutes in which a later sampler has omitted requests.
    pub fn exhaust(&mut self, omitted: &[OmittedRequests]) {
        for omitted in omitted {
            self.minute(omitted.minute, omitted.class).admitted = PER_MINUTE;
        }
    }

    /// What was omitted since the last call.
    pub fn take_omitted(&mut self) -> Vec<OmittedRequests> {
        std::mem::take(&mut self.omitted).into_iter().map(|((minute, class), count)| OmittedRequests { minute, class, count }).collect()
    }

    fn minute(&mut self, number: u64, class: u32) -> &mut Minute {
        // Not the oldest alone: that may be the minute of a backlog that is being read.
        if self.minutes.len() >= MOST_MINUTES {
            self.minutes.clear();
        }
        self.minutes.entry((number, class)).or_insert(Minute { admitted: 0, examples: [0; 60] })
    }
}

/// 500 requests a second.
pub(super) const PER_MINUTE: u32 = 30_000;
pub(super) const EXAMPLES_PER_SECOND: u8 = 20;
/// Of all classes together, which is at least 13 hours.
const MOST_MINUTES: usize = 4_096;
