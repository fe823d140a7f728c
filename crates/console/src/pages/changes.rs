//! Revisions of the configuration, and the audit log.

pub(crate) mod take_back;

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::Value;
use tidegate_admin::Result;
use tidegate_admin::api::{AuditLine, AuditLineChange, AuditLog, IdView, Received, RevisionDetails, RevisionList, RevisionSummary};
use tidegate_identity::PersonId;
use tidegate_ledger::UnixMillis;

use super::diff;
use crate::access::Right;
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::params::{Link, encode};
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Changes {
    revisions: Vec<RevisionSummary>,
    audit: AuditLog,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    if !cx.data.has_admin() {
        let advice = "This edge is configured by its file, so the history is in your version control. Control nodes keep revisions and an audit log.";
        let body = html! { section.card { (ui::empty("No history on a standalone edge", advice)) } };
        return cx.respond(&Value::Null, None, || Page { title: "Changes".into(), body, ..Page::default() });
    }
    let before = cx.query.number::<u64>("cursor")?.map(|index| index.to_string()).unwrap_or_default();
    let size = if cx.format()? == Format::Csv { usize::MAX } else { PAGE };
    let search = cx.query.get("q").map(str::to_lowercase);
    let read = if search.is_some() { READ_AT_ONCE } else { size.min(READ_AT_ONCE) };
    let AuditLog { mut entries, archived } = cx.read(Link::new("/audit".to_owned()).with("limit", read).with("before", before)).await?;

    let mut last_read = entries.len();
    while size == usize::MAX && last_read == read {
        let before = entries[entries.len() - 1].index;
        let older: AuditLog = cx.read(Link::new("/audit".to_owned()).with("limit", read).with("before", before)).await?;
        last_read = older.entries.len();
        entries.extend(older.entries);
    }
    let all = &entries;
    let ids = |kind: &str| -> BTreeSet<String> {
        let changes = all.iter().flat_map(|entry| &entry.changes).filter(|change| change.id.kind == kind);
        changes.map(|change| change.id.name.clone()).collect()
    };
    let mut names = cx.key_names(ids("key")).await;
    names.extend(ids("person").into_iter().filter_map(|id| {
        let name = cx.data.name_of(&PersonId::parse(&id)?);
        (!name.is_empty()).then_some((id, name))
    }));
    let is_found = |entry: &&Received<AuditLine>| {
        let texts = || [action(entry), entry.actor.clone(), entry.reason.clone()].into_iter();
        let changes = || entry.changes.iter().flat_map(|change| [resource(&change.id, &names), change.id.name.clone()]);
        search.as_ref().is_none_or(|search| texts().chain(changes()).any(|text| text.to_lowercase().contains(search)))
    };
    let found: Vec<_> = all.iter().filter(is_found).take(size).cloned().collect();
    let last = if found.len() == size { found.last() } else { all.last().filter(|_| all.len() == read) };
    let older = last.map(|last| cx.here().with("cursor", last.index));
    let RevisionList { mut revisions, .. } = cx.read(Link::new("/history".to_owned()).with("limit", READ_AT_ONCE)).await?;
    let in_history: BTreeSet<u64> = revisions.iter().map(|revision| revision.head.revision).collect();
    revisions.truncate(10);
    let data = Changes { revisions, audit: AuditLog { archived, entries: found } };
    let entries = &data.audit.entries;
    let archived = Some(archived).filter(|count| *count > 0);
    let note =
        archived.map(|count| format!("{} older entries are in each node's `audit_archive`.", format::grouped(count))).unwrap_or_default();
    if size == usize::MAX && archived.is_some() {
        cx.lacks(note.clone());
    }
    cx.respond(&data, Some(as_csv), || Page {
        title: "Changes".into(),
        body: html! {
            (ui::card("Configuration", "The last 10 revisions. Open one to see its diff.", revision_table(cx, &data.revisions)))
            (ui::card("Audit log", &note, html! {
                (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Person, action or name   /" aria-label="Search the audit log"; }))
                @if entries.is_empty() { (ui::empty("No entries found", "Clear the search, or look at older entries.")) } @else { (audit_table(cx, entries, &names, &in_history)) }
                @if let Some(older) = older { p.pager { a.button href=(older) { "Older" } } }
            }))
        },
        command: "tidegate control audit".into(),
        ..Page::default()
    })
}

pub(crate) async fn revision(cx: &Context<'_>) -> Result<Response> {
    let revision: RevisionDetails = cx.read(Link::new(format!("/revisions/{}", encode(&cx.name)))).await?;
    let RevisionDetails { head, changes } = &revision;
    let paging = Paging::new(cx.query.number("page")?, 50, changes.len());
    cx.respond(&revision, None, || Page {
        title: format!("Revision {}", head.revision),
        note: format::count(changes.len(), "change"),
        body: html! {
            section.card { dl.facts { dt { "Time" } dd { (format::time(head.time_ms)) } dt { "By" } dd title=(head.actor) { (format::actor(&head.actor)) } dt { "Reason" } dd { (head.reason) } } }
            (diff::cards(paging.of(changes)))
            (paging.links(&cx.here()))
            @if cx.may(Right::Operate) && !changes.is_empty() { (take_back::form(cx, head.revision)) }
        },
        command: "tidegate history".into(),
        ..Page::default()
    })
}

fn revision_table(cx: &Context<'_>, revisions: &[RevisionSummary]) -> Markup {
    let rows = html! {
        (ui::head(&["Revision", "Time", "By", "Changed", "Reason"]))
        tbody {
            @for RevisionSummary { head, changes, .. } in revisions {
                tr {
                    td { a.action href=(cx.link_to("/changes", &head.revision.to_string())) { (head.revision) } }
                    td { (format::time(head.time_ms)) }
                    (actor(&head.actor))
                    td { (changed(changes.first().map(|change| &change.id), changes.len(), &BTreeMap::new())) }
                    td.wrap.muted { (head.reason) }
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

/// `in_history` has the numbers of the revisions that can be opened.
fn audit_table(cx: &Context<'_>, entries: &[Received<AuditLine>], names: &BTreeMap<String, String>, in_history: &BTreeSet<u64>) -> Markup {
    let link = |entry: &AuditLine| {
        if in_history.contains(&entry.index) {
            return Some(cx.link_to("/changes", &entry.index.to_string()));
        }
        let id = &main_change(entry)?.id;
        (id.kind == "key" && cx.data.key(&id.name).is_some()).then(|| cx.link_to("/keys", &id.name))
    };
    let rows = html! {
        (ui::head(&["Time", "By", "Action", "Changed", "Reason"]))
        tbody.dense {
            @for entry in entries {
                tr {
                    td { (format::time(entry.time_ms)) }
                    (actor(&entry.actor))
                    td.wrap title=(entry.action) { (action(entry)) }
                    td.wrap {
                        @if let Some(link) = link(entry) { a href=(link) { (changed_by(entry, names)) } } @else { (changed_by(entry, names)) }
                        @if let Some(change) = main_change(entry) { (values(change)) }
                    }
                    td.wrap.muted { (entry.reason) }
                }
            }
        }
    };
    ui::table("Audit entries", rows)
}

fn as_csv(data: &Changes) -> String {
    let line = |entry: &Received<AuditLine>| {
        let AuditLine { index, time_ms, actor, action, changes, more, reason, .. } = entry.body.clone();
        let changes: Vec<String> = changes.iter().map(|change| format!("{}/{}", change.id.kind, change.id.name)).collect();
        [index.to_string(), UnixMillis(time_ms).to_string(), actor, action, changes.join(" "), more.to_string(), reason]
    };
    csv::table(["index", "time", "actor", "action", "changes", "unlisted_changes", "reason"], data.audit.entries.iter().map(line))
}

fn actor(actor: &str) -> Markup {
    html! { td.clip title=(actor) { (format::actor(actor)) } }
}

/// The action of an audit entry, for people.
pub(super) fn action(entry: &AuditLine) -> String {
    let action = &entry.action;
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
fn resource(id: &IdView, names: &BTreeMap<String, String>) -> String {
    let kind = id.kind.as_str();
    let name = id.name.as_str();
    match names.get(name).filter(|_| ["key", "person"].contains(&kind)) {
        Some(name) => format!("{kind} {name}"),
        None if kind == "person" => format!("person {}", name.split_once('#').map_or(name, |(_, subject)| subject)),
        None if kind == "override" => name.replacen('/', " ", 1),
        None => format!("{} {name}", kind.replace('_', " ")),
    }
}

pub(super) fn changed_by(entry: &AuditLine, names: &BTreeMap<String, String>) -> String {
    let main = main_change(entry).map(|change| &change.id);
    let is_personal_key = main.is_some_and(|id| id.kind == "key") && entry.change_count() == 2;
    let counts_person = is_personal_key && entry.changes.iter().any(|change| change.id.kind == "person");
    changed(main, entry.change_count() - usize::from(counts_person), names)
}

/// A new personal key also changes its person, and disabling a person also changes their keys.
fn main_change(entry: &AuditLine) -> Option<&AuditLineChange> {
    let named = entry.changes.iter().find(|change| entry.action.contains(&change.id.kind));
    named.or(entry.changes.first())
}

/// What an edit of a key has changed.
fn values(change: &AuditLineChange) -> Markup {
    let [before, after] = [&change.old_values, &change.new_values].map(|text| {
        let mut settings: Value = serde_json::from_str(text).unwrap_or_default();
        if let Some(seconds) = settings["expires_at"].as_u64() {
            settings["expires_at"] = format::utc(seconds.saturating_mul(1_000), "%Y-%m-%d %H:%M").into();
        }
        settings
    });
    diff::lines(&before, &after)
}

fn changed(first: Option<&IdView>, count: usize, names: &BTreeMap<String, String>) -> String {
    let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
    format::or_dash(first, |first| format!("{}{more}", resource(first, names)))
}

const PAGE: usize = 50;
/// A search reads so many entries for one page, and a download for each step.
const READ_AT_ONCE: usize = 1_000;
