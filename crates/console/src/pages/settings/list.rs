//! The resources of one section.

use axum::response::Response;
use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::Result;
use tidegate_admin::api::{ResourceList, ResourceView};

use super::Section;
use super::tasks::TASKS;
use crate::access::Right;
use crate::context::{Context, Format, Page};
use crate::pages::fields::plain;
use crate::pages::managers::Managers;
use crate::params::Link;
use crate::ui::{self, Paging, format};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let section = Section::of(cx)?;
    if section.kind == "defaults" {
        return Ok(cx.redirect(&section.link(cx, "/edit")));
    }
    let list: ResourceList = cx.read(Link::new(format!("/resources/{}", section.kind))).await?;
    let search = cx.query.get("q").unwrap_or_default().to_lowercase();
    let is_found = |one: &&ResourceView| section.has(&one.spec) && one.id.name.to_lowercase().contains(&search);
    let found: Vec<&ResourceView> = list.resources.iter().filter(is_found).collect();
    let paging = Paging::new(cx.query.number("page")?, 100, found.len());
    let shown = if cx.format()? == Format::Html { paging.of(&found) } else { &found };
    cx.respond(&shown, None, || Page {
        title: section.title.into(),
        controls: html! {
            @if cx.may(Right::Operate) {
                @let task = TASKS.iter().find(|task| task.value.sections().contains(&section.name));
                @if let Some(task) = task { a.button.primary href=(cx.link_to("/add", task.name)) { (task.label) } }
                a.button.primary[task.is_none()] href=(section.link(cx, "/edit")) { "New " (section.noun) @if task.is_some() { ", advanced" } }
            }
        },
        body: html! {
            section.card {
                p.muted { (ui::message(section.about)) }
                @if found.len() > 10 || !search.is_empty() {
                    (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Search   /" aria-label="Search by name"; }))
                }
                @if found.is_empty() { (ui::empty(if search.is_empty() { "There are none yet" } else { "None found" }, "An operator can add one.")) }
                @else { (table(cx, section, shown)) (paging.links(&cx.here())) }
            }
            @if section.kind == "role_binding" { (own_bindings(cx)) }
        },
        command: "tidegate export".into(),
        ..Page::default()
    })
}

fn table(cx: &Context<'_>, section: &Section, resources: &[&ResourceView]) -> Markup {
    let columns = &section.first[..section.first.len().min(section.columns)];
    let rows = html! {
        (ui::head(&[&["Name"], columns, &["Declared in"]].concat()))
        tbody.dense {
            @for resource in resources {
                tr {
                    td { a.action href=(section.link(cx, "/edit").with("name", &resource.id.name)) { (resource.id.name) } }
                    @for path in columns { td.clip { (short(path.split('.').fold(&resource.spec, |value, name| &value[name]))) } }
                    td.muted.clip { (Managers::of(Some(resource)).file_of(".").unwrap_or(format::DASH)) }
                }
            }
        }
    };
    ui::table(section.title, rows)
}

/// Those of `console.bindings`, which are no resources.
fn own_bindings(cx: &Context<'_>) -> Markup {
    let bindings = &cx.app.config.bindings;
    let names = |names: &[String]| if names.is_empty() { format::DASH.to_owned() } else { names.join(", ") };
    let rows = html! {
        (ui::head(&["Role", "Groups", "Subjects", "Only in"]))
        tbody.dense {
            @for binding in bindings {
                tr {
                    td { (binding.role.as_str()) }
                    td.wrap { (names(&binding.groups)) }
                    td.wrap { (names(&binding.subjects)) }
                    td { (binding.workspace.as_deref().or(binding.organisation.as_deref()).unwrap_or(format::DASH)) }
                }
            }
        }
    };
    let note =
        "From `console.bindings`. They change with a restart, and are in no backup. Those under `role_bindings` have neither drawback.";
    html! { @if !bindings.is_empty() { (ui::card("In the file of this process", note, ui::table("Bindings of the file", rows))) } }
}

fn short(value: &Value) -> String {
    match value {
        Value::Null => format::DASH.to_owned(),
        Value::Array(all) => format::list(&all.iter().map(plain).collect::<Vec<_>>(), 3),
        Value::Object(all) => format::list(&all.keys().collect::<Vec<_>>(), 3),
        scalar => plain(scalar),
    }
}
