//! The edge's task for global limits and capacity pools: it reports usage, and applies the shares that the leader allocates.
//!
//! The reporter in `quota` decides what to report and when. This module connects it to the control link.

mod gauges;
mod pools;

use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::limit_name;
use tidegate_proto::v1::{Assign, ShareReport, ShareReports};
use tidegate_quota::{ShareReporter, Shares, monotonic};
use tidegate_runtime::Shutdown;

pub(crate) use gauges::ShareGauges;

use crate::shared::Shared;

/// Reports until the stop is requested.
pub(crate) async fn run(shared: Arc<Shared>, shares: Arc<Shares>, stopped: Shutdown) {
    let remote = shared.config.quota.is_shared();
    let mut reporter = ShareReporter::new(Arc::clone(&shares), remote, fastrand::u64(..));
    let mut sent = None;
    let mut pools = pools::Reporter::default();
    loop {
        // Dropping the losing branches is safe: a stop stays requested, a need is kept, and the rest is a timer.
        tokio::select! {
            biased;
            () = stopped.requested() => return,
            () = shares.leader().needed() => {}
            () = shared.clock.tick(TICK) => {}
        }
        for assign in shared.link.shares.responses() {
            pools::take_leases(&shared.state.load(), &assign.pools);
            if assign.totals.as_ref().is_some_and(|page| !page.is_last) {
                sent = None;
            }
            take(&mut reporter, &shares, assign);
        }
        if !shared.link.shares.is_linked() {
            continue;
        }
        let is_shared = shares.leader().is_sharing();
        let pools = pools.due(&shared.state.load());
        let due = reporter.reports(&**shared.spend.quotas.gate()).await;
        let is_leaving = shared.link.shares.is_leaving();
        if due.is_empty() && pools.is_empty() && !is_leaving && (!is_shared || sent.is_some_and(|sent| monotonic() < sent + HEARTBEAT)) {
            continue;
        }
        let reports = due.iter().map(|(name, report)| ShareReport::of(name, report)).collect();
        sent = Some(monotonic());
        let totals_after = is_shared.then(|| shares.leader().totals_cursor());
        shared.link.shares.send(ShareReports { shared_store: remote, reports, pools, totals_after, is_leaving, ..ShareReports::default() });
    }
}

fn take(reporter: &mut ShareReporter, shares: &Shares, assign: Assign) {
    let now = monotonic();
    // Also an empty response says that the leader is there.
    shares.leader().heard(now);
    assign.unknown.iter().for_each(|report| reporter.take_unknown(*report, now));
    if let Some(page) = assign.totals {
        reporter.take_totals(page.into());
    }
    for share in assign.shares {
        reporter.take(&share.into(), now);
    }
    assign.report_requests.iter().filter_map(|limit| limit_name(limit).ok()).for_each(|name| shares.request_report(&name));
}

/// How often the reporter is asked what is due.
const TICK: Duration = Duration::from_millis(250);
/// Microseconds after which a message goes out though there is nothing to report: once a second, by the tick. The response says that the leader is
/// there, what others have spent, and what it needs to know.
const HEARTBEAT: u64 = 900_000;
