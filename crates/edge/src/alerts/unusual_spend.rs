//! Compares the spend of active keys and people with their history, in the totals of the mesh.

use std::sync::Arc;
use std::time::Duration;

use tidegate_ledger::Row;
use tidegate_runtime::Shutdown;

use crate::shared::Shared;
use crate::spend::unusual_spend::{Growth, Spender, UnusualSpend};

/// Runs until the stop.
pub(crate) async fn run(shared: Arc<Shared>, stop: Shutdown) {
    let forever = async {
        loop {
            tokio::time::sleep(EVERY).await;
            for spender in shared.spend.quotas.alerts.spenders.due(shared.clock.unix_millis()) {
                check(&shared, spender).await;
            }
        }
    };
    // Dropping a round is safe: the next request makes its key due again.
    tokio::select! {
        () = stop.requested() => {}
        () = forever => {}
    }
}

/// Totals that cannot be read are unknown, and raise nothing.
async fn check(shared: &Shared, spender: Spender) -> Option<()> {
    let rule = spender.rule()?;
    let principal = &spender.principal;
    let mut rows = shared.spend.totals.hours(shared.stored_totals(), principal, &[spender.hour]).await.ok()?;
    if Row::sum(&rows).charged < rule.minimum {
        return None;
    }
    rows.extend(shared.spend.totals.hours(shared.stored_totals(), principal, &spender.earlier_hours()).await.ok()?);
    let growth = Growth::find(rule, spender.hour, &rows)?;
    let account = principal.account();
    let key_name = (!principal.is_person()).then(|| Arc::clone(&principal.name));
    let spend = UnusualSpend { id: Arc::clone(&spender.id), key_name, workspace: account.workspace.clone(), growth };
    shared.spend.quotas.alerts.raise_spend(spend, principal, account.rules.as_ref()?.alerts.iter().map(|(_, receiver)| receiver));
    Some(())
}

const EVERY: Duration = Duration::from_secs(10);
