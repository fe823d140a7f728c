//! What workspaces and users have lately asked for and used, and what a user's next request will probably count.

use std::collections::BTreeMap;

use crate::amounts::Amounts;
use crate::{Flow, PoolLimits, Priority, Tokens};

#[derive(Debug, Default)]
pub(crate) struct Meters {
    workspaces: BTreeMap<u64, Workspace>,
    /// The requests of all workspaces.
    offered: Rate,
    /// What each class has sent.
    sent: [Rate; 3],
}

#[derive(Debug, Default)]
struct Workspace {
    offered: [Rate; 3],
    used: Rate,
    users: BTreeMap<u64, User>,
}

#[derive(Debug, Default)]
struct User {
    offered: Rate,
    /// Seconds since its last request.
    idle: f64,
    /// Seconds since its first response.
    measured_for: f64,
    /// The vendor has rejected one of its requests.
    is_throttled: bool,
    /// Sums over its recent responses: responses, estimated input, counted input and output.
    responses: f64,
    estimated: f64,
    counted: f64,
    output: f64,
}

/// Amounts per second, as a moving average.
#[derive(Debug, Default)]
struct Rate {
    pending: Amounts,
    average: Amounts,
}

impl Rate {
    fn add(&mut self, amounts: Amounts) {
        self.pending = self.pending + amounts;
    }

    fn advance(&mut self, seconds: f64, memory: f64) {
        let kept = (-seconds / memory).exp();
        self.average = self.average * kept + std::mem::take(&mut self.pending) * ((1.0 - kept) / seconds);
    }

    /// With what has not been averaged yet.
    fn latest(&self) -> Amounts {
        self.average + self.pending * (1.0 / DEMAND_MEMORY)
    }
}

impl Meters {
    /// Counts a request as demand, and estimates it from its user's recent responses.
    pub(crate) fn offer(&mut self, flow: Flow, limits: &PoolLimits, input: u32, max_output: Option<u32>) -> Amounts {
        let workspace = self.workspaces.entry(flow.workspace).or_default();
        let user = workspace.users.entry(flow.user).or_default();
        let counted = f64::from(input) * if user.estimated > 0.0 { user.counted / user.estimated } else { 1.0 };
        let output = if user.responses > 0.0 { user.output / user.responses } else { FIRST_OUTPUT };
        let amounts = limits.of_request(counted, max_output.map_or(output, |most| output.min(most.into())), max_output);
        user.idle = 0.0;
        [&mut user.offered, &mut workspace.offered[flow.priority as usize], &mut self.offered]
            .into_iter()
            .for_each(|rate| rate.add(amounts));
        amounts
    }

    /// The part of its longest output that is held for a request. A batch's lines run side by side, and would have spent the account for minutes
    /// before the first shows how long they are. Another user's first responses are its shortest, so they teach too little.
    pub(crate) fn held_part(&self, flow: Flow) -> f64 {
        let user = self.workspaces.get(&flow.workspace).and_then(|workspace| workspace.users.get(&flow.user));
        let known = user.map_or(0.0, |user| user.responses * (1.0 - KEPT_PER_RESPONSE));
        if flow.priority == Priority::Batch { 1.0 } else { FIRST_HELD_PART * (1.0 - known) }
    }

    /// Negative amounts take back what was not used.
    pub(crate) fn sent(&mut self, flow: Flow, amounts: Amounts) {
        self.sent[flow.priority as usize].add(amounts);
        self.workspaces.entry(flow.workspace).or_default().used.add(amounts);
    }

    pub(crate) fn learn(&mut self, flow: Flow, limits: &PoolLimits, estimated_input: u32, used: Tokens) {
        let user = self.workspaces.entry(flow.workspace).or_default().users.entry(flow.user).or_default();
        let latest = [1.0, estimated_input.into(), limits.counted_input(used), used.output as f64];
        for (sum, latest) in [&mut user.responses, &mut user.estimated, &mut user.counted, &mut user.output].into_iter().zip(latest) {
            *sum = *sum * KEPT_PER_RESPONSE + latest;
        }
    }

    pub(crate) fn advance(&mut self, seconds: f64) {
        self.sent.iter_mut().chain([&mut self.offered]).for_each(|rate| rate.advance(seconds, DEMAND_MEMORY));
        self.workspaces.retain(|_, workspace| {
            workspace.offered.iter_mut().for_each(|rate| rate.advance(seconds, DEMAND_MEMORY));
            workspace.used.advance(seconds, USE_MEMORY);
            workspace.users.retain(|_, user| {
                user.offered.advance(seconds, DEMAND_MEMORY);
                user.idle += seconds;
                if user.responses > 0.0 {
                    user.measured_for += seconds;
                }
                user.idle < USER_MEMORY
            });
            !workspace.users.is_empty()
        });
    }

    /// Amounts per second, for each workspace and class.
    pub(crate) fn offered(&self) -> impl Iterator<Item = (u64, Priority, Amounts)> {
        self.workspaces.iter().flat_map(|(id, one)| Priority::ALL.map(|priority| (*id, priority, one.offered[priority as usize].average)))
    }

    /// Amounts per second, for each workspace.
    pub(crate) fn used(&self) -> impl Iterator<Item = (u64, Amounts)> {
        self.workspaces.iter().map(|(id, workspace)| (*id, workspace.used.average))
    }

    /// Amounts per second of the classes above this one.
    pub(crate) fn sent_above(&self, priority: Priority) -> Amounts {
        self.sent[..priority as usize].iter().fold(Amounts::default(), |sum, rate| sum + rate.average)
    }

    /// Notes a 429. Returns whether the vendor throttles both a light user and one that floods.
    pub(crate) fn rejected(&mut self, flow: Flow) -> bool {
        self.workspaces.entry(flow.workspace).or_default().users.entry(flow.user).or_default().is_throttled = true;
        let users = self.workspaces.iter().flat_map(|(workspace, all)| all.users.iter().map(|(id, user)| (*workspace, *id, user)));
        let mut throttled = users.filter(|(.., user)| user.is_throttled).map(|(workspace, user, _)| Flow { workspace, user, ..flow });
        throttled.clone().any(|one| self.is_light(one)) && throttled.any(|one| !self.is_light(one))
    }

    /// Whether a user is not light, and is among those that the vendor throttles.
    pub(crate) fn floods(&self, flow: Flow) -> bool {
        let user = self.workspaces.get(&flow.workspace).and_then(|workspace| workspace.users.get(&flow.user));
        user.is_some_and(|user| user.is_throttled) && !self.is_light(flow)
    }

    /// Whether a user sends few requests while another one floods. Their size does not count, because those of an agent are large.
    pub(crate) fn is_beside_flood(&self, flow: Flow) -> bool {
        let users = self.workspaces.iter().flat_map(|(workspace, all)| all.users.keys().map(|user| (*workspace, *user)));
        let mut others = users.map(|(workspace, user)| Flow { workspace, user, ..flow }).filter(|other| *other != flow);
        self.is_light_by(flow, Amounts::requests) && others.any(|other| self.floods(other))
    }

    /// Whether a user asks for clearly less than an equal part of all demand, or its workspace does.
    fn is_light(&self, flow: Flow) -> bool {
        let user = self.workspaces.get(&flow.workspace).and_then(|workspace| workspace.users.get(&flow.user));
        if user.is_some_and(|user| user.measured_for < FIRST_OUTPUT_FADES) {
            // Its demand still has the output that was guessed for its first requests, which says nothing about it.
            return self.is_light_by(flow, |shares| shares.requests().max(shares.input()));
        }
        self.is_light_by(flow, Amounts::dominant)
    }

    /// `measure` picks one of the user's shares of the amounts.
    fn is_light_by(&self, flow: Flow, measure: fn(Amounts) -> f64) -> bool {
        let Some(workspace) = self.workspaces.get(&flow.workspace) else { return false };
        let of_workspace = workspace.offered.iter().fold(Amounts::default(), |sum, rate| sum + rate.latest());
        let is_small = |part: Amounts, whole: Amounts| measure(part.over(whole)) < LIGHT_PART;
        let of_user = workspace.users.get(&flow.user).map(|user| user.offered.latest()).unwrap_or_default();
        let count = |all: usize| all.clamp(2, MOST_COMPARED) as f64;
        is_small(of_workspace * count(self.workspaces.len()), self.offered.latest())
            || is_small(of_user * count(workspace.users.len()), of_workspace)
    }
}

/// In seconds, as are the next two.
const DEMAND_MEMORY: f64 = 4.0;
const USE_MEMORY: f64 = 15.0;
const USER_MEMORY: f64 = 120.0;
/// The usual length of a chat response.
const FIRST_OUTPUT: f64 = 400.0;
/// Seconds until that is under 1% of the demand.
const FIRST_OUTPUT_FADES: f64 = 5.0 * DEMAND_MEMORY;
const FIRST_HELD_PART: f64 = 0.25;
const KEPT_PER_RESPONSE: f64 = 0.95;
const LIGHT_PART: f64 = 0.75;
/// Most of many users are idle, so an equal part of all would be too small.
const MOST_COMPARED: usize = 4;
