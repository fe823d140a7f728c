//! The leader's allocator of a global rate limit to regions.
//!
//! Pure: messages and times in, assignments out; the transport is elsewhere. The invariant: the shares that regions may be using never add up to more
//! than the limit, whatever messages are lost or late.
//!
//! - An assignment is a response to a report, and its lease runs from when the *report was sent*, by the reporter's own clock. Home counts from when
//!   it received the report, which is later. So a region always stops using a share before home counts the lease as over. Only the speeds of the
//!   clocks must agree (to 1 %), not their times. A response that arrives after its lease has no effect.
//! - A share grows only by what is free (*shrink before grow*). What counts as not free is, for every other cell, the largest share that any of its
//!   edges may still hold: an assignment counts from when it is sent until it expires or a newer one is acknowledged.
//! - After its lease a region falls back to its floor, a tenth of an equal part, which no other region is ever given. Only declared regions have a
//!   floor; a region that is not declared has a share only while it reports.
//! - A new home does not know the leases of the previous one, so it enlarges no share until all of them are over ([`Quiet`]). Meanwhile it prolongs
//!   the shares that edges report to hold: together these were within the limit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::clock::Micros;

/// How long a share of a rate is valid without a newer report.
pub const SHARE_LEASE: Micros = 15_000_000;
/// The speeds of two clocks may differ by this part: 1 %.
const RATE_ERROR: u64 = 100;
/// Demand is smoothed over this time.
const SMOOTHING: Micros = 8_000_000;
/// The part of a limit that is split evenly and always reserved.
const FLOOR_PART: u64 = 10;
/// The shortest time between two computations of the shares.
const ALLOT_EVERY: Micros = 2_000_000;
/// All shares stay as they are unless one would change by more than this part, a twentieth: a slice can be spent only while the share stays that it
/// was reserved under.
const STEADY_PART: u64 = 20;

/// What an edge tells about one limit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareReport {
    /// Echoed by the response: proves when the report was sent.
    pub id: u64,
    /// The sequence of the assignment in use. No decision uses an older one any more.
    pub holding: u64,
    /// What this assignment allows; 0 when its lease is over.
    pub amount: u64,
    /// Microseconds until its lease is over.
    pub left: Micros,
    /// Units asked for per minute lately, rejected ones included.
    pub demand: u64,
    /// What was spent in this cell since the period began, plus what running requests hold; read after `holding` was taken over (budgets).
    pub spent: u64,
    /// Units that waiting requests need beyond that (budgets).
    pub wanted: u64,
    /// The part of `spent` that running requests hold.
    pub running: u64,
    /// The whole limit as the edge knows it, with what a person has been granted on top.
    pub whole: u64,
}

/// The leader's response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assign {
    /// The report that it responds to.
    pub report: u64,
    /// Larger is newer.
    pub sequence: u64,
    /// What the cell may use while the lease lasts.
    pub amount: u64,
    /// What the cell may use after the lease.
    pub floor: u64,
    /// How long the lease lasts, counted from when the report was sent.
    pub lease: Micros,
    /// What home could still grant beyond `amount` (budgets).
    pub left: u64,
}

/// Who reports.
#[derive(Debug, Clone, Copy)]
pub struct Member<'a> {
    /// Its region.
    pub region: &'a Arc<str>,
    /// Where it counts: the region, or the edge itself when it counts in its own memory.
    pub cell: &'a Arc<str>,
    /// The edge, unique for each process.
    pub edge: &'a Arc<str>,
}

/// A new home's time of silence, in which it enlarges no share.
#[derive(Debug, Clone, Copy)]
pub struct Quiet {
    /// No share grows before this time.
    pub until: Micros,
    /// A share that an edge holds is prolonged when at least this much of its lease is left: then the previous home cannot have given it to another
    /// cell.
    pub guard: Micros,
}

impl Quiet {
    /// For a home that took over at `now`, when the previous home may have continued for `overlap` without knowing that it was replaced.
    pub fn after(now: Micros, overlap: Micros) -> Self {
        Self { until: now.saturating_add(counted(SHARE_LEASE)).saturating_add(counted(overlap)), guard: counted(overlap) }
    }

    /// For a home that has no predecessor.
    pub const NONE: Self = Self { until: 0, guard: 0 };
}

/// The shares of one limit.
#[derive(Debug)]
pub struct Allocator {
    amount: u64,
    /// Declared regions: each has a floor.
    regions: Vec<Arc<str>>,
    cells: BTreeMap<Arc<str>, Cell>,
    sequence: u64,
    quiet: Quiet,
    allotted: Micros,
}

#[derive(Debug)]
struct Cell {
    region: Arc<str>,
    edges: BTreeMap<Arc<str>, Edge>,
    /// Assignments that edges may hold, oldest first. The last one is the current response to reports.
    sent: VecDeque<Sent>,
    /// What the cell should have besides its floor.
    target: u64,
}

#[derive(Debug, Default)]
struct Edge {
    holding: u64,
    demand: u64,
    heard: Option<Micros>,
}

#[derive(Debug, Clone, Copy)]
struct Sent {
    sequence: u64,
    amount: u64,
    floor: u64,
    /// When the last edge that holds this assignment stops using it, if it gets no newer one before.
    until: Micros,
}

impl Allocator {
    /// The shares of a limit of `amount` over these declared regions. `sequence` must be larger than that of any earlier home of the
    /// same limit.
    pub fn new(amount: u64, regions: impl IntoIterator<Item = Arc<str>>, sequence: u64, quiet: Quiet) -> Self {
        Self { amount, regions: regions.into_iter().collect(), cells: BTreeMap::new(), sequence, quiet, allotted: 0 }
    }

    /// The declaration has changed.
    pub fn set_amount(&mut self, amount: u64, regions: &[Arc<str>], now: Micros) {
        if self.amount != amount || self.regions != regions {
            self.amount = amount;
            self.regions = regions.to_vec();
            self.allot(now);
        }
    }

    /// The floor of a region; 0 for a region that is not declared.
    pub fn floor_of(amount: u64, regions: &[Arc<str>], region: &str) -> u64 {
        if regions.iter().any(|one| **one == *region) { amount / FLOOR_PART / regions.len() as u64 } else { 0 }
    }

    /// Receives a report and responds to it.
    pub fn report(&mut self, member: &Member<'_>, report: &ShareReport, now: Micros) -> Assign {
        self.sequence = self.sequence.max(report.holding);
        let is_new = !self.cells.contains_key(member.cell);
        let new = || Cell { region: member.region.clone(), edges: BTreeMap::new(), sent: VecDeque::new(), target: 0 };
        let cell = self.cells.entry(member.cell.clone()).or_insert_with(new);
        cell.forget_lost(now);
        let edge = cell.edges.entry(member.edge.clone()).or_default();
        edge.demand = match edge.heard {
            Some(heard) => blend(edge.demand, report.demand, now.saturating_sub(heard)),
            // There is no earlier demand to smooth it with.
            None => report.demand,
        };
        edge.heard = Some(now);
        edge.holding = edge.holding.max(report.holding);
        cell.forget_replaced();
        if now < self.quiet.until {
            // The share that an edge reports includes its floor, which is at most the whole floor of the region.
            let floor = Self::floor_of(self.amount, &self.regions, member.region);
            let held = if report.left >= self.quiet.guard { report.amount.saturating_sub(floor) } else { 0 };
            let Some(cell) = self.cells.get_mut(member.cell) else { return Assign::default() };
            cell.target = cell.target.max(held).min(self.amount);
        } else if is_new || now >= self.allotted.saturating_add(ALLOT_EVERY) {
            self.allot(now);
        }
        let floor = self.cell_floor(member.cell);
        // An edge that is a cell of its own has its part of the region's floor, besides what is free.
        let free = self.free_for(member.cell, now) + if member.cell == member.region { 0 } else { floor };
        let quiet = now < self.quiet.until;
        let amount = self.amount;
        let lease = counted(SHARE_LEASE);
        // The cell is always found: it was made above.
        let Some(cell) = self.cells.get_mut(member.cell) else { return Assign::default() };
        // In the time of silence the target is what an edge has proved to hold, which was within the limit. What is free is not known yet.
        let due = floor.saturating_add(cell.target).min(if quiet { amount } else { free });
        let newest = cell.sent.back().copied();
        let same = newest.is_some_and(|newest| newest.amount == due && newest.floor == floor && newest.sequence >= report.holding);
        if !same {
            self.sequence += 1;
            cell.sent.push_back(Sent { sequence: self.sequence, amount: due, floor, until: 0 });
        }
        cell.forget_expired(now);
        let Some(newest) = cell.sent.back_mut() else { return Assign::default() };
        newest.until = newest.until.max(now.saturating_add(lease));
        Assign { report: report.id, sequence: newest.sequence, amount: newest.amount, floor: newest.floor, lease: SHARE_LEASE, left: 0 }
    }

    /// Computes the target of each cell. The response to a report is at most what is free at that moment.
    fn allot(&mut self, now: Micros) {
        for cell in self.cells.values_mut() {
            cell.forget_lost(now);
        }
        // The cell of a region stays as long as it may hold anything, such as its floor. The own cell of an edge is dropped when the edge is silent.
        self.cells.retain(|name, cell| !cell.edges.is_empty() || cell.may_hold(now) > 0 && **name == *cell.region);
        if now < self.quiet.until {
            return;
        }
        self.allotted = now;
        let reserved: u64 = self.regions.iter().map(|region| Self::floor_of(self.amount, &self.regions, region)).sum();
        let rest = u128::from(self.amount.saturating_sub(reserved));
        let live: Vec<(Arc<str>, u128)> = self
            .cells
            .iter()
            .filter(|(_, cell)| !cell.edges.is_empty())
            .map(|(name, cell)| (name.clone(), cell.edges.values().map(|edge| u128::from(edge.demand)).sum()))
            .collect();
        let sum: u128 = live.iter().map(|(_, demand)| demand).sum();
        let equal = rest / (live.len() as u128).max(1);
        let share = |demand: u128| u64::try_from((rest * demand).checked_div(sum).unwrap_or(equal)).unwrap_or(0);
        let wanted: Vec<(Arc<str>, u64)> = live.into_iter().map(|(name, demand)| (name, share(demand))).collect();
        let target = |name: &str| self.cells.get(name).map_or(0, |cell| cell.target);
        let targets: u64 = wanted.iter().map(|(name, _)| target(name)).sum();
        let moves = |(name, wanted): &(Arc<str>, u64)| wanted.abs_diff(target(name)) * STEADY_PART > (*wanted).max(target(name));
        if u128::from(targets) <= rest && !wanted.iter().any(moves) {
            return;
        }
        for (name, wanted) in wanted {
            if let Some(cell) = self.cells.get_mut(&name) {
                cell.target = wanted;
            }
        }
    }

    /// Whether no cell holds more than its floor. Then this allocator can be dropped, and made again later without a time of silence.
    pub fn is_idle(&self, now: Micros) -> bool {
        self.cells.values().all(|cell| cell.edges.values().all(|edge| edge.is_lost(now)) && cell.sent.iter().all(|sent| sent.until <= now))
    }

    /// The newest share of each cell, for people and metrics: its amount, or its floor when the lease is over.
    pub fn shares(&self, now: Micros) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.cells.iter().map(move |(name, cell)| {
            (name, cell.sent.back().map_or(0, |newest| if now < newest.until { newest.amount } else { newest.floor }))
        })
    }

    /// The whole limit.
    pub fn amount(&self) -> u64 {
        self.amount
    }

    /// The newest sequence that was given out.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// What all cells except `own` may hold, the floors of the declared regions included.
    fn held_by_all_but(&self, own: Option<&str>, now: Micros) -> u64 {
        // Per region: what its cells may hold in all, and the floor that is reserved besides (0 when it is part of the first number).
        let mut by_region: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for region in &self.regions {
            by_region.entry(region).or_default().1 = Self::floor_of(self.amount, &self.regions, region);
        }
        for (name, cell) in &self.cells {
            let (held, floor) = by_region.entry(&cell.region).or_default();
            if **name != *cell.region {
                // Edges that are cells of their own fall back to parts of the floor, each when its own lease is over.
                *held += if Some(&**name) == own { 0 } else { cell.leased(now) };
            } else if Some(&**name) == own {
                *floor = 0;
            } else {
                *held += cell.may_hold(now).max(*floor);
                *floor = 0;
            }
        }
        by_region.values().map(|(held, floor)| held + floor).sum()
    }

    fn free_for(&self, own: &str, now: Micros) -> u64 {
        self.amount.saturating_sub(self.held_by_all_but(Some(own), now))
    }

    /// A region's floor, split over its cells.
    fn cell_floor(&self, name: &str) -> u64 {
        let Some(cell) = self.cells.get(name) else { return 0 };
        let cells = self.cells.values().filter(|other| other.region == cell.region).count() as u64;
        Self::floor_of(self.amount, &self.regions, &cell.region) / cells.max(1)
    }
}

impl Edge {
    /// Whether the edge has been silent for so long that it holds no more than its floor.
    fn is_lost(&self, now: Micros) -> bool {
        self.heard.is_none_or(|heard| now >= heard.saturating_add(counted(SHARE_LEASE)))
    }
}

impl Cell {
    /// The most that any of its edges may use now.
    fn may_hold(&self, now: Micros) -> u64 {
        self.sent.iter().map(|sent| if now < sent.until { sent.amount.max(sent.floor) } else { sent.floor }).max().unwrap_or(0)
    }

    /// The most that any of its edges may use within a lease, besides its part of the floor.
    fn leased(&self, now: Micros) -> u64 {
        self.sent.iter().filter(|sent| now < sent.until).map(|sent| sent.amount.saturating_sub(sent.floor)).max().unwrap_or(0)
    }

    /// Drops edges that have been silent for longer than any lease.
    fn forget_lost(&mut self, now: Micros) {
        self.edges.retain(|_, edge| !edge.is_lost(now));
    }

    /// Drops expired assignments, except those whose floor is larger than the newest one's.
    fn forget_expired(&mut self, now: Micros) {
        let Some(newest) = self.sent.back().copied() else { return };
        self.sent.retain(|sent| sent.sequence == newest.sequence || now < sent.until || sent.floor > newest.floor);
    }

    /// Drops assignments that every edge has replaced by a newer one.
    fn forget_replaced(&mut self) {
        let Some(oldest) = self.edges.values().map(|edge| edge.holding).min() else { return };
        while self.sent.len() > 1 && self.sent.front().is_some_and(|sent| sent.sequence < oldest) {
            self.sent.pop_front();
        }
    }
}

/// A lease as home counts it: a little longer, because the clock of an edge may run slower.
pub(super) const fn counted(lease: Micros) -> Micros {
    lease + lease / RATE_ERROR
}

/// A moving average: after `SMOOTHING` the new value counts whole.
fn blend(old: u64, new: u64, passed: Micros) -> u64 {
    let passed = passed.min(SMOOTHING);
    let old = u128::from(old);
    let new = u128::from(new);
    let passed = u128::from(passed);
    let whole = u128::from(SMOOTHING);
    u64::try_from((old * (whole - passed) + new * passed).div_ceil(whole)).unwrap_or(u64::MAX)
}
