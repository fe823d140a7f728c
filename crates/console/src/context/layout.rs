//! The frame around every page: head, navigation, freshness and downloads.

use std::sync::atomic::Ordering;

use axum::response::Html;
use maud::{DOCTYPE, Markup, html};
use tidegate_admin::AdminError;

use super::{Context, Page, Visit};
use crate::access::{Right, Scope};
use crate::session::cookie;
use crate::ui::{self, assets, format};

/// A label, the paths that belong to it, and the right that it needs.
type Entry = (&'static str, &'static [&'static str], Right);

/// The sections of the navigation.
const NAVIGATION: [(&str, &[Entry]); 4] = [
    (
        "",
        &[
            ("Overview", &["/"], Right::Read),
            ("Map", &["/map"], Right::ReadMesh),
            ("Provider health", &["/health"], Right::Read),
            ("Requests", &["/requests"], Right::Details),
        ],
    ),
    (
        "Market",
        &[
            ("Models", &["/models", "/compare", "/media"], Right::Read),
            ("Rankings", &["/rankings"], Right::Read),
            ("Experiments", &["/experiments"], Right::AllDetails),
            ("Playground", &["/playground"], Right::Read),
        ],
    ),
    (
        "Spend",
        &[
            ("Usage", &["/usage"], Right::Read),
            ("Statement", &["/statement", "/credits"], Right::Read),
            ("Budgets", &["/budgets"], Right::Read),
            ("Keys and teams", &["/keys", "/team"], Right::Details),
            ("People", &["/people"], Right::AllDetails),
        ],
    ),
    (
        "Operate",
        &[
            ("Capacity", &["/capacity"], Right::ReadMesh),
            ("Batches", &["/batches"], Right::AllDetails),
            ("Files", &["/files"], Right::ReadMesh),
            ("Policies and tools", &["/policies"], Right::Read),
            ("Settings", &["/settings", "/add"], Right::ReadMesh),
            ("Cluster", &["/cluster"], Right::ReadMesh),
            ("Changes", &["/changes"], Right::ReadMesh),
            ("Set up", &["/setup"], Right::Operate),
        ],
    ),
];

/// The parameters that a switch of the scope keeps. Others may name what the new scope lacks.
const KEPT_IN_ANY_SCOPE: [&str; 8] = ["demo", "month", "from", "to", "days", "range", "by", "currency"];

impl Visit {
    /// A page without navigation, for people who are not signed in.
    pub(crate) fn bare_page(&self, title: &str, body: Markup) -> Html<String> {
        document(self, title, html! { main.bare { p.brand { (logo()) "Tidegate" } h1 { (title) } (body) } })
    }
}

/// `has_csv` is `None` for a page that has no data to download.
pub(super) fn framed(cx: &Context<'_>, page: &Page, has_csv: Option<bool>) -> Html<String> {
    let download = |format: &str| crate::params::Link { params: cx.query.clone(), ..cx.here() }.with("format", format);
    let missing = cx.missing.lock().clone();
    let body = html! {
        a.skip href="#main" { "Skip to the content" }
        header.side { (side(cx)) }
        main #main {
            div.top {
                div.heading {
                    h1 { (page.title) }
                    @if has_csv.is_some() {
                        p.note #freshness data-follows { @if !page.note.is_empty() { (page.note) " · " } (freshness(cx)) }
                    }
                }
                div.controls { (page.controls) }
            }
            div.notices #notices data-follows {
                @for text in &missing { p.notice.warn { (ui::message(text)) } }
            }
            p.notice.warn #offline role="status" hidden { "Live updates have stopped: the console does not respond, or the session has ended. Reload the page." }
            (page.body)
            footer {
                @if let Some(has_csv) = has_csv {
                    span { "Times are UTC." }
                    a href=(download("json")) { "JSON" }
                    @if has_csv { a href=(download("csv")) { "CSV" } }
                    @if !page.command.is_empty() { span { "In a terminal: " code { (page.command) } } }
                }
            }
        }
    };
    document(cx, &page.title, body)
}

fn freshness(cx: &Context<'_>) -> Markup {
    html! { "Updated " (format::clock(cx.now_ms)) @if cx.shows_usage.load(Ordering::Relaxed) { (state_of_usage(cx)) } }
}

fn state_of_usage(cx: &Context<'_>) -> Markup {
    let reporting = cx.regions.iter().filter(|region| !region.behind).count();
    html! {
        @if cx.regions.len() > 1 { " · " (reporting) " of " (cx.regions.len()) " regions reporting" }
        @if cx.data.is_demo() {
            " · " span.tag.demo { "Demo data" } " " a href=(cx.here().with("demo", "off")) { "Hide" }
        } @else if cx.app.demo().is_some() {
            " · " a href=(cx.here().without("demo")) { "Show demo data" }
        }
    }
}

fn side(cx: &Context<'_>) -> Markup {
    let is_here =
        |paths: &[&str]| paths.iter().any(|path| cx.path.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')));
    let section =
        NAVIGATION.iter().flat_map(|(_, entries)| *entries).find(|(_, paths, _)| is_here(paths)).map_or("/", |(_, paths, _)| paths[0]);
    let scopes = scopes(cx);
    let unused = unused(cx);
    let is_allowed = |(_, _, right): &Entry| cx.rights.has(*right);
    let is_folded = |(_, paths, _): &Entry| unused.contains(&paths[0]) && !is_here(paths);
    let folded: Vec<&Entry> =
        NAVIGATION.iter().flat_map(|(_, entries)| *entries).filter(|entry| is_allowed(entry) && is_folded(entry)).collect();
    let link = |(label, paths, _): &Entry| {
        let label = if paths[0] == "/cluster" { cx.say("Server", label) } else { label };
        html! { a href=(cx.link(paths[0])) aria-current=[is_here(paths).then_some("page")] { (label) } }
    };
    html! {
        a.brand href=(cx.link("/")) { (logo()) "Tidegate" }
        @if scopes.len() > 1 {
            form.scope action=(cx.plain_link(section)) {
                select name="scope" aria-label="Organization or workspace" data-submits {
                    @for scope in &scopes { option value=(scope.parameter()) selected[*scope == cx.scope] { (scope.label()) } }
                }
                @for (name, value) in cx.query.iter().filter(|(name, _)| KEPT_IN_ANY_SCOPE.contains(name)) { input type="hidden" name=(name) value=(value); }
                button.without-script { "Switch" }
            }
        } @else if !cx.scope.is_mesh() {
            p.scope { (cx.scope.label()) }
        }
        nav aria-label="Pages" {
            @for (heading, entries) in NAVIGATION {
                @if !heading.is_empty() && entries.iter().any(|entry| is_allowed(entry) && !is_folded(entry)) { p { (heading) } }
                @for entry in entries.iter().filter(|entry| is_allowed(entry) && !is_folded(entry)) { (link(entry)) }
            }
            @if !folded.is_empty() { details { summary { "Not in use" } @for entry in folded { (link(entry)) } } }
        }
        div.account {
            p { strong { (cx.viewer.name) } span { (cx.rights.names()) } }
            form method="post" action=(cx.plain_link("/sign-out")) {
                button.quiet.with-script type="button" data-theme { "Theme" }
                button.quiet { "Sign out" }
            }
        }
    }
}

/// The pages of features that nothing uses.
fn unused(cx: &Context<'_>) -> Vec<&'static str> {
    let Ok(catalog) = cx.catalog() else { return Vec::new() };
    let policies = &catalog.policies;
    let has_tools = catalog.models.keys().any(|model| catalog.is_tool_server(model));
    let has_files = cx.app.has_files.load(Ordering::Relaxed);
    let pages = [
        ("/experiments", policies.has_experiments),
        ("/people", cx.app.oidc.is_some() || !catalog.issuers.is_empty()),
        ("/capacity", policies.has_pools),
        ("/batches", has_files),
        ("/files", has_files),
        ("/policies", has_tools || !policies.guardrails.is_empty() || !policies.classes.is_empty()),
    ];
    pages.into_iter().filter(|(_, is_used)| !is_used).map(|(path, _)| path).collect()
}

/// The scopes in which the viewer has a role. A very long list is cut; any scope still works in a URL.
fn scopes(cx: &Context<'_>) -> Vec<Scope> {
    let catalog = cx.catalog().ok();
    let teams =
        catalog.iter().flat_map(|catalog| &catalog.teams).map(|team| Scope::of(Some(&team.organisation), team.workspace.as_deref()));
    let granted = cx.viewer.grants.iter().map(|(_, scope)| scope.clone());
    let mut scopes: Vec<Scope> = teams.filter(|scope| cx.viewer.rights(scope).has(Right::Read)).take(300).chain(granted).collect();
    scopes.push(cx.scope.clone());
    scopes.sort();
    scopes.dedup();
    scopes
}

pub(super) fn problem(visit: &Visit, error: &AdminError) -> Markup {
    html! {
        section.card {
            p { (ui::message(&error.message)) }
            @if error.problems.len() > 1 { ul { @for problem in &error.problems { li { (ui::message(&problem.to_string())) } } } }
            p.links {
                a href=(visit.plain_link("/")) { "Overview" }
                @if matches!(error.status.as_u16(), 401 | 403) { a href=(visit.plain_link("/sign-in")) { "Sign in again" } }
            }
        }
    }
}

fn document(visit: &Visit, title: &str, body: Markup) -> Html<String> {
    let theme = cookie(&visit.headers, "tidegate-theme").filter(|theme| ["light", "dark"].contains(theme));
    let asset = |asset: &assets::Asset| visit.plain_link(&format!("/assets/{}", asset.name)).with("v", assets::version());
    let page = html! {
        (DOCTYPE)
        html lang="en" class=[theme] {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Tidegate" }
                link rel="stylesheet" href=(asset(&assets::STYLE));
                link rel="icon" href=(asset(&assets::ICON));
                script type="module" src=(asset(&assets::SCRIPT)) {}
            }
            body { (body) }
        }
    };
    Html(page.into_string())
}

fn logo() -> Markup {
    html! { svg.logo viewBox="0 0 24 24" aria-hidden="true" { path d="M2 9q5-5 10 0t10 0M2 16q5-5 10 0t10 0" {} } }
}
