//! The company's usage, in the batches that edges report.
//!
//! Protobuf merges messages that follow each other. So the names and the amounts of rows are encoded once, and a row is a few copies.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use chrono::{DateTime, Datelike};
use fastrand::Rng;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use tidegate_proto::v1::{Amount, RollupPeriod, RollupRow, UsageBatch, UsageUpload};

use super::shape::{self, KEY_BUDGET_USD, ORGANISATION, REGION, Shape};
use super::site::{CLUSTER_ID, TIMEOUT};
use crate::scale::grpc::Connection;
use crate::scale::traffic::zipf;
use crate::{console, interrupt};

pub(super) struct History {
    shape: Shape,
    /// Since 1970. The history ends with it.
    hour: u32,
    pairs: Vec<Pair>,
    amounts: Vec<Amounts>,
    rng: Rng,
}

/// A key or person with one of its endpoints. The texts are encoded parts of a `RollupRow`.
struct Pair {
    spender: usize,
    owner: Vec<u8>,
    /// Model, provider and tags.
    names: Vec<u8>,
    endpoint: Vec<u8>,
}

/// What a row has used, and the same as line items, for each number of hours.
struct Amounts {
    totals: Vec<u8>,
    items: [Vec<Vec<u8>>; HOURS_IN_USE],
}

/// Encoded `UsageRows`.
#[derive(Default)]
struct Batches {
    encoded: Vec<Vec<u8>>,
    rows: usize,
}

impl History {
    pub(super) fn new(shape: Shape, hour: u32) -> Self {
        let mut rng = Rng::with_seed(shape.seed);
        let keys = (0..shape.keys).map(|key| (shape::key_id(key), shape.workspace_of(key)));
        let people = (0..shape.people).map(|person| (shape::usage_id(person), shape.workspace_of(person)));
        let mut pairs = Vec::new();
        for (spender, (key, workspace)) in keys.chain(people).enumerate() {
            let mut endpoints: Vec<usize> = (0..3).map(|_| zipf(&mut rng, 2 * shape.models as u64) as usize).collect();
            endpoints.sort_unstable();
            endpoints.dedup();
            pairs.extend(endpoints.into_iter().map(|endpoint| Pair::new(&shape, spender, (&key, &workspace), endpoint)));
        }
        let amounts = (0..AMOUNTS).map(|_| Amounts::draw(&mut rng)).collect();
        Self { shape, hour, pairs, amounts, rng }
    }

    /// Reports all of it to the sync listener of a control node, and that `spent_key` has just spent twice its budget.
    pub(super) fn report(mut self, node: SocketAddr, spent_key: &str) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let connection = runtime.block_on(Connection::open(node))?;
        let source = Bytes::copy_from_slice(&self.rng.u128(..).to_le_bytes());
        let mut sequence = 0;
        let mut send = |batches: &mut Batches| -> Result<()> {
            for some in std::mem::take(batches).encoded.chunks(BATCHES_PER_UPLOAD) {
                let mut upload = UsageUpload { cluster_id: CLUSTER_ID.to_owned(), batches: Vec::new() };
                for rows in some {
                    sequence += 1;
                    let rows = zstd::bulk::compress(rows, 1)?.into();
                    upload.batches.push(UsageBatch { source: source.clone(), sequence, rows, ..UsageBatch::default() });
                }
                runtime.block_on(upload_until_stored(&connection, &upload.encode_to_vec()))?;
            }
            Ok(())
        };

        let days = self.days();
        let began = Instant::now();
        let mut shown = began;
        let mut rows = 0;
        let mut batches = Batches::default();
        for (done, day) in days.iter().enumerate() {
            let before = batches.rows;
            self.add_day(*day, &mut batches);
            rows += batches.rows - before;
            // Each upload waits for the node's disk.
            if batches.encoded.len() >= BATCHES_PER_UPLOAD / 2 {
                send(&mut batches)?;
            }
            if shown.elapsed() > SHOW_EVERY || done + 1 == days.len() {
                console::progress(format!("reported {} of {} days: {rows} rows in {:.0?}", done + 1, days.len(), began.elapsed()));
                shown = Instant::now();
            }
        }
        self.add_spending(spent_key, &mut batches);
        send(&mut batches)
    }

    /// The days that have rows, oldest first.
    fn days(&self) -> Vec<u32> {
        let today = self.hour / 24;
        let is_first_of_month = |day: u32| DateTime::from_timestamp(i64::from(day) * 86_400, 0).is_some_and(|time| time.day() == 1);
        (today + 1 - self.shape.days..=today).filter(|day| self.is_detailed(*day) || is_first_of_month(*day)).collect()
    }

    fn is_detailed(&self, day: u32) -> bool {
        self.hour / 24 - day < self.shape.detailed_days
    }

    fn add_day(&mut self, day: u32, batches: &mut Batches) {
        let is_weekend = (day + 3) % 7 >= 5;
        let count = match (self.is_detailed(day), is_weekend) {
            (false, _) => self.pairs.len(),
            (true, false) => self.shape.rows,
            (true, true) => self.shape.rows * 3 / 10,
        };
        let hours: Vec<_> = (day * 24..(day * 24 + 24).min(self.hour + 1)).map(|hour| period(RollupPeriod::Hour, hour)).collect();
        let has_hours = self.is_detailed(day) && self.hour / 24 - day < DAYS_WITH_HOURS;
        let hours_in_use = if has_hours { hours.len().min(HOURS_IN_USE) } else { 1 };
        let day = period(RollupPeriod::Day, day);

        self.rng.shuffle(&mut self.pairs);
        let mut tenths_of_users = 10;
        let mut first_user = Some(END_USER.to_owned());
        for pair in self.pairs.iter().take(count) {
            let amounts = &self.amounts[self.rng.usize(..AMOUNTS)];
            let first = self.rng.usize(..=hours.len() - hours_in_use);
            for hour in &hours[first..first + hours_in_use] {
                batches.push(ADDED, &[hour, &pair.owner, &pair.names, &pair.endpoint, &amounts.totals]);
            }
            for item in &amounts.items[hours_in_use - 1] {
                batches.push(LINE_ITEMS, &[&day, &pair.owner, &pair.names, item]);
            }
            while tenths_of_users >= 10 {
                let user = pair.spender * self.shape.end_users + self.rng.usize(..self.shape.end_users);
                let user = first_user.take().unwrap_or_else(|| format!("customer-{user}"));
                let user = RollupRow { user, ..RollupRow::default() }.encode_to_vec();
                batches.push(ADDED, &[&day, &pair.owner, &user, &amounts.totals]);
                tenths_of_users -= 10;
            }
            tenths_of_users += self.shape.end_user_rows;
        }
    }

    fn add_spending(&self, key: &str, batches: &mut Batches) {
        let pair = Pair::new(&self.shape, 0, (key, &shape::workspace(0)), 0);
        let cost = Some(Amount { dollars: 2 * KEY_BUDGET_USD as i64, picodollars: 0 });
        let totals = RollupRow { requests: 1, cost, upstream: cost, charged: cost, ..RollupRow::default() }.encode_to_vec();
        batches.push(ADDED, &[&period(RollupPeriod::Hour, self.hour), &pair.owner, &pair.names, &pair.endpoint, &totals]);
    }
}

impl Pair {
    fn new(shape: &Shape, spender: usize, (key, workspace): (&str, &str), endpoint: usize) -> Self {
        let (model, provider) = shape.endpoint(endpoint);
        let endpoint = RollupRow { endpoint: format!("{model}@{provider}"), ..RollupRow::default() };
        let tags = format!("cost_center=cc-{workspace},project={workspace}");
        let names = RollupRow { model, provider: provider.to_owned(), tags, ..RollupRow::default() };
        let owner = RollupRow {
            key: key.to_owned(),
            organisation: ORGANISATION.to_owned(),
            workspace: workspace.to_owned(),
            region: REGION.to_owned(),
            ..RollupRow::default()
        };
        Self { spender, owner: owner.encode_to_vec(), names: names.encode_to_vec(), endpoint: endpoint.encode_to_vec() }
    }
}

impl Amounts {
    fn draw(rng: &mut Rng) -> Self {
        let money = |picodollars: u64| Some(Amount { dollars: 0, picodollars: picodollars.cast_signed() });
        let requests = rng.u64(1..=40);
        let prompt = requests * rng.u64(200..2_000);
        let completion = requests * rng.u64(200..600);
        let cached = requests * rng.u64(200..9_000);
        // Prices are in picodollars per token.
        let items = [("prompt_tokens", prompt, 200_000), ("completion_tokens", completion, 800_000), ("cache_read_tokens", cached, 20_000)];
        let cost = money(items.iter().map(|(_, tokens, price)| tokens * price).sum());
        let totals = RollupRow {
            requests,
            prompt_tokens: prompt + cached,
            completion_tokens: completion,
            cached_tokens: cached,
            cost,
            upstream: cost,
            charged: cost,
            cache_savings: money(cached * 180_000),
            first_token: vec![0, 0, requests / 2, requests - requests / 2],
            ..RollupRow::default()
        };
        let items_of = |hours: u64| {
            let line = |(name, tokens, price): &(&str, u64, u64)| {
                let quantity = hours * tokens;
                RollupRow { item: format!("{name}@{price}"), quantity, cost: money(quantity * price), ..RollupRow::default() }
                    .encode_to_vec()
            };
            items.iter().map(line).collect()
        };
        Self { totals: totals.encode_to_vec(), items: std::array::from_fn(|index| items_of(index as u64 + 1)) }
    }
}

impl Batches {
    fn push(&mut self, field: u32, parts: &[&[u8]]) {
        if self.rows.is_multiple_of(BATCH_ROWS) {
            self.encoded.push(Vec::new());
        }
        let batch = self.encoded.last_mut().expect("the first row has opened a batch");
        encode_key(field, WireType::LengthDelimited, batch);
        encode_varint(parts.iter().map(|part| part.len() as u64).sum(), batch);
        for part in parts {
            batch.extend_from_slice(part);
        }
        self.rows += 1;
    }
}

/// A node that is behind rejects reports for a while, and counts one that is repeated once.
async fn upload_until_stored(connection: &Connection, upload: &[u8]) -> Result<()> {
    let began = Instant::now();
    loop {
        interrupt::check()?;
        let sent = tokio::time::timeout(TIMEOUT, connection.unary("UsageStore/Report", upload)).await?;
        if sent.is_ok() || began.elapsed() > TIMEOUT {
            return sent.map(drop).context("report usage");
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn period(period: RollupPeriod, number: u32) -> Vec<u8> {
    RollupRow { period: period.into(), number, ..RollupRow::default() }.encode_to_vec()
}

/// Has usage on every day.
pub(super) const END_USER: &str = "regular-customer";
/// The fields of `UsageRows`.
const ADDED: u32 = 1;
const LINE_ITEMS: u32 = 6;
/// As long as the product keeps hours by default.
const DAYS_WITH_HOURS: u32 = 33;
const HOURS_IN_USE: usize = 4;
/// So many different amounts that batches compress like real ones.
const AMOUNTS: usize = 5_000;
/// As in an edge.
const BATCH_ROWS: usize = 2_000;
/// About 1 MB.
const BATCHES_PER_UPLOAD: usize = 16;
const SHOW_EVERY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::UsageRows;

    use super::super::shape::Size;
    use super::*;

    /// Friday, January 8, 2027, at 12:00.
    const HOUR: u32 = 20_826 * 24 + 12;

    fn rows_of(history: &mut History, day: u32) -> UsageRows {
        let mut batches = Batches::default();
        history.add_day(day, &mut batches);
        UsageRows::decode(&batches.encoded.concat()[..]).unwrap()
    }

    #[test]
    fn line_items_add_up_to_the_hours_of_their_day() {
        let mut history = History::new(Shape::new(Size::Tiny, 0), HOUR);
        let rows = rows_of(&mut history, HOUR / 24);
        let hours: Vec<_> = rows.added.iter().filter(|row| row.user.is_empty()).collect();
        assert_eq!(hours.len(), 20 * 4);
        assert!(hours.iter().all(|row| (HOUR - 12..=HOUR).contains(&row.number)), "no hour is in the future");
        let cost = |row: &RollupRow| row.cost.unwrap().picodollars;
        assert_eq!(hours.into_iter().map(cost).sum::<i64>(), rows.line_items.iter().map(cost).sum::<i64>());
        assert_eq!(rows.added.iter().filter(|row| row.user == END_USER).count(), 1);
    }

    #[test]
    fn one_day_with_all_pairs_stands_for_each_older_month() {
        let mut history = History::new(Shape::new(Size::Tiny, 0), HOUR);
        let days = history.days();
        assert_eq!(days.len(), 11 + 31, "February to December, and the days since December 9");
        assert_eq!(rows_of(&mut history, days[0]).line_items.len(), 3 * history.pairs.len());
    }
}
