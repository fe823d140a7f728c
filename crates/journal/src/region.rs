//! A region's ledger in Redis. It has the usage of all the region's edges, so any of them can serve a query.
//!
//! An edge exports its journal in batches. One script stores a batch atomically: the records for `GET /generation`, a bounded stream for
//! consumers, the hourly, daily and all-time totals, and the edge's journal position. So each batch counts exactly once. A wiped Redis is
//! refilled from each edge's totals, and then from its journal. All Redis keys share one slot.
//!
//! Once an edge reports to control nodes (`crate::usage`), its totals here are only a fallback copy, under separate Redis keys. The
//! original totals then stop growing, so they can be imported without counting anything twice.

mod export;
mod import;
mod passed;
mod room;
mod row;
mod unsent;

use std::collections::BTreeSet;
use std::sync::{Arc, Once};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prost::Message;
use redis::{FromRedisValue, Value, cmd};
use tidegate_ledger::{Filter, Generation, Period, Row, UsageTotals};
use tidegate_proto::v1::GenerationRecord;
use tidegate_quota::{RedisLink, RedisOptions, StoreError};
use tokio::sync::Notify;

pub use export::Export;
pub use import::{OriginalRows, Originals};

/// A region's ledger.
pub struct RegionLedger {
    link: RedisLink,
    /// Of the region.
    name: Arc<str>,
    /// Start of every key, slot tag included.
    prefix: String,
    /// The ledger was found to have lost what was passed on to it.
    lost: Notify,
    /// The log has said that records are deleted early.
    is_short: Once,
    /// The log has said that they cannot be.
    cannot_make_room: Once,
}

/// The two sets of totals. The region's totals are both together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Series {
    /// Usage that no edge reports to control nodes.
    Original,
    /// Usage that control nodes have too.
    Copy,
}

impl RegionLedger {
    /// The ledger of this region in a Redis, which is called when it is first needed.
    ///
    /// # Errors
    /// The options cannot be used.
    pub fn new(options: &RedisOptions, region: &str) -> Result<Self, StoreError> {
        let link = RedisLink::new(options.clone(), CALL_TIMEOUT)?;
        Ok(Self {
            link,
            name: region.into(),
            prefix: format!("tidegate:{{ledger:{}}}", escaped(region)),
            lost: Notify::new(),
            is_short: Once::new(),
            cannot_make_room: Once::new(),
        })
    }

    /// A generation that an edge of this region served.
    pub async fn generation(&self, id: &str) -> Result<Option<Generation>, StoreError> {
        let response = self.link.run("generation", cmd("GET").arg(self.record_key(id))).await?;
        let Some(bytes) = bytes_of(&response) else { return Ok(None) };
        // A record of a newer version is one that this edge cannot show.
        Ok(GenerationRecord::decode(bytes).ok().and_then(|record| Generation::try_from(record).ok()))
    }

    /// Totals of an owner by day.
    pub async fn days(&self, owner: &str, filter: &Filter) -> Result<Vec<Row>, StoreError> {
        let until = if filter.until == 0 { filter.from.saturating_add(MOST_DAYS) } else { filter.until };
        let days: Vec<Period> = (filter.from..until.min(filter.from.saturating_add(MOST_DAYS))).map(Period::Day).collect();
        Ok(self.rows(&Series::BOTH, owner, &days).await?.into_iter().filter(|row| filter.wants(row)).collect())
    }

    /// Totals of an owner of every hour or every day from the first to the last, both included; or those since the beginning.
    pub async fn between(&self, owner: &str, first: Period, last: Period) -> Result<Vec<Row>, StoreError> {
        let periods: Vec<Period> = match (first, last) {
            (Period::Day(first), Period::Day(last)) => (first..=last).map(Period::Day).collect(),
            (Period::Hour(first), Period::Hour(last)) => (first..=last).map(Period::Hour).collect(),
            _ => vec![Period::Total],
        };
        self.rows(&Series::BOTH, owner, &periods).await
    }

    /// Totals of every owner that the filter leaves, of each of the periods.
    pub async fn everybody(&self, filter: &Filter, periods: &[Period]) -> Result<Vec<Row>, StoreError> {
        let mut rows = Vec::new();
        for series in Series::BOTH {
            let owners = match filter.organisation.as_deref().filter(|name| !name.is_empty()) {
                Some(organisation) => BTreeSet::from([owner_of(Some(&organisation.into()), "")]),
                None => self.owners(series).await?,
            };
            for owner in owners {
                rows.extend(self.rows(&[series], &owner, periods).await?.into_iter().filter(|row| filter.wants(row)));
            }
        }
        Ok(rows)
    }

    /// Waits until the ledger was found to have lost what was passed on to it: what is kept in the same Redis may be lost as well.
    pub async fn lost(&self) {
        self.lost.notified().await;
    }

    /// Totals of an owner since the beginning.
    pub async fn total(&self, owner: &str, filter: &Filter) -> Result<UsageTotals, StoreError> {
        let rows = self.rows(&Series::BOTH, owner, &[Period::Total]).await?;
        Ok(Row::sum(rows.iter().filter(|row| filter.wants(row))))
    }

    async fn owners(&self, series: Series) -> Result<BTreeSet<String>, StoreError> {
        let names = self.scan("SSCAN", &self.owners_key(series)).await?;
        Ok(names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect())
    }

    async fn rows(&self, series: &[Series], owner: &str, periods: &[Period]) -> Result<Vec<Row>, StoreError> {
        let keys = series.iter().flat_map(|series| periods.iter().map(|period| (*period, self.totals_key(*series, owner, *period))));
        let keys: Vec<(Period, String)> = keys.collect();
        let mut rows = Vec::new();
        let mut rest = keys.as_slice();
        while !rest.is_empty() {
            let (some, read) = self.first_rows(rest).await?;
            rows.extend(some);
            rest = &rest[read..];
        }
        Ok(rows)
    }

    /// The rows of the first of these hashes, and how many hashes that were. No command reads more than [`FIELDS_AT_ONCE`] fields, so that the
    /// limits in the same Redis never wait long.
    async fn first_rows(&self, keys: &[(Period, String)]) -> Result<(Vec<Row>, usize), StoreError> {
        let some: Vec<&String> = keys.iter().take(HASHES_AT_ONCE).map(|(_, key)| key).collect();
        let response = self.link.run("sums", cmd("EVAL").arg(READ).arg(some.len()).arg(some).arg(FIELDS_AT_ONCE)).await?;
        let mut hashes: Vec<Vec<Vec<u8>>> = parsed("sums", response)?;
        if let Some((_, first)) = keys.first().filter(|_| hashes.is_empty()) {
            hashes.push(self.scan("HSCAN", first).await?);
        }
        let mut rows = Vec::new();
        let read = hashes.len().min(keys.len());
        for ((period, _), hash) in keys.iter().zip(hashes) {
            let mut words = hash.into_iter();
            rows.extend(row::rows_of(*period, &std::iter::from_fn(|| words.next().zip(words.next())).collect()));
        }
        Ok((rows, read))
    }

    /// The members of a set, or the fields and values of a hash. Some may come twice.
    async fn scan(&self, command: &'static str, key: &str) -> Result<Vec<Vec<u8>>, StoreError> {
        let mut all = Vec::new();
        let mut cursor = 0_u64;
        loop {
            let response = self.link.run(command, cmd(command).arg(key).arg(cursor).arg("COUNT").arg(SCANNED_AT_ONCE)).await?;
            let (next, page): (u64, Vec<Vec<u8>>) = parsed(command, response)?;
            all.extend(page);
            if next == 0 {
                return Ok(all);
            }
            cursor = next;
        }
    }

    /// The key of the set of all owners that have totals.
    fn owners_key(&self, series: Series) -> String {
        format!("{}:{}owners", self.prefix, series.infix())
    }

    /// The key of the hash that says how much of each journal the region has.
    fn places_key(&self) -> String {
        format!("{}:places", self.prefix)
    }

    fn record_key(&self, id: &str) -> String {
        format!("{}:record:{}", self.prefix, escaped(id))
    }

    fn totals_key(&self, series: Series, owner: &str, period: Period) -> String {
        let prefix = &self.prefix;
        let series = series.infix();
        let owner = escaped(owner);
        match period {
            Period::Hour(number) => format!("{prefix}:{series}sums:h:{number}:{owner}"),
            Period::Day(number) => format!("{prefix}:{series}sums:d:{number}:{owner}"),
            Period::Total => format!("{prefix}:{series}sums:t:{owner}"),
        }
    }
}

impl Series {
    const BOTH: [Self; 2] = [Self::Original, Self::Copy];

    fn infix(self) -> &'static str {
        match self {
            Self::Original => "",
            Self::Copy => "copy:",
        }
    }
}

fn parsed<T: FromRedisValue>(operation: &'static str, response: Value) -> Result<T, StoreError> {
    redis::from_redis_value(response).map_err(|error| StoreError::Protocol { operation, detail: error.to_string() })
}

/// The owner under whose name totals are kept: the organisation, or the key when it has none. A client may ask about one owner only.
pub fn owner_of(organisation: Option<&Arc<str>>, key: &str) -> String {
    organisation.map_or_else(|| format!("key:{key}"), |organisation| format!("organisation:{organisation}"))
}

fn bytes_of(value: &Value) -> Option<&[u8]> {
    match value {
        Value::BulkString(bytes) => Some(bytes),
        Value::SimpleString(text) => Some(text.as_bytes()),
        _ => None,
    }
}

/// Names inside of a key: what could end the slot tag or a part is written as `%XX`.
fn escaped(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');
    utf8_percent_encode(name, ESCAPED).to_string()
}

/// The first hashes of `KEYS` that have no more than `ARGV[1]` fields together.
const READ: &str = "local all, room = {}, tonumber(ARGV[1]) \
    for index, key in ipairs(KEYS) do \
    room = room - redis.call('HLEN', key) if room < 0 then break end all[index] = redis.call('HGETALL', key) \
    end return all";
/// No request waits for these calls, except questions about usage.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
const HASHES_AT_ONCE: usize = 100;
/// A row has several fields, so these are fewer than 500 rows.
const FIELDS_AT_ONCE: usize = 500;
/// Below [`FIELDS_AT_ONCE`], because a scan may return a few more than it is asked for.
const SCANNED_AT_ONCE: usize = 400;
/// Days of one question.
const MOST_DAYS: u32 = 62;

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_escaped_as_in_stored_redis_keys() {
        assert_eq!(super::escaped("aZ0-_./@+~{}:% ü"), "aZ0-_./%40%2B%7E%7B%7D%3A%25%20%C3%BC");
    }
}
