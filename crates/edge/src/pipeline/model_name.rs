//! Turns what the caller asked into what routing needs to know: models, variants, preferences, needs, affinity.
//!
//! Pure: a function of the call, the caller, the state and what the affinity table remembers.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use smallvec::SmallVec;
use tidegate_routing::{
    Affinity, EndpointIndex, Intent, ModalitySet, ModelIndex, Needs, ParameterSet, Preferences, SortBy, TierChoice, Timestamp,
};
use tidegate_runtime::clock::Clock;
use tidegate_wire::{Asked, ChatCall, RequestError, Task};

use crate::active_config::auth::Caller;
use crate::active_config::hash;
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::health::affinity::AffinityTable;
use crate::health::learned_quirks::LearnedQuirks;

/// A model name taken apart: `author/name:nitro@preset/slug`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ModelName<'a> {
    /// Slug with catalogue variants such as `:free`; empty when only a preset was named.
    pub(crate) slug: &'a str,
    /// Sort of the last routing variant.
    pub(crate) sort: Option<SortBy>,
    /// Slug of the preset.
    pub(crate) preset: Option<&'a str>,
}

impl<'a> ModelName<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        // Nearly every name is a plain slug; asking all bytes at once is cheaper than three searches.
        if !text.bytes().fold(false, |found, byte| found | (byte == b'@') | (byte == b':')) {
            return Self { slug: text, sort: None, preset: None };
        }
        let mark = text.match_indices('@').map(|(at, _)| at).find(|at| text[*at..].starts_with("@preset/"));
        let (name, preset) = match mark {
            Some(at) => (&text[..at], Some(&text[at + "@preset/".len()..])),
            None => (text, None),
        };
        let mut slug = name;
        let mut sort = None;
        // Routing variants stand last; the last one wins, catalogue variants stay with the slug.
        while let Some((rest, variant)) = slug.rsplit_once(':') {
            let by = match variant {
                "nitro" => SortBy::Throughput,
                "floor" => SortBy::Price,
                "exacto" => SortBy::Exacto,
                _ => break,
            };
            sort = sort.or(Some(by));
            slug = rest;
        }
        Self { slug, sort, preset }
    }
}

/// The model as the caller names it, before aliases, variants and presets are looked up; `None` when it is left to the configuration.
pub(crate) fn requested(call: &ChatCall) -> Option<Box<str>> {
    let named = call.model().or_else(|| call.models().first().map(String::as_str));
    let preset = || call.preset().map(|preset| format!("@preset/{}", preset.trim_start_matches("@preset/")).into());
    named.map(Into::into).or_else(preset)
}

/// The call with its preset merged in, if it names one in any of the three ways.
pub(crate) fn with_preset(call: ChatCall, state: &RoutingState) -> Result<(ChatCall, Option<Arc<str>>), EdgeError> {
    let named = match call.preset() {
        Some(preset) => Some(preset.to_owned()),
        None => call.model().and_then(|model| ModelName::parse(model).preset).map(str::to_owned),
    };
    let Some(slug) = named else { return Ok((call, None)) };
    let slug = slug.strip_prefix("@preset/").unwrap_or(&slug);
    let Some(preset) = state.preset(slug) else { return Err(EdgeError::UnknownPreset { preset: slug.to_owned() }) };
    let id: Arc<str> = slug.into();
    Ok((call.with_preset(&preset.fields)?, Some(id)))
}

/// The unknown names in the call, as the value of a header; an error where the configuration refuses them.
pub(crate) fn unknown(call: &ChatCall, state: &RoutingState) -> Result<Option<HeaderValue>, EdgeError> {
    let Some(first) = call.unknown().first() else { return Ok(None) };
    if state.config.defaults.refuse_unknown {
        let message = format!("`{first}` is not known here, and this gateway refuses what it does not know");
        return Err(RequestError::invalid(first, message).into());
    }
    let mut names = String::new();
    for name in call.unknown() {
        if names.len() + name.len() > LONGEST_LIST {
            names.push_str(", ...");
            break;
        }
        let separator = if names.is_empty() { "" } else { ", " };
        names.push_str(separator);
        names.extend(name.chars().map(|c| if c.is_ascii_graphic() && c != ',' { c } else { '?' }));
    }
    Ok(HeaderValue::try_from(names).ok())
}

/// What one request wants, and the conversation it belongs to.
pub(crate) struct Resolved {
    pub(crate) intent: Intent,
    /// Key of the affinity table; `None` when stickiness is off.
    pub(crate) conversation: Option<u64>,
    /// A session was named, so that any success arms stickiness.
    pub(crate) session_named: bool,
}

/// What is needed to resolve a call and is not in the call itself.
pub(crate) struct ResolveContext<'a> {
    pub(crate) state: &'a RoutingState,
    pub(crate) caller: &'a Caller,
    pub(crate) affinity: &'a AffinityTable,
    /// What endpoints were seen to refuse.
    pub(crate) learned_quirks: &'a LearnedQuirks,
    pub(crate) clock: &'a Clock,
    /// Session named by a header; one that the body names wins.
    pub(crate) session_header: Option<&'a str>,
    /// Total time that the caller grants.
    pub(crate) timeout: Duration,
    pub(crate) now: Timestamp,
    pub(crate) seed: u64,
}

/// Resolves a call.
pub(crate) fn resolve(call: &ChatCall, around: &ResolveContext<'_>) -> Result<Resolved, EdgeError> {
    let state = around.state;
    let defaults = &state.config.defaults;
    let (models, variant_sort) = models_of(call, around)?;
    let mut preferences = preferences_of(call, around.caller)?;
    if let Some(wanted) = call.for_routers() {
        Arc::make_mut(&mut preferences).only.push(routers(state, &models, wanted)?);
    }
    let needs = needs_of(call);
    let (conversation, session_named) = match (defaults.sticky, models.first()) {
        (true, Some(model)) if call.api().task() == Task::Converse => conversation_of(call, around, *model),
        _ => (None, false),
    };
    let affinity = conversation.map(|key| Affinity { key, endpoint: around.affinity.get(key).and_then(|id| state.endpoint_by_id(id)) });
    let mode = around.caller.mode().unwrap_or(defaults.mode);
    let refusing = refusing(call, around, &models);
    let only_nearly = Asked::of(call).map(|asked| only_nearly(state, &models, asked)).unwrap_or_default();
    let intent = Intent {
        models,
        variant_sort,
        preferences,
        needs,
        only_nearly,
        refusing,
        // Set also before an endpoint is known: later requests must use the account whose cache the first one warms.
        affinity,
        probed: None,
        mode,
        deadline: around.now + around.timeout,
        seed: around.seed,
        max_attempts: defaults.max_attempts,
        eligible_tiers: TierChoice::resolve(call.service_tier(), variant_sort),
    };
    Ok(Resolved { intent, conversation, session_named })
}

fn models_of(call: &ChatCall, around: &ResolveContext<'_>) -> Result<(SmallVec<[ModelIndex; 2]>, Option<SortBy>), EdgeError> {
    let state = around.state;
    // A name may be nothing but a preset.
    let asked = call.model().filter(|model| !ModelName::parse(model).slug.is_empty());
    let main = match (asked, call.models().first()) {
        (Some(model), _) => Some(Cow::Borrowed(model)),
        (None, Some(_)) => None,
        (None, None) => match &state.config.defaults.model {
            Some(model) => Some(Cow::Owned(model.clone())),
            None => return Err(EdgeError::NoModel),
        },
    };
    let task = call.api().task();
    let mut sort = None;
    let mut found = SmallVec::new();
    for name in main.iter().map(AsRef::as_ref).chain(call.models().iter().map(AsRef::as_ref)) {
        let name = ModelName::parse(name);
        let Some(index) = state.named(name.slug) else {
            let model = name.slug.to_owned();
            return Err(match name.slug.strip_suffix(":free").filter(|paid| state.snapshot.model(paid).is_some()) {
                Some(paid) => EdgeError::FreeVariantEnded { paid: paid.to_owned(), model },
                None => EdgeError::UnknownModel { similar: similar(state, name.slug), model },
            });
        };
        let model = state.model(index);
        if !may_use(around.caller, state, index) {
            return Err(EdgeError::ModelNotAllowed { model: model.slug.to_string() });
        }
        if model.is_retired
            && let Some(successor) = &model.config.successor
        {
            return Err(EdgeError::ModelDeprecated { model: model.slug.to_string(), successor: successor.clone() });
        }
        if model.task != task {
            return Err(EdgeError::OtherTask { model: model.slug.to_string(), task: model.task });
        }
        sort = sort.or(name.sort);
        if !found.contains(&index) {
            found.push(index);
        }
    }
    if found.len() > 1 && task != Task::Converse {
        let reason = match task {
            Task::Rerank => "scores of different models do not compare: name one",
            Task::Embed | Task::Converse => "vectors of different models do not fit together: name one",
        };
        return Err(RequestError::invalid("models", reason).into());
    }
    Ok((found, sort))
}

/// Whether the key may use this model. A key names its models by slug or alias.
pub(crate) fn may_use(caller: &Caller, state: &RoutingState, model: ModelIndex) -> bool {
    let allowed = caller.allowed_models();
    allowed.is_empty() || allowed.iter().any(|slug| state.snapshot.model(slug) == Some(model))
}

/// The preferences of key and request together. Requests without preferences share those of the key.
fn preferences_of(call: &ChatCall, caller: &Caller) -> Result<Arc<Preferences>, EdgeError> {
    let Some(raw) = call.provider() else { return Ok(caller.preferences()) };
    let requested: Preferences =
        serde_json::from_str(raw).map_err(|error| EdgeError::BadPreferences { reason: without_position(&error) })?;
    Ok(Arc::new(Preferences::merge(&caller.preferences(), requested)))
}

/// The providers of these models that are routers themselves, and run what the caller wants.
fn routers(state: &RoutingState, models: &[ModelIndex], (member, name): (&str, &str)) -> Result<Vec<String>, EdgeError> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
    let found: Vec<String> = endpoints
        .map(|endpoint| state.target(*endpoint))
        .filter(|target| target.quirks.aggregator)
        .map(|target| target.provider.info.slug.to_string())
        .collect();
    if found.is_empty() {
        let message = format!("`{member}`: this gateway has no `{name}`, and no provider of the model runs it. Leave it out");
        return Err(RequestError::invalid(member, message).into());
    }
    Ok(found)
}

/// serde counts lines within the `provider` object alone, which would only mislead.
fn without_position(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rfind(" at line ") {
        Some(at) => text[..at].to_owned(),
        None => text,
    }
}

/// The endpoints of `models` that cannot serve exactly what was `asked`, only something near to it.
fn only_nearly(state: &RoutingState, models: &[ModelIndex], asked: Asked) -> SmallVec<[EndpointIndex; 4]> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let nearly = endpoints.filter(|endpoint| {
        let target = state.target(*endpoint);
        !target.quirks.serves(asked, target.provider.info.dialect)
    });
    nearly.collect()
}

/// The endpoints of `models` that were learnt to refuse a field of `call` which cannot be left out.
fn refusing(call: &ChatCall, around: &ResolveContext<'_>, models: &[ModelIndex]) -> SmallVec<[(EndpointIndex, &'static str); 1]> {
    if around.learned_quirks.is_empty() {
        return SmallVec::new();
    }
    let endpoints = models.iter().flat_map(|model| around.state.snapshot.endpoints_of(*model));
    let field =
        |endpoint: EndpointIndex| around.learned_quirks.keeps_away(around.state.target(endpoint), call, around.clock.unix_seconds());
    endpoints.filter_map(|endpoint| Some((*endpoint, field(*endpoint)?))).collect()
}

/// What a call needs of an endpoint.
pub(crate) fn needs_of(call: &ChatCall) -> Needs {
    let inputs = call.inputs();
    let mut modalities = ModalitySet::TEXT;
    for (present, modality) in [
        (inputs.image, ModalitySet::IMAGE),
        (inputs.file, ModalitySet::FILE),
        (inputs.audio, ModalitySet::AUDIO),
        (inputs.video, ModalitySet::VIDEO),
    ] {
        if present {
            modalities = modalities | modality;
        }
    }
    let max_output = call.max_output();
    Needs {
        prompt_tokens: call.longest_read_estimate(),
        expected_output: max_output.unwrap_or(USUAL_OUTPUT).min(USUAL_OUTPUT),
        max_output,
        parameters: ParameterSet::from_names(call.parameters()),
        inputs: modalities,
        buffered: !call.stream(),
    }
}

/// Scope of stickiness: account, model and conversation. The conversation is known by the affinity keys that clients send, most trusted first.
fn conversation_of(call: &ChatCall, around: &ResolveContext<'_>, model: ModelIndex) -> (Option<u64>, bool) {
    let named = call.session_id().or(around.session_header);
    let hashed;
    let conversation: &[u8] = match named.or_else(|| call.prompt_cache_key()).or_else(|| call.metadata_user_id()) {
        Some(name) => name.as_bytes(),
        None => {
            hashed = call.conversation_hash().to_le_bytes();
            &hashed
        }
    };
    let variant = call.model().and_then(|name| ModelName::parse(name).sort).map_or(0u8, |sort| sort as u8 + 1);
    let key = hash::of(&[&around.caller.salt.to_le_bytes(), around.state.model(model).slug.as_bytes(), &[variant], conversation]);
    (Some(key), named.is_some())
}

/// Known slugs that look like the unknown one, best first.
pub(crate) fn similar(state: &RoutingState, unknown: &str) -> Vec<String> {
    let wanted = unknown.rsplit('/').next().unwrap_or(unknown).to_ascii_lowercase();
    let mut scored: Vec<(usize, &str)> = state
        .models()
        .iter()
        .filter_map(|model| {
            let name = model.slug.rsplit('/').next().unwrap_or(&model.slug).to_ascii_lowercase();
            let shared = name.bytes().zip(wanted.bytes()).take_while(|(a, b)| a == b).count();
            let near = shared * 2 >= wanted.len().max(1) || name.contains(&wanted) || wanted.contains(&name);
            near.then_some((shared, model.slug.as_ref()))
        })
        .collect();
    scored.sort_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));
    scored.into_iter().take(3).map(|(_, slug)| slug.to_owned()).collect()
}

/// Expected answer of a request that sets no bound, tokens: the usual size of a chat answer (`scale.md`, case A).
const USUAL_OUTPUT: u32 = 400;
/// Bytes of unknown names that a header repeats.
const LONGEST_LIST: usize = 200;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn model_names_come_apart() {
        let cases = [
            ("a/b", "a/b", None, None),
            ("a/b:nitro", "a/b", Some(SortBy::Throughput), None),
            ("a/b:floor:nitro", "a/b", Some(SortBy::Throughput), None),
            ("a/b:nitro:floor", "a/b", Some(SortBy::Price), None),
            ("a/b:free", "a/b:free", None, None),
            ("a/b:free:floor", "a/b:free", Some(SortBy::Price), None),
            ("a/b:exacto@preset/mail", "a/b", Some(SortBy::Exacto), Some("mail")),
            ("@preset/mail", "", None, Some("mail")),
        ];
        for (text, slug, sort, preset) in cases {
            assert_eq!(ModelName::parse(text), ModelName { slug, sort, preset }, "{text}");
        }
    }
}
