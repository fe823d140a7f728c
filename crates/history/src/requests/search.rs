//! Finds one page of requests, or one request.
//!
//! A filter with alternatives, such as several keys, is searched once for each, so that every search can stop after one page of an index. The
//! index is chosen by counting some of its matches, because SQLite has no statistics that tell a busy key from an idle one.

use std::io;

use rusqlite::types::Value;
use rusqlite::{Connection, OptionalExtension, params, params_from_iter};
use tidegate_admin::read::{Explanation, RequestList, RequestOutcome, RequestQuery, RequestSort, RequestSummary, SortOrder, SortValue};

use super::{Class, MINUTE_MS, erasure, record, row};
use crate::database::Result;

/// A part of a `WHERE` clause.
#[derive(Clone)]
struct Condition {
    sql: String,
    values: Vec<Value>,
    /// The index `by_…` that finds its rows.
    index: Option<&'static str>,
}

/// What a request is sorted by, its id, and its rowid.
type Match = (SortValue, String, i64);

pub(super) fn request(connection: &Connection, id: &str, edge: Option<&str>) -> Result<Option<Explanation>> {
    let sql = format!("SELECT {} FROM requests WHERE at = ?1 AND id = ?2 AND (?3 IS NULL OR edge = ?3)", row::COLUMNS);
    let found = connection.prepare_cached(&sql)?.query_row(params![RequestSummary::arrival_ms(id), id, edge], row::read).optional()?;
    Ok(found.map(record::explanation))
}

pub(super) fn last_rejection(connection: &Connection, keys: &[String]) -> Result<Option<Explanation>> {
    let query =
        RequestQuery { keys: Some(keys.to_vec()), outcome: Some(RequestOutcome::Rejected), limit: Some(1), ..RequestQuery::default() };
    match page(connection, &query, None)?.requests.first() {
        Some(newest) => request(connection, &newest.id, None),
        None => Ok(None),
    }
}

pub(super) fn page(connection: &Connection, query: &RequestQuery, edge: Option<&str>) -> Result<RequestList> {
    let mut matches = Vec::new();
    for conditions in alternatives(query, edge)? {
        matches.extend(first_matches(connection, query, &conditions)?);
        matches.sort();
        matches.dedup();
        if query.order == SortOrder::Desc {
            matches.reverse();
        }
        matches.truncate(query.page_size() + 1);
    }

    let mut list = coverage(connection, query)?;
    let mut statement = connection.prepare_cached(&format!("SELECT {} FROM requests WHERE rowid = ?1", row::COLUMNS))?;
    for (.., rowid) in matches.iter().take(query.page_size()) {
        list.requests.push(record::summary(&statement.query_row([rowid], row::read)?));
    }
    if matches.len() > query.page_size() {
        list.next_cursor = list.requests.last().map(|request| query.sort.cursor_after(request));
    }
    Ok(list)
}

/// An empty page that says what the list lacks.
fn coverage(connection: &Connection, query: &RequestQuery) -> Result<RequestList> {
    let oldest_ms = connection.prepare_cached("SELECT min(at) FROM requests")?.query_row([], |row| row.get(0))?;
    let mut list = RequestList { oldest_ms, ..RequestList::default() };
    let first_minute = query.since_ms.unwrap_or_default() / MINUTE_MS;
    let end_minute = query.until_ms.unwrap_or(u64::MAX).div_ceil(MINUTE_MS);
    let mut statement = connection.prepare_cached(
        "SELECT whole_since, (SELECT coalesce(sum(count), 0) FROM omitted WHERE class = ?1 AND minute >= ?2 AND minute < ?3)
        FROM classes WHERE class = ?1",
    )?;
    for class in Class::ALL.into_iter().filter(|class| class.may_match(query)) {
        let (whole_since_ms, omitted): (Option<u64>, u64) =
            statement.query_row(params![class as u8, first_minute, end_minute], |row| row.try_into())?;
        list.whole_since_ms = list.whole_since_ms.max(whole_since_ms);
        list.omitted += omitted;
    }
    list.sampled = list.omitted > 0;
    Ok(list)
}

/// A request passes the filters if it meets all conditions of any of these.
fn alternatives(query: &RequestQuery, edge: Option<&str>) -> Result<Vec<Vec<Condition>>> {
    let key = |key: &String| Condition::indexed("key", key.clone());
    let is_listed = |id: &&String| query.keys.as_ref().is_none_or(|keys| keys.contains(id));
    let owners: Vec<Vec<Condition>> = match (&query.user, &query.keys) {
        (None, None) => vec![Vec::new()],
        (None, Some(keys)) => keys.iter().map(|id| vec![key(id)]).collect(),
        (Some(user), keys) => {
            let mut named = vec![Condition::indexed("user_digest", erasure::digest_of(user))];
            if let Some(keys) = keys {
                named.push(Condition::new("key IN (SELECT value FROM json_each(?))", [serde_json::json!(keys).to_string().into()]));
            }
            query.user_keys.iter().filter(is_listed).map(|id| vec![key(id)]).chain([named]).collect()
        }
    };
    let providers = match &query.provider {
        None => vec![Vec::new()],
        Some(name) => {
            let earlier = Condition::new("instr(earlier_providers, ?)", [row::provider_list(std::slice::from_ref(name)).into()]);
            vec![vec![Condition::indexed("provider", name.clone())], vec![outcome(RequestOutcome::Retried), earlier]]
        }
    };
    let common = common_conditions(query, edge)?;
    Ok(owners.iter().flat_map(|owner| providers.iter().map(|provider| [&owner[..], &common, provider].concat())).collect())
}

/// Those with an index come first, the most selective first.
fn common_conditions(query: &RequestQuery, edge: Option<&str>) -> Result<Vec<Condition>> {
    let equal = |column, value: &Option<String>| value.clone().map(|value| Condition::indexed(column, value));
    let compare = |sql: &str, value: Option<Value>| value.map(|value| Condition::new(sql, [value]));
    // SQLite starts at only one bound of an index. The plus sign leaves that to the cursor.
    let (since, until) = match (&query.cursor, query.sort, query.order) {
        (Some(_), RequestSort::Time, SortOrder::Asc) => ("+at >= ?", "at < ?"),
        (Some(_), RequestSort::Time, SortOrder::Desc) => ("at >= ?", "+at < ?"),
        _ => ("at >= ?", "at < ?"),
    };
    let filters = [
        equal("key", &query.key),
        equal("address", &query.client_address.map(|address| address.to_string())),
        equal("workspace", &query.workspace),
        query.outcome.map(outcome),
        equal("model", &query.model),
        equal("organisation", &query.organisation),
        compare("duration >= ?", query.min_duration_ms.map(number)).map(|slow| Condition { index: Some("duration"), ..slow }),
        compare(since, query.since_ms.map(number)),
        compare(until, query.until_ms.map(number)),
        compare("region = ?", query.region.clone().map(Value::from)),
        compare("edge = ?", edge.map(|edge| edge.to_owned().into())),
        compare("kind = ?", query.kind.map(|kind| (kind as u8).into())),
        compare("instr(app, ?)", query.app.as_ref().map(|app| app.to_lowercase().into())),
        compare("class <> ?", (!Class::Probe.may_match(query)).then(|| (Class::Probe as u8).into())),
    ];
    let mut conditions: Vec<Condition> = filters.into_iter().flatten().collect();

    if let Some(cursor) = &query.cursor {
        let (value, id) = query.sort.parse_cursor(cursor).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.message))?;
        let at = number(RequestSummary::arrival_ms(id).unwrap_or_default());
        let id = Value::from(id.to_owned());
        let after = if query.order == SortOrder::Desc { "<" } else { ">" };
        let value = match value {
            SortValue::Number(value) => number(value),
            SortValue::Text(value) => value.into(),
        };
        conditions.push(match query.sort {
            RequestSort::Time => Condition::new(&format!("(at, id) {after} (?, ?)"), [at, id]),
            sort => Condition::new(&format!("({}, at, id) {after} (?, ?, ?)", column_of(sort)), [value, at, id]),
        });
    }
    Ok(conditions)
}

fn outcome(outcome: RequestOutcome) -> Condition {
    let (sql, index) = match outcome {
        RequestOutcome::Retried => ("earlier_providers IS NOT NULL", "retried"),
        RequestOutcome::Unserved => ("unserved", "unserved"),
        RequestOutcome::Cached => ("cached", "cached"),
        RequestOutcome::Flagged => ("flagged", "flagged"),
        ending => return Condition::indexed("ending", ending.as_str().to_owned()),
    };
    Condition { index: Some(index), ..Condition::new(sql, []) }
}

/// One more than a page.
fn first_matches(connection: &Connection, query: &RequestQuery, conditions: &[Condition]) -> Result<Vec<Match>> {
    let column = column_of(query.sort);
    let direction = if query.order == SortOrder::Desc { "DESC" } else { "ASC" };
    let by_value = if query.sort == RequestSort::Time { String::new() } else { format!("{column} {direction}, ") };
    let index = best_index(connection, query, conditions)?;
    let filter: String = conditions.iter().map(|condition| format!(" AND {}", condition.sql)).collect();
    let mut statement = connection.prepare_cached(&format!(
        "SELECT {column}, id, rowid FROM requests INDEXED BY by_{index} WHERE true{filter}
        ORDER BY {by_value}at {direction}, id {direction} LIMIT {}",
        query.page_size() + 1
    ))?;
    let rows = statement.query_map(params_from_iter(conditions.iter().flat_map(|condition| &condition.values)), |row| {
        let value = match query.sort {
            RequestSort::Time | RequestSort::Duration => SortValue::Number(row.get(0)?),
            _ => SortValue::Text(row.get(0)?),
        };
        Ok((value, row.get(1)?, row.get(2)?))
    })?;
    Ok(rows.collect::<rusqlite::Result<_>>()?)
}

/// An index with so few matches that sorting them is cheap, or else one that has the order of the query.
fn best_index(connection: &Connection, query: &RequestQuery, conditions: &[Condition]) -> Result<&'static str> {
    let by_time = Condition { index: Some("at"), ..Condition::new("true", []) };
    let times = [number(query.since_ms.unwrap_or_default()), number(query.until_ms.unwrap_or(u64::MAX))];
    for condition in conditions.iter().chain([&by_time]) {
        let Some(index) = condition.index else { continue };
        let sql =
            format!("SELECT 1 FROM requests INDEXED BY by_{index} WHERE {} AND at >= ? AND at < ? LIMIT 1 OFFSET {FEW}", condition.sql);
        if !connection.prepare_cached(&sql)?.exists(params_from_iter(condition.values.iter().chain(&times)))? {
            return Ok(index);
        }
    }
    if query.sort != RequestSort::Time {
        return Ok(column_of(query.sort));
    }
    Ok(conditions.iter().filter_map(|condition| condition.index).find(|index| *index != "duration").unwrap_or("at"))
}

/// Its index has the same name.
fn column_of(sort: RequestSort) -> &'static str {
    match sort {
        RequestSort::Time => "at",
        RequestSort::Duration => "duration",
        RequestSort::Key => "key",
        RequestSort::Workspace => "workspace",
        RequestSort::Model => "model",
        RequestSort::Provider => "provider",
        RequestSort::Outcome => "ending",
        RequestSort::ClientAddress => "address",
    }
}

fn number(value: u64) -> Value {
    Value::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

impl Condition {
    fn new(sql: &str, values: impl Into<Vec<Value>>) -> Self {
        Self { sql: sql.to_owned(), values: values.into(), index: None }
    }

    fn indexed(column: &'static str, value: impl Into<Value>) -> Self {
        Self { sql: format!("{column} = ?"), values: vec![value.into()], index: Some(column) }
    }
}

/// Sorted in a few milliseconds.
pub(super) const FEW: u64 = 2_000;
