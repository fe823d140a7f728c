//! Parses the model lists and load metrics of vLLM, SGLang, llama.cpp and Ollama.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use crate::active_config::discovery::{ServedModel, plain_name};
use crate::net::upstream::Origin;
use crate::provider_client::ProviderClient;

/// Every model becomes series of metrics, so a server cannot list without bound.
const MAX_MODELS: usize = 256;
const MAX_NAME: usize = 200;
/// For the descriptions of all of Ollama's models together.
const DESCRIBE_ALL: Duration = Duration::from_secs(30);
const WAITING: [&str; 3] = ["vllm:num_requests_waiting", "sglang:num_queue_reqs", "llamacpp:requests_deferred"];

/// The models of a replica, and its number of slots if it has one. A model that cannot be described keeps what was `known` of it.
pub(super) async fn models(
    http_client: &ProviderClient<'_>,
    replica: &Arc<Origin>,
    known: &[ServedModel],
) -> Result<(Vec<ServedModel>, Option<u32>), String> {
    let list = http_client.json(replica, &format!("{}/models", replica.base_path), None).await?;
    let mut models = listed(&list).ok_or("the list of models has no `data`")?;
    let mut slots = None;
    match http_client.provider.info.inherits.as_deref() {
        Some("llama.cpp") => {
            slots = http_client.json(replica, &at_root(replica, "props"), None).await.ok().and_then(|props| number(&props["total_slots"]))
        }
        Some("ollama") => {
            let path = at_root(replica, "api/show");
            let deadline = Instant::now() + DESCRIBE_ALL;
            for model in &mut models {
                let show = http_client.json(replica, &path, Some(json!({ "model": model.name }).to_string().into()));
                match (timeout_at(deadline, show).await, known.iter().find(|known| known.name == model.name)) {
                    (Ok(Ok(shown)), _) => describe(model, &shown),
                    (_, Some(known)) => model.clone_from(known),
                    (_, None) => {
                        tracing::warn!(model = model.name, "Ollama does not describe this model, so it has the defaults of `server`")
                    }
                }
            }
        }
        _ => {}
    }
    Ok((models, slots))
}

/// The length of a replica's own queue; `None` if it has no such metric.
pub(super) async fn waiting(http_client: &ProviderClient<'_>, replica: &Arc<Origin>) -> Option<u32> {
    let (_, body) = http_client.send(replica, &at_root(replica, "metrics"), None).await.ok()?;
    waiting_in(&String::from_utf8_lossy(&body))
}

fn at_root(replica: &Origin, path: &str) -> String {
    format!("{}/{path}", replica.base_path.trim_end_matches("/v1"))
}

fn listed(list: &Value) -> Option<Vec<ServedModel>> {
    // Ollama without models has `null` here.
    let models = list.get("data").filter(|data| data.is_array() || data.is_null())?.as_array().into_iter().flatten().take(MAX_MODELS);
    let context_of = |model: &Value| number(&model["max_model_len"]).or(number(&model["meta"]["n_ctx"]));
    // A LoRA adapter has the context of the model that it adapts.
    let of_parent = |adapter: &Value| context_of(models.clone().find(|model| model["id"] == adapter["parent"])?);
    let model = |model: &Value| {
        let name = model["id"].as_str().filter(|name| name.len() <= MAX_NAME && !plain_name(name).is_empty())?.to_owned();
        Some(ServedModel { name, context_length: context_of(model).or_else(|| of_parent(model)), ..ServedModel::default() })
    };
    Some(models.clone().filter_map(model).collect())
}

/// Ollama cuts prompts at `num_ctx`, whatever the model was trained for, so only that is a context length.
fn describe(model: &mut ServedModel, shown: &Value) {
    let parameters = shown["parameters"].as_str().unwrap_or_default().lines();
    model.context_length = parameters.filter_map(|line| line.strip_prefix("num_ctx")?.trim().parse().ok()).find(|tokens| *tokens > 0);
    let capabilities = shown["capabilities"].as_array();
    model.output = capabilities.map(|all| if all.iter().any(|one| one == "embedding") { "embeddings" } else { "text" }.to_owned());
}

fn number(value: &Value) -> Option<u32> {
    value.as_u64().and_then(|number| u32::try_from(number).ok()).filter(|number| *number > 0)
}

fn waiting_in(metrics: &str) -> Option<u32> {
    let samples = metrics.lines().filter(|line| line.split(['{', ' ']).next().is_some_and(|name| WAITING.contains(&name)));
    samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f32>().ok()).map(|waiting| waiting as u32).reduce(u32::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queues_of_all_engines_of_a_replica_add_up() {
        let vllm = "# HELP vllm:num_requests_waiting Number 1\nvllm:num_requests_waiting{engine=\"0\",model_name=\"a b\"} 2.0\n\
                    vllm:num_requests_waiting{engine=\"1\"} 1.0\nvllm:num_requests_waiting_by_reason{reason=\"capacity\"} 3.0\n";
        assert_eq!([vllm, "llamacpp:requests_deferred 0", "404 page not found"].map(waiting_in), [Some(3), Some(0), None]);
    }

    #[test]
    fn an_adapter_has_the_context_of_its_parent() {
        let list = json!({ "data": [{ "id": "sql", "parent": "base", "max_model_len": null }, { "id": "base", "max_model_len": 9 }] });
        assert_eq!(listed(&list).unwrap()[0].context_length, Some(9));
    }

    #[test]
    fn only_usable_entries_of_a_list_become_models() {
        let list =
            json!({ "data": [{ "id": "a", "max_model_len": 9 }, { "id": "b", "meta": { "n_ctx": 0 } }, { "id": "/" }, { "id": 7 }] });
        let found: Vec<_> = listed(&list).unwrap().into_iter().map(|model| (model.name, model.context_length)).collect();
        assert_eq!(found, [("a".to_owned(), Some(9)), ("b".to_owned(), None)]);
        assert_eq!((listed(&json!({ "data": null })), listed(&json!({ "error": "loading" }))), (Some(Vec::new()), None));
    }
}
