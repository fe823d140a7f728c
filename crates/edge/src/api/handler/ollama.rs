//! The catalog as Ollama's clients read it. Its routes for models are served by [`super::adapted`].

use serde::Deserialize;
use serde_json::{Value, json};
use tidegate_ledger::UnixMillis;
use tidegate_routing::{ModalitySet, ParameterSet};
use tidegate_wire::{RequestError, Task};

use super::catalog::{self, Shown, by_listed_name};
use super::{Reading, json_response};
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::RequestBody;
use crate::pipeline::load_shedding::read_small_body;
use crate::pipeline::model_name::{ModelName, similar};

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Tags,
    Show,
    /// The models in memory.
    Running,
    Version,
}

pub(super) async fn respond(operation: Operation, reading: &Reading<'_>, body: RequestBody) -> Result<Reply, EdgeError> {
    let response = match operation {
        Operation::Tags => json!({ "models": served(reading)?.into_iter().map(listed).collect::<Vec<_>>() }),
        Operation::Show => show(reading, &read_small_body(body, reading.fields, MAX_BODY, reading.shared).await?)?,
        Operation::Running => json!({ "models": [] }),
        Operation::Version => json!({ "version": API_VERSION }),
    };
    Ok(json_response(&response))
}

/// The models that Ollama's API can call.
fn served<'a>(reading: &Reading<'a>) -> Result<Vec<Shown<'a>>, EdgeError> {
    let usable =
        catalog::of_any_output(reading)?.into_iter().filter(|(_, model)| model.serves(Task::Converse) || model.serves(Task::Embed));
    Ok(by_listed_name(reading, usable.collect()))
}

fn listed(shown: Shown<'_>) -> Value {
    let Shown { model, name, .. } = shown;
    json!({
        "name": name,
        "model": name,
        "modified_at": UnixMillis(model.config.created.saturating_mul(1000)).to_string(),
        "size": 0,
        "digest": blake3::hash(name.as_bytes()).to_hex().as_str(),
        "details": details(&model.slug),
    })
}

fn show(reading: &Reading<'_>, body: &[u8]) -> Result<Value, EdgeError> {
    #[derive(Deserialize)]
    struct Asked {
        model: Option<String>,
        name: Option<String>,
    }
    let asked =
        tidegate_json::from_slice::<Asked>(body).ok().and_then(|asked| asked.model.filter(|model| !model.is_empty()).or(asked.name));
    let asked = asked.ok_or_else(|| RequestError::invalid("model", "send a JSON object with the name of a `model`"))?;
    let state = reading.state;
    let name = ModelName::parse(&asked).slug;
    let Some(index) = state.named(name).or_else(|| state.named(name.strip_suffix(":latest")?)) else {
        return Err(EdgeError::NoSuchModel { similar: similar(state, name), model: name.to_owned() });
    };
    let model = state.model(index);
    let endpoints = || state.snapshot.endpoints_of(index).iter().map(|endpoint| state.endpoint(*endpoint));
    let takes = |name| ParameterSet::from_name(name).is_some_and(|wanted| endpoints().any(|endpoint| endpoint.parameters.contains(wanted)));
    let converses = model.task == Task::Converse;
    let capabilities = [
        ("completion", converses),
        ("tools", converses && takes("tools")),
        ("thinking", converses && takes("reasoning")),
        ("vision", converses && endpoints().any(|endpoint| endpoint.inputs.contains(ModalitySet::IMAGE))),
        ("embedding", model.task == Task::Embed),
    ];
    let family = family(&model.slug);
    Ok(json!({
        "modified_at": UnixMillis(model.config.created.saturating_mul(1000)).to_string(),
        "modelfile": "",
        "parameters": "",
        "template": "",
        "details": details(&model.slug),
        "capabilities": capabilities.iter().filter(|(_, has)| *has).map(|(name, _)| name).collect::<Vec<_>>(),
        // Clients find the context length under the name of the architecture.
        "model_info": {
            "general.architecture": family,
            "general.basename": model.slug.as_ref(),
            format!("{family}.context_length"): endpoints().map(|endpoint| endpoint.context_length).max(),
        },
    }))
}

fn details(slug: &str) -> Value {
    json!({ "parent_model": "", "format": "", "family": family(slug), "families": [family(slug)], "parameter_size": "", "quantization_level": "" })
}

fn family(slug: &str) -> &str {
    slug.split('/').next().unwrap_or(slug)
}

/// Clients compare it to decide whether they may use tools, thinking and logprobs, so it is one of Ollama's and not the gateway's.
const API_VERSION: &str = "0.13.0";
const MAX_BODY: usize = 4 << 10;
