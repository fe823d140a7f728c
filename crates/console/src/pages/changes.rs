//! Revisions of the configuration, and the audit log.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::Result;
use tidegate_identity::PersonId;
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
    let size = if cx.format()? == Format::Csv { usize::MAX } else { PAGE };
    let search = cx.query.get("q").map(str::to_lowercase);
    let read = if search.is_some() { READ_AT_ONCE } else { size.min(READ_AT_ONCE) };
    let mut audit: Value = cx.read(Link::new("/audit".to_owned()).with("limit", read).with("before", before)).await?;
    let mut entries = items(&audit["entries"]).to_vec();
    let mut last_read = entries.len();
    while size == usize::MAX && last_read == read {
        let before = &entries[entries.len() - 1]["index"];
        let older: Value = cx.read(Link::new("/audit".to_owned()).with("limit", read).with("before", before)).await?;
        last_read = items(&older["entries"]).len();
        entries.extend_from_slice(items(&older["entries"]));
    }
    let all = &entries;
    let ids = |kind: &str| -> BTreeSet<String> {
        let changes = all.iter().flat_map(|entry| items(&entry["changes"])).filter(|change| change["kind"] == kind);
        changes.map(|change| text(&change["name"]).to_owned()).collect()
    };
    let mut names = cx.key_names(ids("key")).await;
    names.extend(ids("person").into_iter().filter_map(|id| {
        let name = cx.data.source.person(&PersonId::parse(&id)?)?.name;
        (!name.is_empty()).then_some((id, name))
    }));
    let is_found = |entry: &&Value| {
        let texts = || [action(entry), text(&entry["actor"]).to_owned(), text(&entry["reason"]).to_owned()].into_iter();
        let changes = || items(&entry["changes"]).iter().flat_map(|change| [resource(change, &names), text(&change["name"]).to_owned()]);
        search.as_ref().is_none_or(|search| texts().chain(changes()).any(|text| text.to_lowercase().contains(search)))
    };
    let found: Vec<Value> = all.iter().filter(is_found).take(size).cloned().collect();
    let last = if found.len() == size { found.last() } else { all.last().filter(|_| all.len() == read) };
    let older = last.map(|last| cx.here().with("cursor", &last["index"]));
    audit["entries"] = found.into();
    let history: Value = cx.read(Link::new("/history".to_owned()).with("limit", 10)).await?;
    let data = json!({ "revisions": history["revisions"], "audit": audit });
    let revisions = items(&data["revisions"]);
    let entries = items(&data["audit"]["entries"]);
    let archived = data["audit"]["archived"].as_u64().filter(|count| *count > 0);
    let note =
        archived.map(|count| format!("{} older entries are in each node's `audit_archive`.", format::grouped(count))).unwrap_or_default();
    if size == usize::MAX && archived.is_some() {
        cx.lacks(note.clone());
    }
    cx.respond(&data, Some(as_csv), || Page {
        title: "Changes".into(),
        body: html! {
            (ui::card("Configuration", "The last 10 revisions. Open one to see its diff.", revision_table(cx, revisions)))
            (ui::card("Audit log", &note, html! {
                (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Person, action or name   /" aria-label="Search the audit log"; }))
                @if entries.is_empty() { (ui::empty("No entries found", "Clear the search, or look at older entries.")) } @else { (audit_table(entries, &names)) }
                @if let Some(older) = older { p.pager { a.button href=(older) { "Older" } } }
            }))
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
            section.card { dl.facts { dt { "Time" } dd { (time(&revision)) } dt { "By" } dd title=(text(&revision["actor"])) { (format::actor(text(&revision["actor"]))) } dt { "Reason" } dd { (text(&revision["reason"])) } } }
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
                    td { (changed(revision, &BTreeMap::new())) }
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

fn audit_table(entries: &[Value], names: &BTreeMap<String, String>) -> Markup {
    let rows = html! {
        (ui::head(&["Time", "By", "Action", "Changed", "Reason"]))
        tbody.dense {
            @for entry in entries {
                tr {
                    td { (time(entry)) }
                    (actor(entry))
                    td.wrap title=(text(&entry["action"])) { (action(entry)) }
                    td.wrap { (changed(entry, names)) }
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
        let time = csv::optional(entry["time_ms"].as_u64().map(UnixMillis));
        let unlisted = csv::optional(entry["more"].as_u64());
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

/// The action of an audit entry, for people.
pub(super) fn action(entry: &Value) -> String {
    let action = text(&entry["action"]);
    let (verb, object) = action.split_once(' ').unwrap_or((action, ""));
    let words = match verb {
        "change" => "Change the configuration",
        "rollback" => "Roll back",
        "put_override" => "Drain or pin",
        "lift_override" => "Lift a drain or pin",
        "put_credential" => "Store a provider credential",
        "record_sign_in" => "Sign in",
        "revoke_keys" => "Revoke key",
        "put_member" => "Register a control node",
        "remove_member" => "Remove a control node",
        "set_feature_level" => "Raise the feature level",
        "init" => "Create the cluster",
        "join" => "Add control node",
        "promote" => "Give a vote to control node",
        "remove" => "Remove control node",
        "replace" => "Replace control node",
        other => &other.replace('_', " "),
    };
    let mut sentence = format!("{words} {object}").trim_end().to_owned();
    sentence.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    sentence
}

/// Such as `key search-prod`. `names` has those of keys and people, by their ids.
fn resource(change: &Value, names: &BTreeMap<String, String>) -> String {
    let kind = text(&change["kind"]);
    let name = text(&change["name"]);
    match names.get(name).filter(|_| ["key", "person"].contains(&kind)) {
        Some(name) => format!("{kind} {name}"),
        None if kind == "person" => format!("person {}", name.split_once('#').map_or(name, |(_, subject)| subject)),
        None if kind == "override" => name.replacen('/', " ", 1),
        None => format!("{} {name}", kind.replace('_', " ")),
    }
}

pub(super) fn changed(entry: &Value, names: &BTreeMap<String, String>) -> String {
    let changes = items(&entry["changes"]);
    let unlisted = entry["more"].as_u64().unwrap_or_default() as usize;
    let Some(first) = changes.first() else { return format::DASH.to_owned() };
    let more = if changes.len() + unlisted > 1 { format!(" and {} more", changes.len() + unlisted - 1) } else { String::new() };
    format!("{}{more}", resource(first, names))
}

fn time(entry: &Value) -> String {
    format::or_dash(entry["time_ms"].as_u64(), format::time)
}

const PAGE: usize = 50;
/// A search reads so many entries for one page, and a download for each step.
const READ_AT_ONCE: usize = 1_000;
