//! `GET /admin/v1/usage`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidegate_ledger::{Facet, Filter, Period, Row, UnixMillis, UsageTotals};

/// Which usage totals to report.
#[derive(Debug, Deserialize)]
#[serde(try_from = "UsageParameters")]
pub struct UsageQuery {
    /// What rows are grouped by.
    pub by: Vec<Facet>,
    /// The time that a row covers.
    pub period: UsagePeriod,
    /// Which usage counts.
    pub filter: Filter,
    /// Whose usage counts.
    pub scope: UsageScope,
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UsageScope {
    /// All edges that share a Redis.
    Region,
    /// One edge.
    Edge,
}

/// All are text, because an empty parameter counts as absent.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct UsageParameters {
    /// A comma-separated list of `model` (the default), `provider`, `endpoint`, `key`, `organisation`, `workspace`, `app` and `region`.
    by: String,
    /// `hour`, `day` (the default) or `all`.
    period: String,
    /// `region` (the default) or `edge`. An edge without a regional ledger always reports for itself.
    scope: String,
    /// Only this key.
    key: String,
    /// Only this organisation.
    organisation: String,
    /// Only this workspace.
    workspace: String,
    /// The first hour or day, counted from 1970.
    from: String,
    /// The first hour or day that is not included.
    until: String,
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
        let facet = |name| Facet::parse(name).ok_or_else(|| format!("`{name}` is nothing that use can be shown by"));
        let names = given(parameters.by);
        let by = names.as_deref().unwrap_or("model").split(',').map(facet).collect::<Result<_, _>>()?;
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
            from: number("from", parameters.from)?,
            until: number("until", parameters.until)?,
        };
        Ok(UsageQuery { by, period, filter, scope })
    }
}

/// Usage totals. `scope` says whose they are, so that a caller does not count a region twice.
#[derive(Debug, Serialize, JsonSchema)]
pub struct UsageReport {
    region: String,
    scope: UsageScope,
    rows: Vec<UsageRow>,
    total: Totals,
}

#[derive(Debug, Serialize, JsonSchema)]
struct UsageRow {
    /// The start of the hour or day, in RFC 3339. Absent with `period=all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    period: Option<String>,
    /// One text field for each name in `by`.
    #[serde(flatten)]
    group: Map<String, Value>,
    #[serde(flatten)]
    totals: Totals,
}

/// Amounts are exact decimals in strings, because most parsers would round a JSON number.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "UsageTotals")]
struct Totals {
    requests: u64,
    failed: u64,
    cancelled: u64,
    cut: u64,
    prompt_tokens: u64,
    completion_tokens: u64,
    reasoning_tokens: u64,
    cached_tokens: u64,
    cost_usd: String,
    fee_usd: String,
    charged_usd: String,
    upstream_usd: String,
}

impl UsageReport {
    /// Groups the ledger's rows as the query says. `scope` says whose rows they are.
    pub fn new(query: &UsageQuery, region: &str, scope: UsageScope, mut rows: Vec<Row>) -> Self {
        if query.period == UsagePeriod::All {
            rows.iter_mut().for_each(|row| row.period = Period::Total);
        }
        let rows = Row::grouped(rows, &query.by);
        let shown = rows.iter().map(|row| UsageRow {
            period: (row.period != Period::Total).then(|| UnixMillis(row.period.begins_ms()).to_string()),
            group: query.by.iter().map(|facet| (facet.as_str().to_owned(), row.facets.get(*facet).as_ref().into())).collect(),
            totals: (&row.totals).into(),
        });
        UsageReport { region: region.to_owned(), scope, rows: shown.collect(), total: (&Row::sum(&rows)).into() }
    }
}

impl From<&UsageTotals> for Totals {
    fn from(totals: &UsageTotals) -> Self {
        Totals {
            requests: totals.requests,
            failed: totals.failed,
            cancelled: totals.cancelled,
            cut: totals.cut,
            prompt_tokens: totals.prompt_tokens,
            completion_tokens: totals.completion_tokens,
            reasoning_tokens: totals.reasoning_tokens,
            cached_tokens: totals.cached_tokens,
            cost_usd: totals.cost.to_string(),
            fee_usd: totals.fee.to_string(),
            charged_usd: totals.charged.to_string(),
            upstream_usd: totals.upstream.to_string(),
        }
    }
}
