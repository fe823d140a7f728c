//! Asks a service about texts: by LiteLLM's generic guardrail API, or by Presidio's `/analyze`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidegate_guardrails::{Action, Direction, Passages};
use tidegate_json::Json;
use tidegate_json::scan::Checked;
use tidegate_wire::Texts;

use super::Guard;
use crate::active_config::services::{Service, Spans};
use crate::config::{ExternalCheck, GuardrailConfig, ServiceKind};
use crate::provider_client::ProviderClient;

/// Applies the service's verdict to `texts` and to the guard's findings. No error has a text of the request.
pub(super) async fn ask(
    guard: &mut Guard,
    config: &GuardrailConfig,
    check: &ExternalCheck,
    texts: &mut Texts,
    direction: Direction,
) -> Result<(), String> {
    let worker = Arc::clone(&guard.worker);
    let state = Arc::clone(&guard.state);
    let passages = Passages::of(texts).ok_or("the texts are too long")?;
    if passages.iter().len() == 0 {
        return Ok(());
    }
    let service = state.services.get(&check.service).ok_or("there is no such service")?;
    let mut http_client = ProviderClient::of_service(&worker.pool, service, worker.shared.clock.unix_seconds())?;
    http_client.timeout = check.timeout * 2;
    let edits = if service.config.kind == ServiceKind::Presidio {
        let key = worker.shared.storage.derive(&[b"presidio", config.name.as_bytes(), guard.principal.counted_as().as_bytes()]);
        let found = analyze_all(&http_client, service, check, &key, &passages).await?;
        let edit = |(number, text)| Some((number, guard.redactor.edit_spans(&config.name, config.action, text, found.get(text)?)?));
        passages.iter().enumerate().filter_map(edit).collect()
    } else {
        generic(guard, &http_client, config, check, &passages, direction).await?
    };
    for (number, text) in edits {
        if !passages.replace(number, texts, &text) {
            guard.redactor.found(&config.name, "a value that cannot be masked", Action::Block, "");
        }
    }
    Ok(())
}

/// The position and the new text of each passage that the service has changed.
async fn generic(
    guard: &mut Guard,
    http_client: &ProviderClient<'_>,
    config: &GuardrailConfig,
    check: &ExternalCheck,
    passages: &Passages,
    direction: Direction,
) -> Result<Vec<(usize, String)>, String> {
    #[derive(Deserialize)]
    struct ServiceResponse<'a> {
        action: String,
        blocked_reason: Option<String>,
        #[serde(borrow)]
        texts: Option<&'a RawValue>,
    }

    let account = guard.principal.account();
    let origin = &http_client.provider.origin;
    let body = json!({
        "input_type": direction.as_str(),
        "model": &*guard.model,
        "litellm_call_id": &*guard.id,
        "litellm_trace_id": &*guard.id,
        "request_data": {
            "user_api_key_alias": &*guard.principal.name,
            "user_api_key_team_id": account.workspace.as_deref(),
            "user_api_key_org_id": account.organisation.as_deref(),
        },
        "additional_provider_specific_params": check.parameters,
    });
    // The texts are appended as text: a tree would take 100 bytes for each.
    let mut body = body.to_string().into_bytes();
    body.pop();
    let mut json = Json::continuing(&mut body);
    json.array_at("texts");
    passages.iter().for_each(|text| json.string(text));
    json.close_array();
    json.close_object();
    let path = format!("{}{GENERIC_PATH}", origin.base_path.trim_end_matches(GENERIC_PATH));
    let verdict = http_client.body(origin, &path, Some(body.into())).await?;
    let verdict: ServiceResponse<'_> = tidegate_json::from_slice(&verdict).map_err(|_| "its response has no `action`")?;
    let edits = match (&*verdict.action, verdict.texts.map(|texts| Checked::alone(texts.get()))) {
        ("NONE" | "GUARDRAIL_INTERVENED", None) => return Ok(Vec::new()),
        ("NONE" | "GUARDRAIL_INTERVENED", Some(texts)) if texts.items().count() == passages.iter().len() => {
            let mut edits = Vec::new();
            for (number, (new, old)) in texts.items().zip(passages.iter()).enumerate() {
                let new = new.text().ok_or("its `texts` are not strings")?;
                edits.extend((new != old).then(|| (number, new.into_owned())));
            }
            edits
        }
        ("BLOCKED", _) => {
            let action = if config.action == Action::Report { Action::Report } else { Action::Block };
            guard.redactor.found(&config.name, "violation", action, "");
            guard.reason =
                verdict.blocked_reason.filter(|_| action == Action::Block).map(|reason| reason.chars().take(MAX_REASON).collect());
            return Ok(Vec::new());
        }
        _ => return Err("its response has an unknown `action`, or another number of `texts`".to_owned()),
    };
    if !edits.is_empty() {
        guard.redactor.found(&config.name, "edit", config.action, "");
    }
    Ok(if config.action == Action::Mask { edits } else { Vec::new() })
}

/// Each text is analyzed alone, so its result is the same in every turn, and can be remembered.
async fn analyze_all<'a>(
    http_client: &ProviderClient<'_>,
    service: &Service,
    check: &ExternalCheck,
    key: &[u8; 32],
    passages: &'a Passages,
) -> Result<HashMap<&'a str, Spans>, String> {
    let analyzed = |text: &'a str| async move {
        let name = *blake3::keyed_hash(key, text.as_bytes()).as_bytes();
        let spans = match service.spans.get(&name) {
            Some(known) => known,
            None => analyze(http_client, check, text)
                .await
                .inspect(|spans| service.spans.insert_weighted(&name, Arc::clone(spans), spans.len() + 2))?,
        };
        Ok::<_, String>((text, spans))
    };
    let mut waiting = passages.iter().collect::<HashSet<_>>().into_iter();
    let mut running = FuturesUnordered::new();
    let mut found = HashMap::new();
    loop {
        while running.len() < AT_ONCE
            && let Some(text) = waiting.next()
        {
            running.push(analyzed(text));
        }
        let Some((text, spans)) = running.next().await.transpose()? else { return Ok(found) };
        found.extend((!spans.is_empty()).then_some((text, spans)));
    }
}

async fn analyze(http_client: &ProviderClient<'_>, check: &ExternalCheck, text: &str) -> Result<Spans, String> {
    #[derive(Deserialize)]
    struct Entity {
        start: usize,
        end: usize,
        entity_type: String,
    }

    let mut body = check.parameters.clone();
    let origin = &http_client.provider.origin;
    body.entry("language").or_insert("en".into());
    body.insert("text".to_owned(), text.into());
    let found = http_client.body(origin, &format!("{}/analyze", origin.base_path), Some(Value::Object(body).to_string().into())).await?;
    let found: Vec<Entity> = tidegate_json::from_slice(&found).map_err(|_| "its response is not a list of entities")?;
    // Presidio counts code points.
    let offsets: Vec<usize> = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
    let span =
        |entity: Entity| Some((*offsets.get(entity.start)?..*offsets.get(entity.end)?, entity.entity_type.to_ascii_lowercase().into()));
    found.into_iter().map(span).collect::<Option<_>>().ok_or_else(|| "an entity lies outside of the text".to_owned())
}

const GENERIC_PATH: &str = "/beta/litellm_basic_guardrail_api";
/// Characters of a service's reason that the client gets.
const MAX_REASON: usize = 300;
const AT_ONCE: usize = 8;
