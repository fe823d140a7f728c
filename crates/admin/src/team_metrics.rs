//! `GET /metrics/teams`: the spend and the budgets of organizations and workspaces, for Prometheus.
//!
//! They name tenants, so they are apart from the public `/metrics` and need a role. They are read for each scrape from the usage totals and from the
//! counters that enforce the budgets. So they cost nothing without a scraper, and agree with the console.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use chrono::{DateTime, Datelike};
use http::StatusCode;
use prometheus::{GaugeVec, Registry, TextEncoder};
use tidegate_ledger::{Facet, Filter, Money, Period, Row};
use tidegate_metrics::opts;
use tidegate_runtime::BoxFuture;

use crate::access::Permission::Read;
use crate::operations::{Exposition, OpsError};
use crate::read::{Budget, BudgetList, CounterQuery, Owner, UsagePaging, UsagePeriod, UsageQuery, UsageScope};
use crate::routes::Routes;
use crate::{AdminError, Result};

/// A process that knows the totals of all edges: a control node, or a standalone edge.
pub trait TeamSource: Clone + Send + Sync + 'static {
    /// The configured organizations and workspaces.
    fn teams(&self) -> Vec<Team>;
    /// The time in Unix milliseconds.
    fn now_ms(&self) -> u64;
    /// The stored rows of usage that a query selects.
    fn team_usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Vec<Row>>>;
    /// The counters that a query names.
    fn team_counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>>;
}

/// An organization or a workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Team {
    /// The organization, or that of the workspace.
    pub organisation: String,
    /// Empty for the organization itself.
    pub workspace: String,
}

/// The route, for an operations port.
pub fn routes<S: TeamSource>(source: S) -> Routes {
    Routes::new()
        .get("/metrics/teams", scrape::<S>, Read.to("getTeamMetrics", "the spend and budgets of teams in the Prometheus text format"))
        .with_state(source)
}

async fn scrape<S: TeamSource>(State(source): State<S>) -> std::result::Result<Exposition, OpsError> {
    let now_ms = source.now_ms();
    let today = Period::day_of(now_ms).number();
    let day_of_month = DateTime::from_timestamp_millis(now_ms.cast_signed()).map_or(0, |now| now.day0());
    let day = source.team_usage(usage_since(today)).await?;
    let month = source.team_usage(usage_since(today - day_of_month)).await?;
    let mut report = TeamReport::new(source.teams(), &day, &month);

    let owners: Vec<Owner> = report.spend.iter().map(|spend| spend.team.owner()).collect();
    for owners in owners.chunks(CounterQuery::MOST) {
        match source.team_counters(CounterQuery { owners: owners.to_vec(), ..CounterQuery::default() }).await {
            Ok(list) => report.add_budgets(list),
            // The spend is still known while Redis is down.
            Err(_) => report.silent.extend([String::new()]),
        }
    }
    let text = report.encode().map_err(|error| AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", error.to_string()))?;
    Ok(Exposition(text))
}

fn usage_since(day: u32) -> UsageQuery {
    UsageQuery {
        by: vec![Facet::Organisation, Facet::Workspace],
        by_person: false,
        period: UsagePeriod::All,
        filter: Filter { from: day, ..Filter::default() },
        scope: UsageScope::Region,
        paging: UsagePaging::default(),
    }
}

impl Team {
    fn owner(&self) -> Owner {
        if self.workspace.is_empty() { Owner::Organisation(self.organisation.clone()) } else { Owner::Workspace(self.workspace.clone()) }
    }
}

/// What one scrape shows. Pure.
struct TeamReport {
    /// The highest of the month first.
    spend: Vec<Spend>,
    omitted_teams: usize,
    /// By the limit and the place that has its whole amount: what is used of it there.
    budgets: BTreeMap<Budget, u64>,
    /// Who did not respond.
    silent: BTreeSet<String>,
}

struct Spend {
    team: Team,
    day: Money,
    month: Money,
}

impl TeamReport {
    fn new(teams: Vec<Team>, day: &[Row], month: &[Row]) -> Self {
        let day = charged_by_owner(day);
        let month = charged_by_owner(month);
        let mut spend = Vec::new();
        for team in teams {
            let of = |charged: &BTreeMap<Owner, Money>| charged.get(&team.owner()).copied().unwrap_or_default();
            spend.push(Spend { day: of(&day), month: of(&month), team });
        }
        spend.sort_by(|a, b| b.month.cmp(&a.month).then_with(|| a.team.cmp(&b.team)));
        let omitted_teams = spend.len().saturating_sub(MOST_TEAMS);
        spend.truncate(MOST_TEAMS);
        Self { spend, omitted_teams, budgets: BTreeMap::new(), silent: BTreeSet::new() }
    }

    fn add_budgets(&mut self, list: BudgetList) {
        self.silent.extend(list.missing);
        for budget in list.budgets.into_iter().filter(|budget| !budget.per_user) {
            let used = budget.used_micro_usd;
            let mut limit = Budget { used_micro_usd: 0, rejecting: false, ..budget };
            if limit.global {
                limit.region.clear();
                limit.edge = None;
            }
            // What was spent at another gateway counts once.
            let already_spent = limit.already_spent_micro_usd;
            *self.budgets.entry(limit).or_insert(already_spent) += used;
        }
    }

    fn encode(&self) -> prometheus::Result<String> {
        let registry = Registry::new();
        let gauge = |name: &str| {
            let labels = tidegate_metrics::find(name).map_or(&[][..], |metric| metric.labels);
            let gauge = GaugeVec::new(opts(name), labels)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };

        let spend = gauge("tidegate_team_spend_usd")?;
        for Spend { team, day, month } in &self.spend {
            spend.with_label_values(&[&*team.organisation, &team.workspace, "day"]).set(day.approximate_usd());
            spend.with_label_values(&[&*team.organisation, &team.workspace, "month"]).set(month.approximate_usd());
        }

        let amount = gauge("tidegate_team_budget_usd")?;
        let used = gauge("tidegate_team_budget_used_usd")?;
        let teams: BTreeMap<Owner, &Team> = self.spend.iter().map(|spend| (spend.team.owner(), &spend.team)).collect();
        let mut budgets: Vec<(&Budget, &u64)> = self.budgets.iter().collect();
        budgets.sort_by_key(|(budget, used)| Reverse(u128::from(**used) * 1_000 / u128::from(budget.amount_micro_usd.max(1))));
        // The fullest last: while regions differ on a changed limit, both versions have the same labels.
        for (budget, used_micro_usd) in budgets.into_iter().take(MOST_BUDGETS).rev() {
            let Some(team) = teams.get(&budget.owner) else { continue };
            let labels = [
                &*team.organisation,
                &team.workspace,
                if budget.prepaid { "credits" } else { &budget.dimension },
                budget.model.as_deref().unwrap_or_default(),
                budget.provider.as_deref().unwrap_or_default(),
                if budget.shadow { "true" } else { "false" },
                budget.edge.as_deref().unwrap_or(&budget.region),
            ];
            amount.with_label_values(&labels).set(budget.amount_micro_usd as f64 / 1e6);
            used.with_label_values(&labels).set(*used_micro_usd as f64 / 1e6);
        }

        let missing = gauge("tidegate_team_metrics_missing")?;
        missing.with_label_values(&["teams"]).set(self.omitted_teams as f64);
        missing.with_label_values(&["budgets"]).set(self.budgets.len().saturating_sub(MOST_BUDGETS) as f64);
        missing.with_label_values(&["regions"]).set(self.silent.len() as f64);
        TextEncoder::new().encode_to_string(&registry.gather())
    }
}

/// An organization's includes that of its workspaces.
fn charged_by_owner(rows: &[Row]) -> BTreeMap<Owner, Money> {
    let mut charged = BTreeMap::<Owner, Money>::new();
    for Row { facets, totals, .. } in rows {
        *charged.entry(Owner::Organisation(facets.organisation.to_string())).or_default() += totals.charged;
        *charged.entry(Owner::Workspace(facets.workspace.to_string())).or_default() += totals.charged;
    }
    charged
}

/// Each is one call to the store that also enforces limits. With the budgets, a scrape has at most about 12,000 series.
const MOST_TEAMS: usize = 1_000;
const MOST_BUDGETS: usize = 5_000;

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_ledger::{Facets, UsageTotals};

    use super::*;

    fn team(workspace: &str) -> Team {
        Team { organisation: "acme".to_owned(), workspace: workspace.to_owned() }
    }

    fn row(workspace: &str, usd: &str) -> Row {
        let facets = Facets { organisation: "acme".into(), workspace: workspace.into(), ..Facets::default() };
        Row { period: Period::Day(0), facets, totals: UsageTotals { charged: Money::parse_usd(usd).unwrap(), ..UsageTotals::default() } }
    }

    /// $10 a month for the workspace `search`.
    fn budget(region: &str, used_usd: u64) -> Budget {
        let budget = json!({
            "owner": { "kind": "workspace", "name": "search" }, "dimension": "spend_month", "prepaid": false, "shadow": false, "global": true,
            "amount_micro_usd": 10_000_000, "region": region, "used_micro_usd": used_usd * 1_000_000,
        });
        serde_json::from_value(budget).unwrap()
    }

    /// The values of the series of a metric that have this label.
    fn values(text: &str, name: &str, label: &str) -> Vec<f64> {
        let lines = text.lines().filter(|line| line.starts_with(&format!("tidegate_team_{name}{{")) && line.contains(label));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
    }

    #[test]
    fn a_global_budget_is_the_sum_of_its_regions_and_a_regional_one_is_not() {
        let mut report = TeamReport::new(vec![team("search")], &[], &[]);
        let global = |region, used| Budget { already_spent_micro_usd: 1_000_000, ..budget(region, used) };
        let regional = |region, used| Budget { global: false, dimension: "spend_day".to_owned(), ..budget(region, used) };
        let per_user = Budget { per_user: true, dimension: "spend_week".to_owned(), ..budget("eu", 0) };
        let budgets = vec![global("eu", 3), global("us", 4), regional("eu", 1), regional("us", 2), per_user];
        report.add_budgets(BudgetList { budgets, missing: vec!["ap".to_owned()], ..BudgetList::default() });

        let text = report.encode().unwrap();
        assert_eq!(values(&text, "budget_used_usd", "spend_month"), [8.0], "what was spent elsewhere counts once");
        assert_eq!(values(&text, "budget_usd", "spend_month"), [10.0]);
        assert_eq!(values(&text, "budget_used_usd", "counted_in=\"eu\""), [1.0]);
        assert_eq!(values(&text, "budget_used_usd", "counted_in=\"us\""), [2.0]);
        assert!(!text.contains("spend_week"), "a budget per user has no counter of the team");
        assert_eq!(values(&text, "metrics_missing", "regions"), [1.0]);
    }

    #[test]
    fn an_organization_includes_its_workspaces_and_an_idle_team_has_zero() {
        let month = [row("search", "2.5"), row("", "1"), row("removed", "4")];
        let text = TeamReport::new(vec![team(""), team("search"), team("idle")], &[row("search", "0.5")], &month).encode().unwrap();
        assert_eq!(values(&text, "spend_usd", "workspace=\"\""), [0.5, 7.5]);
        assert_eq!(values(&text, "spend_usd", "workspace=\"search\""), [0.5, 2.5]);
        assert_eq!(values(&text, "spend_usd", "workspace=\"idle\""), [0.0, 0.0]);
        assert!(!text.contains("removed"));
    }

    #[test]
    fn beyond_the_bounds_the_highest_spend_and_the_fullest_budgets_stay() {
        let teams = (0..MOST_TEAMS + 2).map(|number| team(&number.to_string())).chain([team("search")]).collect();
        let mut report = TeamReport::new(teams, &[], &[row("search", "1")]);
        let of_model = |number: usize| Budget { model: Some(format!("m{number}")), ..budget("eu", 1) };
        let fullest = Budget { model: Some("z".to_owned()), ..budget("eu", 9) };
        report.add_budgets(BudgetList { budgets: (0..MOST_BUDGETS).map(of_model).chain([fullest]).collect(), ..BudgetList::default() });

        let text = report.encode().unwrap();
        assert_eq!(values(&text, "spend_usd", "month").len(), MOST_TEAMS);
        assert_eq!(values(&text, "spend_usd", "search"), [0.0, 1.0]);
        assert_eq!(values(&text, "budget_usd", "").len(), MOST_BUDGETS);
        assert_eq!(values(&text, "budget_used_usd", "models=\"z\""), [9.0]);
        assert_eq!(values(&text, "metrics_missing", "teams"), [3.0]);
        assert_eq!(values(&text, "metrics_missing", "budgets"), [1.0]);
    }
}
