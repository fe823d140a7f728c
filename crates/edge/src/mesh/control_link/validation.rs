//! Validates and compiles an untrusted set of resources.
//!
//! It checks sizes, compiles the set, and routes 100 synthetic requests with it. Any failure, including a panic, rejects the set with a
//! reason, and the edge keeps its current configuration.
//!
//! The control plane runs the same checks before it stores a change, through [`check_revision`]. A new check belongs in `admit`, which both
//! call.

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidegate_ledger::{PriceTable, Rate};
use tidegate_proto::v1::{Nack, Resource, ResourceId};
use tidegate_proto::{Kind, Problem, ResourceMap};
use tidegate_routing::{Health, Intent, ModelIndex, Next, Plan, Snapshot, Timestamp};
use tidegate_spec::replicated::{self, CompileOptions, Proposal};

use super::Compile;
use crate::active_config::state::{RoutingState, routing_snapshot};
use crate::config::{Defaults, MeshConfig};
use crate::metrics::Metrics;
use crate::pipeline::model_name::ModelName;

/// Why a set is not used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rejection {
    /// Which stage rejected.
    pub(super) stage: Stage,
    /// The resource at fault, where it is a single one.
    pub(super) resource: Option<ResourceId>,
    pub(super) reason: String,
    /// Further problems.
    pub(super) more: usize,
}

/// The stages at which a set can be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    BootGuard,
    Limits,
    Compile,
    DryRun,
    Panic,
    Key,
}

impl Stage {
    pub(super) const ALL: [Stage; 6] = [Stage::BootGuard, Stage::Limits, Stage::Compile, Stage::DryRun, Stage::Panic, Stage::Key];

    /// On the wire and in metrics.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Stage::BootGuard => "boot_guard",
            Stage::Limits => "limits",
            Stage::Compile => "compile",
            Stage::DryRun => "dry_run",
            Stage::Panic => "panic",
            Stage::Key => "key",
        }
    }
}

impl Rejection {
    pub(super) fn new(stage: Stage, reason: impl Into<String>) -> Self {
        Self { stage, resource: None, reason: reason.into(), more: 0 }
    }

    pub(super) fn to_nack(&self, index: u64) -> Nack {
        Nack {
            since_ms: 0,
            index,
            resource: self.resource.clone(),
            reason: self.reason.clone(),
            stage: self.stage.as_str().to_owned(),
            more: u32::try_from(self.more).unwrap_or(u32::MAX),
        }
    }
}

/// What is to be tried.
pub(super) struct Candidate<'a> {
    pub(super) cluster_id: &'a str,
    pub(super) index: u64,
    pub(super) mesh: &'a ResourceMap,
}

/// Compiles and tries a set. `previous` is what is in use and lends its health and connections.
pub(super) fn try_out(
    candidate: &Candidate<'_>,
    previous: &RoutingState,
    compile: &Compile,
    metrics: &Metrics,
) -> Result<RoutingState, Rejection> {
    let Candidate { cluster_id, index, mesh } = *candidate;
    let tried = catch_unwind(AssertUnwindSafe(|| {
        let serving = || previous.targets().iter().map(|target| (target.name.to_string(), is_free(&target.prices))).collect();
        let mut config = admit(mesh.iter(), || compile(cluster_id, mesh), serving)?;
        config.revision = index;
        let state = RoutingState::build(config, Some(previous), metrics).map_err(|problems| Rejection {
            more: problems.len().saturating_sub(1),
            ..Rejection::new(Stage::Compile, problems.first().map(ToString::to_string).unwrap_or_default())
        })?;
        dry_run(&state.snapshot, state.models().len(), &state.config.defaults)?;
        Ok(state)
    }));
    tried.unwrap_or_else(|panic| Err(Rejection::new(Stage::Panic, format!("compiling it panicked: {}", said(panic.as_ref())))))
}

/// Compiles the resources of a revision. API keys are not part of the result.
///
/// # Errors
/// Everything that is wrong with them.
pub fn compile_resources<'r>(
    resources: impl Iterator<Item = &'r Resource>,
    options: CompileOptions<'_>,
) -> Result<MeshConfig, Vec<Problem>> {
    replicated::compile_resources(resources, options, crate::active_config::state::check)
}

/// Checks a proposed revision as edges would, for a control node.
///
/// # Errors
/// Why an edge would reject the revision.
pub fn check_resources(proposal: &Proposal) -> Result<(), Vec<Problem>> {
    replicated::check_resources(proposal, crate::active_config::state::check, check_revision)
}

/// Runs an edge's checks of a revision without an edge. `serving` gives the configuration that edges have now, if there are any.
fn check_revision(resources: &[Resource], config: MeshConfig, serving: &dyn Fn() -> Option<MeshConfig>) -> Result<(), Problem> {
    let serving = || serving().into_iter().flat_map(|config| config.endpoints).map(|one| (one.name, is_free(&one.prices))).collect();
    let checked = admit(resources.iter(), || Ok(config), serving).and_then(|config| {
        let snapshot = routing_snapshot(&config).ok_or_else(|| Rejection::new(Stage::Compile, "its endpoints cannot be routed to"))?;
        dry_run(&snapshot, config.models.len(), &config.defaults)
    });
    checked.map_err(|Rejection { resource, reason, .. }| Problem {
        resource,
        path: String::new(),
        message: format!("edges would reject this configuration: {reason}"),
        help: Vec::new(),
    })
}

/// The checks that need no running edge. `serving` lists the endpoints in use, and whether each is free.
fn admit<'a>(
    resources: impl Iterator<Item = &'a Resource>,
    compile: impl FnOnce() -> Result<MeshConfig, Vec<Problem>>,
    serving: impl FnOnce() -> Vec<(String, bool)>,
) -> Result<MeshConfig, Rejection> {
    within_limits(resources)?;
    let config = compile().map_err(|problems| {
        let more = problems.len().saturating_sub(1);
        match problems.into_iter().next() {
            Some(mut first) => {
                let resource = first.resource.take();
                Rejection { stage: Stage::Compile, resource, reason: first.to_string(), more }
            }
            None => Rejection::new(Stage::Compile, "it does not compile, and the compiler does not say why"),
        }
    })?;
    usable(&config)?;
    still_a_mesh(serving, &config)?;
    Ok(config)
}

/// What a panic said. It speaks of the configuration, not of clients or secrets, and is cut short.
fn said(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("no message").chars().take(PANIC_SHOWN).collect()
}

fn within_limits<'a>(resources: impl Iterator<Item = &'a Resource>) -> Result<(), Rejection> {
    let mut total = 0;
    let mut counts = [0; MOST.len()];
    for resource in resources {
        if let Some(position) = MOST.iter().position(|(kind, _)| resource.id.as_ref().is_some_and(|id| id.kind == kind.as_str())) {
            counts[position] += 1;
        }
        total += resource.body.len();
        if resource.body.len() > LARGEST_BODY {
            return Err(Rejection {
                resource: resource.id.clone(),
                ..Rejection::new(Stage::Limits, format!("its body has {} bytes; at most {LARGEST_BODY} are taken", resource.body.len()))
            });
        }
    }
    if total > LARGEST_SET {
        return Err(Rejection::new(Stage::Limits, format!("all resources together have {total} bytes; at most {LARGEST_SET} are taken")));
    }
    for ((kind, most), count) in MOST.into_iter().zip(counts) {
        if count > most {
            return Err(Rejection::new(Stage::Limits, format!("{count} resources of kind `{kind}`; at most {most} are taken")));
        }
    }
    Ok(())
}

/// Rejects what compiles, but would fail every request that uses it.
fn usable(config: &MeshConfig) -> Result<(), Rejection> {
    let reject = |kind: Kind, name: &str, reason: String| {
        let resource = Some(ResourceId { kind: kind.as_str().to_owned(), name: name.to_owned() });
        Err(Rejection { resource, ..Rejection::new(Stage::Compile, reason) })
    };
    for preset in &config.presets {
        if let Err(error) = tidegate_json::from_str::<serde_json::Map<String, serde_json::Value>>(&preset.fields) {
            return reject(Kind::Preset, &preset.slug, format!("its fields are not a JSON object: {error}"));
        }
    }
    let defaults = &config.defaults;
    if let Some(model) = defaults.model.as_deref().map(|model| ModelName::parse(model).slug)
        && !config.providers.iter().any(|provider| provider.may_discover(model))
        && !config.policies.names.iter().any(|name| name.name == model)
        && !config.models.iter().any(|known| known.slug == model || known.aliases.iter().any(|alias| alias == model))
    {
        return reject(Kind::Defaults, "mesh", format!("the default model `{model}` does not exist"));
    }
    if defaults.max_attempts == 0 || defaults.deadline().is_zero() {
        return reject(Kind::Defaults, "mesh", "requests get no attempt, or no time".to_owned());
    }
    Ok(())
}

/// Rejects what looks like a mistake: blank fields and emptied lists compile well, but no operator removes all endpoints, or makes most of them
/// free, in one step while edges serve. Organisations and workspaces are not checked: the control plane keeps those that keys belong to, and only
/// it knows which of them somebody wants to remove.
fn still_a_mesh(serving: impl FnOnce() -> Vec<(String, bool)>, after: &MeshConfig) -> Result<(), Rejection> {
    let is_empty = after.endpoints.is_empty() && after.providers.iter().all(|provider| provider.server.is_none());
    let free: HashSet<&str> = after.endpoints.iter().filter(|one| is_free(&one.prices)).map(|one| one.name.as_str()).collect();
    if !is_empty && free.len() < FREE_AT_ONCE {
        return Ok(());
    }
    let before = serving();
    if is_empty && !before.is_empty() {
        let reason = "it leaves no endpoint at all, while edges serve with some: add another provider first, or drain this one";
        return Err(Rejection::new(Stage::Limits, reason));
    }
    let priced = || before.iter().filter(|(_, is_free)| !is_free);
    let now_free = priced().filter(|(name, _)| free.contains(name.as_str())).count();
    let priced = priced().count();
    if now_free >= FREE_AT_ONCE && now_free * 2 > priced {
        let reason = format!("{now_free} of {priced} endpoints that had a price would cost nothing");
        return Err(Rejection::new(Stage::Limits, reason));
    }
    Ok(())
}

fn is_free(prices: &PriceTable) -> bool {
    prices.prompt == Rate::ZERO && prices.completion == Rate::ZERO
}

/// Routes made-up requests, one model after the other, with health as it is at a start.
fn dry_run(snapshot: &Snapshot, models: usize, defaults: &Defaults) -> Result<(), Rejection> {
    let models = u32::try_from(models).unwrap_or(u32::MAX);
    if models == 0 {
        return Ok(());
    }
    let health = Health::new(snapshot, None);
    let mut routed = 0_u32;
    let mut routable = 0_u32;
    let mut rejected = None;
    for number in 0..SYNTHETIC {
        let model = ModelIndex::new(number % models);
        if snapshot.endpoints_of(model).iter().all(|endpoint| snapshot.endpoint(*endpoint).drained) {
            continue;
        }
        routable += 1;
        let mut intent = Intent::new(model, Timestamp(0) + A_MINUTE, u64::from(number));
        intent.mode = defaults.mode;
        match Plan::new(snapshot, intent) {
            Ok(mut plan) => match plan.next(snapshot, &health, Timestamp(0)) {
                Next::Attempt(_) => routed += 1,
                Next::Exhausted(why) => rejected = rejected.or_else(|| Some(format!("{:?}", why.reason))),
            },
            Err(why) => rejected = rejected.or_else(|| Some(format!("{:?}", why.code))),
        }
    }
    if routable > 0 && routed == 0 {
        let reason = rejected.unwrap_or_default();
        return Err(Rejection::new(Stage::DryRun, format!("none of {routable} made-up requests found an endpoint: {reason}")));
    }
    Ok(())
}

/// Requests that are made up.
const SYNTHETIC: u32 = 100;
const A_MINUTE: Duration = Duration::from_secs(60);
/// Bytes of one resource's body.
const LARGEST_BODY: usize = 1 << 20;
/// Bytes of all bodies but those of keys.
const LARGEST_SET: usize = 64 << 20;
/// Twice what the largest supported mesh has, so that a file that doubled is still noticed.
const MOST: [(Kind, usize); 6] = [
    (Kind::Provider, 2_000),
    (Kind::Credential, 20_000),
    (Kind::Model, 20_000),
    (Kind::Endpoint, 40_000),
    (Kind::Preset, 20_000),
    (Kind::Override, 20_000),
];
/// Fewer endpoints than these may become free together.
const FREE_AT_ONCE: usize = 2;
/// Characters of a panic's message.
const PANIC_SHOWN: usize = 200;
