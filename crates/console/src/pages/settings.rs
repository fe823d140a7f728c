//! Forms for the resources of the configuration.
//!
//! A change is a `PUT` or `DELETE` of the admin API with the viewer's own roles. So its validation, its rules for secrets, issuers and managers,
//! and its audit log hold here without being repeated.

pub(super) mod blockers;
pub(crate) mod changes;
pub(crate) mod credentials;
pub(crate) mod editor;
pub(crate) mod list;
mod low_prices;
mod sections;
pub(crate) mod tasks;
pub(crate) mod trial;

use axum::response::Response;
use http::StatusCode;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::api::ResourceView;
use tidegate_admin::{AdminError, Result};
use tidegate_spec::document::emit;

use self::sections::{ProviderKind, SECTIONS, Section};
use crate::access::Right;
use crate::context::{Context, Page};
use crate::params::{Link, encode};
use crate::ui;

/// The resource that a request names.
struct Target {
    section: &'static Section,
    /// Empty for a new one that has no name yet.
    name: String,
    /// `None` for a new one.
    resource: Option<ResourceView>,
}

pub(crate) async fn index(cx: &Context<'_>) -> Result<Response> {
    let names: Vec<&str> = SECTIONS.iter().map(|section| section.name).collect();
    cx.respond(&names, None, || Page {
        title: "Settings".into(),
        body: if !cx.data.has_admin() {
            html! { section.card { (ui::empty("This edge is configured by its file", "Edit the file; the edge reloads it. `tidegate serve` and control nodes have forms here.")) } }
        } else {
            html! {
                @if cx.may(Right::Operate) { (tasks::card(cx)) h2 { "All settings" } }
                div.columns {
                    @for section in SECTIONS { section.card { h2 { a href=(section.link(cx, "")) { (section.title) } } p.muted { (ui::message(section.about)) } } }
                }
            }
        },
        command: "tidegate export".into(),
        ..Page::default()
    })
}

impl Section {
    /// The one that the path names.
    fn of(cx: &Context<'_>) -> Result<&'static Self> {
        SECTIONS
            .iter()
            .find(|section| section.name == cx.name)
            .ok_or_else(|| AdminError::not_found("There are no such settings. Check the address."))
    }

    /// `step` is empty or begins with a slash.
    fn link(&self, cx: &Context<'_>, step: &str) -> Link {
        cx.link(&format!("/settings/{}{step}", self.name))
    }

    /// The page of a resource that was just written. A provider of models is tested first, if it `needs_test`.
    async fn saved(&self, cx: &Context<'_>, name: &str, needs_test: bool) -> Link {
        let page = self.link(cx, "/edit").with("name", name).with("saved", 1);
        let has_models = matches!(self.provider, Some(ProviderKind::Vendor | ProviderKind::OwnServer));
        if needs_test && has_models { super::connection_test::before(cx, name, page).await } else { page }
    }

    /// In the admin API.
    fn path_of(&self, name: &str) -> String {
        format!("/resources/{}/{}", self.kind, encode(name))
    }

    /// A file for `tidegate apply` with one resource.
    fn yaml(&self, name: &str, spec: &Value) -> Markup {
        let file = match self.kind {
            "endpoint" => json!({ self.file_key: [spec] }),
            "defaults" => json!({ self.file_key: spec }),
            _ => json!({ self.file_key: { name: spec } }),
        };
        ui::card("As YAML", "For a file of `tidegate apply`. It has no secrets.", ui::snippet("YAML", emit::yaml(&file).trim_end()))
    }
}

impl Target {
    /// The resource of the parameter `name`, or a new one without it.
    async fn load(cx: &Context<'_>) -> Result<Self> {
        let section = Section::of(cx)?;
        let name = if section.kind == "defaults" { "mesh" } else { cx.query.get("name").unwrap_or_default() }.to_owned();
        let resource = match name.as_str() {
            "" => None,
            name => match cx.read::<ResourceView>(Link::new(section.path_of(name))).await {
                Err(error) if error.status == StatusCode::NOT_FOUND && section.kind == "defaults" => None,
                other => Some(other?),
            },
        };
        if resource.as_ref().is_some_and(|resource| !section.has(&resource.spec)) {
            return Err(AdminError::not_found(format!("`{name}` is not among the {}. Settings lists all.", section.title.to_lowercase())));
        }
        Ok(Self { section, name, resource })
    }

    fn spec(&self) -> Value {
        self.resource.as_ref().map_or_else(|| json!({}), |resource| resource.spec.clone())
    }

    /// 0 for a new one.
    fn revision(&self) -> u64 {
        self.resource.as_ref().map_or(0, |resource| resource.revision)
    }

    fn link(&self, cx: &Context<'_>, step: &str) -> Link {
        self.section.link(cx, step).with("name", &self.name)
    }
}
