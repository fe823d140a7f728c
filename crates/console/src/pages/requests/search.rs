//! The filters of the Requests page.

use std::ops::ControlFlow;

use maud::{Markup, html};
use tidegate_admin::api::PeopleList;
use tidegate_admin::read::{RequestKind, RequestOutcome, RequestQuery, RequestSort, SortOrder};
use tidegate_admin::{AdminError, Result};
use tidegate_identity::PersonId;
use tidegate_ledger::UnixMillis;

use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, forbidden};
use crate::pages::spenders;
use crate::params::{Link, choice};
use crate::source::KeyInfo;
use crate::ui::{self, format};

const FIELDS: [&str; 17] = [
    "q", "person", "team", "app", "model", "key", "address", "slower", "kind", "outcome", "provider", "region", "from", "to", "sort",
    "order", "probes",
];

/// What the parameters ask for.
pub(super) async fn query(cx: &Context<'_>, catalog: &Catalog) -> Result<RequestQuery> {
    let key = spenders::key_parameter(cx)?;
    if cx.scope.key.is_some() && key.is_some() && key != cx.scope.key {
        return Err(forbidden("A key shows only its own requests."));
    }
    let since_ms = time(cx, "from")?.map(|(at, _)| at);
    let until_ms = time(cx, "to")?.map(|(at, length)| at + length);
    if since_ms.zip(until_ms).is_some_and(|(since, until)| since >= until) {
        return Err(AdminError::bad_request("`from` is after `to`. Swap them."));
    }
    let named = cx.query.get("q").map(|name| keys_with(cx, "q", |key| contains(&key.name, name) || key.id == name)).transpose()?;
    let address = cx.query.get("address").map(str::parse).transpose();
    let sort = cx.query.choice("sort", &RequestSort::ALL.map(|(sort, name)| choice(name, "", sort)))?;
    let order = cx.query.choice("order", &[choice("desc", "", SortOrder::Desc), choice("asc", "", SortOrder::Asc)])?;
    Ok(RequestQuery {
        workspace: cx.query.text("team"),
        client_address: address.map_err(|_| AdminError::bad_request("`address` is not an IP address, such as `203.0.113.7`."))?,
        min_duration_ms: cx.query.number::<u64>("slower")?.map(|seconds| seconds.saturating_mul(1_000)),
        probes: cx.query.get("probes").is_some(),
        sort: sort.map(|sort| sort.value).unwrap_or_default(),
        order: order.map(|order| order.value).unwrap_or_default(),
        key,
        keys: named,
        user: cx.query.text("person"),
        user_keys: match cx.query.get("person") {
            Some(person) => keys_of_person(cx, catalog, person).await?,
            None => Vec::new(),
        },
        app: cx.query.text("app"),
        model: cx.query.text("model"),
        provider: cx.query.text("provider"),
        region: cx.query.text("region"),
        kind: cx.query.choice("kind", &RequestKind::ALL.map(|(kind, name)| choice(name, "", kind)))?.map(|kind| kind.value),
        outcome: cx
            .query
            .choice("outcome", &RequestOutcome::ALL.map(|outcome| choice(outcome.as_str(), "", outcome)))?
            .map(|outcome| outcome.value),
        since_ms,
        until_ms,
        limit: Some(cx.query.number("limit")?.unwrap_or(50)),
        cursor: cx.query.text("cursor"),
        ..RequestQuery::default()
    })
}

/// The start and the length of a day or a minute, in milliseconds.
fn time(cx: &Context<'_>, name: &str) -> Result<Option<(u64, u64)>> {
    let Some(text) = cx.query.get(name) else { return Ok(None) };
    let day = UnixMillis::parse_date(text).map(|at| (at.0, 86_400_000));
    let found = day.or_else(|| UnixMillis::parse(&format!("{text}:00Z")).map(|at| (at.0, 60_000)));
    found.map(Some).ok_or_else(|| AdminError::bad_request(format!("`{name}` is not a time such as `2026-11-30` or `2026-11-30T14:05`.")))
}

/// The personal keys, revoked ones too, and the tokens of the people whose name or id has this text.
async fn keys_of_person(cx: &Context<'_>, catalog: &Catalog, search: &str) -> Result<Vec<String>> {
    // Usage and alerts name a person by `jwt:NAME:SUBJECT`, and the People page by `ISSUER#SUBJECT`.
    let named = PersonId::split_usage_key(search);
    let issuers = catalog.issuers.iter().filter(|issuer| named.is_none_or(|(name, _)| name == issuer.name));
    let by_subject = issuers.map(|issuer| PersonId::new(&issuer.issuer, named.map_or(search, |(_, subject)| subject)));
    let mut people: Vec<PersonId> = by_subject.chain(PersonId::parse(search)).collect();
    let mut revoked = Vec::new();
    if cx.may(Right::Names) {
        let list: PeopleList = cx.read_people(Link::default().with("search", search)).await?;
        people.extend(list.people.iter().filter_map(|person| PersonId::parse(&person.id)));
        revoked.extend(list.people.into_iter().flat_map(|person| person.revoked_keys));
    }
    let mut ids = keys_with(cx, "person", |key| {
        let Some(person) = key.person.as_deref().and_then(PersonId::parse) else { return false };
        let is_found = people.contains(&person) || contains(format::actor(&key.creator), search) || contains(person.subject(), search);
        people.extend(Some(person).filter(|person| is_found && !people.contains(person)));
        is_found
    })?;
    ids.extend(revoked);
    ids.extend(people.iter().flat_map(|person| catalog.token_ids(person)));
    ids.extend(PersonId::split_usage_key(search).map(|_| search.to_owned()));
    Ok(ids)
}

/// The ids of the keys that the viewer sees and `is_wanted` accepts.
fn keys_with(cx: &Context<'_>, parameter: &str, mut is_wanted: impl FnMut(&KeyInfo) -> bool) -> Result<Vec<String>> {
    let mut ids = Vec::new();
    cx.data.keys(None, &mut |key| {
        ids.extend((cx.data.shows_details(&key) && is_wanted(&key)).then_some(key.id));
        if ids.len() > MOST_KEYS { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    if ids.len() > MOST_KEYS {
        return Err(AdminError::bad_request(format!("More than {MOST_KEYS} keys match `{parameter}`. Type more of the name.")));
    }
    Ok(ids)
}

fn contains(text: &str, search: &str) -> bool {
    text.to_lowercase().contains(&search.to_lowercase())
}

pub(super) fn form(cx: &Context<'_>, catalog: &Catalog, query: &RequestQuery) -> Markup {
    let regions = cx.region_names();
    let providers = catalog.providers().map(|(_, name)| (name, name));
    let times = [("from", "From", query.since_ms), ("to", "To", query.until_ms.map(|until| until - 1))];
    let fields = html! {
        input type="search" name="q" value=[cx.query.get("q")] placeholder="Request id or key name   /" aria-label="Request id or key name";
        @for (name, label) in [("person", "Person"), ("app", "App")] { input name=(name) value=[cx.query.get(name)] size="10" placeholder=(label) aria-label=(label); }
        @if cx.scope.workspace.is_none() && cx.scope.key.is_none() { input name="team" value=[cx.query.get("team")] size="10" placeholder="Team" aria-label="Team"; }
        input name="address" value=[cx.query.get("address")] size="12" placeholder="Client address" aria-label="Client address";
        input name="model" value=[cx.query.get("model")] size="14" placeholder="Model" aria-label="Model" list="models";
        datalist #models { @for slug in catalog.models.keys() { option value=(slug) {} } }
        @if let Some(key) = cx.query.get("key") { input type="hidden" name="key" value=(key); span.tag { "key " (key) } }
        (ui::select("kind", "Kind", RequestKind::ALL.map(|(_, name)| (name, name)), cx.query.get("kind")))
        (ui::select("outcome", "Outcome", RequestOutcome::ALL.map(|outcome| (outcome.as_str(), outcome.as_str())), cx.query.get("outcome")))
        (ui::select("provider", "Provider", providers, cx.query.get("provider")))
        @if regions.len() > 1 { (ui::select("region", "Region", regions.iter().map(|region| (&**region, &**region)), cx.query.get("region"))) }
        (ui::select("slower", "Duration", [("1", "1 s or more"), ("10", "10 s or more"), ("60", "60 s or more")], cx.query.get("slower")))
        @if cx.may(Right::ReadMesh) { (ui::select("probes", "Without probes", [("1", "With probes")], cx.query.get("probes"))) }
        (ui::select("sort", "By time", SORTS, cx.query.get("sort")))
        (ui::select("order", "Descending", [("asc", "Ascending")], cx.query.get("order")))
        @for (name, label, at) in times {
            (ui::field(label, html! { input type="datetime-local" name=(name) value=[at.map(|at| format::utc(at, "%Y-%m-%dT%H:%M"))]; }))
        }
    };
    ui::filters(&cx.here(), &FIELDS, fields)
}

const SORTS: [(&str, &str); 7] = [
    ("duration", "By duration"),
    ("key", "By key"),
    ("workspace", "By team"),
    ("model", "By model"),
    ("provider", "By provider"),
    ("outcome", "By outcome"),
    ("client_address", "By client address"),
];
/// Each is searched on every control node.
const MOST_KEYS: usize = 200;
