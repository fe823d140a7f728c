//! The requests that the journal has begun and not ended. Control nodes charge what they have cost so far if the journal is lost.

use std::collections::HashMap;
use std::io;

use bytes::Bytes;
use tidegate_ledger::Increments;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{Begun, Delivered, RollupRow, UsageRows};

use crate::recover::record_of;

#[derive(Default)]
pub(super) struct Running {
    by_id: HashMap<String, (Begun, Option<Delivered>)>,
    /// Their cost has changed since [`Running::pack`].
    pub(super) has_changed: bool,
}

impl Running {
    /// Follows the journal.
    pub(super) fn take(&mut self, entry: Entry) {
        match entry {
            Entry::Begun(begun) => {
                self.by_id.insert(begun.id.clone(), (Begun { reservation: Bytes::new(), ..begun }, None));
            }
            Entry::Delivered(delivered) => {
                if let Some((_, so_far)) = self.by_id.get_mut(&delivered.id) {
                    *so_far = Some(delivered);
                    self.has_changed = true;
                }
            }
            Entry::Ended(_) | Entry::Holding(_) | Entry::Rejected(_) => {}
        }
    }

    pub(super) fn end(&mut self, id: &str) {
        self.by_id.remove(id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The field `open` of a `UsageJournal`.
    pub(super) fn pack(&mut self) -> io::Result<Bytes> {
        self.has_changed = false;
        let mut sums = Increments::default();
        for (begun, delivered) in self.by_id.values().filter(|(_, delivered)| delivered.is_some()) {
            sums.add(&record_of(begun, delivered.as_ref()));
        }
        let row = |(period, facets, totals): (_, &tidegate_ledger::Facets, &tidegate_ledger::UsageTotals)| {
            RollupRow::from(&tidegate_ledger::Row { period, facets: facets.clone(), totals: totals.money() })
        };
        let added: Vec<RollupRow> = sums.iter().map(row).collect();
        if added.is_empty() { Ok(Bytes::new()) } else { UsageRows { added, ..UsageRows::default() }.pack() }
    }
}
