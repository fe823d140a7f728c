//! What a standalone edge contributes to the metrics of teams: its own totals and counters, or those of its Redis.

use tidegate_admin::Result;
use tidegate_admin::read::{BudgetList, CounterQuery, UsageQuery};
use tidegate_admin::team_metrics::{Team, TeamSource};
use tidegate_ledger::Row;
use tidegate_runtime::BoxFuture;

use super::{EdgeSource, budgets, usage};

impl TeamSource for EdgeSource {
    fn teams(&self) -> Vec<Team> {
        let state = self.shared.state.load();
        let mut teams = Vec::new();
        for organisation in &state.config.organisations {
            teams.push(Team { organisation: organisation.name.clone(), workspace: String::new() });
        }
        for workspace in &state.config.workspaces {
            teams.push(Team { organisation: workspace.organisation.clone(), workspace: workspace.name.clone() });
        }
        teams
    }

    fn now_ms(&self) -> u64 {
        self.shared.clock.unix_millis()
    }

    fn team_usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Vec<Row>>> {
        Box::pin(async move { Ok(usage::rows(&self.shared, &query).await?.1) })
    }

    fn team_counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(budgets::counters(&self.shared, query))
    }
}
