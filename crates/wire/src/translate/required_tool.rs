//! Rejects a translation that lacks the hosted tool which its `tool_choice` requires. The model would respond without it.

use std::borrow::Cow;

use tidegate_json::scan::Checked;

use crate::model::{
    call::{ChatCall, Untranslatable},
    change::Change,
    error::RequestError,
    field::Field,
    target::UpstreamRequest,
};

/// `request` was written for `call`, which is a translation that has `lost` something of the original.
pub(super) fn check(call: &ChatCall, lost: &Untranslatable, request: &mut UpstreamRequest) -> Result<(), RequestError> {
    let Some(choice) = call.raw(Field::ToolChoice).filter(|choice| !matches!(*choice, "\"auto\"" | "\"none\"")) else { return Ok(()) };
    let has_search = call.raw(Field::WebSearchOptions).is_some();
    let is_search_dropped = request.dropped.contains(&Field::WebSearchOptions.name());
    if has_search && !is_search_dropped && !call.has_tools() {
        request.changed.push(Change { field: Field::ToolChoice.name(), instead: "the search is offered, and not enforced" });
    }
    if !is_search_dropped && !lost.fields.contains(&Field::Tools.name()) {
        return Ok(());
    }

    let searches = has_search && !is_search_dropped;
    let is_met = match function_name(Checked::alone(choice)) {
        None => call.has_tools() || searches,
        Some(name) => {
            let mut tools = Checked::alone(call.raw(Field::Tools).unwrap_or("[]")).items();
            tools.any(|tool| function_name(tool).is_some_and(|offered| offered == name)) || (searches && name == "web_search")
        }
    };
    if is_met {
        return Ok(());
    }
    let message =
        "`tool_choice` requires a tool that this model's provider does not have. Choose a model that has it, or let the model choose";
    Err(RequestError::invalid(Field::ToolChoice.name(), message))
}

fn function_name(holder: Checked<'_>) -> Option<Cow<'_, str>> {
    holder.pick(["function"])[0].pick(["name"])[0].text()
}
