//! Shares of limits that span regions, under partition, delay, loss, restarts and changes of home: at every virtual millisecond the
//! shares in use must not exceed the limit, and nothing may be spent beyond a budget.
//!
//! 100 simulations by default; `TIDEGATE_QUOTA_SIMULATIONS=5000 cargo test -p tidegate-quota --test integration shares::` for more, `TIDEGATE_QUOTA_SEED=…` for one.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_quota::{Allocator, Assign, BudgetAllocator, GrantRow, Holder, Member, Quiet, ShareReport, Shared, Taken};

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
                let edge: Arc<str> = format!("r{region}e{edge}").into();
                edges.push(Edge {
                    region,
                    cell: if shared_stores { name.clone() } else { edge.clone() },
                    name: edge,
                    life: 0,
                    holder: Holder::new(),
                    demand: random.u64(0..1_000),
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
            Shared::Rate => Allocation::Rate(Allocator::new(self.limit, self.regions.iter().cloned(), sequence, quiet)),
            Shared::Budget => {
                // A home that was replaced gets nothing agreed any more.
                let granted = self.agreed.iter().map(|(cell, total)| (cell.clone(), *total));
                Allocation::Budget(BudgetAllocator::new(self.limit, true, granted, sequence))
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
                    let member = Member { region: &self.regions[sender.region], cell: &sender.cell, edge: &name };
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
                    if at >= edge.cut_until && life == edge.life && edge.holder.take(&assign, clock) == Taken::Less {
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
                for GrantRow { cell, total } in rows {
                    allocator.agreed(&cell, total);
                    self.agreed.insert(cell, total);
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
        let leader = self.leaders.len() - 1;
        // Some control nodes still believe the home before.
        let leader = if leader > 0 && at < self.leaders[leader - 1].acts_until && self.random.bool() { leader - 1 } else { leader };
        let edge = &mut self.edges[index];
        edge.next_report = at + if self.kind == Shared::Rate { 3_000 } else { 1_000 } * MS;
        let clock = edge.clock(at);
        // Unique: a report is always followed by its message.
        self.mails += 1;
        let report = ShareReport { demand: edge.demand, spent, ..edge.holder.report(self.mails, clock) };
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
            self.edges[index].demand = self.random.u64(0..1_000);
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

    /// What a region may use: the most that any edge of its shared store believes; of edges by themselves the sum, in which parts of the
    /// floor are at most the floor.
    fn value(&self, region: usize, at: u64) -> u64 {
        let floor = Allocator::floor_of(self.limit, &self.regions, &self.regions[region]);
        let edges = self.edges.iter().filter(|edge| edge.region == region);
        if self.shared_stores {
            return edges.map(|edge| edge.value(at)).max().unwrap_or(0).max(floor);
        }
        let clocks = edges.map(|edge| edge.holder.leased(edge.clock(at)));
        clocks.sum::<u64>() + if self.kind == Shared::Rate { floor } else { 0 }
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
            let due = (world.limit * 9 / 10 * own).checked_div(demand).unwrap_or(0);
            let value = world.value(region, at);
            assert!(value + 10 >= due * 9 / 10, "seed {seed}: region {region} has {value}, its demand is worth {due}");
        }
        assert!(world.limit < 1_000 || world.in_use(at) >= world.limit * 95 / 100, "seed {seed}: shares lie idle");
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
        let leader = Allocator::new(1_000, names.clone(), 0, Quiet::NONE);
        Self { leader, holders: [Holder::new(), Holder::new()], names, confirming: [false; 2], sum: 0 }
    }

    fn exchange(&mut self, region: usize, demand: u64, at: u64) {
        let report = ShareReport { demand, ..self.holders[region].report(at, at) };
        let name = &self.names[region];
        let assign = self.leader.report(&Member { region: name, cell: name, edge: name }, &report, at);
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
fn a_region_that_is_cut_off_keeps_its_share_for_the_lease_and_then_its_floor() {
    let mut pair = Pair::new();
    let seconds = |range: std::ops::Range<u64>| range.map(|second| second * 1_000 * MS);
    for at in seconds(0..60) {
        pair.second([Some(300), Some(100)], at);
    }
    let cut = 57_000 * MS;
    assert_eq!(pair.values(cut), [50 + 675, 50 + 225]);
    for at in seconds(60..120) {
        assert_eq!(pair.values(at)[0], if at < cut + 15_000 * MS { 725 } else { 50 }, "{} s after", (at - cut) / 1_000 / MS);
        pair.second([None, Some(100)], at);
    }
    assert_eq!(pair.values(119_000 * MS)[1], 950, "all but the floor of the other");
    assert!(pair.sum <= 1_000);
}

#[test]
fn after_a_shift_of_demand_the_limit_lies_idle_for_at_most_25_seconds() {
    // The worst moment to shift is just after a report; every one is tried.
    let worst = (0..3).map(|shift| {
        let mut pair = Pair::new();
        let mut served = None;
        for second in 0..120 {
            let at = second * 1_000 * MS;
            let shifted = second >= 60 + shift;
            pair.second(if shifted { [Some(0), Some(2_000)] } else { [Some(2_000), Some(0)] }, at);
            if shifted && served.is_none() && pair.values(at)[1] >= 900 {
                served = Some(second - 60 - shift);
            }
        }
        assert!(pair.sum <= 1_000, "{}", pair.sum);
        served.unwrap()
    });
    let worst = worst.max().unwrap();
    println!("nine tenths of the limit follow the demand within {worst} s");
    assert!(worst <= 25, "{worst} s");
}

#[test]
fn a_new_leader_prolongs_what_is_held_and_makes_nobody_larger_before_the_old_leases_are_over() {
    let mut pair = Pair::new();
    for second in 0..60 {
        pair.second([Some(300), Some(100)], second * 1_000 * MS);
    }
    let at = 60_000 * MS;
    pair.leader = Allocator::new(1_000, pair.names.clone(), 1 << 32, Quiet::after(at, OVERLAP));
    // The other region is cut off and keeps its old share for a while.
    for second in 60..77 {
        let at = second * 1_000 * MS;
        pair.second([Some(9_000), None], at);
        assert_eq!(pair.values(at)[0], 725, "prolonged, and not larger, at {second} s");
    }
    for second in 77..100 {
        pair.second([Some(9_000), None], second * 1_000 * MS);
    }
    assert_eq!(pair.values(99_000 * MS), [950, 50]);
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
            // The cell's store checks all that it has spent and holds against the share that this edge knows.
            if world.spent(&cell) + amount <= world.edges[index].value(at) {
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
    println!("used on average {:.0} % of the budgets", used / seeds(100).count() as f64 * 100.0);
}

#[test]
fn what_one_region_does_not_use_comes_to_the_one_that_needs_it() {
    let names: [Arc<str>; 2] = ["a".into(), "b".into()];
    // A dollar: the first region is allocated all of it.
    let mut leader = BudgetAllocator::new(1_000_000, true, [], 0);
    let mut holders = [Holder::new(), Holder::new()];
    let mut spent = [0_u64; 2];
    let mut at = 0;
    while spent.iter().sum::<u64>() < 1_000_000 {
        at += 250 * MS;
        assert!(at < 60_000_000, "the rest was never lent: {spent:?}");
        for (region, wants) in [(0, at < 2_000 * MS), (1, true)] {
            let name = &names[region];
            let wanted = if wants { 10_000 } else { 0 };
            let report = ShareReport { demand: wanted, wanted, spent: spent[region], ..holders[region].report(at, at) };
            let assign = leader.report(&Member { region: name, cell: name, edge: name }, &report, at);
            holders[region].take(&assign, at);
            for row in leader.pending(false) {
                leader.agreed(&row.cell, row.total);
            }
            while wants && spent[region] + 10_000 <= holders[region].value(at) && spent[0] < 100_000 + spent[1] {
                spent[region] += 10_000;
            }
        }
        assert!(spent.iter().sum::<u64>() <= 1_000_000, "{spent:?}");
    }
    println!("spent {spent:?} within {} s", at / 1_000 / MS);
}
