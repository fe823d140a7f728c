//! Explains a routing decision from its record. Names come from the snapshot. A replay repeats the choices from the record alone, which
//! proves that nothing else influenced them.

mod named;
mod render;
mod summary;

use smallvec::SmallVec;

pub use self::summary::{Candidate, Summary};
use crate::plan::decide::{Scene, decide};
use crate::record::{Choice, Considered, Decision};
use crate::{BlockReason, EndpointIndex, Gate, ProviderIndex, Settings, Snapshot};

impl Decision {
    /// Makes every choice again from what was recorded, and returns the endpoint of each choice, in order. They are the recorded ones unless the
    /// record, the settings or the code differ. The record also holds the state of health and the provider of each candidate, so that only the
    /// settings are taken from the snapshot.
    pub fn replay(&self, settings: &Settings) -> SmallVec<Option<EndpointIndex>, 4> {
        let mut used = SmallVec::<ProviderIndex, 4>::new();
        let mut choices = SmallVec::new();
        for choice in &self.attempts {
            let mut considered: Vec<Considered> = choice.considered(self).into();
            let ruling = decide(&self.scene(choice, settings, &used), &mut considered);
            let chosen = ruling.pick.map(|(at, _)| considered[at].endpoint);
            let left = choice.end.is_some_and(|end| end.retry_elsewhere());
            if left
                && let Some(recorded) = choice.chosen
                && let Some(one) = considered.iter().find(|one| one.endpoint == recorded.endpoint)
            {
                used.push(one.provider);
            }
            choices.push(chosen);
        }
        choices
    }

    fn scene<'a>(&self, choice: &Choice, settings: &'a Settings, used_providers: &'a [ProviderIndex]) -> Scene<'a> {
        Scene {
            settings,
            strategy: self.strategy,
            seed: self.seed,
            number: choice.number,
            sticky: self.sticky,
            same_endpoint: choice.same_endpoint,
            may_probe: choice.may_probe,
            expected_output: self.expected_output,
            has_cache_to_lose: self.has_cache_to_lose,
            used_providers,
        }
    }

    /// The endpoint that was [passed over](Self::passed_over), and that the first choice would have taken had all been healthy.
    #[cold]
    pub fn diverted_from(&self, settings: &Settings) -> Option<EndpointIndex> {
        let first = self.attempts.first().filter(|_| self.passed_over().next().is_some())?;
        let is_out = |endpoint| self.passed_over().any(|(out, _)| out == endpoint);
        let healthy = |one: &Considered| match is_out(one.endpoint) {
            true => Considered { gate: Gate::Open, failing: 0, degraded: false, ramp: 1.0, remaining: 1.0, ..*one },
            false => Considered { ramp: 1.0, ..*one },
        };
        let mut considered: Vec<Considered> = first.considered(self).iter().map(healthy).collect();
        let (at, _) = decide(&self.scene(first, settings, &[]), &mut considered).pick?;
        Some(considered[at].endpoint).filter(|endpoint| is_out(*endpoint))
    }

    /// Whether the replay gives the recorded choices.
    pub fn is_reproducible(&self, snapshot: &Snapshot) -> bool {
        let recorded = self.attempts.iter().map(|choice| choice.chosen.map(|chosen| chosen.endpoint));
        recorded.eq(self.replay(snapshot.settings()))
    }

    /// The record as JSON with names instead of indices, for other programs.
    pub fn named(&self, snapshot: &Snapshot) -> serde_json::Value {
        named::named(self, snapshot)
    }

    /// A sentence and a table, for people who do not know the router.
    pub fn summary(&self, snapshot: &Snapshot) -> Summary {
        summary::summary(self, snapshot)
    }

    /// The endpoints that the first choice could have taken, had they not been ejected or blocked. Each with whether a rate limit was the cause.
    #[inline]
    pub fn passed_over(&self) -> impl Iterator<Item = (EndpointIndex, bool)> {
        let first = self.attempts.first();
        let considered = first.map_or(&[][..], |choice| choice.considered(self));
        let is_outranked = move |one: &Considered| {
            let chosen = first.and_then(|choice| choice.chosen);
            considered.iter().any(|other| chosen.is_some_and(|chosen| chosen.endpoint == other.endpoint) && other.rank < one.rank)
        };
        let out =
            considered.iter().filter(move |one| (one.gate.is_ejected() || matches!(one.gate, Gate::Blocked { .. })) && !is_outranked(one));
        out.map(|one| (one.endpoint, matches!(one.gate, Gate::Blocked { reason: BlockReason::RateLimited, .. })))
    }

    /// What the request was expected to cost at an endpoint that was considered, in pico-dollars.
    pub fn price_at(&self, endpoint: EndpointIndex) -> Option<f64> {
        self.considered.iter().find(|one| one.endpoint == endpoint).map(|one| one.price)
    }

    /// Text for people: what was excluded and why, what each choice weighed, and how it went.
    pub fn render(&self, snapshot: &Snapshot) -> String {
        render::render(self, snapshot)
    }
}
