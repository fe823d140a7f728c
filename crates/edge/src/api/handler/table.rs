//! Every route that an edge serves to clients. Requests are dispatched by these tables, and the OpenAPI document is generated from them.

use http::Method;
use tidegate_http::Head;
use tidegate_proto::v1::ManageOperation;
use tidegate_wire::Api;

use super::account::Account;
use super::detect_api::GOOGLES_VERSION;
use super::responses::Stored;
use super::{Reading, catalog, endpoints, login, models, providers, service};
use crate::api::openapi::{self, Operation, account, catalog as of_catalog, gemini, generation};
use crate::error::{ERRORS_PATH, EdgeError};
use crate::mcp;
use crate::net::reply::Reply;
use crate::net::request::ConnectionInfo;
use crate::shared::Shared;

/// A route below each of [`PREFIXES`].
pub(super) struct Route {
    pub(super) method: Method,
    /// `{…}` matches one segment up to what follows it, percent-encoding kept.
    pub(super) path: &'static str,
    pub(super) action: Action,
    operation: &'static Operation,
    /// A further prefix that one vendor's SDKs use, and what the route is there.
    also: Option<(Prefix, &'static Operation)>,
}

#[derive(Clone, Copy)]
pub(super) enum Action {
    /// Calls a model.
    Call,
    /// Calls a model that the path names.
    Generate {
        stream: bool,
    },
    CountTokens,
    Account(Account),
    Stored(Stored),
    /// For management keys; the control plane responds.
    Keys(ManageOperation),
    Preflight(&'static str),
    Read(fn(&Reading<'_>) -> Result<Reply, EdgeError>),
}

/// To add a route, write its handler and its operation, and add its row. The first row that matches a path serves it.
pub(super) static ROUTES: &[Route] = &[
    Route::new(Method::POST, "/chat/completions", Action::Call, &generation::CHAT),
    Route::new(Method::POST, "/responses", Action::Call, &generation::RESPONSES),
    Route::new(Method::GET, "/responses/{response_id}", Action::Stored(Stored::Get), &generation::GET_RESPONSE),
    Route::new(Method::DELETE, "/responses/{response_id}", Action::Stored(Stored::Delete), &generation::DELETE_RESPONSE),
    Route::new(Method::GET, "/responses/{response_id}/input_items", Action::Stored(Stored::InputItems), &generation::INPUT_ITEMS),
    Route::new(Method::POST, "/messages", Action::Call, &generation::MESSAGES),
    Route::new(Method::POST, "/messages/count_tokens", Action::CountTokens, &generation::COUNT_TOKENS),
    Route::new(Method::POST, "/completions", Action::Call, &generation::COMPLETIONS),
    Route::new(Method::POST, "/embeddings", Action::Call, &generation::EMBEDDINGS),
    Route::new(Method::GET, "/embeddings/models", Action::Read(catalog::embedding_models), &of_catalog::EMBEDDING_MODELS),
    Route::new(Method::POST, "/rerank", Action::Call, &generation::RERANK).also(COHERE, &generation::RERANK),
    Route::new(Method::POST, "/images/generations", Action::Call, &generation::IMAGE_GENERATIONS),
    Route::new(Method::POST, "/images/edits", Action::Call, &generation::IMAGE_EDITS),
    Route::new(Method::POST, "/audio/speech", Action::Call, &generation::SPEECH),
    Route::new(Method::POST, "/audio/transcriptions", Action::Call, &generation::TRANSCRIPTIONS),
    Route::new(Method::POST, "/audio/translations", Action::Call, &generation::TRANSLATIONS),
    Route::new(Method::POST, "/moderations", Action::Call, &generation::MODERATIONS),
    Route::new(Method::POST, "/models/{model}:generateContent", Action::Generate { stream: false }, &gemini::GENERATE_CONTENT)
        .also(GOOGLE, &gemini::GENERATE_CONTENT),
    Route::new(
        Method::POST,
        "/models/{author}/{slug}:generateContent",
        Action::Generate { stream: false },
        &gemini::GENERATE_CONTENT_OF_AUTHOR,
    )
    .also(GOOGLE, &gemini::GENERATE_CONTENT_OF_AUTHOR),
    Route::new(Method::POST, "/models/{model}:streamGenerateContent", Action::Generate { stream: true }, &gemini::STREAM_CONTENT)
        .also(GOOGLE, &gemini::STREAM_CONTENT),
    Route::new(
        Method::POST,
        "/models/{author}/{slug}:streamGenerateContent",
        Action::Generate { stream: true },
        &gemini::STREAM_CONTENT_OF_AUTHOR,
    )
    .also(GOOGLE, &gemini::STREAM_CONTENT_OF_AUTHOR),
    Route::new(Method::POST, "/models/{model}:countTokens", Action::CountTokens, &gemini::COUNT_CONTENT)
        .also(GOOGLE, &gemini::COUNT_CONTENT),
    Route::new(Method::POST, "/models/{author}/{slug}:countTokens", Action::CountTokens, &gemini::COUNT_CONTENT_OF_AUTHOR)
        .also(GOOGLE, &gemini::COUNT_CONTENT_OF_AUTHOR),
    Route::new(Method::GET, "/models", Action::Read(models::list), &of_catalog::MODELS).also(GOOGLE, &gemini::GOOGLES_MODELS),
    Route::new(Method::GET, "/models/count", Action::Read(catalog::count), &of_catalog::COUNT_MODELS),
    Route::new(Method::GET, "/models/user", Action::Read(catalog::of_caller), &of_catalog::CALLERS_MODELS),
    Route::new(Method::GET, "/models/{model}", Action::Read(models::one), &of_catalog::MODEL).also(GOOGLE, &gemini::GOOGLES_MODEL),
    Route::new(Method::GET, "/models/{author}/{slug}", Action::Read(models::one), &of_catalog::MODEL_OF_AUTHOR)
        .also(GOOGLE, &gemini::GOOGLES_MODEL_OF_AUTHOR),
    Route::new(Method::GET, "/model/{author}/{slug}", Action::Read(catalog::model_data), &of_catalog::MODEL_DATA),
    Route::new(Method::GET, "/models/{author}/{slug}/endpoints", Action::Read(endpoints::of_model), &of_catalog::ENDPOINTS),
    Route::new(Method::GET, "/endpoints/zdr", Action::Read(endpoints::zdr), &of_catalog::ZDR_ENDPOINTS),
    Route::new(Method::GET, "/providers", Action::Read(providers::list), &of_catalog::PROVIDERS),
    Route::new(Method::GET, "/generation", Action::Account(Account::Generation), &account::GENERATION),
    Route::new(Method::GET, "/key", Action::Account(Account::Key), &account::KEY),
    Route::new(Method::GET, "/keys", Action::Keys(ManageOperation::List), &account::LIST_KEYS),
    Route::new(Method::POST, "/keys", Action::Keys(ManageOperation::Create), &account::CREATE_KEY),
    Route::new(Method::GET, "/keys/{hash}", Action::Keys(ManageOperation::Get), &account::GET_KEY),
    Route::new(Method::PATCH, "/keys/{hash}", Action::Keys(ManageOperation::Edit), &account::EDIT_KEY),
    Route::new(Method::DELETE, "/keys/{hash}", Action::Keys(ManageOperation::Delete), &account::DELETE_KEY),
    Route::new(Method::GET, "/credits", Action::Account(Account::Credits), &account::CREDITS),
    Route::new(Method::GET, "/activity", Action::Account(Account::Activity), &account::ACTIVITY),
];

/// A `GET` route without a prefix.
pub(super) struct RootRoute {
    pub(super) path: &'static str,
    pub(super) serve: fn(&Shared, &ConnectionInfo, &Head) -> Result<Reply, EdgeError>,
    operation: &'static Operation,
}

pub(super) static ROOT_ROUTES: &[RootRoute] = &[
    RootRoute { path: "/", serve: |_, _, _| Ok(service::index()), operation: &openapi::service::INDEX },
    RootRoute { path: "/openapi.json", serve: |_, _, _| Ok(service::document()), operation: &openapi::service::DOCUMENT },
    RootRoute { path: ERRORS_PATH, serve: |_, _, _| Ok(service::errors()), operation: &openapi::service::ERRORS },
    RootRoute { path: "/.well-known/oauth-protected-resource", serve: login::metadata, operation: &openapi::service::SIGN_IN },
    RootRoute { path: "/.well-known/oauth-protected-resource/mcp", serve: login::metadata, operation: &openapi::service::MCP_SIGN_IN },
    RootRoute {
        path: "/.well-known/oauth-protected-resource/mcp/{server}",
        serve: login::metadata,
        operation: &openapi::service::SERVER_SIGN_IN,
    },
];

/// The operation of each method in [`mcp::SERVED`].
const MCP: [&Operation; mcp::SERVED.len()] = [&openapi::service::MCP_SEND, &openapi::service::MCP_LISTEN, &openapi::service::MCP_END];

/// A method at a full path.
pub(crate) struct Served {
    pub(crate) method: Method,
    pub(crate) path: String,
    /// Distinguishes the paths that have the same operation.
    pub(crate) suffix: &'static str,
    pub(crate) operation: &'static Operation,
}

/// All routes, at each of their paths.
pub(crate) fn served() -> impl Iterator<Item = Served> {
    let versioned = ROUTES.iter().flat_map(|route| {
        let prefixes = PREFIXES.map(|prefix| (prefix, route.operation)).into_iter().chain(route.also);
        prefixes.map(|(Prefix { path, suffix }, operation)| Served {
            method: route.method.clone(),
            path: format!("{path}{}", route.path),
            suffix,
            operation,
        })
    });
    let root =
        ROOT_ROUTES.iter().map(|route| Served { method: Method::GET, path: route.path.to_owned(), suffix: "", operation: route.operation });
    versioned.chain(mcp_routes()).chain(root)
}

/// The method and path of each route that takes an API key, under one prefix. Tests that must cover every route iterate over this.
pub fn routes() -> impl Iterator<Item = (Method, String)> {
    let versioned = ROUTES.iter().map(|route| (route.method.clone(), format!("/v1{}", route.path)));
    versioned.chain(mcp_routes().map(|served| (served.method, served.path)))
}

fn mcp_routes() -> impl Iterator<Item = Served> {
    [("", ""), ("/{server}", "OfServer")].into_iter().flat_map(|(path, suffix)| {
        let served = move |(method, operation)| Served { method, path: format!("{}{path}", Api::Mcp.path()), suffix, operation };
        mcp::SERVED.into_iter().zip(MCP).map(served)
    })
}

impl Route {
    const fn new(method: Method, path: &'static str, action: Action, operation: &'static Operation) -> Self {
        Self { method, path, action, operation, also: None }
    }

    const fn also(mut self, prefix: Prefix, operation: &'static Operation) -> Self {
        self.also = Some((prefix, operation));
        self
    }
}

/// The beginning of a path, and the end of the operation IDs there.
#[derive(Clone, Copy)]
pub(super) struct Prefix {
    pub(super) path: &'static str,
    suffix: &'static str,
}

pub(super) const PREFIXES: [Prefix; 2] = [Prefix { path: "/api/v1", suffix: "Api" }, Prefix { path: "/v1", suffix: "" }];
const GOOGLE: Prefix = Prefix { path: GOOGLES_VERSION, suffix: "Beta" };
pub(super) const COHERE: Prefix = Prefix { path: "/v2", suffix: "V2" };
