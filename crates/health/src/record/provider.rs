//! The record of one provider, made of the settled seconds of its endpoints.

use std::collections::BTreeMap;

use tidegate_proto::v1::{self, Diagnosis, Incident, ProviderDetails, UptimeCount};
use tidegate_routing::{EndpointId, Histogram, Observations, ObservedState, OutageCause, Sign, StateReason};

use crate::record::endpoint::EndpointRecord;
use crate::record::incident;
use crate::record::state_times::StateTimes;

/// The states in which a provider has time.
pub const PROVIDER_STATES: [ObservedState; 3] = [ObservedState::Up, ObservedState::Down, ObservedState::Unknown];

/// The id under which histories have a provider. No endpoint's name has a space.
pub fn provider_id(slug: &str) -> EndpointId {
    EndpointId::of(&format!("provider {slug}"))
}

/// The id of the history that has the time for which a provider was watched, as its seconds up.
pub fn watched_id(slug: &str) -> EndpointId {
    EndpointId(!provider_id(slug).0)
}

/// What goes into the history of [`watched_id`] for a provider's minute.
pub fn watched_count(of_provider: &UptimeCount) -> Option<UptimeCount> {
    let up_seconds = of_provider.watched_seconds;
    (up_seconds > 0).then(|| UptimeCount { endpoint: !of_provider.endpoint, up_seconds, ..UptimeCount::default() })
}

#[derive(Debug, Default)]
pub(crate) struct ProviderRecord {
    /// Those that were used or drained.
    pub(crate) endpoints: BTreeMap<EndpointId, EndpointRecord>,
    pub(crate) total: StateTimes,
    /// The settled part of the minute.
    pub(crate) minute: StateTimes,
    pub(crate) watched: u64,
    pub(crate) details: ProviderDetails,
    /// Requests. Those of a whole minute belong to its incident, so that they add up to what edges show at once.
    pub(crate) saved: u64,
    pub(crate) lost: u64,
    /// The last second in which a client's request met an outage.
    pub(crate) client_affected_at: u64,
    /// By how many its last few silences outnumber its errors.
    pub(crate) silences_ahead: i64,
}

impl ProviderRecord {
    pub(crate) fn note_reasons(&mut self, observations: &Observations) {
        let count =
            |signs: [Sign; 2]| observations.all.iter().filter(|one| signs.contains(&one.sign)).map(|one| i64::from(one.count)).sum::<i64>();
        let ahead = self.silences_ahead + count([Sign::Silent, Sign::Stalled]) - count([Sign::Failed, Sign::Broken]);
        self.silences_ahead = ahead.clamp(-3, 3);
    }

    /// Why its endpoints are degraded, if any is.
    pub(crate) fn reason(&self) -> StateReason {
        if self.silences_ahead > 0 { StateReason::NotResponding } else { StateReason::Errors }
    }

    /// `diagnosis_at` says why it could not be reached in a second. What is not its own fault goes into the region's `shared` incident.
    pub(crate) fn settle<'a>(&mut self, second: u64, diagnosis_at: &dyn Fn(u64) -> Option<&'a Diagnosis>, shared: &mut Option<Incident>) {
        let mut is_up = false;
        let mut is_unexplained = false;
        let mut down = 0.0;
        let mut down_since = 0;
        let is_ours = diagnosis_at(second).is_some_and(|diagnosis| diagnosis.cause() != v1::OutageCause::Provider);
        for endpoint in self.endpoints.values_mut() {
            let (status, signs, notes) = endpoint.settle(second);
            is_up |= status.state.is_uptime() == Some(true);
            let failed = if status.down_since.is_some() { signs.failures_in_outage() } else { signs.errors() };
            *(if is_ours { &mut self.details.gateway_faults } else { &mut self.details.failed }) += failed;
            self.details.served += signs.of(Sign::Finished);
            self.details.account_faults += signs.of(Sign::AccountFault);
            self.details.gateway_faults += signs.of(Sign::GatewayFault);
            self.saved += signs.of(Sign::Saved);
            self.lost += signs.of(Sign::Lost);
            let Some(since) = status.down_since else { continue };
            let mut part = incident::part(&endpoint.name, second, failed, &notes);
            let diagnosis = diagnosis_at(endpoint.settled.streak.map_or(second, |streak| streak.last));
            part.evidence = diagnosis.map(|diagnosis| diagnosis.evidence.clone()).unwrap_or_default();
            let whole = if status.cause == OutageCause::Provider {
                down += endpoint.demand.max(f64::MIN_POSITIVE);
                down_since = since.max(down_since);
                if signs.failures_in_outage() + signs.of(Sign::Saved) > 0 {
                    self.client_affected_at = second;
                }
                self.details.account_faults -= signs.of(Sign::Contradicted).min(signs.of(Sign::AccountFault));
                &mut self.details.incident
            } else {
                is_unexplained |= status.cause == OutageCause::Unknown;
                part.set_cause(status.cause.into());
                part.providers.extend(diagnosis.map(|diagnosis| diagnosis.provider.clone()));
                &mut *shared
            };
            let whole = whole.get_or_insert_with(|| Incident { start: second, ..Incident::default() });
            whole.reason = v1::StateReason::from(status.reason) as i32;
            incident::extend(whole, &part, incident::TEAM_BYTES_OF_MINUTE);
        }
        if down == 0.0 && is_unexplained {
            self.details.unexplained_seconds += 1;
            return self.total.add(ObservedState::Unknown, 1_000);
        }
        if down == 0.0 {
            return self.count(if is_up { ObservedState::Up } else { ObservedState::Unknown }, 1_000);
        }
        // Only a model that has served since the outage began shows that the provider works in part.
        let serving =
            self.endpoints.values().filter(|endpoint| endpoint.settled.served_at > down_since).map(|endpoint| endpoint.demand).sum::<f64>();
        // Probes of one dead model say nothing about the others, or it would count as the whole provider all night.
        let is_only_probed = second > self.client_affected_at.max(down_since) + IN_USE_FOR;
        let all = if is_only_probed { self.endpoints.values().map(|endpoint| endpoint.demand).sum() } else { 0.0 };
        let down_ms = (down / (down + serving).max(all) * 1e3).round() as u64;
        self.count(ObservedState::Down, down_ms);
        self.count(if is_up || !is_only_probed { ObservedState::Up } else { ObservedState::Unknown }, 1_000 - down_ms);
    }

    fn count(&mut self, state: ObservedState, millis: u64) {
        self.total.add(state, millis);
        self.minute.add(state, millis);
    }

    /// Adds the minutes of its endpoints to `counts`, where anything is known of them, and returns its own.
    pub(crate) fn close_minute(&mut self, slug: &str, counts: &mut Vec<UptimeCount>, shared: &mut Option<Incident>) -> UptimeCount {
        counts.extend(self.endpoints.iter_mut().filter_map(|(id, endpoint)| endpoint.close_minute(*id)));
        let (up_seconds, down_seconds) = std::mem::take(&mut self.minute).up_and_down();
        let (saved, lost) = (std::mem::take(&mut self.saved), std::mem::take(&mut self.lost));
        let shared = shared.as_mut().filter(|shared| shared.providers.iter().any(|one| one == slug));
        if let Some(incident) = self.details.incident.as_mut().or(shared) {
            incident.saved += saved;
            incident.lost += lost;
        }
        let mut first_token = Histogram::default();
        self.endpoints.values_mut().for_each(|endpoint| first_token.merge(&std::mem::take(&mut endpoint.first_token)));
        let first_token = if first_token.is_empty() { Vec::new() } else { first_token.encode() };
        let details = ProviderDetails { slug: slug.to_owned(), first_token: first_token.into(), ..std::mem::take(&mut self.details) };
        let watched_seconds = std::mem::take(&mut self.watched);
        UptimeCount {
            endpoint: provider_id(slug).0,
            up_seconds,
            down_seconds,
            watched_seconds,
            provider: Some(details),
            ..UptimeCount::default()
        }
    }
}

/// Seconds.
const IN_USE_FOR: u64 = 120;
