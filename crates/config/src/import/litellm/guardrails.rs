//! `guardrails`: the generic API, Presidio and the detection of secrets have counterparts.

use std::collections::HashMap;

use serde_json::{Map, Value, json};

use super::providers::{Params, Providers, address};
use super::{Context, free_slug, hints, validate, without_empty};
use crate::import::ImportOutcome;
use tidegate_spec::document::Node;
use tidegate_spec::document::json::canonical;

/// The guardrails of the result.
#[derive(Default)]
pub(super) struct Guardrails {
    pub(super) entries: Map<String, Value>,
    /// The slugs of those with `default_on`.
    pub(super) always: Vec<String>,
    /// The slugs that stand for each `guardrail_name`.
    pub(super) by_name: HashMap<String, Vec<String>>,
}

impl Guardrails {
    pub(super) fn read(cx: &Context<'_>, providers: &mut Providers) -> Guardrails {
        let mut guardrails = Guardrails::default();
        let mut failed = Vec::new();
        for node in cx.source.list(&cx.source.root, "guardrails") {
            let name = cx.source.take(node, "guardrail_name").and_then(Node::text).filter(|name| !name.is_empty()).unwrap_or("guardrail");
            if let Err(reason) = guardrails.add(cx, name, node, providers) {
                cx.source.note(node, ImportOutcome::Todo, format!("the guardrail `{name}` is left out and checks nothing: {reason}"));
                failed.push(name);
            }
        }
        guardrails.by_name.retain(|name, _| !failed.contains(&name.as_str()));
        guardrails
    }

    fn add<'a>(&mut self, cx: &Context<'a>, name: &str, node: &'a Node, providers: &mut Providers) -> Result<(), String> {
        let own = cx.source.take(node, "litellm_params").ok_or("it has no `litellm_params`")?;
        let params = Params::of(cx, own)?;
        let flag = |key: &str| params.take(key).map(|node| cx.flag(node)).transpose();
        let mode = params.take("mode").ok_or("it has no `mode`")?;
        let modes: Vec<&str> = mode.items().iter().chain([mode]).filter_map(Node::text).collect();
        let mut scan = match (modes.iter().any(|mode| ["pre_call", "during_call"].contains(mode)), modes.contains(&"post_call")) {
            (true, true) => "both",
            (true, false) => "requests",
            (false, true) => "responses",
            (false, false) => return Err("its `mode` is none of `pre_call`, `during_call` and `post_call`".to_owned()),
        };
        let is_always = flag("default_on")?.unwrap_or(false);
        let (service, mut entries) = match params.text("guardrail", &[])?.unwrap_or_default() {
            "generic_guardrail_api" => {
                let url = params.text("api_base", &["GENERIC_GUARDRAIL_API_BASE"])?.ok_or("it has no `api_base`")?;
                let mut service = json!({ "service": "guardrail", "credentials": Vec::from_iter(params.secret("api_key")?) });
                address(url.trim_end_matches('/').trim_end_matches("/beta/litellm_basic_guardrail_api"), &mut service)?;
                let is_open = params.text("unreachable_fallback", &[])? == Some("fail_open");
                let on_error = if flag("fail_on_error")? == Some(false) || is_open { "fail_open" } else { "fail_closed" };
                // The service decides whether to block or to edit. `mask` obeys both.
                (Some(service), vec![json!({ "action": "mask", "on_error": on_error })])
            }
            "presidio" => {
                let url = params.text("presidio_analyzer_api_base", &["PRESIDIO_ANALYZER_API_BASE"])?;
                let mut service = json!({ "service": "presidio" });
                address(url.ok_or("set PRESIDIO_ANALYZER_API_BASE and import again")?, &mut service)?;
                // Tidegate masks and restores values itself.
                params.take("presidio_anonymizer_api_base");
                params.take("output_parse_pii");
                match params.text("presidio_filter_scope", &[])? {
                    Some("output") => scan = "responses",
                    Some("both") => scan = "both",
                    _ => {}
                }
                (Some(service), presidio(&params)?)
            }
            "hide-secrets" => (None, vec![json!({ "action": "mask", "detect": ["api_key", "private_key"] })]),
            other => return Err(format!("Tidegate has no counterpart of `{other}`")),
        };
        let service = service.map(|service| providers.add(name, service)).transpose()?;
        for entry in &mut entries {
            entry["scan"] = scan.into();
            entry["service"] = service.clone().into();
            *entry = without_empty(entry.take());
        }
        let checked: Map<String, Value> = entries.iter().enumerate().map(|(at, entry)| (format!("g{at}"), entry.clone())).collect();
        let services: Map<String, Value> = service.iter().map(|slug| (slug.clone(), providers.entries[slug].clone())).collect();
        validate(&json!({ "providers": services, "guardrails": checked }).to_string(), |_| Ok(()))?;
        for entry in entries {
            let slug = free_slug(name, &self.entries);
            self.always.extend(is_always.then(|| slug.clone()));
            self.by_name.entry(name.to_owned()).or_default().push(slug.clone());
            self.entries.insert(slug, entry);
        }
        let when = if is_always { "" } else { ", and only where `rules.guardrails` names it: a request cannot ask for it" };
        cx.source.note(
            node,
            ImportOutcome::Changed,
            format!("the guardrail `{name}` runs with Tidegate's detectors, masks and timeouts{when}"),
        );
        [own, node].into_iter().for_each(|node| cx.source.drop_rest(node, hints::of));
        Ok(())
    }
}

/// One guardrail for the entities that are masked, and one for those that are blocked.
fn presidio(params: &Params<'_, '_>) -> Result<Vec<Value>, String> {
    let common = json!({ "action": "mask", "on_error": "fail_closed", "language": params.text("presidio_language", &[])? });
    let Some(Value::Object(entities)) = params.take("pii_entities_config").map(canonical).filter(|entities| !super::is_unset(entities))
    else {
        return Ok(vec![common]);
    };
    if entities.values().any(|action| *action != "MASK" && *action != "BLOCK") {
        return Err("an action in `pii_entities_config` is neither `MASK` nor `BLOCK`".to_owned());
    }
    let entries = ["BLOCK", "MASK"].into_iter().filter_map(|action| {
        let names: Vec<&String> = entities.iter().filter(|(_, wanted)| *wanted == action).map(|(name, _)| name).collect();
        let mut entry = common.clone();
        entry["action"] = action.to_ascii_lowercase().into();
        entry["entities"] = json!(names);
        (!names.is_empty()).then_some(entry)
    });
    Ok(entries.collect())
}
