//! The route table: the permission that each route needs, and the checks that run before its handler.

use std::sync::Arc;

use axum::Router;
use axum::extract::{RawPathParams, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use http::StatusCode;
use http::header::{AUTHORIZATION, CONTENT_DISPOSITION};
use tidegate_admin::{AdminError, Result, read_body};
use tidegate_runtime::mesh::BoxFuture;
use tidegate_runtime::security::{Event, Kind};

use crate::access::{Right, Viewer};
use crate::app::App;
use crate::context::{Context, Format, Visit, forbidden};
use crate::pages::{
    batches, budgets, capacity, changes, cluster, credits, experiments, files, health, keys, map, models, overview, people, playground,
    policies, rankings, regions, requests, settings, setup, sign_in, statement, status, teams, usage,
};
use crate::params::{Link, Params};
use crate::session::{self, Purpose};
use crate::submissions::SubmissionId;
use crate::ui::assets;

pub(crate) struct Route {
    pub(crate) is_change: bool,
    pub(crate) path: &'static str,
    pub(crate) handler: Handler,
}

pub(crate) enum Handler {
    Public(for<'a> fn(&'a Visit) -> BoxFuture<'a, Result<Response>>),
    /// The right is checked in the scope of the request. A handler that acts on one key or team checks it again in the scope of that.
    Private(Right, PrivateHandler),
}

type PrivateHandler = for<'a> fn(&'a Context<'a>) -> BoxFuture<'a, Result<Response>>;

macro_rules! routes {
    ($($method:ident $path:literal $($right:ident)? => $handler:path;)*) => {
        &[$(Route { is_change: routes!(@$method), path: $path, handler: routes!(@handler $handler $(, $right)?) }),*]
    };
    (@GET) => { false };
    (@POST) => { true };
    (@handler $handler:path) => { Handler::Public(|visit| Box::pin($handler(visit))) };
    (@handler $handler:path, $right:ident) => { Handler::Private(Right::$right, |cx| Box::pin($handler(cx))) };
}

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/assets/{name}" => asset;
    GET "/status" => status::page;
    GET "/sign-in" => sign_in::page;
    POST "/sign-in" => sign_in::with_secret;
    GET "/sign-in/oidc" => sign_in::begin_oidc;
    GET "/sign-in/callback" => sign_in::finish_oidc;
    GET "/sign-in/link" => sign_in::with_link;
    POST "/sign-out" => sign_in::sign_out;

    GET "/" Read => overview::page;
    GET "/map" ReadMesh => map::page;
    POST "/map/faults" Operate => map::demo::change;
    GET "/health" Read => health::page;
    GET "/health/{provider}" Read => health::provider::page;
    POST "/overrides" Operate => health::provider::put_override;
    POST "/overrides/lift" Operate => health::provider::lift_override;
    GET "/requests" Details => requests::page;
    GET "/requests/{id}" Details => requests::detail::page;
    GET "/models" Read => models::page;
    GET "/models/{*slug}" Read => models::detail::page;
    GET "/compare" Read => models::compare::page;
    GET "/media" Read => models::media::page;
    GET "/policies" Read => policies::page;
    GET "/rankings" Read => rankings::page;
    GET "/capacity" ReadMesh => capacity::page;
    GET "/batches" AllDetails => batches::page;
    POST "/batches/cancel" Operate => batches::cancel;
    GET "/files" ReadMesh => files::page;
    POST "/files/delete" Operate => files::delete;
    GET "/experiments" AllDetails => experiments::page;
    GET "/playground" Read => playground::page;
    GET "/usage" Read => usage::page;
    GET "/statement" Read => statement::page;
    GET "/statement/focus" Read => statement::focus::download;
    POST "/statement/rate" EnterRates => statement::currency::enter_rate;
    GET "/credits" Read => credits::page;
    POST "/credits" Operate => credits::add;
    GET "/budgets" Read => budgets::page;
    GET "/keys" Details => keys::page;
    POST "/keys" ChangeKeys => keys::changes::create;
    GET "/keys/{id}" Details => keys::detail::page;
    POST "/keys/{id}/rotate" ChangeKeys => keys::changes::rotate;
    POST "/keys/{id}/revoke" ChangeKeys => keys::edits::revoke;
    POST "/keys/{id}/edit" ChangeAllKeys => keys::edits::edit;
    POST "/keys/{id}/expiry" ChangeAllKeys => keys::edits::set_expiry;
    POST "/keys/{id}/disable" ChangeAllKeys => keys::edits::disable;
    POST "/keys/{id}/enable" ChangeAllKeys => keys::edits::enable;
    GET "/people" AllDetails => people::page;
    GET "/people/{id}" Read => people::person::page;
    POST "/people/disable" ChangePeople => people::changes::disable;
    POST "/people/enable" ChangePeople => people::changes::enable;
    POST "/people/erase" ChangePeople => people::changes::erase;
    POST "/people/grant" ChangeAllKeys => people::changes::grant;
    GET "/team" ChangeTeams => teams::page;
    POST "/team/plan" ChangeTeams => teams::plan;
    POST "/team/apply" ChangeTeams => teams::apply;
    GET "/setup" Operate => setup::page;
    POST "/setup/provider" Operate => setup::add_provider;
    POST "/setup/key" Operate => setup::create_key;
    GET "/add/{task}" Operate => settings::tasks::page;
    POST "/add/{task}" Operate => settings::tasks::submit;
    GET "/settings" ReadMesh => settings::index;
    GET "/settings/{section}" ReadMesh => settings::list::page;
    GET "/settings/{section}/edit" ReadMesh => settings::editor::page;
    POST "/settings/{section}/plan" Operate => settings::changes::plan;
    POST "/settings/{section}/apply" Operate => settings::changes::apply;
    POST "/settings/{section}/try" Operate => settings::trial::run;
    POST "/settings/{section}/test" Operate => settings::credentials::test;
    POST "/settings/{section}/secret" ChangeSecrets => settings::credentials::replace;
    GET "/cluster" ReadMesh => cluster::page;
    POST "/cluster/drain" Operate => regions::drain;
    POST "/rollouts/{revision}/revert" Operate => cluster::revert;
    GET "/changes" ReadMesh => changes::page;
    GET "/changes/{revision}" ReadMesh => changes::revision;
    POST "/changes/{revision}/take-back" Operate => changes::take_back::submit;
};

pub(crate) fn router(app: &Arc<App>) -> Router {
    let prefix = app.config.url.prefix();
    let add = |router: Router<Arc<App>>, route: &'static Route| {
        let handler = move |State(app), params: RawPathParams, request| {
            let name = params.iter().next().map(|(_, value)| value.to_owned()).unwrap_or_default();
            dispatch(app, Some(route), name, request)
        };
        router.route(&format!("{prefix}{}", route.path), on(if route.is_change { MethodFilter::POST } else { MethodFilter::GET }, handler))
    };
    let unrouted = |State(app), request| dispatch(app, None, String::new(), request);
    ROUTES.iter().fold(Router::new(), add).fallback(unrouted).method_not_allowed_fallback(unrouted).with_state(Arc::clone(app))
}

async fn dispatch(app: Arc<App>, route: Option<&'static Route>, name: String, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().strip_prefix(app.config.url.prefix()).unwrap_or(parts.uri.path()).to_owned();
    let query = Params::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let now_ms = app.clock.unix_millis();
    let client = tidegate_admin::client_address(&parts, &app.config.clients);
    let mut visit = Visit { app, client, headers: parts.headers, path, name, query, form: Params::default(), now_ms };
    let Some(route) = route else {
        return match visit.path.as_str() {
            "" | "/" if parts.method.is_safe() => visit.redirect(&visit.plain_link("/")),
            _ => visit.error(AdminError::not_found("There is no such page. Check the address.")),
        };
    };
    if route.is_change {
        if !is_same_origin(&visit) {
            let error = forbidden("This form was not sent from a page of the console. Open the console and try again.");
            visit.note_denial("", &error);
            return visit.error(error);
        }
        match read_body(body, LARGEST_FORM).await {
            Ok(body) => visit.form = Params::parse(&body),
            Err(error) => return visit.error(error),
        }
    }
    let result = match route.handler {
        Handler::Public(handler) => handler(&visit).await,
        Handler::Private(right, handler) => signed_in(&visit, route.is_change, right, handler).await,
    };
    result.unwrap_or_else(|error| visit.error(error))
}

async fn signed_in(visit: &Visit, is_change: bool, right: Right, handler: PrivateHandler) -> Result<Response> {
    let mut viewer = visit.app.viewer_of_cookie(&visit.headers, visit.now_ms);
    if viewer.is_none() && !is_change {
        viewer = visit.app.viewer_of_bearer(&visit.headers, visit.now_ms).await;
    }
    let Some(viewer) = viewer else {
        if !is_change && visit.headers.get(AUTHORIZATION).is_some_and(|value| value.as_bytes().to_ascii_lowercase().starts_with(b"bearer "))
        {
            let reason = "the token is neither an admin token of this node nor a valid API key";
            Event { outcome: "unauthorized", reason, ..visit.event(Kind::AuthenticationFailed, "") }.record();
        }
        if is_change || visit.format()? != Format::Html {
            let message =
                "You are not signed in, or the session has ended. Sign in; a script can send `Authorization: Bearer` with an admin token.";
            return Err(AdminError::new(StatusCode::UNAUTHORIZED, "unauthorized", message));
        }
        let next = Link { path: visit.path.clone(), params: visit.query.clone() };
        return Ok(visit.redirect(&visit.plain_link("/sign-in").with("next", next)));
    };
    visit.admit(&viewer).inspect_err(|error| visit.note_denial(&viewer.actor, error))?;
    let cookie = session::cookie(&visit.headers, &session::cookie_name(&visit.app.config.url, Purpose::Session));
    let Some(id) = cookie.and_then(|cookie| SubmissionId::of(cookie, &visit.path, &visit.query, &visit.form)) else {
        return handle(visit, viewer, right, handler).await;
    };
    let owned = visit.clone();
    let response = async move { handle(&owned, viewer, right, handler).await.unwrap_or_else(|error| owned.error(error)) };
    Ok(visit.app.submissions.once(id, response).await)
}

async fn handle(visit: &Visit, viewer: Viewer, right: Right, handler: PrivateHandler) -> Result<Response> {
    let actor = viewer.actor.clone();
    let note_denial = |error: &AdminError| visit.note_denial(&actor, error);
    let context = Context::new(visit, viewer).await.inspect_err(note_denial)?;
    let result = match context.require(right).and_then(|()| visit.format()) {
        Ok(_) => handler(&context).await,
        Err(error) => Err(error),
    };
    if result.as_ref().is_ok_and(|response| response.headers().contains_key(CONTENT_DISPOSITION)) {
        Event { operation: "export", resources: &context.scope.parameter(), ..visit.event(Kind::Download, &actor) }.record();
    }
    Ok(result.inspect_err(note_denial).unwrap_or_else(|error| context.error(error)))
}

/// Browsers set both headers, and a page cannot forge them.
fn is_same_origin(visit: &Visit) -> bool {
    match visit.headers.get("sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => visit.headers.get(http::header::ORIGIN).is_some_and(|origin| *origin == *visit.app.config.url.origin()),
    }
}

async fn asset(visit: &Visit) -> Result<Response> {
    let asset = assets::ALL.iter().find(|asset| asset.name == visit.name).ok_or_else(|| AdminError::not_found("There is no such file."))?;
    // During a rolling update, a page of one version may ask a node of another.
    let caching = if visit.query.get("v") == Some(assets::version()) { "max-age=31536000, immutable" } else { "no-store" };
    Ok(([("content-type", asset.content_type), ("cache-control", caching)], asset.text).into_response())
}

const LARGEST_FORM: usize = 256 << 10;
