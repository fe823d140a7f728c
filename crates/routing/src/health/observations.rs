//! What attempts have shown of an endpoint, by second. Uptime is made of this alone.

use super::Health;
use crate::{EndpointIndex, Timestamp};

/// What an attempt has shown. Unless noted, it counts for the second in which the attempt began, because that is when it met the provider's state.
/// The numbers are sent between processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    /// Its stream had a first token.
    Responded = 0,
    /// Its response was complete.
    Served = 1,
    /// The same, for the second in which it ended.
    Finished = 2,
    /// The provider has failed it before the first token.
    Failed = 3,
    /// Its stream broke off in this second.
    Broken = 4,
    /// It has waited long for its first token. That may be a thought.
    Silent = 5,
    /// Its stream has been silent since this second.
    Stalled = 6,
    /// The provider has rejected what another one then served. It may only lack a feature.
    Contradicted = 7,
    /// A probe was served.
    ProbeServed = 8,
    /// The provider has failed a probe.
    ProbeFailed = 9,
    /// A probe has timed out.
    ProbeSilent = 10,
    /// The provider has rejected a probe.
    ProbeRejected = 11,
    /// The provider has limited or rejected our account.
    AccountFault = 12,
    /// The gateway had no room to send it.
    GatewayFault = 13,
    /// A request that went here first, or would have if the endpoint had not been out, was served elsewhere.
    Saved = 14,
    /// Such a request has failed.
    Lost = 15,
    /// Noted beside `Failed` or `Broken`: the same request has failed there before or at another provider, or only its tenant among several fails there.
    Isolated = 16,
    /// A silent attempt has ended without a response.
    GivenUp = 17,
    /// A probe has timed out at a server with a queue, where it may have waited behind a long request.
    ProbeQueued = 18,
    /// The provider has limited the rate of our account. That hides whether it works.
    Throttled = 19,
    /// Noted beside `Failed` or `ProbeFailed`: it got no connection.
    NotConnected = 20,
}

impl Sign {
    /// Every sign, in the order of their numbers.
    pub const ALL: [Sign; 21] = [
        Self::Responded,
        Self::Served,
        Self::Finished,
        Self::Failed,
        Self::Broken,
        Self::Silent,
        Self::Stalled,
        Self::Contradicted,
        Self::ProbeServed,
        Self::ProbeFailed,
        Self::ProbeSilent,
        Self::ProbeRejected,
        Self::AccountFault,
        Self::GatewayFault,
        Self::Saved,
        Self::Lost,
        Self::Isolated,
        Self::GivenUp,
        Self::ProbeQueued,
        Self::Throttled,
        Self::NotConnected,
    ];

    /// Whether the provider has failed, or may have.
    pub const fn is_trouble(self) -> bool {
        matches!(
            self,
            Self::Failed
                | Self::Broken
                | Self::Silent
                | Self::Stalled
                | Self::Contradicted
                | Self::ProbeFailed
                | Self::ProbeSilent
                | Self::ProbeQueued
                | Self::ProbeRejected
        )
    }
}

/// How often one sign was seen for one second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observation {
    /// Of the clock of [`Timestamp`], until [`Observations::shift`] changes that.
    pub second: u64,
    /// What was seen.
    pub sign: Sign,
    /// How often.
    pub count: u32,
}

/// A detail of a request in trouble, for the incident that it may belong to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// As in [`Observation`].
    pub second: u64,
    /// What the text is.
    pub kind: NoteKind,
    /// Short.
    pub text: String,
}

impl Note {
    /// Adds it to a list, if it is new there and its kind has room.
    pub fn add_to(self, notes: &mut Vec<Note>) {
        let mut alike = notes.iter().filter(|note| note.kind == self.kind);
        if alike.clone().count() < self.kind.most() && alike.all(|note| note.text != self.text) {
            notes.push(self);
        }
    }
}

/// The numbers are sent between processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    /// The status and outcome of a failed attempt, such as `503 overloaded`.
    Response = 0,
    /// The vendor's ID of a failed attempt.
    RequestId = 1,
    /// The organization of a request that was saved or lost, with its workspace after a slash.
    Team = 2,
}

impl NoteKind {
    /// Every kind, in the order of their numbers.
    pub const ALL: [NoteKind; 3] = [Self::Response, Self::RequestId, Self::Team];

    /// How many different texts one second of an endpoint keeps. An incident keeps as many, and more teams.
    pub const fn most(self) -> usize {
        match self {
            Self::Response | Self::RequestId => 5,
            Self::Team => 1_000,
        }
    }
}

/// The API and credential of an attempt, which a probe uses too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeRoute {
    /// As in [`LimitScope`](crate::LimitScope).
    pub api: u8,
    /// The credential's stable id.
    pub credential: u64,
}

/// What one edge has seen of one endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observations {
    /// In no order.
    pub all: Vec<Observation>,
    /// That of the last attempt in trouble.
    pub route: Option<ProbeRoute>,
    /// The first of each kind.
    pub notes: Vec<Note>,
}

impl Observations {
    #[inline]
    pub(crate) fn add(&mut self, sign: Sign, at: Timestamp) {
        let second = at.micros() / 1_000_000;
        if let Some(same) = self.all.iter_mut().rfind(|one| one.second == second && one.sign == sign) {
            same.count = same.count.saturating_add(1);
        } else if self.all.len() < MOST_OBSERVATIONS {
            self.all.push(Observation { second, sign, count: 1 });
        }
    }

    /// Converts their times to a clock that is `seconds` ahead.
    pub fn shift(&mut self, seconds: i64) {
        let times = self.all.iter_mut().map(|one| &mut one.second).chain(self.notes.iter_mut().map(|note| &mut note.second));
        times.for_each(|second| *second = second.saturating_add_signed(seconds));
    }
}

impl Health {
    /// What was seen of an endpoint since the last call. Call it once a second.
    pub fn take_observations(&self, endpoint: EndpointIndex) -> Option<Observations> {
        let taken = self.cell(endpoint)?.with(|state| Some(std::mem::take(&mut state.measured.as_mut()?.observations)));
        taken.filter(|taken| !taken.all.is_empty() || !taken.notes.is_empty())
    }

    /// Notes a detail.
    #[cold]
    pub fn note_text(&self, endpoint: EndpointIndex, kind: NoteKind, text: String, at: Timestamp) {
        let Some(cell) = self.cell(endpoint) else { return };
        cell.with(|state| Note { second: at.micros() / 1_000_000, kind, text }.add_to(&mut state.observations().notes));
    }

    /// Notes a sign.
    #[cold]
    pub fn note(&self, endpoint: EndpointIndex, sign: Sign, at: Timestamp, route: Option<ProbeRoute>) {
        let Some(cell) = self.cell(endpoint) else { return };
        cell.with(|state| {
            let observations = state.observations();
            observations.add(sign, at);
            observations.route = route.filter(|_| sign.is_trouble()).or(observations.route);
        });
    }
}

/// The attempts that end in one second began in far fewer.
const MOST_OBSERVATIONS: usize = 512;
