//! Months of requests, from a ClickHouse table that is fed from the export. Read-only. `docs/examples/clickhouse.sql` has the schema.
//!
//! Every value goes to the server as a query parameter, never as part of the SQL.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use secrecy::ExposeSecret;
use serde::Deserialize;
use tidegate_admin::read::{RequestKind, RequestList, RequestOutcome, RequestQuery, RequestSort, RequestSummary, SortOrder};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{CANARIES_KEY, Money, PROBES_KEY, RESPONSE_CACHE, is_probe_key};
use tidegate_runtime::http_client::HttpClient;

use crate::config::ClickHouseConfig;
use crate::params::query_string;

pub(crate) struct Archive {
    config: ClickHouseConfig,
    client: HttpClient,
}

/// One request with its line items: unit, quantity and amount.
pub(crate) struct Archived {
    pub(crate) request: RequestSummary,
    pub(crate) line_items: Vec<(String, u64, Money)>,
}

/// All numbers come as text, because whether ClickHouse quotes large ones depends on its version and settings.
#[derive(Deserialize)]
struct Line {
    id: String,
    region: String,
    model: String,
    endpoint: String,
    provider: String,
    key: String,
    organisation: String,
    workspace: String,
    app: String,
    user: String,
    /// A table from before 0.3.0 lacks it.
    api_type: Option<String>,
    /// The same before 0.6.0.
    client_address: Option<String>,
    streamed: bool,
    ending: String,
    error_type: String,
    /// Time, attempts, microseconds to the first token, prompt and completion tokens, picodollars charged, and microseconds in all.
    numbers: [Option<String>; 7],
    items: Vec<[String; 3]>,
}

impl Archive {
    pub(crate) fn new(config: ClickHouseConfig) -> std::result::Result<Self, String> {
        let client =
            crate::config::client(&config.url, config.ca.as_deref(), Duration::from_secs(20)).map_err(|error| error.to_string())?;
        Ok(Self { config, client })
    }

    /// The requests that arrived within `time`, in Unix milliseconds.
    pub(crate) async fn list(&self, query: &RequestQuery, time: Range<u64>) -> Result<RequestList> {
        if query.sort != RequestSort::Time || query.order != SortOrder::Desc {
            return Err(AdminError::bad_request("The archive lists only the newest first. Sort by time, or search the recent requests."));
        }
        let mut conditions = Conditions::default();
        conditions.add("client_address = {address:String}", "address", query.client_address);
        conditions.add("duration_us >= {duration:UInt64}", "duration", query.min_duration_ms.map(|millis| millis.saturating_mul(1_000)));
        let lists_probes = query.probes || query.key.as_deref().is_some_and(is_probe_key);
        conditions.add("key != {probes:String}", "probes", (!lists_probes).then_some(PROBES_KEY));
        conditions.add("key != {canaries:String}", "canaries", (!lists_probes).then_some(CANARIES_KEY));
        conditions.add("created_ms >= {from:Int64}", "from", Some(time.start));
        conditions.add("created_ms < {until:Int64}", "until", Some(time.end));
        conditions.add("id < {cursor:String}", "cursor", query.cursor.as_ref());
        conditions.add("has(splitByChar(',', {keys:String}), key) AND key != ''", "keys", query.keys.as_ref().map(|keys| keys.join(",")));
        for (column, value) in [
            ("key", &query.key),
            ("organisation", &query.organisation),
            ("workspace", &query.workspace),
            ("model", &query.model),
            ("provider", &query.provider),
            ("region", &query.region),
        ] {
            conditions.add(&format!("{column} = {{{column}:String}}"), column, value.as_ref());
        }
        conditions.add("positionCaseInsensitiveUTF8(app, {app:String}) > 0", "app", query.app.as_ref());
        conditions.add(
            "(user = {user:String} OR key != '' AND has(splitByChar(',', {user_keys:String}), key))",
            "user",
            query.user.as_ref(),
        );
        conditions.add("1", "user_keys", query.user.as_ref().map(|_| query.user_keys.join(",")));
        conditions.sql.extend(query.kind.map(kind_condition).transpose()?.map(str::to_owned));
        match query.outcome {
            Some(outcome @ (RequestOutcome::Unserved | RequestOutcome::Flagged)) => return Err(not_exported(outcome.as_str())),
            Some(RequestOutcome::Cached) => conditions.add("provider = {cache:String}", "cache", Some(RESPONSE_CACHE)),
            Some(RequestOutcome::Retried) => conditions.sql.push("attempts > 1".to_owned()),
            outcome => conditions.add("ending = {ending:String}", "ending", outcome.map(RequestOutcome::as_str)),
        }
        let size = query.page_size();
        let mut requests: Vec<RequestSummary> = self.select(conditions, size + 1).await?.into_iter().map(|one| one.request).collect();
        let next_cursor = (requests.len() > size).then(|| requests[size - 1].id.clone());
        requests.truncate(size);
        Ok(RequestList { requests, next_cursor, ..RequestList::default() })
    }

    pub(crate) async fn get(&self, id: &str) -> Result<Option<Archived>> {
        let mut conditions = Conditions::default();
        conditions.add("id = {id:String}", "id", Some(id));
        Ok(self.select(conditions, 1).await?.pop())
    }

    async fn select(&self, Conditions { sql, parameters }: Conditions, limit: usize) -> Result<Vec<Archived>> {
        let ClickHouseConfig { url, database, table, user, password, .. } = &self.config;
        // `LIMIT 1 BY` hides a record that was imported twice and is not merged yet.
        let sql = format!(
            "SELECT {COLUMNS} FROM {{table:Identifier}} WHERE {} ORDER BY id DESC LIMIT 1 BY id LIMIT {limit} FORMAT JSONEachRow",
            sql.join(" AND ")
        );
        let fixed = [("database", database.as_str()), ("query", &sql), ("param_table", table)];
        let query = query_string(fixed.into_iter().chain(parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()))));
        // ClickHouse runs a GET request read-only.
        let mut request = Request::get(format!("{url}/?{query}")).header("x-clickhouse-user", user);
        if let Some(password) = password {
            request = request.header("x-clickhouse-key", password.expose_secret());
        }
        let request = request.body(Bytes::new()).map_err(|error| failed(&error.to_string()))?;
        let response = self.client.send(request).await.map_err(|error| failed(&error.to_string()))?;
        let text = String::from_utf8_lossy(response.body());
        if !response.status().is_success() {
            return Err(failed(&text));
        }
        // An error that happens after the first row comes as the last line.
        text.lines().map(|line| serde_json::from_str::<Line>(line).map(Archived::from).map_err(|_| failed(line))).collect()
    }
}

fn kind_condition(kind: RequestKind) -> Result<&'static str> {
    Ok(match kind {
        RequestKind::Chat => "api_type = 'completions' AND NOT startsWith(model, 'mcp/')",
        RequestKind::Embeddings => "api_type = 'embeddings'",
        RequestKind::Rerank => "api_type = 'rerank'",
        RequestKind::Image => "api_type IN ('image', 'video')",
        RequestKind::Audio => "api_type IN ('tts', 'stt')",
        RequestKind::Mcp => "startsWith(model, 'mcp/')",
        RequestKind::Moderation => return Err(not_exported("moderation")),
    })
}

fn not_exported(filter: &str) -> AdminError {
    AdminError::bad_request(format!(
        "The archive does not know which requests are `{filter}`. Search the recent requests, or clear this filter."
    ))
}

#[derive(Default)]
struct Conditions {
    sql: Vec<String>,
    parameters: Vec<(String, String)>,
}

impl Conditions {
    fn add(&mut self, sql: &str, name: &str, value: Option<impl ToString>) {
        let Some(value) = value else { return };
        self.sql.push(sql.to_owned());
        // Parameters are read in the escaping of TSV.
        self.parameters.push((format!("param_{name}"), value.to_string().replace('\\', "\\\\").replace('\t', "\\t").replace('\n', "\\n")));
    }
}

impl From<Line> for Archived {
    fn from(line: Line) -> Self {
        let money = |text: &str| Money::from_picodollars(text.parse().unwrap_or_default());
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let number = |at: usize| line.numbers[at].as_deref().and_then(|text| text.parse::<u64>().ok());
        let api = if line.model.starts_with("mcp/") { "mcp" } else { "" };
        let request = RequestSummary {
            duration_ms: number(6).or(number(2)).map(|micros| micros / 1_000),
            kind: line.api_type.as_deref().filter(|api_type| !api_type.is_empty()).map(|api_type| RequestKind::of(api, api_type)),
            user: given(RequestSummary::shortened(&line.user)),
            cached: line.provider == RESPONSE_CACHE,
            guardrail_actions: Vec::new(),
            cause: None,
            client_address: line.client_address.and_then(|address| address.parse().ok()),
            created_ms: number(0).unwrap_or_default(),
            attempts: number(1).unwrap_or_default() as usize,
            first_token_ms: number(2).map(|micros| micros as f64 / 1e3),
            prompt_tokens: number(3).unwrap_or_default(),
            completion_tokens: number(4).unwrap_or_default(),
            charged_usd: money(line.numbers[5].as_deref().unwrap_or_default()).to_string(),
            id: line.id,
            region: line.region,
            model: line.model,
            endpoint: line.endpoint,
            providers: given(line.provider).into_iter().collect(),
            key: line.key,
            organisation: given(line.organisation),
            workspace: given(line.workspace),
            app: RequestSummary::shortened(&line.app),
            streamed: line.streamed,
            ending: line.ending,
            error_type: given(line.error_type),
            status: None,
        };
        let items = line.items.into_iter().map(|[unit, quantity, amount]| (unit, quantity.parse().unwrap_or_default(), money(&amount)));
        Archived { request, line_items: items.collect() }
    }
}

/// The reason is only logged: it may show data of other tenants.
fn failed(reason: &str) -> AdminError {
    tracing::warn!(reason = RequestSummary::shortened(reason), "the query to ClickHouse failed");
    AdminError::new(
        StatusCode::BAD_GATEWAY,
        "archive",
        "The query to ClickHouse failed. The log of this node says why. Recent requests still work.",
    )
}

const COLUMNS: &str = "id, region, model, endpoint, provider, key, organisation, workspace, app, user, streamed, ending, error_type, \
    COLUMNS('^(api_type|client_address)$'), \
    [toString(created_ms), toString(attempts), toString(first_token_us), toString(prompt_tokens), \
    toString(completion_tokens), toString(charged_picodollars), toString(duration_us)] AS numbers, \
    arrayMap(item -> [item.unit, toString(item.quantity), toString(item.amount_picodollars)], line_items) AS items";
