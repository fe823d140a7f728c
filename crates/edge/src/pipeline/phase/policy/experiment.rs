//! Enrolls a request in the experiment of its model and workspace. A split changes the model; shadow traffic changes nothing here.

use std::sync::Arc;

use tidegate_quality::Variant;
use tidegate_routing::{ModelIndex, Preferences};
use tidegate_wire::{Call, Task};

use super::main_model;
use crate::active_config::state::{ActiveExperiment, RoutingState};
use crate::pipeline::enrollment::{self, Enrollment};
use crate::pipeline::generation::Part;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::phase::ModelRequest;
use crate::pipeline::phase::route::can_serve;
use crate::pipeline::sampling::is_readable;
use crate::pipeline::shadow_traffic;
use crate::traffic::conversations::Identity;

pub(super) fn enroll(request: &mut ModelRequest<'_>) {
    let state = Arc::clone(&request.state);
    let worker = request.worker;
    let class = class_of(request);
    let quality = &worker.shared.health.quality;
    let applies = |one: &ActiveExperiment| {
        class.as_ref().map_or(one.model == Some(request.models[0]), |class| *class == one.config.model)
            && one.config.includes(request.account.workspace.as_deref())
            && quality.steering().runs(one.id, &one.config, request.arrived.created_ms / 1_000)
    };
    let Some(at) = state.experiments.iter().position(applies).filter(|_| request.call.api().task() == Task::Converse) else { return };
    let experiment = &state.experiments[at];
    if !request.is_of_class {
        request.identify_conversation(None);
    }
    let is_earlier = quality.steering().directives.earlier.contains(&experiment.id);
    let assignment = experiment.config.assign(if is_earlier { earlier_conversation(request) } else { request.conversation_id });
    let workspace = request.account.workspace.clone();
    let name = &experiment.config.name;
    let is_chosen = assignment.variant == Variant::Candidate;
    // Both variants are held to the same conditions, or the baseline would get the harder requests.
    if let Err(reason) = can_take_part(request, experiment, class.as_deref()) {
        enrollment::tally(&worker.shared, experiment, workspace.as_deref(), |tally| tally.skipped += u64::from(is_chosen));
        return request.note(format!("experiment {name}: skipped, because {reason}"));
    }
    let enrollment = Enrollment { at, assignment, model: request.models[0], workspace };
    if experiment.is_shadow() {
        let enrollment = Enrollment { assignment: assignment.on(Variant::Baseline), ..enrollment };
        request.part =
            Some(Box::new(if is_chosen { Part::Original(enrollment, shadow_traffic::start) } else { Part::Eligible(enrollment) }));
        return;
    }
    if is_chosen {
        request.policy.names.pass_on(request.models[0], experiment.candidate);
        request.models.retain(|model| *model != experiment.candidate);
        request.models.insert(0, experiment.candidate);
        if let Some(provider) = &experiment.config.provider {
            request.policy.narrow(Preferences { order: vec![provider.clone()], ..Preferences::default() });
        }
        request.policy.default_to(experiment.candidate, &mut request.call, &state);
    }
    let enrollment = Enrollment { model: request.models[0], ..enrollment };
    if let Some(id) = enrollment.stamp(&request.arrived.id, &state, &request.principal) {
        request.rename(id.into());
    }
    let variant = if is_chosen { "candidate" } else { "baseline" };
    request.note(format!("experiment {name}: {variant}, {}", state.model(enrollment.model).slug));
    request.filter().header("x-tidegate-experiment", &format!("{name}={variant}"));
    request.part = Some(Box::new(Part::Split(enrollment)));
}

/// The ID of the conversation in an experiment that began before 0.4.0, whose conversations keep their variant.
fn earlier_conversation(ModelRequest { call, hints, principal, .. }: &ModelRequest<'_>) -> u64 {
    let session = call.session_id().or(hints.session.as_deref());
    session.map_or_else(|| Identity::Content(call.earlier_conversation_hash()), Identity::Session).id(principal.salt)
}

/// `auto/NAME`, if the request names a class.
fn class_of(request: &ModelRequest<'_>) -> Option<String> {
    let slug = ModelName::parse(main_model(&request.call, &request.state).ok().flatten().filter(|_| request.is_of_class)?).slug;
    let default = request.account.rules.as_ref().and_then(|rules| rules.default_class.as_deref());
    Some(format!("auto/{}", slug.strip_prefix("auto/").or(default)?))
}

fn can_take_part(request: &mut ModelRequest<'_>, experiment: &ActiveExperiment, class: Option<&str>) -> Result<(), &'static str> {
    let ModelRequest { state, policy, call, .. } = &*request;
    let candidate = experiment.candidate;
    let is_allowed_by =
        |class: &str| is_member(state, candidate, class) && policy.restrictions.allows_in_class(&state.snapshot, candidate, class);
    if !policy.may_get(state, candidate) && !class.is_some_and(is_allowed_by) {
        return Err("the API key may not use the candidate");
    }
    let order = &policy.preferences().order;
    if experiment.config.provider.is_some() && *order != policy.restrictions.preferences.order {
        return Err("the request has its own order of providers");
    }
    // The order that leads to the candidate would shut out the original model.
    if experiment.config.provider.is_some() && !experiment.is_shadow() && !policy.preferences().fallbacks_allowed() {
        return Err("the request allows no fallback to another provider");
    }
    let baseline = request.models[0];
    let tried = experiment.tried_endpoints(baseline, state);
    if !tried.is_empty() && order.first() == experiment.config.provider.as_ref() {
        return Err("it goes to the candidate anyway");
    }
    if call.setting("previous_response_id").or(call.setting("conversation")).is_some() {
        return Err("the provider keeps the conversation");
    }
    if experiment.is_shadow() && (has_side_effects(call) || !is_readable(call)) {
        return Err("it has server-side tools, stores its response, or is too complex to compare");
    }
    let only = Preferences { only: experiment.config.provider.iter().map(|slug| vec![slug.clone()]).collect(), ..Preferences::default() };
    if !state.model(candidate).serves(Task::Converse) || !can_serve(request, candidate, only, Vec::new()) {
        return Err("no endpoint of the candidate can serve it within its policy");
    }
    if !tried.is_empty() && !can_serve(request, baseline, Preferences::default(), tried) {
        return Err("no other provider can serve it within its policy");
    }
    Ok(())
}

fn is_member(state: &RoutingState, model: ModelIndex, class: &str) -> bool {
    let members = state.config.policies.classes.iter().filter(|(name, _)| class.strip_prefix("auto/") == Some(name));
    members.flat_map(|(_, slugs)| slugs).any(|slug| state.snapshot.model(slug) == Some(model))
}

/// Whether a copy would do more at the provider than produce a response.
fn has_side_effects(call: &Call) -> bool {
    call.paid_options().is_some_and(|asked| !asked.tools.is_empty())
        || call.for_routers().is_some()
        || ["mcp_servers", "container", "plugins", "web_search_options"].iter().any(|name| call.setting(name).is_some())
        || ["store", "background"].iter().any(|name| call.setting(name).is_some_and(|value| value != "false"))
}
