//! `GET /admin/v1/usage`.

mod page;

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidegate_ledger::{Facet, Filter, Period, UnixMillis, UsageTotals};

pub use page::{UsagePage, UsagePaging};

/// Which usage totals to report.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "UsageParameters")]
pub struct UsageQuery {
    /// What rows are grouped by.
    pub by: Vec<Facet>,
    /// Whether they are also grouped by person. Stored rows have only the key, so they are read by [`Self::with_keys`].
    pub by_person: bool,
    /// The time that a row covers.
    pub period: UsagePeriod,
    /// Which usage counts.
    pub filter: Filter,
    /// Whose usage counts.
    pub scope: UsageScope,
    /// Which rows of the report are wanted.
    pub paging: UsagePaging,
}

/// The time that a row covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UsagePeriod {
    /// One hour.
    Hour,
    /// One UTC day.
    Day,
    /// All days.
    All,
}

/// Whose usage a report covers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UsageScope {
    /// All edges of all regions.
    Mesh,
    /// All edges that share a Redis.
    Region,
    /// One edge.
    #[default]
    Edge,
}

/// All are text, because an empty parameter counts as absent.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct UsageParameters {
    /// A comma-separated list of `model` (the default), `provider`, `endpoint`, `key`, `person`, `organisation`, `workspace`, `app`, `region`, `tags`, `user`,
    /// `credential`, `requested` (the name or class that was asked for) and `month` (that of the statement, with its time zone).
    by: String,
    /// `hour`, `day` (the default) or `all`.
    period: String,
    /// On an edge: `region` (the default) or `edge`; without a regional ledger it reports for itself. A control node reports for the mesh.
    scope: String,
    /// Only the key with this id, or the keys with this name.
    key: String,
    /// Only this organisation.
    #[serde(alias = "organization")]
    organisation: String,
    /// Only this workspace.
    workspace: String,
    /// Only this region.
    region: String,
    /// Only this end user. Totals of end users are on control nodes, per day, and have no model, provider, endpoint or app.
    user: String,
    /// The first hour or day, counted from 1970.
    from: String,
    /// The first hour or day that is not included.
    until: String,
    /// Returns the report in pages of at most this many rows, from 1 to 10,000. Without it, a control node returns up to 100,000 rows.
    limit: String,
    /// `next_cursor` of the previous page.
    cursor: String,
}

impl JsonSchema for UsageQuery {
    fn schema_name() -> Cow<'static, str> {
        UsageParameters::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        UsageParameters::json_schema(generator)
    }
}

impl TryFrom<UsageParameters> for UsageQuery {
    type Error = String;

    fn try_from(parameters: UsageParameters) -> Result<Self, String> {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let facet = |name| {
            Facet::parse(if name == "organization" { "organisation" } else { name })
                .ok_or_else(|| format!("`{name}` is nothing that use can be shown by"))
        };
        let names = given(parameters.by);
        let default = if parameters.user.is_empty() { "model" } else { "user" };
        let names = || names.as_deref().unwrap_or(default).split(',').map(str::trim);
        let by = names().filter(|name| *name != "person").map(facet).collect::<Result<_, _>>()?;
        let by_person = names().any(|name| name == "person");
        let period = match parameters.period.as_str() {
            "" | "day" => UsagePeriod::Day,
            "hour" => UsagePeriod::Hour,
            "all" => UsagePeriod::All,
            other => return Err(format!("`{other}` is not a period: `hour`, `day` or `all`")),
        };
        let scope = match parameters.scope.as_str() {
            "" | "region" => UsageScope::Region,
            "edge" => UsageScope::Edge,
            other => return Err(format!("`{other}` is not a scope: `region` or `edge`")),
        };
        let number = |name: &str, text: String| {
            given(text).map_or(Ok(0), |text| text.parse().map_err(|_| format!("`{name}` is the number of an hour or day since 1970")))
        };
        let filter = Filter {
            key: given(parameters.key),
            organisation: given(parameters.organisation),
            workspace: given(parameters.workspace),
            region: given(parameters.region),
            user: given(parameters.user),
            from: number("from", parameters.from)?,
            until: number("until", parameters.until)?,
        };
        let paging = UsagePaging::parse(&parameters.limit, &parameters.cursor)?;
        let query = UsageQuery { by, by_person, period, filter, scope, paging };
        if query.is_of_end_users() && (period == UsagePeriod::Hour || !query.by.iter().all(|facet| facet.is_kept_for_end_users())) {
            return Err("totals of end users are per day, and by `user`, `key`, `organisation`, `workspace` and `region` only".to_owned());
        }
        Ok(query)
    }
}

impl UsageQuery {
    /// Whether it asks for the separate totals of end users.
    pub fn is_of_end_users(&self) -> bool {
        self.filter.user.is_some() || self.by.contains(&Facet::User)
    }

    /// The query for the stored rows that this one needs.
    #[must_use]
    pub fn with_keys(&self) -> Self {
        let key = (self.by_person && !self.by.contains(&Facet::Key)).then_some(Facet::Key);
        Self { by: self.by.iter().copied().chain(key).collect(), ..self.clone() }
    }
}

/// The person whose personal key or token has caused some usage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Spender {
    /// `ISSUER#SUBJECT`, or a pseudonym if their name was erased.
    pub id: String,
    /// Their e-mail address or name, or else their subject.
    pub name: String,
}

impl Spender {
    /// The holder of the tokens that usage has under `key`, where nothing else is known of them.
    pub fn of_token(key: &str) -> Option<Self> {
        let (_, subject) = key.strip_prefix("jwt:")?.split_once(':')?;
        Some(Self { id: key.to_owned(), name: subject.to_owned() })
    }

    /// Whether their name was erased.
    pub fn is_erased(&self) -> bool {
        self.id == self.name
    }
}

/// Usage totals. `scope` says whose they are, so that a caller does not count a region twice.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[expect(missing_docs, reason = "as in `api`")]
pub struct UsageReport {
    /// The region of the process that responds.
    pub region: String,
    pub scope: UsageScope,
    pub rows: Vec<UsageRow>,
    /// The sum of `rows`.
    pub total: Totals,
    /// Pass it as `cursor` for the next page. Absent on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
    /// The upper bounds of the buckets of `first_token`, inclusive. The last bucket has none.
    pub first_token_bounds_ms: Vec<u64>,
    /// For the mesh: how far each region has reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regions: Option<Vec<RegionProgress>>,
    /// For the mesh: the start of the oldest hour or day that is still stored, in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_since: Option<String>,
    /// The report may lack usage from before this time, in RFC 3339, because it was deleted. Absent if the report is whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted_before: Option<String>,
}

/// How far the edges of a region have reported their usage.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RegionProgress {
    /// Its name.
    pub region: String,
    /// True if the totals may lack usage that is older than 30 s.
    pub behind: bool,
    /// The totals have every request that ended before this time, in RFC 3339. Null if an edge has never reported, and while `importing`.
    pub complete_until: Option<String>,
    /// The edges that are behind. One that was killed stays here for a day, or until it restarts.
    pub edges_behind: Vec<String>,
    /// True while the totals may lack usage from before an upgrade that is in the region's Redis. The region is `behind` then.
    pub importing: bool,
    /// The times of the last 400 days whose usage the totals may lack for good.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<UsageGap>,
}

/// Usage that an edge has not reported.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct UsageGap {
    /// The name of the edge.
    pub edge: String,
    /// Unix milliseconds.
    pub from_ms: u64,
    /// Until then it has dropped records. Null if it was lost, and has not reported since.
    pub until_ms: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[expect(missing_docs, reason = "as in `api`")]
pub struct UsageRow {
    /// The start of the hour or day, in RFC 3339. Absent with `period=all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<String>,
    /// One text field for each name in `by`. `key` and `person` are ids, and come with `key_name` and `person_name`.
    #[serde(flatten)]
    pub group: Map<String, Value>,
    #[serde(flatten)]
    pub totals: Totals,
}

/// Amounts are exact decimals in strings, because most parsers would round a JSON number.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "UsageTotals")]
#[expect(missing_docs, reason = "as in `api`")]
pub struct Totals {
    pub requests: u64,
    pub failed: u64,
    pub cancelled: u64,
    pub cut: u64,
    /// Those of `failed` and `cut` that do not count against availability, such as a 400.
    pub client_errors: u64,
    /// Requests that the gateway could not serve, and rejected before any attempt. They are not among `requests`.
    pub unavailable: u64,
    /// Requests that completed although an attempt failed.
    pub saved_by_retry: u64,
    /// Requests that used a credential with `own_key`.
    pub own_key_requests: u64,
    pub prompt_tokens: u64,
    pub completion_tokens: u64,
    pub reasoning_tokens: u64,
    pub cached_tokens: u64,
    pub cache_write_tokens: u64,
    pub cost_usd: String,
    pub fee_usd: String,
    pub charged_usd: String,
    pub upstream_usd: String,
    /// What prompt caching saved. Negative if cache writes cost more than cache reads saved.
    pub cache_savings_usd: String,
    /// The number of streams in each bucket of the time to first token.
    pub first_token: Vec<u64>,
}

impl UsageRow {
    /// The value of a name in `by`. Empty if the row has none.
    pub fn facet(&self, name: &str) -> &str {
        self.group.get(name).and_then(Value::as_str).unwrap_or_default()
    }
}

impl UsageReport {
    /// Says that usage from before this period may be missing.
    #[must_use]
    pub fn with_deleted(self, before: Option<Period>) -> Self {
        Self { deleted_before: before.map(start_of), ..self }
    }

    /// Says how complete a report for the mesh is.
    #[must_use]
    pub fn with_coverage(self, regions: Vec<RegionProgress>, kept_since: Period) -> Self {
        Self { regions: Some(regions), kept_since: Some(start_of(kept_since)), ..self }
    }
}

fn start_of(period: Period) -> String {
    UnixMillis(period.begins_ms()).to_string()
}

impl From<&UsageTotals> for Totals {
    fn from(totals: &UsageTotals) -> Self {
        Totals {
            requests: totals.requests,
            failed: totals.failed,
            cancelled: totals.cancelled,
            cut: totals.cut,
            client_errors: totals.client_errors,
            unavailable: totals.unavailable,
            saved_by_retry: totals.saved_by_retry,
            own_key_requests: totals.own_key,
            prompt_tokens: totals.prompt_tokens,
            completion_tokens: totals.completion_tokens,
            reasoning_tokens: totals.reasoning_tokens,
            cached_tokens: totals.cached_tokens,
            cache_write_tokens: totals.cache_write_tokens,
            cost_usd: totals.cost.to_string(),
            fee_usd: totals.fee.to_string(),
            charged_usd: totals.charged.to_string(),
            upstream_usd: totals.upstream.to_string(),
            cache_savings_usd: totals.cache_savings.to_string(),
            first_token: totals.first_token.to_vec(),
        }
    }
}
