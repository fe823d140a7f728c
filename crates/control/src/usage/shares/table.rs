//! The leader's allocation table: one allocator for each global limit in use. Pure, except that it reads the configured limits.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use tidegate_identity::PersonId;
use tidegate_proto::v1::{Assign, Grant, GrantBatch, ShareReport, ShareReports};
use tidegate_proto::{Kind, limit_name, limit_ref};
use tidegate_quota::{
    Allocator, BudgetAllocator, BudgetTerms, CellSpend, Dimension, Division, GrantRow, Limit, LimitName, Member, Micros, Period, Quiet,
    Scope, Shared, TotalsLog,
};
pub use tidegate_spec::replicated::SharedLimits as Declared;
use tidegate_spec::replicated::TopUps;

use super::cells::Cells;
use crate::log::state::State;

/// What each region has spent of an organization's credits, in micro-dollars.
pub type SpentByRegion = Vec<(Arc<str>, u64)>;

/// Understands what a resource says about limits; a body that cannot be read declares none.
pub type ReadLimits = Arc<dyn Fn(Kind, &[u8]) -> Declared + Send + Sync>;

/// Who reports, as the connection has proven it.
#[derive(Debug, Clone)]
struct Reporter {
    region: Arc<str>,
    cell: Arc<str>,
    edge: Arc<str>,
}

/// The allocators of one term.
pub struct ShareTable {
    read: ReadLimits,
    sequence: u64,
    quiet: Quiet,
    rates: HashMap<String, Allocator>,
    budgets: HashMap<Arc<str>, Budget>,
    /// The budgets that have something to be agreed on.
    changing: BTreeSet<Arc<str>>,
    /// By kind and name, at a revision.
    configured: HashMap<(Kind, String), (u64, Arc<Declared>)>,
    swept: Micros,
    totals: TotalsLog,
    cells: Cells,
    /// Whether the totals have what earlier leaders agreed on.
    has_earlier_totals: bool,
}

struct Budget {
    allocator: BudgetAllocator,
    name: LimitName,
    /// With the most that a person can be granted.
    amount: u64,
    /// Of credits: when the ledger was last read.
    ledger_read: Micros,
}

/// An edge's message, with what the leader has looked up for it.
#[derive(Clone, Copy)]
pub struct Received<'a> {
    /// The agreed state.
    pub state: &'a State,
    /// The message.
    pub reports: &'a ShareReports,
    /// By organization, for [`ShareTable::needs_ledger`]. Credits that are missing here get no response.
    pub ledger: &'a HashMap<Arc<str>, SpentByRegion>,
    /// By the leader's monotonic clock.
    pub now: Micros,
    /// By its wall clock.
    pub unix_us: u64,
}

impl Reporter {
    fn of(reports: &ShareReports) -> Self {
        let region: Arc<str> = reports.region.as_str().into();
        let cell = if reports.shared_store { Arc::clone(&region) } else { format!("{region}/{}", reports.edge).into() };
        Self { cell, edge: format!("{}#{}", reports.edge, reports.instance).into(), region }
    }
}

impl ShareTable {
    /// An empty table for a term that this node began to lead at `now`; the previous leader may have continued for `overlap`.
    pub fn new(read: ReadLimits, term: u64, overlap: Micros, now: Micros) -> Self {
        Self {
            read,
            // Enough for four billion assignments in each term.
            sequence: term << 32,
            // Nobody led before the first term.
            quiet: if term <= 1 { Quiet::NONE } else { Quiet::after(now, overlap) },
            rates: HashMap::new(),
            budgets: HashMap::new(),
            changing: BTreeSet::new(),
            configured: HashMap::new(),
            swept: now,
            totals: TotalsLog::new(term),
            cells: Cells::default(),
            has_earlier_totals: false,
        }
    }

    /// The organizations among these reports whose credits need the ledger: before they are divided, and again while edges are lost.
    pub fn needs_ledger(&mut self, state: &State, reports: &ShareReports, now: Micros) -> Vec<Arc<str>> {
        let is_stale = |budget: &Budget| now >= budget.ledger_read + LEDGER_READ_EVERY && budget.allocator.has_lost_edges();
        let names = reports.reports.iter().take(MOST_REPORTS).filter_map(|wire| limit_name(wire.limit.as_ref()?).ok());
        let is_new = |name: &LimitName| {
            name.scope == Scope::Organisation
                && name.shared() == Shared::Budget
                && self.budgets.get(&*name.to_string()).is_none_or(is_stale)
                && self.limit(state, name).is_some_and(|limit| division(&limit) == Division::Standing)
        };
        names.filter(is_new).map(|name| name.owner).collect()
    }

    /// Receives reports and responds to them.
    pub fn report(&mut self, received: Received<'_>) -> Assign {
        let Received { state, reports, now, unix_us, .. } = received;
        let who = Reporter::of(reports);
        self.sweep(now, unix_us);
        if !self.has_earlier_totals {
            self.has_earlier_totals = true;
            for (name, period_end_ms) in state.grants().budgets() {
                let cells = state.grants().of(name).map(|(cell, counted)| (cell.into(), CellSpend { counted, running: 0 }));
                self.totals.set(name, period_end_ms, cells.collect());
            }
        }
        if reports.totals_after.is_some() {
            self.cells.hear(&who.cell, &who.region, reports.is_leaving, now);
        }
        let configured = self.configured(state, Kind::Defaults, "mesh").unwrap_or_default();
        let terms = self.cells.terms(state, &configured.regions, now);
        let mut response = Assign::default();
        for wire in reports.reports.iter().take(MOST_REPORTS) {
            let name = wire.limit.as_ref().and_then(|limit| limit_name(limit).ok());
            let Some(name) = name else {
                response.unknown.push(wire.id);
                continue;
            };
            let Some(limit) = self.current_limit(state, &name, wire.whole, unix_us) else {
                // Credits that begin again must be divided by what was spent meanwhile.
                if name.is_of(&Limit::credits(0)) {
                    self.budgets.remove(&*name.to_string());
                }
                response.unknown.push(wire.id);
                continue;
            };
            let assign = match name.shared() {
                Shared::Rate => self.report_rate(&name, &limit, terms.parts, &who, wire, now),
                Shared::Budget => self.report_budget(received, name, &limit, &terms, &who, wire),
            };
            response.shares.extend(assign.map(tidegate_proto::v1::ShareAssign::from));
        }
        let requested = std::iter::from_fn(|| self.cells.next_request(&who.cell)).take(MOST_REPORTS);
        response.report_requests = requested.filter_map(|key| Some(limit_ref(&self.budgets.get(&key)?.name))).collect();
        response.totals = reports.totals_after.map(|after| self.totals.page(after, &who.cell, terms.parts).into());
        response
    }

    fn report_rate(
        &mut self,
        name: &LimitName,
        limit: &Limit,
        parts: u64,
        who: &Reporter,
        wire: &ShareReport,
        now: Micros,
    ) -> Option<tidegate_quota::Assign> {
        let key = name.to_string();
        if self.rates.len() >= MOST_LIMITS && !self.rates.contains_key(&key) {
            return Some(tidegate_quota::Assign { report: wire.id, is_provisional: true, ..tidegate_quota::Assign::default() });
        }
        let new = || Allocator::new(limit.dimension == Dimension::Concurrent, self.sequence, self.quiet);
        let allocator = self.rates.entry(key).or_insert_with(new);
        allocator.set_amount(limit.amount, parts);
        Some(allocator.report(&Member { cell: &who.cell, edge: &who.edge }, &wire.report(), now))
    }

    fn report_budget(
        &mut self,
        Received { state, ledger, now, .. }: Received<'_>,
        name: LimitName,
        limit: &Limit,
        terms: &BudgetTerms,
        who: &Reporter,
        wire: &ShareReport,
    ) -> Option<tidegate_quota::Assign> {
        let key: Arc<str> = name.to_string().into();
        // Edges know whom a person's grant is for, and when it ends.
        let most = limit.amount.saturating_add(limit.max_grant.unwrap_or(0));
        let terms = BudgetTerms { amount: wire.whole.clamp(limit.amount, most), division: division(limit), ..terms.clone() };
        if self.budgets.get(&key).is_none_or(|budget| budget.allocator.terms().division != terms.division) {
            self.budgets.remove(&key);
            let spent = if terms.division == Division::Standing { ledger.get(&name.owner)?.clone() } else { Vec::new() };
            let granted = state.grants().of(&key).map(|(cell, total)| (cell.into(), total));
            let mut allocator = BudgetAllocator::new(terms.clone(), granted, spent, self.sequence);
            if terms.division == Division::Optimistic {
                allocator.resume(self.totals.get(&key));
            }
            let budget = Budget { allocator, name, amount: most, ledger_read: now };
            self.budgets.extend((self.budgets.len() < MOST_LIMITS).then(|| (Arc::clone(&key), budget)));
        }
        let budget = self.budgets.get_mut(&key)?;
        budget.amount = most;
        let is_standing = terms.division == Division::Standing;
        budget.allocator.set_terms(terms);
        if is_standing && let Some(spent) = ledger.get(&budget.name.owner).filter(|_| budget.ledger_read < now) {
            budget.ledger_read = now;
            budget.allocator.set_ledger(spent.clone());
        }
        let assign = budget.allocator.report(&Member { cell: &who.cell, edge: &who.edge }, &wire.report(), now);
        if budget.allocator.terms().division == Division::Optimistic {
            self.totals.set(&key, budget.period_end_ms(), budget.allocator.spend().collect());
        }
        self.follow_up(&key, Some(&who.cell));
        Some(assign)
    }

    /// Notes what a budget needs next: an entry in the log, or reports from cells other than the one that gets a response now.
    fn follow_up(&mut self, key: &Arc<str>, reporting: Option<&Arc<str>>) {
        let Some(budget) = self.budgets.get(key) else { return };
        budget.allocator.awaited().filter(|cell| Some(*cell) != reporting).for_each(|cell| self.cells.request_report(cell, key));
        if budget.allocator.has_pending() {
            self.changing.insert(Arc::clone(key));
        }
    }

    /// A region with edges that is to be agreed on.
    pub fn new_region(&self, state: &State, now: Micros) -> Option<String> {
        self.cells.new_region(state, now).map(str::to_owned)
    }

    /// What has to be agreed on now, about `MOST_ROWS` parts at most. Returns the same again until [`ShareTable::agreed`] is called for them.
    pub fn pending(&mut self, now: Micros) -> Option<GrantBatch> {
        let only_larger = now < self.quiet.until.saturating_sub(tidegate_quota::SHARE_LEASE);
        let mut grants = Vec::new();
        self.changing.retain(|key| {
            if grants.len() >= MOST_ROWS {
                return true;
            }
            let Some(budget) = self.budgets.get_mut(key) else { return false };
            grants.extend(budget.allocator.pending(only_larger).into_iter().map(|row| Grant {
                budget: key.to_string(),
                cell: row.cell.to_string(),
                total: row.total,
                amount: budget.amount.max(budget.allocator.divided()),
                period_end_ms: budget.period_end_ms(),
                is_standing: budget.allocator.terms().division == Division::Standing,
            }));
            budget.allocator.has_pending()
        });
        (!grants.is_empty()).then_some(GrantBatch { grants })
    }

    /// Takes over what became of each part of a batch, from the state after the batch was agreed on.
    pub fn agreed(&mut self, batch: &GrantBatch, state: &State, now: Micros) {
        for grant in &batch.grants {
            let key: Arc<str> = grant.budget.as_str().into();
            let Some(budget) = self.budgets.get_mut(&key) else { continue };
            let row = GrantRow { cell: grant.cell.as_str().into(), total: grant.total };
            budget.allocator.agreed(&row, state.grants().total(&key, &grant.cell), now);
            self.follow_up(&key, None);
        }
    }

    /// How many rates and budgets are in use.
    pub fn len(&self) -> (usize, usize) {
        (self.rates.len(), self.budgets.len())
    }

    /// The shares of each rate and the grants of each budget, for people: name, whole, cell, part.
    pub fn shown(&self, now: Micros) -> Vec<(String, u64, String, u64)> {
        let rates = self.rates.iter().flat_map(|(name, allocator)| {
            allocator.shares(now).map(|(cell, amount)| (name.clone(), allocator.amount(), cell.to_string(), amount))
        });
        let budgets = self.budgets.iter().flat_map(|(name, budget)| {
            budget.allocator.grants().map(|(cell, total)| (name.to_string(), budget.amount, cell.to_string(), total))
        });
        let mut shown: Vec<_> = rates.chain(budgets).collect();
        shown.sort();
        shown
    }

    /// The limit that a report is about, if its period is not long over or yet to come. `whole` is its amount as the edge knows it.
    fn current_limit(&mut self, state: &State, name: &LimitName, whole: u64, unix_us: u64) -> Option<Limit> {
        if name.period.is_some_and(|period| !is_near(&period, unix_us)) {
            return None;
        }
        // The budget of a sign-in mapping belongs to a person. Only the edges know which mapping that is.
        if name.scope == Scope::Key && name.dimension.is_spend() && name.owner.starts_with(PersonId::USAGE_PREFIX) {
            return Some(Limit::new(name.scope, name.dimension, whole));
        }
        self.limit(state, name).filter(|limit| name.period.is_none_or(|period| period == limit.period(period.start, period.window)))
    }

    /// The declaration that a name means.
    fn limit(&mut self, state: &State, name: &LimitName) -> Option<Limit> {
        let kind = match name.scope {
            Scope::Key => Kind::Key,
            Scope::Workspace => Kind::Workspace,
            Scope::Organisation => Kind::Organisation,
        };
        let configured = self.configured(state, kind, &name.owner)?;
        let mut limit = configured.limits.iter().find(|limit| limit.global && name.is_of(limit)).cloned();
        if let Some(limit) = &mut limit {
            limit.default_to_zone(self.configured(state, Kind::Defaults, "mesh").and_then(|defaults| defaults.time_zone));
        }
        match state.get(Kind::TopUps, &name.owner).filter(|_| kind == Kind::Organisation && name.is_of(&Limit::credits(0))) {
            Some(top_ups) => TopUps::read(&top_ups.body).beside(limit.map(|limit| limit.amount)).map(Limit::credits),
            None => limit,
        }
    }

    fn configured(&mut self, state: &State, kind: Kind, name: &str) -> Option<Arc<Declared>> {
        let resource = state.get(kind, name)?;
        let key = (kind, name.to_owned());
        if let Some((revision, configured)) = self.configured.get(&key)
            && *revision == resource.revision
        {
            return Some(Arc::clone(configured));
        }
        let configured = Arc::new((self.read)(kind, &resource.body));
        self.configured.insert(key, (resource.revision, Arc::clone(&configured)));
        Some(configured)
    }

    /// Once a minute, forgets limits that nobody uses, and what was read of declarations.
    fn sweep(&mut self, now: Micros, unix_us: u64) {
        if now < self.swept.saturating_add(SWEEP_EVERY) {
            return;
        }
        self.swept = now;
        self.configured.clear();
        self.rates.retain(|_, allocator| !allocator.is_idle(now));
        self.cells.sweep(now);
        self.totals.sweep(unix_us / 1_000);
        self.budgets.retain(|_, budget| !budget.allocator.is_idle(now));
    }
}

impl Budget {
    fn period_end_ms(&self) -> u64 {
        self.name.period.map_or(0, |period| period.end / 1_000)
    }
}

fn division(limit: &Limit) -> Division {
    if limit.is_prepaid() {
        Division::Standing
    } else if limit.is_postpaid_budget() {
        Division::Optimistic
    } else {
        Division::OnDemand
    }
}

/// Clocks differ by less than an hour.
fn is_near(period: &Period, unix_us: u64) -> bool {
    period.start < unix_us.saturating_add(CLOCKS_DIFFER) && unix_us < period.end.saturating_add(CLOCKS_DIFFER)
}

/// The open requests of a lost edge are charged after a minute.
const LEDGER_READ_EVERY: Micros = 10_000_000;
/// As many limits in use at once as a leader tracks; about 1 KiB each.
const MOST_LIMITS: usize = 200_000;
/// The most reports of one edge at once.
const MOST_REPORTS: usize = tidegate_quota::MOST_REPORTS;
/// Grants of one entry: about 64 KiB.
const MOST_ROWS: usize = 500;
const SWEEP_EVERY: Micros = 60_000_000;
const CLOCKS_DIFFER: u64 = 3_600_000_000;

#[cfg(test)]
mod tests;
