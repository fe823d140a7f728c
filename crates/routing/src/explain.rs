//! Explains a routing decision from its record. Names come from the snapshot. A replay repeats the choices from the record alone, which
//! proves that nothing else influenced them.

mod named;
mod render;

use smallvec::SmallVec;

use crate::plan::decide::{Scene, decide};
use crate::record::{Considered, Decision};
use crate::{EndpointIndex, ProviderIndex, Settings, Snapshot};

impl Decision {
    /// Makes every choice again from what was recorded, and returns the endpoint of each choice, in order. They are the recorded ones unless the
    /// record, the settings or the code differ. The record also holds the state of health and the provider of each candidate, so that only the
    /// settings are taken from the snapshot.
    pub fn replay(&self, settings: &Settings) -> SmallVec<[Option<EndpointIndex>; 4]> {
        let mut used = SmallVec::<[ProviderIndex; 4]>::new();
        let mut choices = SmallVec::new();
        for choice in &self.attempts {
            let mut considered: Vec<Considered> = choice.considered(self).into();
            let scene = Scene {
                settings,
                strategy: self.strategy,
                seed: self.seed,
                number: choice.number,
                sticky: self.sticky,
                same_endpoint: choice.same_endpoint,
                may_probe: choice.may_probe,
                expected_output: self.expected_output,
                used_providers: &used,
            };
            let ruling = decide(&scene, &mut considered);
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

    /// Whether the replay gives the recorded choices.
    pub fn is_reproducible(&self, snapshot: &Snapshot) -> bool {
        let recorded = self.attempts.iter().map(|choice| choice.chosen.map(|chosen| chosen.endpoint));
        recorded.eq(self.replay(snapshot.settings()))
    }

    /// The record as JSON with names instead of indices, for other programs.
    pub fn named(&self, snapshot: &Snapshot) -> serde_json::Value {
        named::named(self, snapshot)
    }

    /// Text for people: what was excluded and why, what each choice weighed, and how it went.
    pub fn render(&self, snapshot: &Snapshot) -> String {
        render::render(self, snapshot)
    }
}
