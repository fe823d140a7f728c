//! The rules for names whose price is a guess: a new model, and a moving name that could be any model of its author.

use tidegate_pattern::matches_pattern;
use tidegate_routing::{DataCollection, ModelIndex};
use tidegate_wire::RequestError;

use crate::active_config::state::NameKind;
use crate::error::EdgeError;
use crate::pipeline::model_name::not_allowed;
use crate::pipeline::phase::ModelRequest;

/// Rejects such a moving name unless the key may use all of the author's models, and nothing depends on the price.
#[cold]
pub(super) fn check(request: &ModelRequest<'_>) -> Result<(), EdgeError> {
    let ModelRequest { policy, state, account, .. } = request;
    for unpriced in policy.vendor_names.iter().filter(|name| name.kind == NameKind::Unpriced) {
        let author = unpriced.model.split_inclusive('/').next().unwrap_or_default();
        let covers_author = |entry: &String| entry.strip_suffix('*').is_some_and(|start| author.starts_with(start));
        let mut of_author = (0..).map(ModelIndex::new).zip(state.models()).filter(|(_, model)| model.slug.starts_with(author));
        if !policy.restrictions.model_lists().all(|list| list.iter().any(covers_author))
            || !of_author.all(|(model, _)| policy.allows(state, model))
        {
            return Err(not_allowed(state, &policy.restrictions, &unpriced.name));
        }
        let has_budget = account.credits.is_some() || account.limits.as_ref().is_some_and(|limits| limits.has_spend_limit());
        if has_budget || state.config.defaults.refuse_unpriced || policy.preferences().max_price != Default::default() {
            let message = format!(
                "`{}` has no known price, so budgets and price limits cannot be applied to it. Name a model of GET /v1/models, such as `{}`",
                unpriced.name, unpriced.model
            );
            return Err(RequestError::invalid("model", message).into());
        }
    }
    policy
        .vendor_names
        .iter()
        .filter_map(|name| Some((name.new_slug()?, &name.model)))
        .try_for_each(|(slug, like)| check_new(request, slug, like))
}

fn check_new(ModelRequest { policy, state, account, .. }: &ModelRequest<'_>, slug: String, relative: &str) -> Result<(), EdgeError> {
    if !policy.restrictions.model_lists().all(|list| list.iter().any(|entry| matches_pattern(entry, &slug))) {
        return Err(not_allowed(state, &policy.restrictions, &slug));
    }
    let preferences = policy.preferences();
    let needs_facts = [
        (account.credits.is_some(), "prepaid credits need its price"),
        (state.config.defaults.refuse_unpriced, "this gateway rejects unpriced requests"),
        (preferences.max_price.is_some(), "`max_price` needs its price"),
        (preferences.zdr || preferences.enforce_distillable_text, "its data policy is unknown"),
        (preferences.data_collection == Some(DataCollection::Deny), "its data policy is unknown"),
    ];
    let Some((_, why)) = needs_facts.into_iter().find(|(applies, _)| *applies) else { return Ok(()) };
    Err(RequestError::invalid(
        "model",
        format!("`{slug}` is not in the catalog, and {why}. Use `{relative}`, or ask the operator to add it"),
    )
    .into())
}
