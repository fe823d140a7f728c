//! What a control node contributes to the metrics of teams: the totals and the counters of the whole mesh.

use tidegate_admin::Result;
use tidegate_admin::read::{BudgetList, CounterQuery, UsageQuery};
use tidegate_admin::team_metrics::{Team, TeamSource};
use tidegate_ledger::Row;
use tidegate_proto::Kind;
use tidegate_runtime::BoxFuture;

use super::Admin;
use crate::log::state::organisation_in;

impl TeamSource for Admin {
    fn teams(&self) -> Vec<Team> {
        let state = self.parts.published.load();
        let mut teams = Vec::new();
        for (id, _) in state.newest().of_kind(Kind::Organisation) {
            teams.push(Team { organisation: id.name().to_owned(), workspace: String::new() });
        }
        for (id, workspace) in state.newest().of_kind(Kind::Workspace) {
            teams.push(Team { organisation: organisation_in(&workspace.body).unwrap_or_default(), workspace: id.name().to_owned() });
        }
        teams
    }

    fn now_ms(&self) -> u64 {
        self.parts.clock.unix_millis()
    }

    fn team_usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Vec<Row>>> {
        Box::pin(async move { self.usage_rows(&query).await })
    }

    fn team_counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(async move { Ok(self.counters(query).await) })
    }
}
