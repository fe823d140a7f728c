//! The key's rules for service tiers and for tools that the provider runs.

use tidegate_routing::{ModelIndex, Tier};
use tidegate_wire::{ErrorType, PaidOptions, RequestError, ServerTool, ToolCost};

use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::model_name::not_allowed;

/// Rejects the options and tools that the key may not use.
pub(super) fn check(asked: &PaidOptions, policy: &EffectivePolicy, state: &RoutingState) -> Result<(), EdgeError> {
    if policy.restrictions.deny_premium_tiers {
        if let Some(tier) = asked.service_tier.as_ref().filter(|tier| *tier != "flex") {
            return Err(denied("service_tier", format!("This API key may not use the service tier `{tier}`. Leave `service_tier` out.")));
        }
        if let Some(speed) = &asked.speed {
            return Err(denied("speed", format!("This API key may not use the speed `{speed}`. Leave `speed` out.")));
        }
    }
    if asked.tools.len() > MAX_SERVER_TOOLS {
        return Err(RequestError::invalid("tools", format!("the request has more than {MAX_SERVER_TOOLS} server tools. Send fewer")).into());
    }
    asked.tools.iter().try_for_each(|tool| check_tool(tool, policy, state))
}

fn check_tool(tool: &ServerTool, policy: &EffectivePolicy, state: &RoutingState) -> Result<(), EdgeError> {
    let name = &tool.name;
    let denies_paid = policy.restrictions.deny_paid_tools;
    let restricts_models = policy.restrictions.limits_models();
    match tool.cost {
        ToolCost::Unknown if denies_paid || restricts_models => {
            let reason = "this gateway does not know it, so it cannot check the tool against the key's policy";
            return Err(denied("tools", format!("This API key may not use the tool `{name}`: {reason}. Leave it out.")));
        }
        ToolCost::Unknown if state.config.defaults.refuse_unknown => {
            let message = format!("the tool `{name}` is unknown, and this gateway rejects unknown fields and tools");
            return Err(RequestError::invalid("tools", message).into());
        }
        ToolCost::PerUse(_) | ToolCost::ImageModel | ToolCost::Model if denies_paid => {
            return Err(denied("tools", format!("This API key may not use tools that the provider bills. Leave `{name}` out.")));
        }
        ToolCost::Free | ToolCost::PerUse(_) | ToolCost::ImageModel | ToolCost::Model | ToolCost::Unknown => {}
    }
    let Some(model) = tool.model.as_deref().filter(|_| restricts_models) else { return Ok(()) };
    // A tool names its model as the provider does.
    let by_upstream_name = state.targets().iter().filter(|target| *target.upstream_model == *model);
    let mut candidates = state.named(model).into_iter().chain(by_upstream_name.filter_map(|target| state.snapshot.model(&target.model)));
    if candidates.any(|index| policy.allows(state, index)) { Ok(()) } else { Err(not_allowed(state, &policy.restrictions, model)) }
}

/// The tags of the priority endpoints of `models`, which `:nitro` or `provider.order` would select.
pub(super) fn premium_endpoints(models: &[ModelIndex], state: &RoutingState) -> Vec<String> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).map(|endpoint| state.endpoint(*endpoint));
    endpoints.filter(|endpoint| endpoint.tier == Tier::Priority).map(|endpoint| endpoint.tag.to_string()).collect()
}

fn denied(param: &str, message: String) -> EdgeError {
    RequestError { param: Some(param.to_owned()), ..RequestError::of(ErrorType::PermissionDenied, message) }.into()
}

/// Each one is looked up among the endpoints. Real requests have a few.
const MAX_SERVER_TOOLS: usize = tidegate_wire::ServerTool::MAX;
