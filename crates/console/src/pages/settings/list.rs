//! The resources of one section.

use axum::response::Response;
use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::Result;

use super::Section;
use crate::access::Right;
use crate::context::{Context, Format, Page};
use crate::pages::fields::{items, plain, text};
use crate::pages::managers::Managers;
use crate::params::Link;
use crate::ui::{self, Paging, format};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let section = Section::of(cx)?;
    if section.kind == "defaults" {
        return Ok(cx.redirect(&section.link(cx, "/edit")));
    }
    let list: Value = cx.read(Link::new(format!("/resources/{}", section.kind))).await?;
    let search = cx.query.get("q").unwrap_or_default().to_lowercase();
    let is_found = |one: &&Value| section.has(&one["spec"]) && text(&one["name"]).to_lowercase().contains(&search);
    let found: Vec<&Value> = items(&list["resources"]).iter().filter(is_found).collect();
    let paging = Paging::new(cx.query.number("page")?, 100, found.len());
    let shown = if cx.format()? == Format::Html { paging.of(&found) } else { &found };
    cx.respond(&shown, None, || Page {
        title: section.title.into(),
        controls: html! { @if cx.may(Right::Operate) { a.button.primary href=(section.link(cx, "/edit")) { "New " (section.noun) } } },
        body: html! {
            section.card {
                p.muted { (ui::message(section.about)) }
                @if found.len() > 10 || !search.is_empty() {
                    (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Search   /" aria-label="Search by name"; }))
                }
                @if found.is_empty() { (ui::empty(if search.is_empty() { "There are none yet" } else { "None found" }, "An operator can add one.")) }
                @else { (table(cx, section, shown)) (paging.links(&cx.here())) }
            }
        },
        command: "tidegate export".into(),
        ..Page::default()
    })
}

fn table(cx: &Context<'_>, section: &Section, resources: &[&Value]) -> Markup {
    let columns = &section.first[..section.first.len().min(3)];
    let rows = html! {
        (ui::head(&[&["Name"], columns, &["Declared in"]].concat()))
        tbody.dense {
            @for resource in resources {
                tr {
                    td { a.action href=(section.link(cx, "/edit").with("name", text(&resource["name"]))) { (text(&resource["name"])) } }
                    @for path in columns { td.clip { (short(path.split('.').fold(&resource["spec"], |value, name| &value[name]))) } }
                    td.muted.clip { (Managers::of(resource).file_of(".").unwrap_or(format::DASH)) }
                }
            }
        }
    };
    ui::table(section.title, rows)
}

fn short(value: &Value) -> String {
    match value {
        Value::Null => format::DASH.to_owned(),
        Value::Array(all) => format::list(&all.iter().map(plain).collect::<Vec<_>>(), 3),
        Value::Object(all) => format::list(&all.keys().collect::<Vec<_>>(), 3),
        scalar => plain(scalar),
    }
}
