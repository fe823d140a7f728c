//! Start-time fair queuing on two levels: workspaces, and the users of each. Every priority class has a queue of its own.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Flow, Priority};

/// Waiting items in the order that gives every workspace, and every user within it, an equal amount of cost.
#[derive(Debug)]
pub struct FairQueue<T> {
    classes: [Level<Level<Items<T>>>; 3],
    issued: u64,
}

/// Finds an item in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket {
    flow: Flow,
    number: u64,
}

/// Cost and item, by the number of the ticket.
type Items<T> = BTreeMap<u64, (f64, T)>;

#[derive(Debug, Default)]
struct Level<C> {
    /// The tag of the member that was served last.
    virtual_time: f64,
    members: BTreeMap<u64, Member<C>>,
    /// The members with items, by the bits of their tags, which are never negative.
    order: BTreeSet<(u64, u64)>,
    waiting: usize,
    cost: f64,
}

#[derive(Debug, Default)]
struct Member<C> {
    /// The virtual time at which its next item is due.
    tag: f64,
    weight: f64,
    waiting: usize,
    cost: f64,
    inner: C,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { classes: Default::default(), issued: 0 }
    }
}

impl<T> FairQueue<T> {
    /// Adds an item. `weight` is that of its workspace.
    pub fn push(&mut self, flow: Flow, weight: f64, cost: f64, item: T) -> Ticket {
        self.issued += 1;
        let users = self.classes[flow.priority as usize].add(flow.workspace, weight, cost);
        users.add(flow.user, 1.0, cost).insert(self.issued, (cost, item));
        Ticket { flow, number: self.issued }
    }

    /// The next item of the highest class that has any.
    #[must_use]
    pub fn head(&self) -> Option<Ticket> {
        Priority::ALL.into_iter().find_map(|priority| self.head_of_class(priority))
    }

    pub(crate) fn head_of_class(&self, priority: Priority) -> Option<Ticket> {
        self.head_of_workspace(priority, self.classes[priority as usize].order.first()?.1)
    }

    pub(crate) fn head_of_workspace(&self, priority: Priority, workspace: u64) -> Option<Ticket> {
        let users = &self.classes[priority as usize].members.get(&workspace)?.inner;
        let user = users.order.first()?.1;
        Some(Ticket { flow: Flow { priority, workspace, user }, number: *users.members.get(&user)?.inner.first_key_value()?.0 })
    }

    /// The item, if it still waits.
    #[must_use]
    pub fn get(&self, ticket: Ticket) -> Option<&T> {
        Some(&self.user(ticket.flow)?.inner.get(&ticket.number)?.1)
    }

    /// Takes an item out that is served.
    pub fn serve(&mut self, ticket: Ticket) -> Option<T> {
        self.take(ticket, [true, true])
    }

    /// The same, but it does not count against its workspace.
    pub(crate) fn serve_reserved(&mut self, ticket: Ticket) -> Option<T> {
        self.take(ticket, [false, true])
    }

    /// Takes an item out that is not served.
    pub fn remove(&mut self, ticket: Ticket) -> Option<T> {
        self.take(ticket, [false, false])
    }

    fn take(&mut self, Ticket { flow, number }: Ticket, [charges_workspace, charges_user]: [bool; 2]) -> Option<T> {
        let class = &mut self.classes[flow.priority as usize];
        let users = &mut class.members.get_mut(&flow.workspace)?.inner;
        let (cost, item) = users.members.get_mut(&flow.user)?.inner.remove(&number)?;
        users.subtract(flow.user, cost, charges_user);
        class.subtract(flow.workspace, cost, charges_workspace);
        Some(item)
    }

    /// The item that gives way to one of `flow` when the queue is full: the newest of whoever has the most in the lowest class. `None` if
    /// `flow` would then have more than they have.
    #[must_use]
    pub fn victim_for(&self, flow: Flow) -> Option<Ticket> {
        let priority = Priority::ALL.into_iter().rev().find(|priority| self.waiting_in(*priority) > 0)?;
        let class = &self.classes[priority as usize];
        let own_workspace = class.members.get(&flow.workspace).filter(|_| priority == flow.priority);
        let (workspace, longest) = class.longest()?;
        let is_other =
            priority > flow.priority || (priority == flow.priority && longest.waiting > own_workspace.map_or(0, |own| own.waiting) + 1);
        let (workspace, users) = if is_other { (workspace, &longest.inner) } else { (flow.workspace, &own_workspace?.inner) };
        let (user, longest) = users.longest().filter(|(_, longest)| is_other || longest.waiting > self.waiting_of(flow) + 1)?;
        Some(Ticket { flow: Flow { priority, workspace, user }, number: *longest.inner.last_key_value()?.0 })
    }

    /// The number of items.
    #[must_use]
    pub fn len(&self) -> usize {
        self.classes.iter().map(|class| class.waiting).sum()
    }

    /// Whether nothing waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn waiting_in(&self, priority: Priority) -> usize {
        self.classes[priority as usize].waiting
    }

    pub(crate) fn waiting_of(&self, flow: Flow) -> usize {
        self.user(flow).map_or(0, |user| user.waiting)
    }

    pub(crate) fn cost_of_workspace(&self, priority: Priority, workspace: u64) -> f64 {
        self.classes[priority as usize].members.get(&workspace).map_or(0.0, |member| member.cost)
    }

    /// The cost that its class serves before a new item of `flow`. It is exact if all who wait have equal weights and long queues.
    pub(crate) fn cost_ahead(&self, flow: Flow) -> f64 {
        let class = &self.classes[flow.priority as usize];
        let Some(users) = class.members.get(&flow.workspace).map(|member| &member.inner) else { return 0.0 };
        let in_workspace = (self.user(flow).map_or(0.0, |user| user.cost) * users.order.len() as f64).min(users.cost);
        (in_workspace * class.order.len() as f64).min(class.cost)
    }

    fn user(&self, flow: Flow) -> Option<&Member<Items<T>>> {
        self.classes[flow.priority as usize].members.get(&flow.workspace)?.inner.members.get(&flow.user)
    }
}

impl<C: Default> Level<C> {
    fn add(&mut self, id: u64, weight: f64, cost: f64) -> &mut C {
        if self.members.len() > 2 * self.order.len() + IDLE_MEMBERS {
            self.members.retain(|_, member| member.waiting > 0);
        }
        let member = self.members.entry(id).or_default();
        if member.waiting == 0 {
            member.tag = member.tag.max(self.virtual_time);
            self.order.insert((member.tag.to_bits(), id));
        }
        member.weight = weight.max(LEAST_WEIGHT);
        member.waiting += 1;
        member.cost += cost;
        self.waiting += 1;
        self.cost += cost;
        &mut member.inner
    }

    fn subtract(&mut self, id: u64, cost: f64, is_served: bool) {
        let Some(member) = self.members.get_mut(&id) else { return };
        self.order.remove(&(member.tag.to_bits(), id));
        if is_served {
            self.virtual_time = self.virtual_time.max(member.tag);
            member.tag += cost / member.weight;
        }
        member.waiting -= 1;
        self.waiting -= 1;
        self.cost -= cost;
        member.cost = if member.waiting == 0 { 0.0 } else { member.cost - cost };
        if member.waiting > 0 {
            self.order.insert((member.tag.to_bits(), id));
        } else if self.waiting == 0 {
            *self = Self::default();
        }
    }

    fn longest(&self) -> Option<(u64, &Member<C>)> {
        self.order.iter().filter_map(|(_, id)| Some((*id, self.members.get(id)?))).max_by_key(|(_, member)| member.waiting)
    }
}

/// So many members without items keep their tags, so that one who sends a request at a time is not always first.
const IDLE_MEMBERS: usize = 1_024;
const LEAST_WEIGHT: f64 = 0.01;

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(workspace: u64, user: u64) -> Flow {
        Flow { priority: Priority::Standard, workspace, user }
    }

    fn filled(items: &[(Flow, f64, usize, char)]) -> FairQueue<char> {
        let mut queue = FairQueue::default();
        for (flow, cost, count, name) in items {
            (0..*count).for_each(|_| _ = queue.push(*flow, 1.0, *cost, *name));
        }
        queue
    }

    fn served(queue: &mut FairQueue<char>, count: usize) -> String {
        (0..count).map(|_| queue.serve(queue.head().unwrap()).unwrap()).collect()
    }

    #[test]
    fn workspaces_get_equal_cost_however_many_users_they_have() {
        let many: Vec<_> = (0..20).map(|user| (flow(1, user), 1.0, 10, 'a')).collect();
        let mut queue = filled(&[&many[..], &[(flow(2, 0), 4.0, 100, 'b')]].concat());
        assert_eq!(served(&mut queue, 50).matches('b').count(), 10);
    }

    #[test]
    fn a_newcomer_is_next_and_a_higher_class_is_before_it() {
        let mut queue = filled(&[(flow(1, 1), 1.0, 100, 'a')]);
        served(&mut queue, 10);
        queue.push(flow(1, 2), 1.0, 1.0, 'b');
        queue.push(Flow { priority: Priority::Interactive, ..flow(1, 1) }, 1.0, 1.0, 'c');
        assert_eq!(served(&mut queue, 3), "cba");
    }

    #[test]
    fn an_item_that_leaves_costs_nothing() {
        let mut queue = filled(&[(flow(2, 1), 1.0, 2, 'a')]);
        let large = queue.push(flow(1, 1), 1.0, 100.0, 'x');
        queue.push(flow(1, 1), 1.0, 1.0, 'b');
        assert_eq!((queue.remove(large), queue.remove(large)), (Some('x'), None));
        assert_eq!(served(&mut queue, 3), "baa");
        assert!(queue.is_empty());
    }

    #[test]
    fn the_longest_queue_of_the_lowest_class_gives_way() {
        let batch = |flow| Flow { priority: Priority::Batch, ..flow };
        let mut queue = filled(&[(flow(1, 1), 1.0, 5, 'a'), (flow(1, 2), 1.0, 1, 'b'), (flow(2, 1), 1.0, 2, 'c')]);
        let victim = |queue: &FairQueue<char>, flow| queue.victim_for(flow).map(|ticket| *queue.get(ticket).unwrap());
        let victims = [flow(3, 1), flow(2, 1), flow(1, 2), flow(1, 1), batch(flow(3, 1))].map(|flow| victim(&queue, flow));
        assert_eq!(victims, [Some('a'), Some('a'), Some('a'), None, None]);
        queue.push(batch(flow(4, 1)), 1.0, 1.0, 'd');
        assert_eq!(victim(&queue, flow(1, 1)), Some('d'));
    }
}
