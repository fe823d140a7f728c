//! Revisions of the configuration, and the audit log.

use axum::response::Response;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::Result;
use tidegate_ledger::UnixMillis;

use super::diff;
use super::fields::{items, text};
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::params::{Link, encode};
use crate::ui::{self, Paging, format};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    if cx.data.source.admin().is_none() {
        let advice = "This edge is configured by its file, so the history is in your version control. Control nodes keep revisions and an audit log.";
        let body = html! { section.card { (ui::empty("No history on a standalone edge", advice)) } };
        return cx.respond(&Value::Null, None, || Page { title: "Changes".into(), body, ..Page::default() });
    }
    let before = cx.query.number::<u64>("cursor")?.map(|index| index.to_string()).unwrap_or_default();
    let size = if cx.format()? == Format::Csv { DOWNLOAD } else { PAGE };
    let audit: Value = cx.read(Link::new("/audit".to_owned()).with("limit", size).with("before", before)).await?;
    let history: Value = cx.read(Link::new("/history".to_owned()).with("limit", 10)).await?;
    let data = json!({ "revisions": history["revisions"], "audit": audit });
    let (revisions, entries) = (items(&data["revisions"]), items(&data["audit"]["entries"]));
    let older = entries.last().filter(|_| entries.len() == PAGE).map(|last| cx.here().with("cursor", &last["index"]));
    let archived = data["audit"]["archived"].as_u64().filter(|count| *count > 0);
    let note =
        archived.map(|count| format!("{} older entries are in each node's `audit_archive`.", format::grouped(count))).unwrap_or_default();
    cx.respond(&data, Some(as_csv), || Page {
        title: "Changes".into(),
        body: html! {
            (ui::card("Configuration", "The last 10 revisions. Open one to see its diff.", revision_table(cx, revisions)))
            (ui::card("Audit log", &note, html! { (audit_table(entries)) @if let Some(older) = older { p.pager { a.button href=(older) { "Older" } } } }))
        },
        command: "tidegate control audit".into(),
        ..Page::default()
    })
}

pub(crate) async fn revision(cx: &Context<'_>) -> Result<Response> {
    let revision: Value = cx.read(Link::new(format!("/revisions/{}", encode(&cx.name)))).await?;
    let changes = items(&revision["changes"]);
    let paging = Paging::new(cx.query.number("page")?, 50, changes.len());
    cx.respond(&revision, None, || Page {
        title: format!("Revision {}", revision["revision"]),
        note: format::count(changes.len(), "change"),
        body: html! {
            section.card { dl.facts { dt { "Time" } dd { (time(&revision)) } dt { "By" } dd { (text(&revision["actor"])) } dt { "Reason" } dd { (text(&revision["reason"])) } } }
            (diff::cards(paging.of(changes)))
            (paging.links(&cx.here()))
        },
        command: "tidegate history".into(),
        ..Page::default()
    })
}

fn revision_table(cx: &Context<'_>, revisions: &[Value]) -> Markup {
    let rows = html! {
        (ui::head(&["Revision", "Time", "By", "Changed", "Reason"]))
        tbody {
            @for revision in revisions {
                tr {
                    td { a.action href=(cx.link_to("/changes", &revision["revision"].to_string())) { (revision["revision"]) } }
                    td { (time(revision)) }
                    (actor(revision))
                    td { (changed(revision)) }
                    td.wrap.muted { (text(&revision["reason"])) }
                }
            }
        }
    };
    if revisions.is_empty() {
        ui::empty("Nothing is configured yet", "`tidegate apply -f FILE` makes the first revision.")
    } else {
        ui::table("Revisions", rows)
    }
}

fn audit_table(entries: &[Value]) -> Markup {
    let rows = html! {
        (ui::head(&["Time", "By", "Action", "Changed", "Reason"]))
        tbody.dense {
            @for entry in entries {
                tr {
                    td { (time(entry)) }
                    (actor(entry))
                    td.clip title=(text(&entry["action"])) { (text(&entry["action"]).replace('_', " ")) }
                    td { (changed(entry)) }
                    td.wrap.muted { (text(&entry["reason"])) }
                }
            }
        }
    };
    ui::table("Audit entries", rows)
}

fn as_csv(data: &Value) -> String {
    let line = |entry: &Value| {
        let name = |change: &Value| format!("{}/{}", text(&change["kind"]), text(&change["name"]));
        let changes = items(&entry["changes"]).iter().map(name).collect::<Vec<_>>().join(" ");
        let [actor, action, reason] = ["actor", "action", "reason"].map(|field| text(&entry[field]).to_owned());
        let (time, unlisted) = (csv::optional(entry["time_ms"].as_u64().map(UnixMillis)), csv::optional(entry["more"].as_u64()));
        [entry["index"].to_string(), time, actor, action, changes, unlisted, reason]
    };
    csv::table(
        ["index", "time", "actor", "action", "changes", "unlisted_changes", "reason"],
        items(&data["audit"]["entries"]).iter().map(line),
    )
}

fn actor(entry: &Value) -> Markup {
    html! { td.clip title=(text(&entry["actor"])) { (format::actor(text(&entry["actor"]))) } }
}

fn changed(entry: &Value) -> String {
    let (changes, unlisted) = (items(&entry["changes"]), entry["more"].as_u64().unwrap_or_default() as usize);
    let Some(first) = changes.first() else { return format::DASH.to_owned() };
    let more = if changes.len() + unlisted > 1 { format!(" and {} more", changes.len() + unlisted - 1) } else { String::new() };
    format!("{} {}{more}", text(&first["kind"]), text(&first["name"]))
}

fn time(entry: &Value) -> String {
    format::or_dash(entry["time_ms"].as_u64(), format::time)
}

const PAGE: usize = 50;
/// Entries in a CSV file. `cursor` gets older ones.
const DOWNLOAD: usize = 1_000;
