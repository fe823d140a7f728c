//! What the totals need when an edge is lost with its journal, as a pod without a volume is, and which gaps remain. Pure.
//!
//! Each report says what the running requests of a journal have cost so far. When a journal stays silent, the leader adds that to the totals. If it
//! reports again, its own records have these requests, and the leader takes the charge back. Both batches are named after the report, so each counts once.

use std::io;

use bytes::Bytes;
use tidegate_admin::read::UsageGap;
use tidegate_ledger::Row;
use tidegate_proto::v1::{RollupRow, UsageBatch, UsageCharge, UsageJournal, UsageRows};

/// The batches that the totals need for this journal.
pub(super) fn due(journal: &UsageJournal, now_ms: u64) -> io::Result<Vec<UsageBatch>> {
    let until_ms = until_ms(journal);
    let mut batches = Vec::new();
    for charge in journal.charges.iter().filter(|charge| charge.until_ms < until_ms) {
        let negated = |row: &RollupRow| {
            let row = Row::from(row);
            RollupRow::from(&Row { totals: row.totals.negated(), ..row })
        };
        let added = UsageRows::unpack(&charge.rows)?.added.iter().map(negated).collect();
        batches.push(batch(charge.clone(), TAKES_BACK, UsageRows { added, ..UsageRows::default() }.pack()?));
    }
    if is_lost(journal, now_ms) && !journal.open.is_empty() {
        let charge = UsageCharge { journal: journal.id.clone(), until_ms, rows: journal.open.clone() };
        batches.push(batch(charge, CHARGES, journal.open.clone()));
    }
    Ok(batches)
}

fn batch(charge: UsageCharge, sequence: u64, rows: Bytes) -> UsageBatch {
    let name = blake3::hash(format!("lost journal {} {}", charge.journal, charge.until_ms).as_bytes());
    UsageBatch { source: Bytes::copy_from_slice(&name.as_bytes()[..16]), sequence, rows, charge: Some(charge), ..UsageBatch::default() }
}

/// The ID of the journal that a batch says something about.
pub(super) fn journal_of(batch: &UsageBatch) -> Option<&str> {
    batch.journal.as_ref().map(|journal| journal.id.as_str()).or(batch.charge.as_ref().map(|charge| charge.journal.as_str()))
}

/// Updates what is stored of that journal. Batches may come in any order.
pub(super) fn update(stored: &mut UsageJournal, batch: &UsageBatch) {
    if let (Some(journal), Some(edge)) = (&batch.journal, &batch.edge)
        && edge.until_ms >= until_ms(stored)
    {
        stored.edge = Some(edge.clone());
        stored.open = journal.open.clone();
        if journal.dropped_until_ms > 0 {
            let earlier = Some(stored.dropped_from_ms).filter(|from_ms| *from_ms > 0);
            stored.dropped_from_ms = earlier.unwrap_or(journal.dropped_from_ms);
            stored.dropped_until_ms = journal.dropped_until_ms;
        }
    }
    match &batch.charge {
        Some(charge) if batch.sequence == CHARGES => stored.charges.push(charge.clone()),
        Some(charge) => stored.charges.retain(|known| known.until_ms != charge.until_ms),
        None => {}
    }
}

/// The times whose usage the totals may lack, each with its region.
pub(super) fn gaps(journal: &UsageJournal, now_ms: u64) -> Vec<(String, UsageGap)> {
    let Some(edge) = &journal.edge else { return Vec::new() };
    let gap = |from_ms, until_ms| (edge.region.clone(), UsageGap { edge: edge.name.clone(), from_ms, until_ms });
    let dropped = (journal.dropped_until_ms > 0).then(|| gap(journal.dropped_from_ms, Some(journal.dropped_until_ms)));
    dropped.into_iter().chain(is_lost(journal, now_ms).then(|| gap(edge.until_ms, None))).collect()
}

/// Whether nothing needs the stored state of this journal any more.
pub(super) fn has_expired(journal: &UsageJournal, now_ms: u64) -> bool {
    let kept_days = if gaps(journal, now_ms).is_empty() { 2 } else { GAPS_KEPT_DAYS };
    now_ms.saturating_sub(until_ms(journal)) > kept_days * 86_400_000
}

fn is_lost(journal: &UsageJournal, now_ms: u64) -> bool {
    journal.edge.as_ref().is_some_and(|edge| !edge.stopped && now_ms.saturating_sub(edge.until_ms) > LOST_AFTER_MS)
}

fn until_ms(journal: &UsageJournal) -> u64 {
    journal.edge.as_ref().map_or(0, |edge| edge.until_ms)
}

/// The sequences of a charge's batches.
const CHARGES: u64 = 1;
const TAKES_BACK: u64 = 2;
/// As long as an edge's lease in Redis. An idle edge reports every 10 s.
const LOST_AFTER_MS: u64 = 60_000;
/// As long as daily totals.
const GAPS_KEPT_DAYS: u64 = 400;

#[cfg(test)]
mod tests {
    use tidegate_ledger::{Facets, Money, Period, UsageTotals};
    use tidegate_proto::v1::UsageEdge;

    use super::*;

    /// A report at this second, with a running request of 5 picodollars if it `is_busy`.
    fn report(second: u64, is_busy: bool, stopped: bool) -> UsageBatch {
        let totals = UsageTotals { charged: Money::from_picodollars(5), ..UsageTotals::default() };
        let added = vec![RollupRow::from(&Row { period: Period::Hour(1), facets: Facets::default(), totals })];
        let open = if is_busy { UsageRows { added, ..UsageRows::default() }.pack().unwrap() } else { Bytes::new() };
        UsageBatch {
            edge: Some(UsageEdge { until_ms: second * 1_000, stopped, ..UsageEdge::default() }),
            journal: Some(UsageJournal { id: "journal".to_owned(), open, ..UsageJournal::default() }),
            ..UsageBatch::default()
        }
    }

    /// The picodollars that the leader adds at this second.
    fn settle_at(second: u64, stored: &mut UsageJournal) -> i128 {
        let mut added = 0;
        for batch in due(stored, second * 1_000).unwrap() {
            added +=
                UsageRows::unpack(&batch.rows).unwrap().added.iter().map(|row| Row::from(row).totals.charged.picodollars()).sum::<i128>();
            update(stored, &batch);
        }
        added
    }

    #[test]
    fn a_silent_journal_is_charged_until_it_reports_again() {
        let mut stored = UsageJournal::default();
        update(&mut stored, &report(10, true, false));
        assert_eq!(settle_at(60, &mut stored), 0, "it may only be late");
        assert_eq!(settle_at(71, &mut stored), 5);
        assert_eq!(gaps(&stored, 71_000).len(), 1);

        update(&mut stored, &report(200, false, false));
        assert_eq!(settle_at(201, &mut stored), -5);
        assert_eq!(settle_at(202, &mut stored), 0);
        assert!(gaps(&stored, 202_000).is_empty());
    }

    #[test]
    fn a_journal_that_has_stopped_is_no_gap_whatever_the_order_of_its_reports() {
        let mut stored = UsageJournal::default();
        update(&mut stored, &report(12, false, true));
        update(&mut stored, &report(10, true, false));
        assert_eq!(settle_at(1_000, &mut stored), 0);
        assert!(gaps(&stored, 1_000_000).is_empty());
    }
}
