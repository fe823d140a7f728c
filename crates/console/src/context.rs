//! One request: its parameters, its viewer and scope, links from it, and its response as HTML, JSON or CSV.

mod admin_reads;
mod csv_stream;
mod forms;
mod layout;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, Method, Request, StatusCode};
use maud::Markup;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidegate_admin::api::requests::body_of;
use tidegate_admin::read::{FailureList, RegionProgress};
use tidegate_admin::{AdminError, PREFIX, Principal, Result, Role as AdminRole};
use tidegate_ledger::{Period, UnixMillis};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::security::{Event, Kind, Source};

pub(crate) use self::csv_stream::CsvFile;
pub(crate) use self::forms::Confirmation;
use crate::access::{Right, Rights, Scope, Viewer};
pub(crate) use crate::access::{forbidden, require};
use crate::app::App;
use crate::catalog::Catalog;
use crate::data::{Slice, Uptime};
use crate::params::{Choice, Link, Params, choice, encode};
use crate::reader::Reader;
use crate::uptime::Span;

/// A request from anybody.
#[derive(Clone)]
pub(crate) struct Visit {
    pub(crate) app: Arc<App>,
    pub(crate) headers: HeaderMap,
    pub(crate) client: ClientAddress,
    /// Below the prefix, as it was sent.
    pub(crate) path: String,
    /// The decoded variable part of the path.
    pub(crate) name: String,
    pub(crate) query: Params,
    /// The body of a POST.
    pub(crate) form: Params,
    pub(crate) now_ms: u64,
}

/// A request from a viewer who has a role in its scope.
pub(crate) struct Context<'a> {
    visit: &'a Visit,
    pub(crate) viewer: Viewer,
    pub(crate) scope: Scope,
    pub(crate) rights: Rights,
    pub(crate) data: Reader<'a>,
    pub(crate) regions: Arc<[RegionProgress]>,
    /// What the page lacks, and why.
    missing: Mutex<BTreeSet<String>>,
    shows_usage: AtomicBool,
}

/// What a page shows within the frame.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) title: String,
    /// Beside the title.
    pub(crate) note: String,
    /// Opposite the title.
    pub(crate) controls: Markup,
    pub(crate) body: Markup,
    /// The command that shows the same in a terminal.
    pub(crate) command: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Html,
    Json,
    Csv,
}

const FORMATS: [Choice<Format>; 3] = [choice("html", "", Format::Html), choice("json", "", Format::Json), choice("csv", "", Format::Csv)];

impl Visit {
    pub(crate) fn format(&self) -> Result<Format> {
        Ok(self.query.choice("format", &FORMATS)?.map_or(Format::Html, |format| format.value))
    }

    /// A link to a path below the prefix.
    pub(crate) fn plain_link(&self, path: &str) -> Link {
        Link::new(format!("{}{path}", self.app.config.url.prefix()))
    }

    pub(crate) fn redirect(&self, to: &Link) -> Response {
        (StatusCode::SEE_OTHER, [(LOCATION, format!("{}{to}", self.app.config.url.origin()))]).into_response()
    }

    /// The last 30 days. Today is a range of its own, so that the totals of the days before it stay cached.
    pub(crate) fn last_30_days(&self) -> [Range<u32>; 2] {
        [self.today() - 29..self.today(), self.today()..self.today() + 1]
    }

    /// Whether the gateway is one process. Pages then do not speak of edges and control nodes.
    pub(crate) fn is_one_server(&self) -> bool {
        self.app.source.is_one_server()
    }

    /// `of_server` on one server, and `of_mesh` elsewhere.
    pub(crate) fn say<'t>(&self, of_server: &'t str, of_mesh: &'t str) -> &'t str {
        if self.is_one_server() { of_server } else { of_mesh }
    }

    /// The head of a table. One server has no columns of regions and edges.
    pub(crate) fn head(&self, labels: &[&str]) -> Markup {
        let is_shown = |label: &&str| !self.is_one_server() || !["Region", "Edge", "#Edges"].contains(label);
        crate::ui::head(&labels.iter().copied().filter(is_shown).collect::<Vec<_>>())
    }

    /// The cell of a column that [`Self::head`] may leave out.
    pub(crate) fn mesh_cell(&self, text: &str) -> Markup {
        maud::html! { @if !self.is_one_server() { td { (text) } } }
    }

    pub(crate) fn today(&self) -> u32 {
        Period::day_of(self.now_ms).number()
    }

    /// Fails if the viewer has signed in with an API key that this client may not use.
    pub(crate) fn admit(&self, viewer: &Viewer) -> Result<()> {
        let mut keys = viewer.grants.iter().filter_map(|(_, scope)| scope.key.as_deref());
        let is_admitted = match &viewer.mapping {
            Some((issuer, position)) => self.app.source.mapping_admits(issuer, *position, self.client),
            None => keys.all(|key| self.app.source.key_admits(key, self.client)),
        };
        if is_admitted {
            return Ok(());
        }
        Err(forbidden("This API key may not be used from your IP address, or its person has lost access. Ask an operator."))
    }

    /// A security event of this request.
    pub(crate) fn event<'e>(&'e self, kind: Kind, actor: &'e str) -> Event<'e> {
        Event { actor, path: &self.path, ..Event::new(kind, Source::Console, self.client) }
    }

    /// Records the error if it denies access.
    pub(crate) fn note_denial(&self, actor: &str, error: &AdminError) {
        if error.status == StatusCode::FORBIDDEN {
            Event { outcome: error.code, reason: &error.message, ..self.event(Kind::Denied, actor) }.record();
        }
    }

    /// An error for somebody who is not signed in.
    pub(crate) fn error(&self, error: AdminError) -> Response {
        match self.format() {
            Ok(Format::Json | Format::Csv) => error.into_response(),
            Ok(Format::Html) | Err(_) => (error.status, self.bare_page(title_of(&error), layout::problem(self, &error))).into_response(),
        }
    }
}

impl Deref for Context<'_> {
    type Target = Visit;

    fn deref(&self) -> &Visit {
        self.visit
    }
}

impl<'a> Context<'a> {
    /// Fails unless the viewer has a role in the scope that the request names.
    pub(crate) async fn new(visit: &'a Visit, viewer: Viewer) -> Result<Self> {
        let no_role = || forbidden(format!("{} has no role here. Ask an operator for an entry in `role_bindings`.", viewer.name));
        let default_scope = viewer.default_scope().ok_or_else(no_role)?;
        let scope = match visit.query.get("scope").filter(|text| *text != default_scope.parameter()) {
            None => Some(default_scope.clone()),
            Some(text) => scope_named(&visit.app, text)?,
        };
        let rights = scope.as_ref().map(|scope| viewer.rights(scope)).unwrap_or_default();
        // The same error whether the scope is foreign or does not exist.
        let scope =
            scope.filter(|_| rights.has(Right::Read)).ok_or_else(|| forbidden("You have no role in this scope, or it does not exist."))?;
        let shows_demo = visit.query.choice("demo", &[choice("on", "", true), choice("off", "", false)])?.is_none_or(|demo| demo.value);
        let data = visit.app.demo().filter(|_| shows_demo).unwrap_or(&visit.app.recorded);
        let reader = Reader::new(&visit.app, data, &viewer, &scope);
        let mut context = Self {
            visit,
            viewer,
            scope,
            rights,
            data: reader,
            regions: Arc::default(),
            missing: Mutex::default(),
            shows_usage: true.into(),
        };
        context.regions = context.optional("Usage", data.regions().await).unwrap_or_default();
        for region in context.regions.iter().filter(|region| region.behind) {
            let since =
                region.complete_until.as_deref().and_then(UnixMillis::parse).map(|at| format!(" since {} UTC", crate::format::time(at.0)));
            context.lacks(format!("Region {} is behind: totals lack some of its usage{}.", region.region, since.unwrap_or_default()));
        }
        Ok(context)
    }

    pub(crate) fn require(&self, right: Right) -> Result<()> {
        require(&self.rights, right)
    }

    pub(crate) fn catalog(&self) -> Result<Arc<Catalog>> {
        self.data.catalog()
    }

    pub(crate) fn region_names(&self) -> Vec<String> {
        self.data.region_names(&self.regions)
    }

    pub(crate) fn uptime(&self, span: Span, catalog: &Catalog) -> Result<Arc<Uptime>> {
        self.data.uptime(span, catalog, &self.region_names(), self.now_ms)
    }

    /// What the clients of the scope got lately. The page says which edges it lacks.
    pub(crate) async fn recent(&self) -> Arc<FailureList> {
        let list = self.optional("What clients got", self.data.failures().await).unwrap_or_default();
        if !list.missing.is_empty() {
            self.lacks(format!("No response from {}. Requests that fail there are missing.", crate::format::list(&list.missing, 5)));
        }
        list
    }

    /// The names of keys by id. Without them, a page shows the ids.
    pub(crate) async fn key_names(&self, ids: BTreeSet<String>) -> BTreeMap<String, String> {
        self.optional("Usage", self.data.key_names(ids).await).unwrap_or_default()
    }

    /// Makes the page say if `what` of a range is no longer kept. Returns the first day that is.
    pub(crate) async fn note_deleted(&self, what: &str, slice: &Slice, days: &Range<u32>) -> Result<Option<u32>> {
        let first = self.data.deleted_before(slice, days).await?;
        if let Some(day) = first {
            self.lacks(format!("{what} from before {} are no longer kept.", crate::format::date(Period::Day(day).begins_ms())));
        }
        Ok(first)
    }

    /// For a part without which the page is still useful. The page then says what it lacks.
    pub(crate) fn optional<T>(&self, part: &str, result: Result<T>) -> Option<T> {
        result.inspect_err(|error| self.lacks(format!("{part} is missing: {}.", error.message))).ok()
    }

    /// Leaves out how complete the usage totals are, and whether they have the demo's history.
    pub(crate) fn shows_no_usage(&self) {
        self.missing.lock().clear();
        self.shows_usage.store(false, Ordering::Relaxed);
    }

    pub(crate) fn lacks(&self, what: String) {
        self.missing.lock().insert(what);
    }

    /// A link to a path below the prefix, in the same scope.
    pub(crate) fn link(&self, path: &str) -> Link {
        STICKY.iter().fold(self.plain_link(path), |link, name| link.with(name, self.query.get(name).unwrap_or_default()))
    }

    /// A link to one thing of a kind, such as a model.
    pub(crate) fn link_to(&self, kind: &str, name: &str) -> Link {
        self.link(&format!("{kind}/{}", if kind == "/models" { encode(name).replace("%2F", "/") } else { encode(name) }))
    }

    /// This view, on its first page.
    pub(crate) fn here(&self) -> Link {
        Link { params: self.query.clone(), ..self.plain_link(&self.path) }.without("page").without("cursor").without("format")
    }

    /// Whether changes are possible at all, and this viewer may make this kind.
    pub(crate) fn may(&self, right: Right) -> bool {
        self.rights.has(right) && self.data.has_admin()
    }

    /// Makes a change through the admin API, in the viewer's name and with `role`. The caller has checked that the viewer may make it.
    /// `body` is one of [`tidegate_admin::api::requests`], and gets its reason from the form.
    pub(crate) async fn change(&self, role: AdminRole, method: Method, path: &str, body: impl Serialize + Default) -> Result<Value> {
        self.change_with(&[role], method, path, body).await
    }

    /// The same for a change that needs several roles.
    pub(crate) async fn change_with(
        &self,
        roles: &[AdminRole],
        method: Method,
        path: &str,
        body: impl Serialize + Default,
    ) -> Result<Value> {
        self.change_part(roles, "", method, path, body_of(&body)).await
    }

    /// The same for one of several changes of a form. `part` tells their idempotency keys apart.
    pub(crate) async fn change_part(&self, roles: &[AdminRole], part: &str, method: Method, path: &str, mut body: Value) -> Result<Value> {
        let key = format!("{}{part}", self.form.required("nonce")?);
        body["reason"] = self.form.required("reason")?.into();
        let request = Request::builder().method(method).uri(format!("{PREFIX}{path}")).header("idempotency-key", key);
        let response = self.call_with(roles, request, body.to_string().into()).await?;
        // A linearizable read, after which this node has the change. If it fails, the next page may be a moment behind.
        let _ = self.call::<Value>(AdminRole::Viewer, Request::get(format!("{PREFIX}/overrides")), Bytes::new()).await;
        self.data.forget_health();
        Ok(response)
    }

    pub(crate) async fn call<T: DeserializeOwned>(&self, role: AdminRole, request: http::request::Builder, body: Bytes) -> Result<T> {
        self.call_with(&[role], request, body).await
    }

    pub(crate) async fn call_with<T: DeserializeOwned>(
        &self,
        roles: &[AdminRole],
        request: http::request::Builder,
        body: Bytes,
    ) -> Result<T> {
        let read_only = "This edge is configured by its file, so the console is read-only. Edit the file; the edge reloads it.";
        let admin = self.app.source.admin().ok_or_else(|| AdminError::new(StatusCode::CONFLICT, "read_only", read_only))?;
        let request = request.extension(self.client).body(body).map_err(|error| AdminError::bad_request(error.to_string()))?;
        let response = admin.call(Principal { name: self.viewer.actor.clone(), roles: roles.iter().copied().collect() }, request).await?;
        typed(&serde_json::from_slice(&response).map_err(unreadable)?)
    }

    /// Responds with `data` in the format that the request asks for.
    pub(crate) fn respond<T: Serialize>(&self, data: &T, csv: Option<fn(&T) -> String>, page: impl FnOnce() -> Page) -> Result<Response> {
        self.respond_as(self.page_name(), data, csv, page)
    }

    /// The same with another name of the CSV file, such as one that has its period.
    pub(crate) fn respond_as<T: Serialize>(
        &self,
        file: &str,
        data: &T,
        csv: Option<fn(&T) -> String>,
        page: impl FnOnce() -> Page,
    ) -> Result<Response> {
        #[derive(Serialize)]
        struct Envelope<'a, T> {
            updated_at: UnixMillis,
            scope: &'a Scope,
            demo: bool,
            missing: &'a BTreeSet<String>,
            data: &'a T,
        }
        Ok(match (self.format()?, csv) {
            (Format::Html, _) => layout::framed(self, &page(), Some(csv.is_some())).into_response(),
            (Format::Json, _) => {
                let missing = &*self.missing.lock();
                let demo = self.data.is_demo();
                tidegate_admin::Json(Envelope { updated_at: UnixMillis(self.now_ms), scope: &self.scope, demo, missing, data })
                    .into_response()
            }
            (Format::Csv, Some(csv)) => {
                let text = csv(data);
                self.download(file, text.lines().count() > 1, text.into())?
            }
            (Format::Csv, None) => return Err(AdminError::bad_request("This page has no CSV form. Use `format=json`.")),
        })
    }

    /// The same for a page that has sent its CSV form by [`Self::stream_csv`], if that was asked for.
    pub(crate) fn respond_beside_csv<T: Serialize>(&self, data: &T, page: impl FnOnce() -> Page) -> Result<Response> {
        match self.format()? {
            Format::Html => Ok(layout::framed(self, &page(), Some(true)).into_response()),
            Format::Json | Format::Csv => self.respond(data, None, page),
        }
    }

    /// The name of the page's CSV file.
    pub(crate) fn page_name(&self) -> &str {
        self.path.split('/').nth(1).unwrap_or_default()
    }

    /// A CSV file. `name` must need no escaping in a header.
    fn download(&self, name: &str, has_rows: bool, csv: Body) -> Result<Response> {
        let missing = self.missing.lock();
        // A file cannot say what it lacks, and one without rows would look like no data.
        if !missing.is_empty() && !has_rows {
            return Err(AdminError::unavailable("incomplete", Vec::from_iter(missing.iter().cloned()).join(" ")));
        }
        let demo = if self.data.is_demo() && self.shows_usage.load(Ordering::Relaxed) { "-demo" } else { "" };
        let incomplete = if missing.is_empty() { "" } else { "-incomplete" };
        let file = format!("attachment; filename=\"tidegate-{name}{demo}{incomplete}.csv\"");
        Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8".to_owned()), (CONTENT_DISPOSITION, file)], csv).into_response())
    }

    /// The same request without the demo's history.
    pub(crate) fn recorded(&self) -> Self {
        Self {
            visit: self.visit,
            viewer: self.viewer.clone(),
            scope: self.scope.clone(),
            rights: self.viewer.rights(&self.scope),
            data: self.data.recorded(),
            regions: Arc::clone(&self.regions),
            missing: Mutex::new(self.missing.lock().clone()),
            shows_usage: true.into(),
        }
    }

    /// Responds with a page that has no data to download, such as the result of a form.
    pub(crate) fn show(&self, page: &Page) -> Response {
        layout::framed(self, page, None).into_response()
    }

    pub(crate) fn error(&self, error: AdminError) -> Response {
        if self.format().is_ok_and(|format| format != Format::Html) {
            return error.into_response();
        }
        let body = maud::html! { (layout::problem(self, &error)) (self.retry_form(&error)) };
        let page = Page { title: title_of(&error).to_owned(), body, ..Page::default() };
        (error.status, self.show(&page)).into_response()
    }
}

/// Reads a response of the admin API.
pub(crate) fn typed<T: DeserializeOwned>(response: &Value) -> Result<T> {
    T::deserialize(response).map_err(unreadable)
}

fn unreadable(error: serde_json::Error) -> AdminError {
    AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", error.to_string())
}

/// `None` for a workspace that does not exist.
pub(crate) fn scope_named(app: &App, text: &str) -> Result<Option<Scope>> {
    match text.split_once(':').unwrap_or((text, "")) {
        ("mesh", "") => Ok(Some(Scope::default())),
        ("organisation" | "organization", name) if !name.is_empty() => Ok(Some(Scope::of(Some(name), None))),
        ("workspace", name) => {
            Ok(app.source.catalog()?.organisation_of(name).map(|organisation| Scope::of(Some(organisation), Some(name))))
        }
        _ => Err(AdminError::bad_request("`scope` is `mesh`, `organisation:NAME` or `workspace:NAME`.")),
    }
}

fn title_of(error: &AdminError) -> &'static str {
    match error.status.as_u16() {
        401 => "Sign-in failed",
        403 => "Not allowed",
        404 => "Not found",
        409 => "Nothing was changed",
        400..500 => "Invalid input",
        _ => "Not available",
    }
}

/// Parameters that every link keeps.
const STICKY: [&str; 2] = ["scope", "demo"];
