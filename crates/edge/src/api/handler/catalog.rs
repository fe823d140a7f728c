//! `GET /models` and related routes: the available models, with filters, sorting and optional paging.

use std::cmp::Ordering;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use tidegate_ledger::UnixMillis;
use tidegate_routing::{ModalitySet, ModelIndex, ParameterSet};

use tidegate_wire::Task;

use super::{Data, Query, Reading, json_response};
use crate::active_config::state::{ModelFacts, RoutingState};
use crate::api::handler::pricing::{self, Pricing};
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::pipeline::authentication::authenticate_for_models;
use crate::pipeline::model_name::similar;

#[derive(Serialize, JsonSchema)]
pub(super) struct ModelList<'a> {
    object: &'static str,
    data: Vec<Model<'a>>,
    total_count: usize,
    links: PageLinks,
}

#[derive(Serialize, JsonSchema)]
struct PageLinks {
    next: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(super) struct Count {
    count: usize,
}

/// A model in the fields of OpenAI and OpenRouter.
#[derive(Serialize, JsonSchema)]
pub(super) struct Model<'a> {
    id: &'a str,
    object: &'static str,
    owned_by: &'a str,
    canonical_slug: &'a str,
    name: &'a str,
    created: u64,
    description: &'a str,
    /// The longest of its endpoints.
    context_length: Option<u32>,
    architecture: Architecture<'a>,
    /// Of its cheapest endpoint.
    pricing: Option<Pricing<'a>>,
    top_provider: TopProvider,
    per_request_limits: (),
    supported_voices: (),
    supported_parameters: Vec<&'static str>,
    default_parameters: Map<String, Value>,
    hugging_face_id: &'static str,
    expiration_date: Option<String>,
    knowledge_cutoff: (),
    links: ModelLinks,
}

#[derive(Serialize, JsonSchema)]
struct Architecture<'a> {
    modality: String,
    input_modalities: Vec<&'static str>,
    output_modalities: &'a [String],
    tokenizer: &'a str,
    instruct_type: (),
}

#[derive(Serialize, JsonSchema)]
struct TopProvider {
    context_length: Option<u32>,
    max_completion_tokens: Option<u32>,
    is_moderated: bool,
}

#[derive(Serialize, JsonSchema)]
struct ModelLinks {
    /// The path of its endpoints.
    details: String,
}

/// Lists models. Filters narrow, unknown parameters are ignored, paging happens when `offset` or `limit` is given.
pub(super) fn models(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    Ok(json_response(&list(reading, admitted(reading)?)))
}

/// The same for models that make vectors, which the usual list leaves out.
pub(super) fn embedding_models(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let filter = Filter { outputs: vec!["embeddings".to_owned()], ..Filter::of(&reading.query)? };
    Ok(json_response(&list(reading, admitted_by(reading, &filter))))
}

/// How many models there are, with the same filters.
pub(super) fn count(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    Ok(json_response(&Data { data: Count { count: by_listed_name(reading, admitted(reading)?).len() } }))
}

/// The models that the calling key can use: allowed to it, and with an endpoint that its policies leave.
pub(super) fn of_principal(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let principal = authenticate_for_models(reading.shared, reading.connection, reading.fields, reading.now())?;
    let account = principal.resolve(&reading.state.owners);
    let mut found = admitted(reading)?;
    found.retain(|(index, _)| account.restrictions.can_reach(&reading.state.snapshot, *index));
    Ok(json_response(&list(reading, found)))
}

/// One model by its slug or an alias, as OpenAI's SDKs ask for it.
pub(super) fn model(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    Ok(json_response(&one(reading)?))
}

/// The same in OpenRouter's shape.
pub(super) fn model_data(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    Ok(json_response(&Data { data: one(reading)? }))
}

fn one<'a>(reading: &Reading<'a>) -> Result<Model<'a>, EdgeError> {
    let state = reading.state;
    let slug = reading.model_name();
    match state.listed(&slug) {
        Some(index) => Ok(describe_as(reading, shown_as(state, index, &slug))),
        None => Err(EdgeError::NoSuchModel { similar: similar(state, &slug), model: slug }),
    }
}

/// Every model that the query admits, and that the client may use.
pub(super) fn admitted<'a>(reading: &Reading<'a>) -> Result<Vec<(ModelIndex, &'a ModelFacts)>, EdgeError> {
    Ok(admitted_by(reading, &Filter::of(&reading.query)?))
}

/// The same, whatever a model's output is.
pub(super) fn of_any_output<'a>(reading: &Reading<'a>) -> Result<Vec<(ModelIndex, &'a ModelFacts)>, EdgeError> {
    Ok(admitted_by(reading, &Filter { outputs: vec!["all".to_owned()], ..Filter::of(&reading.query)? }))
}

fn admitted_by<'a>(reading: &Reading<'a>, filter: &Filter) -> Vec<(ModelIndex, &'a ModelFacts)> {
    let state = reading.state;
    let now = reading.shared.clock.unix_seconds();
    let listed = (0u32..).map(ModelIndex::new).zip(state.models()).filter(|(_, model)| model.config.retires.is_none_or(|day| day > now));
    let is_usable = |index| reading.restrictions.as_ref().is_none_or(|restrictions| restrictions.can_reach(&state.snapshot, index));
    listed.filter(|(index, model)| model.task != Task::Tools && filter.admits(reading, *index, model) && is_usable(*index)).collect()
}

fn list<'a>(reading: &Reading<'a>, mut found: Vec<(ModelIndex, &'a ModelFacts)>) -> ModelList<'a> {
    let query = &reading.query;
    sort(&mut found, query.get("sort").as_deref(), reading);
    let found = by_listed_name(reading, found);
    let total = found.len();
    let number = |name| query.get(name).and_then(|text| text.parse::<usize>().ok());
    let offset = number("offset");
    let limit = number("limit");
    let paged = offset.is_some() || limit.is_some();
    let limit = limit.unwrap_or(PAGE).min(PAGE_MAX);
    let offset = offset.unwrap_or(0);
    let data = found
        .iter()
        .skip(if paged { offset } else { 0 })
        .take(if paged { limit } else { total })
        .map(|shown| describe_as(reading, *shown))
        .collect();
    let next = (paged && offset.saturating_add(limit) < total).then(|| {
        let others: String = query.without(&["offset", "limit"]).map(|pair| format!("&{pair}")).collect();
        format!("{}/api/v1/models?offset={}&limit={limit}{others}", reading.shared.config.public_path(), offset + limit)
    });
    ModelList { object: "list", data, total_count: total, links: PageLinks { next } }
}

/// A model under one of its listed names.
#[derive(Clone, Copy)]
pub(super) struct Shown<'m> {
    pub(super) index: ModelIndex,
    pub(super) model: &'m ModelFacts,
    pub(super) name: &'m str,
}

/// A client that may use only some names of a model sees those.
pub(super) fn by_listed_name<'a>(reading: &Reading<'a>, found: Vec<(ModelIndex, &'a ModelFacts)>) -> Vec<Shown<'a>> {
    let snapshot = &reading.state.snapshot;
    let mut shown = Vec::new();
    for (index, model) in found {
        let names = match &reading.restrictions {
            Some(restrictions) if !restrictions.allows(snapshot, index, "") => restrictions.usable_names(snapshot, index),
            Some(_) | None => model.config.listed_names().map(String::as_str).collect(),
        };
        shown.extend(names.into_iter().map(|name| Shown { index, model, name }));
    }
    shown
}

/// Under the name that was `asked` for if that is listed, or else under its slug.
pub(super) fn shown_as<'m>(state: &'m RoutingState, index: ModelIndex, asked: &str) -> Shown<'m> {
    let model = state.model(index);
    let name = model.config.listed_names().find(|name| *name == asked).unwrap_or(&model.config.slug);
    Shown { index, model, name }
}

fn describe_as<'a>(reading: &Reading<'a>, shown: Shown<'a>) -> Model<'a> {
    let Shown { index, model, name } = shown;
    Model { id: name, name: display_name(model, name), ..describe(reading, index, model) }
}

/// Chat interfaces show this, so an entry of `names`, and a model without a display name, have the listed one.
pub(super) fn display_name<'m>(model: &'m ModelFacts, listed: &'m str) -> &'m str {
    if model.config.name == model.config.slug || model.config.names.iter().any(|name| name == listed) { listed } else { &model.config.name }
}

/// One model under its slug.
pub(super) fn describe<'a>(reading: &Reading<'a>, index: ModelIndex, model: &'a ModelFacts) -> Model<'a> {
    let state = reading.state;
    let endpoints = state.snapshot.endpoints_of(index);
    let of = |endpoint: &tidegate_routing::EndpointIndex| state.endpoint(*endpoint);
    let context = endpoints.iter().map(|endpoint| of(endpoint).context_length).max();
    let output = endpoints.iter().filter_map(|endpoint| of(endpoint).max_output).max();
    let inputs = inputs_of(state, index);
    let parameters = parameters_of(state, index);
    let inputs: Vec<&str> = inputs.names().collect();
    let config = &model.config;
    Model {
        id: &model.slug,
        object: "model",
        owned_by: model.slug.split('/').next().unwrap_or_default(),
        canonical_slug: &model.slug,
        name: &config.name,
        created: config.created,
        description: &config.description,
        context_length: context,
        architecture: Architecture {
            modality: format!("{}->{}", inputs.join("+"), config.output_modalities.join("+")),
            input_modalities: inputs,
            output_modalities: &config.output_modalities,
            tokenizer: config.tokenizer.as_deref().unwrap_or("Other"),
            instruct_type: (),
        },
        pricing: Pricing::cheapest(reading, model),
        top_provider: TopProvider { context_length: context, max_completion_tokens: output, is_moderated: false },
        per_request_limits: (),
        supported_voices: (),
        supported_parameters: published(parameters),
        default_parameters: Map::new(),
        hugging_face_id: "",
        expiration_date: config.retires.map(|day| UnixMillis(day.saturating_mul(1_000)).date().to_string()),
        knowledge_cutoff: (),
        links: ModelLinks { details: format!("{}/api/v1/models/{}/endpoints", reading.shared.config.public_path(), model.slug) },
    }
}

/// Parameter names as the published vocabulary has them: clients with a schema reject lists that hold others. Routing knows more,
/// because it also weighs what only some providers accept.
pub(super) fn published(parameters: ParameterSet) -> Vec<&'static str> {
    parameters.names().filter(|name| PUBLISHED_PARAMETERS.contains(name)).collect()
}

fn inputs_of(state: &RoutingState, model: ModelIndex) -> ModalitySet {
    state.snapshot.endpoints_of(model).iter().fold(ModalitySet::TEXT, |all, endpoint| all | state.endpoint(*endpoint).inputs)
}

fn parameters_of(state: &RoutingState, model: ModelIndex) -> ParameterSet {
    state.snapshot.endpoints_of(model).iter().fold(ParameterSet::EMPTY, |all, endpoint| all.union(state.endpoint(*endpoint).parameters))
}

/// What the query asks for.
struct Filter {
    text: Option<String>,
    parameters: Vec<String>,
    inputs: Vec<String>,
    outputs: Vec<String>,
    providers: Vec<String>,
    authors: Vec<String>,
    context: Option<u32>,
    max_price: Option<f64>,
    min_price: Option<f64>,
    zdr: bool,
    region: Option<String>,
    distillable: Option<bool>,
}

impl Filter {
    fn of(query: &Query<'_>) -> Result<Self, EdgeError> {
        let list = |name| {
            let text = query.get(name).unwrap_or_default();
            let items: Vec<String> = text.split(',').map(|item| item.trim().to_ascii_lowercase()).filter(|item| !item.is_empty()).collect();
            if items.len() > MAX_FILTER_ENTRIES {
                return Err(EdgeError::BadParameter { name, reason: "it has more than 256 entries; use several requests" });
            }
            Ok(items)
        };
        let flag = |name| query.get(name).map(|text| text == "true" || text == "1");
        let mut outputs: Vec<String> = list("output_modalities")?;
        if outputs.is_empty() {
            outputs.push("text".to_owned());
        }
        Ok(Self {
            text: query.get("q").map(|text| text.to_ascii_lowercase()),
            parameters: list("supported_parameters")?,
            inputs: list("input_modalities")?,
            outputs,
            providers: list("providers")?,
            authors: list("model_authors")?,
            context: query.get("context").and_then(|text| text.parse().ok()),
            max_price: query.get("max_price").and_then(|text| text.parse().ok()),
            min_price: query.get("min_price").and_then(|text| text.parse().ok()),
            zdr: flag("zdr") == Some(true),
            region: query.get("region"),
            distillable: flag("distillable"),
        })
    }

    fn admits(&self, reading: &Reading<'_>, index: ModelIndex, model: &ModelFacts) -> bool {
        let slug = model.slug.to_ascii_lowercase();
        let named = self.text.as_ref().is_none_or(|text| slug.contains(text) || model.config.name.to_ascii_lowercase().contains(text));
        let author = self.authors.is_empty() || self.authors.iter().any(|author| slug.split('/').next() == Some(author));
        let all = self.outputs.iter().any(|output| output == "all");
        let outputs = all || self.outputs.iter().all(|output| model.config.output_modalities.iter().any(|own| own == output));
        let distillable = self.distillable.is_none_or(|wanted| wanted == model.config.distillable);
        named
            && author
            && outputs
            && distillable
            && reading.state.snapshot.endpoints_of(index).iter().any(|endpoint| self.admits_endpoint(reading, *endpoint))
    }

    fn admits_endpoint(&self, reading: &Reading<'_>, index: tidegate_routing::EndpointIndex) -> bool {
        let state = reading.state;
        let endpoint = state.endpoint(index);
        let per_million = pricing::compared(reading, index).prompt as f64 / 1e6;
        let parameters =
            self.parameters.iter().all(|name| ParameterSet::from_name(name).is_some_and(|set| endpoint.parameters.contains(set)));
        let inputs = self
            .inputs
            .iter()
            .all(|name| ModalitySet::from_name(name).is_some_and(|set| (endpoint.inputs | ModalitySet::TEXT).contains(set)));
        let provider = state.snapshot.provider(endpoint.provider());
        let providers = self.providers.is_empty() || self.providers.iter().any(|slug| endpoint.matches(slug, provider));
        let price = self.max_price.is_none_or(|most| per_million <= most) && self.min_price.is_none_or(|least| per_million >= least);
        let context = self.context.is_none_or(|least| endpoint.context_length >= least);
        let policy = !self.zdr || !(endpoint.data.retains || endpoint.data.trains);
        let region = self.region.as_ref().is_none_or(|region| endpoint.stays_in(region));
        parameters && inputs && providers && price && context && policy && region && reading.may_see(endpoint.organisation.as_deref())
    }
}

/// A model that is to be listed.
type Listed<'m> = (ModelIndex, &'m ModelFacts);

fn sort(models: &mut [Listed<'_>], by: Option<&str>, reading: &Reading<'_>) {
    let state = reading.state;
    let now = reading.now();
    let endpoints = |index: ModelIndex| state.snapshot.endpoints_of(index).iter();
    let price = |index: ModelIndex| {
        endpoints(index)
            .map(|endpoint| pricing::compared(reading, *endpoint))
            .map(|price| price.prompt + price.completion)
            .min()
            .unwrap_or(u64::MAX)
    };
    let context = |index: ModelIndex| endpoints(index).map(|endpoint| state.endpoint(*endpoint).context_length).max().unwrap_or(0);
    let speed = |index: ModelIndex| {
        endpoints(index).filter_map(|endpoint| state.health.endpoint_view(*endpoint, now).tokens_per_second).fold(0.0, f64::max)
    };
    let latency = |index: ModelIndex| {
        endpoints(index)
            .filter_map(|endpoint| state.health.endpoint_view(*endpoint, now).first_token)
            .min()
            .map_or(u128::MAX, |first| first.as_micros())
    };
    // One call of `sort` for all orders: each call would be a copy of the algorithm.
    let order: &dyn Fn(&Listed<'_>, &Listed<'_>) -> Ordering = match by {
        Some("newest") => &|(_, a), (_, b)| b.config.created.cmp(&a.config.created),
        Some("pricing-low-to-high") => &|(a, _), (b, _)| price(*a).cmp(&price(*b)),
        Some("pricing-high-to-low") => &|(a, _), (b, _)| price(*b).cmp(&price(*a)),
        Some("context-high-to-low") => &|(a, _), (b, _)| context(*b).cmp(&context(*a)),
        Some("throughput-high-to-low") => &|(a, _), (b, _)| speed(*b).total_cmp(&speed(*a)),
        Some("throughput-low-to-high") => &|(a, _), (b, _)| speed(*a).total_cmp(&speed(*b)),
        Some("latency-low-to-high") => &|(a, _), (b, _)| latency(*a).cmp(&latency(*b)),
        _ => return,
    };
    models.sort_by(order);
}

/// OpenRouter's `Parameter` enumeration, November 2026.
const PUBLISHED_PARAMETERS: [&str; 26] = [
    "temperature",
    "top_p",
    "top_k",
    "min_p",
    "top_a",
    "frequency_penalty",
    "presence_penalty",
    "repetition_penalty",
    "max_tokens",
    "max_completion_tokens",
    "logit_bias",
    "logprobs",
    "top_logprobs",
    "prediction",
    "seed",
    "response_format",
    "structured_outputs",
    "stop",
    "tools",
    "tool_choice",
    "parallel_tool_calls",
    "include_reasoning",
    "reasoning",
    "reasoning_effort",
    "web_search_options",
    "verbosity",
];
/// The reference's page sizes.
const PAGE: usize = 500;
const PAGE_MAX: usize = 1000;

/// Each entry of a filter is compared with every endpoint, and the route may need no API key.
const MAX_FILTER_ENTRIES: usize = 256;
