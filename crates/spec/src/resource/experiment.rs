//! Experiments: splits and shadow traffic.

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_quality::{Experiment, ShadowTraffic, StopLimits};

use super::limit::Dollars;
use super::{EndpointConfig, ModelConfig, WorkspaceConfig};
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Date, Named};

/// Compares a candidate model with the one that clients ask for. It is a split, unless `shadow` is set.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExperimentConfig {
    /// The model that clients ask for, or a class as `auto/NAME`.
    pub model: String,
    /// The model to try. With `provider`, it may be the same model.
    pub candidate: String,
    /// The provider that serves the candidate. Default: any.
    #[serde(default)]
    pub provider: Option<String>,
    /// The workspaces whose requests take part. `*` is all requests, also those without a workspace.
    pub workspaces: Vec<String>,
    /// Share of the conversations that go to the candidate, 0 to 1. Raising it moves no conversation back.
    pub share: f64,
    /// A split stops by itself when the candidate is clearly beyond one of these. Changing them starts it again.
    #[serde(default)]
    pub limits: SplitLimits,
    /// Send the candidate a copy, and keep serving clients with `model`.
    #[serde(default)]
    pub shadow: Option<ShadowConfig>,
}

/// By how much the candidate of a split may be worse.
#[derive(Debug, Clone, Copy, PartialEq, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SplitLimits {
    /// Added share of requests that fail or need a fallback, 0 to 1.
    #[default(0.02)]
    pub errors: f64,
    /// Added share of invalid responses, 0 to 1.
    #[default(0.02)]
    pub invalid: f64,
    /// Multiple of the response time.
    #[default(2.0)]
    pub latency: f64,
    /// Multiple of the cost per conversation.
    #[default(1.5)]
    pub cost: f64,
}

/// The bounds of shadow traffic.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowConfig {
    /// US dollars for the candidate and the judge together. Clients are not charged.
    #[serde(with = "As::<Dollars>")]
    pub budget: u64,
    /// When it ends: `2027-01-31` for the start of that UTC day, or an RFC 3339 time.
    #[serde(with = "As::<Date>")]
    pub until: u64,
    /// A model that compares the two responses blind, in both orders. It receives the conversation.
    #[serde(default)]
    pub judge: Option<String>,
}

impl ExperimentConfig {
    /// Aliases stay as they are written, so that a control node needs no catalog to get the same.
    pub(crate) fn named(&self, name: &str) -> Experiment {
        let Self { model, candidate, provider, workspaces, share, limits, shadow } = self.clone();
        let SplitLimits { errors, invalid, latency, cost } = limits;
        let shadow = shadow.map(|ShadowConfig { budget, until, judge }| ShadowTraffic { budget, until, judge });
        Experiment {
            name: name.to_owned(),
            model,
            candidate,
            provider,
            workspaces,
            share,
            limits: StopLimits { errors, invalid, latency, cost },
            shadow,
        }
    }
}

impl Validator<'_> {
    pub(crate) fn experiments(
        &mut self,
        experiments: &Named<ExperimentConfig>,
        workspaces: &Named<WorkspaceConfig>,
        models: &[ModelConfig],
        endpoints: &[EndpointConfig],
        names: &Names,
        section: Place<'_>,
    ) -> Vec<Experiment> {
        let workspaces: Vec<String> = workspaces.0.iter().map(|(name, _)| name.clone()).chain(["*".to_owned()]).collect();
        let mut all: Vec<Experiment> = Vec::new();
        for (name, raw) in &experiments.0 {
            let place = section.get(name);
            self.slug_of(name, "an experiment", section);
            self.known_model_or_class(&raw.model, names, place.get("model"));
            let judge = raw.shadow.as_ref().and_then(|shadow| shadow.judge.as_ref()).map(|judge| (judge, place.get("shadow").get("judge")));
            for (model, place) in judge.into_iter().chain([(&raw.candidate, place.get("candidate"))]) {
                self.known_model(model, names, place);
                let outputs = models.iter().find(|known| known.slug == names.slug(model)).map_or(&[][..], |known| &known.output_modalities);
                if !outputs.is_empty() && !outputs.iter().any(|output| output == "text") {
                    self.error(place, format!("`{model}` writes no text"), "experiments compare chat models");
                }
            }
            self.candidate(raw, endpoints, names, place);
            if raw.workspaces.is_empty() {
                self.error(place.get("workspaces"), "no request would take part", "list workspaces, or write `[\"*\"]` for all requests");
            }
            for (index, workspace) in raw.workspaces.iter().enumerate() {
                self.reference(workspace, &workspaces, "workspace", "workspaces", place.get("workspaces").item(index));
            }
            self.bounds(raw, place);
            let one = raw.named(name);
            let shares_workspace = |other: &Experiment| raw.workspaces.iter().any(|name| name == "*" || other.includes(Some(name)));
            if let Some(other) = all.iter().find(|other| names.slug(&other.model) == names.slug(&raw.model) && shares_workspace(other)) {
                let message = format!("the experiment `{}` has the same model and workspace", other.name);
                self.error(
                    place.get("workspaces"),
                    message,
                    "a request can be in one experiment: remove one, or give them different workspaces",
                );
            }
            if all.len() == MAX_EXPERIMENTS {
                self.error_of_key(section, name, format!("more than {MAX_EXPERIMENTS} experiments"), "remove those that have ended");
                break;
            }
            all.push(one);
        }
        all
    }

    fn candidate(&mut self, raw: &ExperimentConfig, endpoints: &[EndpointConfig], names: &Names, place: Place<'_>) {
        let candidate = names.slug(&raw.candidate);
        let Some(provider) = &raw.provider else {
            if candidate == names.slug(&raw.model) {
                self.error(place.get("candidate"), "the candidate is the model itself", "name another model, or a `provider` to try");
            }
            return;
        };
        self.known_provider(provider, names, place.get("provider"));
        let is_served = endpoints.iter().any(|endpoint| endpoint.provider == *provider && endpoint.model == candidate);
        if !is_served && !self.is_part && names.providers.contains(provider) && !names.servers.contains(provider) {
            self.error(place.get("provider"), format!("`{provider}` has no endpoint for `{candidate}`"), "name a provider that serves it");
        }
    }

    fn bounds(&mut self, raw: &ExperimentConfig, place: Place<'_>) {
        let limits = place.get("limits");
        for (share, place) in
            [(raw.share, place.get("share")), (raw.limits.errors, limits.get("errors")), (raw.limits.invalid, limits.get("invalid"))]
        {
            if !(0.0..=1.0).contains(&share) {
                self.error(place, format!("{share} is not a share"), "use 0 to 1: `0.1` is 10%");
            }
        }
        for (multiple, place) in [(raw.limits.latency, limits.get("latency")), (raw.limits.cost, limits.get("cost"))] {
            if !(multiple.is_finite() && multiple > 0.0) {
                self.error(place, format!("{multiple} is not a multiple"), "use more than 0: `1.5` allows half as much again");
            }
        }
        let Some(shadow) = &raw.shadow else { return };
        if shadow.budget == 0 {
            self.error(place.get("shadow").get("budget"), "nothing could be copied", "use more than 0");
        }
        if raw.limits != SplitLimits::default() {
            self.error(limits, "`limits` stop only a split", "remove them: shadow traffic ends with its `budget` or at `until`");
        }
    }
}

/// Each has about 50 KB in the replicated state for each of its workspaces and shares, and up to 3 MB in all.
const MAX_EXPERIMENTS: usize = 32;
