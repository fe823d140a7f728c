//! Observations as messages.

use tidegate_routing::{EndpointId, Note, NoteKind, Observation, Observations, OutageCause, ProbeRoute, Sign};

use crate::v1::{self, EndpointObservations, HostCheck, ObservedNote, ProviderDetails, UptimeCount};

impl EndpointObservations {
    /// For simulated edges, which only count: the attempts of `cell`, all in the first second of the report.
    #[must_use]
    pub fn of_counts(cell: &crate::v1::ReportCell) -> Self {
        let counts = [(Sign::Served, cell.ok), (Sign::Finished, cell.ok), (Sign::Failed, cell.server_error + cell.connect)];
        let all = counts.into_iter().filter(|(_, count)| *count > 0).map(|(sign, count)| Observation { second: 0, sign, count }).collect();
        Self::of(EndpointId(cell.endpoint), &Observations { all, ..Observations::default() }, 0)
    }

    /// Their seconds count from `start`.
    pub fn of(endpoint: EndpointId, Observations { all, route, notes }: &Observations, start: u64) -> Self {
        let note = |one: &Note| ObservedNote {
            second: one.second.wrapping_sub(start).cast_signed(),
            kind: one.kind as u32,
            text: one.text.clone(),
        };
        Self {
            endpoint: endpoint.0,
            seconds: all.iter().map(|one| one.second.wrapping_sub(start).cast_signed()).collect(),
            signs: all.iter().map(|one| one.sign as u32).collect(),
            counts: all.iter().map(|one| one.count).collect(),
            route: route.map(Into::into),
            notes: notes.iter().map(note).collect(),
        }
    }

    /// Without the signs of a newer build.
    pub fn observations(&self, start: u64) -> Observations {
        let all = self.seconds.iter().zip(&self.signs).zip(&self.counts).filter_map(|((second, sign), count)| {
            Some(Observation { second: start.saturating_add_signed(*second), sign: *Sign::ALL.get(*sign as usize)?, count: *count })
        });
        let notes = self.notes.iter().filter_map(|one| {
            Some(Note {
                second: start.saturating_add_signed(one.second),
                kind: *NoteKind::ALL.get(one.kind as usize)?,
                text: one.text.clone(),
            })
        });
        Observations { all: all.collect(), route: self.route.map(Into::into), notes: notes.collect() }
    }
}

impl From<ProbeRoute> for v1::ProbeRoute {
    fn from(ProbeRoute { api, credential }: ProbeRoute) -> Self {
        Self { api: api.into(), credential }
    }
}

impl From<v1::ProbeRoute> for ProbeRoute {
    fn from(v1::ProbeRoute { api, credential }: v1::ProbeRoute) -> Self {
        Self { api: api.try_into().unwrap_or_default(), credential }
    }
}

impl From<OutageCause> for v1::OutageCause {
    fn from(cause: OutageCause) -> Self {
        match cause {
            OutageCause::Provider => Self::Provider,
            OutageCause::Unknown => Self::Unknown,
            OutageCause::OurNetwork => Self::OurNetwork,
        }
    }
}

impl From<v1::OutageCause> for OutageCause {
    fn from(cause: v1::OutageCause) -> Self {
        match cause {
            v1::OutageCause::Provider => Self::Provider,
            v1::OutageCause::Unknown => Self::Unknown,
            v1::OutageCause::OurNetwork => Self::OurNetwork,
        }
    }
}

impl HostCheck {
    /// Whether the connection was opened.
    pub fn is_reached(&self) -> bool {
        self.failed == v1::FailedHop::None as i32
    }

    /// Whether there are checks, and all have failed.
    pub fn all_failed(checks: &[HostCheck]) -> bool {
        !checks.is_empty() && !checks.iter().any(Self::is_reached)
    }
}

impl UptimeCount {
    /// Whether it is that of a provider which has got no request.
    pub fn is_unused(&self) -> bool {
        let is_empty = |details: &ProviderDetails| *details == ProviderDetails { slug: details.slug.clone(), ..ProviderDetails::default() };
        self.up_seconds == 0 && self.down_seconds == 0 && self.provider.as_ref().is_some_and(is_empty)
    }

    /// Orders the accounts of one minute: who has seen most of it counts, and of two that have seen equally much, the worse result.
    pub fn completeness(&self) -> (u64, u64, u64, u64) {
        let attempts = self.provider.as_ref().map_or(0, |details| details.served.saturating_add(details.failed));
        let incident = self.provider.as_ref().and_then(|details| details.incident.as_ref()).map_or(0, |incident| incident.down_seconds);
        (self.up_seconds.saturating_add(self.down_seconds), self.down_seconds, attempts, self.watched_seconds.max(incident))
    }
}
