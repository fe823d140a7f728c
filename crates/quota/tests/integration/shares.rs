//! Shares of limits that span regions, under partition, delay, loss, restarts and changes of the leader: at every virtual millisecond the
//! leased shares must not exceed the limit, and nothing may be spent beyond a budget.
//!
//! 100 simulations by default; `TIDEGATE_QUOTA_SIMULATIONS=5000 cargo test -p tidegate-quota --test integration shares::` for more, `TIDEGATE_QUOTA_SEED=…` for one.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_quota::{
    Allocator, Assign, BudgetAllocator, BudgetTerms, Division, GrantRow, Holder, Member, Quiet, ShareReport, Shared, Taken,
};

const MS: u64 = 1_000;
/// Faults happen at its multiples.
const BEAT: u64 = 100 * MS;
/// How long a home goes on acting that has been replaced and does not know.
const OVERLAP: u64 = 2_000 * MS;

enum Message {
    Report { edge: usize, life: u32, leader: usize, report: ShareReport },
    Assign { edge: usize, life: u32, assign: Assign },
}

struct Edge {
    region: usize,
    cell: Arc<str>,
    name: Arc<str>,
    life: u32,
    holder: Holder,
    demand: u64,
    next_report: u64,
    /// Its own clock is this far off, and this much faster (in thousandths).
    offset: u64,
    rate: i64,
    cut_until: u64,
    /// How much it has spent of a budget, and holds for what runs.
    spent: u64,
    held: u64,
}

impl Edge {
    fn clock(&self, at: u64) -> u64 {
        self.offset + at.saturating_add_signed(at as i64 / 1_000 * self.rate)
    }

    fn value(&self, at: u64) -> u64 {
        self.holder.value(self.clock(at))
    }
}

enum Allocation {
    Rate(Allocator),
    Budget(BudgetAllocator),
}

/// One home, in the order of their terms; all but the last may go on for a while.
struct Leader {
    allocation: Allocation,
    acts_until: u64,
    /// What it is getting agreed on, and when it will be.
    proposal: Option<(u64, Vec<GrantRow>)>,
}

struct World {
    random: fastrand::Rng,
    kind: Shared,
    limit: u64,
    regions: Vec<Arc<str>>,
    edges: Vec<Edge>,
    leaders: Vec<Leader>,
    /// What is agreed of grants.
    agreed: BTreeMap<Arc<str>, u64>,
    /// The sequence and the total of the part in each cell's store.
    parts: BTreeMap<Arc<str>, (u64, u64)>,
    mail: BTreeMap<(u64, u64), Message>,
    mails: u64,
    faults: bool,
    shared_stores: bool,
    prolonged: u64,
}

impl World {
    fn new(seed: u64, kind: Shared) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let regions: Vec<Arc<str>> = (0..random.usize(1..6)).map(|region| format!("r{region}").into()).collect();
        let limit = match kind {
            Shared::Rate => random.u64(0..100_000),
            Shared::Budget => random.u64(0..500_000_000),
        };
        let shared_stores = random.u8(0..4) > 0;
        let mut edges = Vec::new();
        for (region, name) in regions.iter().enumerate() {
            for edge in 0..random.usize(1..4) {
                let edge: Arc<str> = format!("r{region}/e{edge}").into();
                edges.push(Edge {
                    region,
                    cell: if shared_stores { name.clone() } else { edge.clone() },
                    name: edge,
                    life: 0,
                    holder: Holder::new(),
                    demand: random.u64(0..30_000),
                    next_report: random.u64(0..3_000 * MS),
                    offset: random.u64(0..1 << 50),
                    rate: random.i64(-4..=4),
                    cut_until: 0,
                    spent: 0,
                    held: 0,
                });
            }
        }
        let mut world = Self {
            random,
            kind,
            limit,
            regions,
            edges,
            leaders: Vec::new(),
            agreed: BTreeMap::new(),
            parts: BTreeMap::new(),
            mail: BTreeMap::new(),
            mails: 0,
            faults: true,
            shared_stores,
            prolonged: 0,
        };
        world.new_leader(0, Quiet::NONE);
        world
    }

    fn new_leader(&mut self, at: u64, quiet: Quiet) {
        let sequence = (self.leaders.len() as u64 + 1) << 32;
        let allocation = match self.kind {
            Shared::Rate => {
                let mut allocator = Allocator::new(false, sequence, quiet);
                allocator.set_amount(self.limit, self.regions.len() as u64);
                Allocation::Rate(allocator)
            }
            Shared::Budget => {
                // A home that was replaced gets nothing agreed any more.
                let granted = self.agreed.iter().map(|(cell, total)| (cell.clone(), *total));
                let regions = self.regions.iter().filter(|_| self.shared_stores).cloned().collect();
                let terms = BudgetTerms { amount: self.limit, division: Division::Standing, parts: 1, regions, ..BudgetTerms::default() };
                Allocation::Budget(BudgetAllocator::new(terms, granted, Vec::new(), sequence))
            }
        };
        if let Some(last) = self.leaders.last_mut() {
            last.acts_until = at + OVERLAP;
            last.proposal = None;
        }
        self.leaders.push(Leader { allocation, acts_until: u64::MAX, proposal: None });
    }

    fn send(&mut self, at: u64, edge: usize, message: Message) {
        let lost = self.faults && self.random.u8(0..10) == 0;
        let slow = self.faults && self.random.u8(0..8) == 0;
        let delay = if slow { self.random.u64(0..20_000) } else { self.random.u64(1..200) } * MS;
        if !lost && at >= self.edges[edge].cut_until {
            self.mails += 1;
            self.mail.insert((at + delay, self.mails), message);
        }
    }

    fn step(&mut self, at: u64) {
        self.agree(at, self.leaders.len() - 1);
        if self.faults && at.is_multiple_of(BEAT) {
            self.fault(at);
        }
        for index in 0..self.edges.len() {
            if at >= self.edges[index].next_report {
                self.report(index, at);
            }
        }
        while let Some(entry) = self.mail.first_entry()
            && entry.key().0 <= at
        {
            match entry.remove() {
                Message::Report { edge, life, leader, report } => {
                    if at < self.edges[edge].cut_until || at >= self.leaders[leader].acts_until {
                        continue;
                    }
                    let sender = &self.edges[edge];
                    let name: Arc<str> = format!("{}#{life}", sender.name).into();
                    let member = Member { cell: &sender.cell, edge: &name };
                    let assign = match &mut self.leaders[leader].allocation {
                        Allocation::Rate(allocator) => allocator.report(&member, &report, at),
                        Allocation::Budget(allocator) => allocator.report(&member, &report, at),
                    };
                    self.prolonged += u64::from(leader > 0 && report.amount > 0 && assign.amount == report.amount);
                    self.send(at, edge, Message::Assign { edge, life, assign });
                }
                Message::Assign { edge: index, life, assign } => {
                    let edge = &mut self.edges[index];
                    let clock = edge.clock(at);
                    if at < edge.cut_until || life != edge.life {
                        continue;
                    }
                    if self.kind == Shared::Budget {
                        let part = self.parts.entry(edge.cell.clone()).or_default();
                        *part = (assign.sequence, assign.amount).max(*part);
                    } else if edge.holder.take(&assign, clock) == Taken::Less {
                        edge.next_report = edge.next_report.min(at + 510 * MS);
                    }
                }
            }
        }
    }

    /// Grants are agreed on, a while after they were asked for.
    fn agree(&mut self, at: u64, newest: usize) {
        let young = newest > 0 && at < self.leaders[newest - 1].acts_until;
        let leader = &mut self.leaders[newest];
        let Allocation::Budget(allocator) = &mut leader.allocation else { return };
        match leader.proposal.take() {
            Some((when, rows)) if at >= when => {
                for row in rows {
                    allocator.agreed(&row, row.total, at);
                    self.agreed.insert(row.cell, row.total);
                }
                let sum: u64 = self.agreed.values().sum();
                assert!(sum <= self.limit, "{sum} granted of {}", self.limit);
            }
            Some(waits) => leader.proposal = Some(waits),
            None => {
                let rows = allocator.pending(young);
                if !rows.is_empty() {
                    leader.proposal = Some((at + self.random.u64(5..800) * MS, rows));
                }
            }
        }
    }

    fn report(&mut self, index: usize, at: u64) {
        let spent = self.spent(&self.edges[index].cell);
        let running = self.edges.iter().filter(|edge| edge.cell == self.edges[index].cell).map(|edge| edge.held).sum();
        let leader = self.leaders.len() - 1;
        // Some control nodes still believe the home before.
        let leader = if leader > 0 && at < self.leaders[leader - 1].acts_until && self.random.bool() { leader - 1 } else { leader };
        let edge = &mut self.edges[index];
        edge.next_report = at + if self.kind == Shared::Rate { 3_000 } else { 1_000 } * MS;
        let clock = edge.clock(at);
        // Unique: a report is always followed by its message.
        self.mails += 1;
        let mut report = ShareReport { demand: edge.demand, spent, running, ..edge.holder.report(self.mails, clock) };
        if self.kind == Shared::Budget {
            report.holding = self.parts.get(&edge.cell).map_or(0, |(sequence, _)| *sequence);
            report.is_stored = true;
        }
        let life = edge.life;
        self.send(at, index, Message::Report { edge: index, life, leader, report });
    }

    fn fault(&mut self, at: u64) {
        if self.random.u32(0..40) == 0 {
            let index = self.random.usize(0..self.edges.len());
            let length = self.random.u64(1_000..60_000) * MS;
            let region = self.edges[index].region;
            let whole = self.random.bool();
            for (other, edge) in self.edges.iter_mut().enumerate() {
                if other == index || (whole && edge.region == region) {
                    edge.cut_until = at + length;
                }
            }
        }
        if self.random.u32(0..60) == 0 {
            let index = self.random.usize(0..self.edges.len());
            self.edges[index].demand = self.random.u64(0..30_000);
        }
        if self.random.u32(0..150) == 0 {
            // The process starts anew and knows nothing.
            let index = self.random.usize(0..self.edges.len());
            self.edges[index].holder = Holder::new();
            self.edges[index].life += 1;
        }
        let settled = self.leaders.len() < 2 || at >= self.leaders[self.leaders.len() - 2].acts_until;
        if self.random.u32(0..200) == 0 && settled {
            self.new_leader(at, Quiet::after(at, OVERLAP));
        }
    }

    /// What a region may use: the most that any edge of its shared store believes, or the sum of edges by themselves.
    fn value(&self, region: usize, at: u64) -> u64 {
        let values = self.edges.iter().filter(|edge| edge.region == region).map(|edge| edge.value(at));
        if self.shared_stores { values.max().unwrap_or(0) } else { values.sum() }
    }

    fn spent(&self, cell: &str) -> u64 {
        self.edges.iter().filter(|edge| *edge.cell == *cell).map(|edge| edge.spent + edge.held).sum()
    }

    /// The next millisecond in which anything happens. In between leases end, and shares only become smaller.
    fn next(&self, at: u64) -> u64 {
        let report = self.edges.iter().map(|edge| edge.next_report).min().unwrap_or(u64::MAX);
        let mail = self.mail.keys().next().map_or(u64::MAX, |(at, _)| *at);
        let beat = (at / BEAT + 1) * BEAT;
        (report.min(mail).min(beat).div_ceil(MS) * MS).max(at + MS)
    }

    fn in_use(&self, at: u64) -> u64 {
        (0..self.regions.len()).map(|region| self.value(region, at)).sum()
    }
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    let variable = |name: &str| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    match variable("TIDEGATE_QUOTA_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..variable("TIDEGATE_QUOTA_SIMULATIONS").unwrap_or(default),
    }
}

#[test]
fn shares_never_exceed_the_limit_and_follow_demand_when_the_faults_end() {
    let mut changes = 0;
    let mut prolonged = 0;
    for seed in seeds(100) {
        let mut world = World::new(seed, Shared::Rate);
        let mut at = 0;
        let end = 120_000 * MS;
        while at < end {
            world.step(at);
            let sum = world.in_use(at);
            assert!(sum <= world.limit, "seed {seed}: {sum} of {} in use at {at}", world.limit);
            at = world.next(at);
        }
        world.faults = false;
        for edge in &mut world.edges {
            edge.cut_until = 0;
        }
        let demand: u64 = world.edges.iter().map(|edge| edge.demand).sum();
        // A new home's silence and leases of the last fault (17 s), the next allotment (10 s), the reports (3 s), once more for the
        // growing ones.
        while at < end + 60_000 * MS {
            world.step(at);
            let sum = world.in_use(at);
            assert!(sum <= world.limit, "seed {seed}: {sum} of {} in use at {at}", world.limit);
            at = world.next(at);
        }
        for region in 0..world.regions.len() {
            let own: u64 = world.edges.iter().filter(|edge| edge.region == region).map(|edge| edge.demand).sum();
            let due = if demand <= world.limit { own } else { own.min(world.limit / world.edges.len() as u64) };
            let value = world.value(region, at);
            assert!(value + 10 >= due * 9 / 10, "seed {seed}: region {region} has {value}, and is due {due}");
        }
        assert!(world.limit < 1_000 || world.in_use(at) >= world.limit * 90 / 100, "seed {seed}: shares lie idle");
        changes += world.leaders.len() - 1;
        prolonged += world.prolonged;
    }
    println!("{changes} changes of home; {prolonged} reports were answered with what the edge already held");
}

/// Two regions with one edge each, and a leader that always responds.
struct Pair {
    leader: Allocator,
    holders: [Holder; 2],
    names: [Arc<str>; 2],
    confirming: [bool; 2],
    sum: u64,
}

impl Pair {
    fn new() -> Self {
        let names: [Arc<str>; 2] = ["a".into(), "b".into()];
        Self { leader: Self::leader(0, Quiet::NONE), holders: [Holder::new(), Holder::new()], names, confirming: [false; 2], sum: 0 }
    }

    fn leader(sequence: u64, quiet: Quiet) -> Allocator {
        let mut allocator = Allocator::new(false, sequence, quiet);
        allocator.set_amount(1_000, 2);
        allocator
    }

    fn exchange(&mut self, region: usize, demand: u64, at: u64) {
        let report = ShareReport { demand, ..self.holders[region].report(at, at) };
        let name = &self.names[region];
        let assign = self.leader.report(&Member { cell: name, edge: name }, &report, at);
        self.confirming[region] = self.holders[region].take(&assign, at) == Taken::Less;
    }

    /// A second; every third each region that is connected reports.
    fn second(&mut self, demands: [Option<u64>; 2], at: u64) {
        for (region, demand) in demands.into_iter().enumerate() {
            let due = at.is_multiple_of(3_000 * MS) || at >= self.holders[region].confirms_at() && self.confirming[region];
            if let Some(demand) = demand.filter(|_| due) {
                self.exchange(region, demand, at);
            }
        }
        self.sum = self.sum.max(self.values(at).iter().sum());
    }

    fn values(&self, at: u64) -> [u64; 2] {
        [self.holders[0].value(at), self.holders[1].value(at)]
    }
}

#[test]
fn a_region_holds_what_it_uses_and_an_equal_part_of_the_spare() {
    for (demands, expected) in [([300, 100], [600, 400]), ([0, 0], [500, 500]), ([5_000, 100], [900, 100]), ([5_000, 900], [500, 500])] {
        let mut pair = Pair::new();
        (0..30).for_each(|second| pair.second(demands.map(Some), second * 1_000 * MS));
        assert_eq!(pair.values(30_000 * MS), expected, "{demands:?}");
        assert!(pair.sum <= 1_000);
    }
}

#[test]
fn a_new_leader_prolongs_what_is_held_and_makes_nobody_larger_before_the_old_leases_are_over() {
    let mut pair = Pair::new();
    for second in 0..60 {
        pair.second([Some(300), Some(100)], second * 1_000 * MS);
    }
    let at = 60_000 * MS;
    pair.leader = Pair::leader(1 << 32, Quiet::after(at, OVERLAP));
    // The other region is cut off and keeps its old share for a while.
    for second in 60..77 {
        let at = second * 1_000 * MS;
        pair.second([Some(9_000), None], at);
        assert_eq!(pair.values(at)[0], 600, "prolonged, and not larger, at {second} s");
    }
    for second in 77..100 {
        pair.second([Some(9_000), None], second * 1_000 * MS);
    }
    assert_eq!(pair.values(99_000 * MS), [1_000, 0]);
    assert!(pair.sum <= 1_000);
}

#[test]
fn grants_never_exceed_the_budget_whatever_is_spent_where() {
    let mut used = 0.0;
    for seed in seeds(100) {
        let mut world = World::new(seed, Shared::Budget);
        let calm = 40_000;
        let end = 60_000;
        for ms in 0..end {
            let at = ms * MS;
            if ms == calm {
                world.faults = false;
                world.edges.iter_mut().for_each(|edge| edge.cut_until = 0);
            }
            world.step(at);
            let index = world.random.usize(0..world.edges.len());
            let cell = world.edges[index].cell.clone();
            let amount = world.random.u64(0..20_000);
            // The cell's store checks all that it has spent and holds against its part.
            if world.spent(&cell) + amount <= world.parts.get(&cell).map_or(0, |(_, total)| *total) {
                world.edges[index].held += amount;
            }
            // What is held is settled with less, or with all of it.
            let other = world.random.usize(0..world.edges.len());
            if ms % 7 == 0 {
                let held = std::mem::take(&mut world.edges[other].held);
                world.edges[other].spent += if world.random.bool() { held } else { held / 3 };
            }
            let spent: u64 = world.edges.iter().map(|edge| edge.spent + edge.held).sum();
            assert!(spent <= world.limit, "seed {seed}: {spent} of {} spent at {ms} ms", world.limit);
        }
        let spent: u64 = world.edges.iter().map(|edge| edge.spent).sum();
        used += spent as f64 / (world.limit.max(1) as f64);
    }
    let used = used / seeds(100).count() as f64;
    assert!(used > 0.5, "on average, only {used} of a budget was spent");
}

#[test]
fn what_a_regions_redis_has_taken_over_from_its_other_edges_counts_once() {
    // The cell that has 30 of 100 too, what it says was spent elsewhere, and what a third region is told then.
    for (cell, elsewhere, expected) in [("eu", 0, 30), ("eu", 10, 40), ("eu", 30, 60), ("us", 0, 60)] {
        let terms = BudgetTerms { amount: 100, division: Division::Optimistic, parts: 3, ..BudgetTerms::default() };
        let mut allocator = BudgetAllocator::new(terms, [], Vec::new(), 0);
        let mut report = |cell: &str, spent, spent_elsewhere| {
            let name: Arc<str> = cell.into();
            allocator.report(&Member { cell: &name, edge: &name }, &ShareReport { spent, spent_elsewhere, ..ShareReport::default() }, 0)
        };
        report("eu/alone", 30, None);
        report(cell, 30, Some(elsewhere));
        assert_eq!(report("ap", 0, None).spent_elsewhere, expected, "{cell}, {elsewhere}");
    }
}

#[test]
fn an_edge_that_has_left_or_is_absent_from_a_reached_region_returns_its_part_of_credits() {
    let names = |names: &str| names.split_whitespace().map(Arc::from).collect();
    let cases = [("eu/old", "", "", true), ("", "", "eu", true), ("", "eu/old", "eu", false), ("", "", "us", false)];
    for (left, present, reached, is_returned) in cases {
        let terms = BudgetTerms {
            amount: 100,
            division: Division::Standing,
            left: names(left),
            present: names(present),
            reached: names(reached),
            ..BudgetTerms::default()
        };
        let mut allocator = BudgetAllocator::new(terms, [("eu/old".into(), 100)], vec![("eu".into(), 7)], 0);
        let new: Arc<str> = "us/new".into();
        let assign = allocator.report(&Member { cell: &new, edge: &new }, &ShareReport { demand: 1, ..ShareReport::default() }, 0);
        assert_eq!(assign.spent_elsewhere, if is_returned { 7 } else { 100 }, "{left:?} {present:?} {reached:?}");
        assert_eq!(allocator.pending(false).contains(&GrantRow { cell: "eu/old".into(), total: 0 }), is_returned);
    }
}

#[test]
fn what_the_ledger_has_of_lost_edges_counts_however_much_the_others_spend() {
    let terms = BudgetTerms { amount: 100, division: Division::Standing, ..BudgetTerms::default() };
    let mut allocator = BudgetAllocator::new(terms, [], vec![("eu".into(), 30)], 0);
    let name: Arc<str> = "eu/new".into();
    let elsewhere_at = |allocator: &mut BudgetAllocator, spent| {
        allocator.report(&Member { cell: &name, edge: &name }, &ShareReport { spent, ..ShareReport::default() }, 0).spent_elsewhere
    };
    assert_eq!([10, 50].map(|spent| elsewhere_at(&mut allocator, spent)), [20, 20]);
    allocator.set_ledger(vec![("eu".into(), 90)]);
    assert_eq!([50, 55].map(|spent| elsewhere_at(&mut allocator, spent)), [40, 40]);
}
