//! Model lists in the formats of Google's and Anthropic's SDKs, which use the same path as OpenAI's.

mod codex;

use serde_json::{Value, json};
use tidegate_ledger::UnixMillis;
use tidegate_routing::{ModelIndex, ParameterSet};
use tidegate_wire::{Api, Task};

use super::catalog::{Shown, by_listed_name, display_name, shown_as};
use super::{Reading, catalog, json_response};
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::pipeline::model_name::similar;

/// Every model, a page at a time where the SDK turns pages.
pub(super) fn list(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let response = match reading.api {
        Api::Gemini => googles_list(reading)?,
        Api::Messages => anthropics_list(reading)?,
        _ if reading.query.get("client_version").is_some() => codex::list(reading.state, &served(reading)?),
        Api::Chat
        | Api::Responses
        | Api::Completions
        | Api::Embeddings
        | Api::Rerank
        | Api::Mcp
        | Api::PassThrough
        | Api::Realtime
        | Api::Media(_) => {
            return catalog::models(reading);
        }
    };
    Ok(json_response(&response))
}

/// One model by its slug or an alias.
pub(super) fn one(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let show = match reading.api {
        Api::Gemini => googles,
        Api::Messages => anthropics,
        Api::Chat
        | Api::Responses
        | Api::Completions
        | Api::Embeddings
        | Api::Rerank
        | Api::Mcp
        | Api::PassThrough
        | Api::Realtime
        | Api::Media(_) => {
            return catalog::model(reading);
        }
    };
    let state = reading.state;
    let slug = reading.model_name();
    let Some(index) = state.listed(&slug) else {
        return Err(EdgeError::NoSuchModel { similar: similar(state, &slug), model: slug });
    };
    Ok(json_response(&show(reading, shown_as(state, index, &slug))))
}

/// The models that can be called; the catalog also has retired ones.
fn served<'a>(reading: &Reading<'a>) -> Result<Vec<Shown<'a>>, EdgeError> {
    Ok(by_listed_name(reading, catalog::admitted(reading)?.into_iter().filter(|(_, model)| !model.is_retired).collect()))
}

fn googles_list(reading: &Reading<'_>) -> Result<Value, EdgeError> {
    let found = served(reading)?;
    let start = match reading.query.get("pageToken") {
        None => 0,
        Some(token) => token
            .parse()
            .map_err(|_| EdgeError::BadParameter { name: "pageToken", reason: "it is not the `nextPageToken` of a response" })?,
    };
    let size = size(reading, "pageSize", GOOGLES_PAGE)?;
    let models: Vec<Value> = found.iter().skip(start).take(size).map(|model| googles(reading, *model)).collect();
    let next = start.saturating_add(size);
    let mut response = json!({ "models": models });
    if next < found.len() {
        response["nextPageToken"] = next.to_string().into();
    }
    Ok(response)
}

fn googles(reading: &Reading<'_>, shown: Shown<'_>) -> Value {
    let Shown { index, model, name } = shown;
    let state = reading.state;
    let endpoints = || state.snapshot.endpoints_of(index).iter().map(|endpoint| state.endpoint(*endpoint));
    let reasons = ParameterSet::from_name("reasoning");
    let methods: &[&str] = match model.task {
        Task::Embed => &["embedContent"],
        Task::Realtime => &["bidiGenerateContent"],
        _ => &["generateContent", "countTokens"],
    };
    json!({
        "name": format!("models/{name}"),
        "displayName": display_name(model, name),
        "description": model.config.description,
        "inputTokenLimit": max_input(state, index),
        "outputTokenLimit": endpoints().filter_map(|endpoint| endpoint.max_output).max(),
        "supportedGenerationMethods": methods,
        "thinking": endpoints().any(|endpoint| reasons.is_some_and(|reasons| endpoint.parameters.contains(reasons))),
    })
}

fn anthropics_list(reading: &Reading<'_>) -> Result<Value, EdgeError> {
    let found = served(reading)?;
    let is_claude_code = reading.fields.text("user-agent").is_some_and(|agent| agent.starts_with("claude-c"));
    let names: Vec<_> = found.iter().map(|shown| is_claude_code.then(|| anthropics_name(reading.state, shown)).flatten()).collect();
    let mut found: Vec<_> =
        found.iter().zip(&names).map(|(shown, name)| Shown { name: name.as_deref().unwrap_or(shown.name), ..*shown }).collect();
    if is_claude_code {
        // It takes the first model of a family for the newest.
        found.sort_by_cached_key(|model| std::cmp::Reverse(claude_version(model.name)));
    }
    let size = size(reading, "limit", ANTHROPICS_PAGE)?;
    let place = |name| {
        let id = reading.query.get(name);
        id.map(|id| {
            let place = found.iter().position(|shown| *shown.name == *id);
            place.ok_or(EdgeError::BadParameter { name, reason: "there is no such model" })
        })
    };
    let after = place("after_id").transpose()?;
    let before = place("before_id").transpose()?;
    let (start, end) = match (after, before) {
        (Some(after), _) => (after + 1, (after + 1).saturating_add(size).min(found.len())),
        (None, Some(before)) => (before.saturating_sub(size), before),
        (None, None) => (0, size.min(found.len())),
    };
    let page = found.get(start..end).unwrap_or_default();
    let has_more = if after.is_none() && before.is_some() { start > 0 } else { end < found.len() };
    let id = |model: Option<&Shown<'_>>| model.map(|shown| shown.name.to_owned());
    Ok(json!({
        "data": page.iter().map(|model| anthropics(reading, *model)).collect::<Vec<_>>(),
        "has_more": has_more,
        "first_id": id(page.first()),
        "last_id": id(page.last()),
    }))
}

/// Claude Code ignores models whose names it does not know.
fn anthropics_name(state: &RoutingState, shown: &Shown<'_>) -> Option<String> {
    Some(shown.name.strip_prefix("anthropic/")?.replace('.', "-")).filter(|name| state.named(name) == Some(shown.index))
}

fn claude_version(name: &str) -> Option<Vec<u8>> {
    Some(name.strip_prefix("claude-")?.split('-').filter_map(|word| word.parse().ok()).collect())
}

fn anthropics(reading: &Reading<'_>, shown: Shown<'_>) -> Value {
    let Shown { index, model, name } = shown;
    let state = reading.state;
    let endpoints = || state.snapshot.endpoints_of(index).iter().map(|endpoint| state.endpoint(*endpoint));
    json!({
        "type": "model",
        "id": name,
        "display_name": display_name(model, name),
        "created_at": UnixMillis(model.config.created.saturating_mul(1000)).to_string(),
        "lifecycle": if model.is_retired { "retired" } else { "active" },
        "max_input_tokens": max_input(state, index),
        "max_tokens": endpoints().filter_map(|endpoint| endpoint.max_output).max(),
    })
}

/// The size of a page.
fn size(reading: &Reading<'_>, name: &'static str, usual: usize) -> Result<usize, EdgeError> {
    match reading.query.get(name).map(|text| text.parse()) {
        None | Some(Ok(0)) => Ok(usual),
        Some(Ok(size)) => Ok(LONGEST_PAGE.min(size)),
        Some(Err(_)) => Err(EdgeError::BadParameter { name, reason: "it is not a whole number" }),
    }
}

/// The vendors' page sizes when the client names none.
const GOOGLES_PAGE: usize = 50;
const ANTHROPICS_PAGE: usize = 20;
/// The largest page of either vendor.
const LONGEST_PAGE: usize = 1000;

/// The longest prompt that any endpoint of the model accepts.
fn max_input(state: &RoutingState, model: ModelIndex) -> Option<u32> {
    state.snapshot.endpoints_of(model).iter().map(|endpoint| state.target(*endpoint).max_input).max()
}
