//! `router_settings`, `litellm_settings` and `general_settings`.

use serde_json::{Value, json};

use super::limits::ImportedLimits;
use super::models::Models;
use super::{Context, ROUTER, hints};
use crate::import::ImportOutcome;
use tidegate_spec::document::Node;

/// The section `defaults`. Gives the models their aliases and fallbacks.
pub(super) fn defaults(cx: &Context<'_>, models: &mut Models) -> Value {
    aliases(cx, models);
    fallbacks(cx, models);
    // LiteLLM serves only the names in its file.
    let mut defaults = json!({ "serve_new_models": false });
    if let Some(node) = cx.setting(ROUTER, "routing_strategy") {
        let mode = match node.text() {
            Some("latency-based-routing") => "latency",
            Some("cost-based-routing") => "price",
            _ => "balanced",
        };
        cx.source.note(node, ImportOutcome::Changed, format!("`routing_strategy` became the mode `{mode}`; see docs/guides/routing.md"));
        defaults["mode"] = mode.into();
    }
    // LiteLLM counts retries per model, and Tidegate attempts per request.
    let retries = cx.setting(ROUTER, "num_retries");
    let longest = models.groups.values().map(|group| group.fallbacks.len() + group.standbys()).max().unwrap_or(0);
    let attempts = (cx.or_note(retries, Context::number).unwrap_or(2.0) as usize).saturating_add(1 + longest).min(10);
    if retries.is_some() || longest > 0 {
        defaults["max_attempts"] = attempts.into();
    }
    if let Some(node) = retries {
        cx.source.note(
            node,
            ImportOutcome::Changed,
            format!("`num_retries` became `max_attempts: {attempts}`, with the first attempt and fallbacks"),
        );
    }
    let cache = cx.setting(ROUTER, "cache");
    if let Some(node) = cache.filter(|_| cx.or_note(cache, Context::flag) == Some(true)) {
        let parameter = |key: &str| cx.source.root.get("litellm_settings")?.get("cache_params")?.get(key);
        let is_opt_in = parameter("mode").and_then(Node::text) == Some("default_off");
        let call_types = parameter("supported_call_types").filter(|types| !types.is_null());
        if is_opt_in {
            cx.source.note(node, ImportOutcome::Changed, "responses are cached only for requests with `X-OpenRouter-Cache: true`");
        } else if let Some(types) = call_types.filter(|types| !includes_chat(types)) {
            let message = "`supported_call_types` lacks chat, so only requests with `X-OpenRouter-Cache: true` are cached; \
                           give API keys for embeddings `rules.cache: always`";
            cx.source.note(types, ImportOutcome::Changed, message);
        } else {
            cx.source.note(
                node,
                ImportOutcome::Changed,
                "`cache` became `cache: always`, which covers all APIs, matches exactly and is not shared between tenants",
            );
            defaults["rules"]["cache"] = "always".into();
        }
    }
    if let Some(node) = cx.setting(&["general_settings"], "completion_model") {
        match cx.text(node).ok().and_then(|name| models.slug(name)) {
            Some(slug) => defaults["model"] = slug.into(),
            None => cx.source.note(node, ImportOutcome::Dropped, "`completion_model` is not an imported model"),
        }
    }
    defaults
}

/// Whether `supported_call_types` has the one under which LiteLLM's proxy caches chat completions.
fn includes_chat(types: &Node) -> bool {
    let texts = types.items().iter().chain([types]).filter_map(Node::text);
    texts.flat_map(|text| text.split(',')).any(|name| name.trim() == "acompletion")
}

/// The section `routing`. LiteLLM's timeout limits silence, and not a stream that flows.
pub(super) fn routing(cx: &Context<'_>) -> Value {
    let timeout = cx.setting(ROUTER, "timeout").or_else(|| cx.setting(ROUTER, "request_timeout"));
    let Some((node, seconds)) = timeout.zip(cx.or_note(timeout, Context::number)) else { return Value::Null };
    let seconds = seconds.ceil().clamp(5.0, 3_600.0);
    cx.source.note(node, ImportOutcome::Changed, format!("the timeout became a limit of {seconds} s on silence; see `routing`"));
    // Outside an outage, a stream may be silent for 10 times `idle_timeout`.
    json!({ "first_token_timeout_most": format!("{seconds}s"), "idle_timeout": format!("{}ms", seconds * 100.0) })
}

/// The budget of the whole proxy.
pub(super) fn global_limits(cx: &Context<'_>) -> ImportedLimits {
    let mut limits = ImportedLimits::default();
    let Some(node) = cx.setting(ROUTER, "max_budget") else { return limits };
    let duration = cx.setting(ROUTER, "budget_duration").map(|node| cx.text(node)).transpose();
    let added = duration.and_then(|duration| Ok((cx.number(node)?, duration))).and_then(|(amount, duration)| {
        // 0 is LiteLLM's default, and means no budget.
        if amount > 0.0 {
            limits.add_row(&json!({ "max_budget": amount, "budget_duration": duration }), None, 0.0, None)?;
            cx.source.note(node, ImportOutcome::Changed, "`max_budget` limits the organization `litellm` only, and starts from 0");
        }
        Ok(())
    });
    if let Err(problem) = added {
        cx.source.note(node, ImportOutcome::Todo, format!("`max_budget` is not enforced: {problem}"));
    }
    limits
}

pub(super) fn user_budget_covers_teams(cx: &Context<'_>) -> bool {
    cx.or_note(cx.setting(&["general_settings"], "apply_user_budget_to_team_keys"), Context::flag).unwrap_or(false)
}

/// Reports every setting that was not read.
pub(super) fn drop_rest(cx: &Context<'_>) {
    // Tidegate always does the first three, and never reports to its makers.
    for key in ["drop_params", "modify_params", "enable_pre_call_checks", "telemetry"] {
        cx.setting(ROUTER, key);
    }
    let root = &cx.source.root;
    let sections = ["router_settings", "litellm_settings", "general_settings"].into_iter().filter_map(|name| cx.source.take(root, name));
    sections.for_each(|section| cx.source.drop_rest(section, hints::of));
    cx.source.drop_rest(root, hints::of);
}

fn aliases(cx: &Context<'_>, models: &mut Models) {
    for map in ["model_group_alias", "model_alias_map"].into_iter().filter_map(|key| cx.setting(ROUTER, key)) {
        for entry in map.entries() {
            cx.source.take(map, &entry.key);
            let name = entry.node.get("model").unwrap_or(&entry.node).text().unwrap_or_default();
            if let Err(reason) = models.add_alias(&entry.key, name) {
                cx.source.note(&entry.node, ImportOutcome::Todo, format!("the alias `{}` is left out: {reason}", entry.key));
            }
        }
        cx.source.drop_rest(map, hints::of);
    }
}

fn fallbacks(cx: &Context<'_>, models: &mut Models) {
    let list = |key: &str| {
        let section = ROUTER.iter().filter_map(|name| cx.source.root.get(name)).find(|section| super::has(section, key));
        section.map_or(&[][..], |section| cx.source.list(section, key))
    };
    let is_chat = |slug: &str| models.groups.values().any(|group| group.slug == slug && group.output_modalities.is_null());
    let slug_of = |node: &Node| {
        let name = node.text().unwrap_or_default();
        let slug = models.slug(name).filter(|slug| is_chat(slug));
        if slug.is_none() {
            cx.source.note(node, ImportOutcome::Dropped, format!("the fallback `{name}` is not an imported chat model"));
        }
        slug.map(str::to_owned)
    };
    let mut usual: Vec<String> = list("default_fallbacks").iter().filter_map(slug_of).collect();
    let mut own: Vec<(String, Vec<String>)> = Vec::new();
    for item in list("fallbacks") {
        if item.entries().is_empty() || item.entries().iter().any(|entry| entry.node.text().is_some()) {
            cx.source.note(item, ImportOutcome::Dropped, "a fallback is not of the form `MODEL: [OTHER, …]`");
        }
        for entry in item.entries() {
            let chain = entry.node.items().iter().filter_map(slug_of).collect();
            match models.slug(&entry.key).filter(|slug| is_chat(slug)) {
                Some(slug) => own.push((slug.to_owned(), chain)),
                None if &*entry.key == "*" => usual = chain,
                None => cx.source.note(
                    item,
                    ImportOutcome::Dropped,
                    format!("`{}` has fallbacks, and is not an imported chat model", entry.key),
                ),
            }
        }
    }
    for group in models.groups.values_mut().filter(|group| group.output_modalities.is_null()) {
        let chain = own.iter().find(|(slug, _)| *slug == group.slug).map_or(&usual, |(_, chain)| chain);
        group.fallbacks = chain.iter().filter(|slug| **slug != group.slug).cloned().collect();
    }
}
