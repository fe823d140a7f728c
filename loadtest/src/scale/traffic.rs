//! What edges report. Health reports are encoded beforehand and drawn from a pool, so that the simulation leaves the CPU to the control nodes.
//!
//! Keys follow Zipf's law. Each key uses three endpoints, which follow it too.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use bytes::Bytes;
use prost::Message;
use tidegate_proto::v1::{
    Amount, EdgeMessage, HealthReport, PoolDemand, PoolReport, ReportCell, RollupPeriod, RollupRow, UsageRows, edge_message,
};
use tidegate_quality::{Check, Defect, Inspected, Report, Sample};
use tidegate_routing::{EndpointId, Histogram};

use super::keys;

pub(super) const PROVIDERS: u64 = 60;
/// The busiest providers have a capacity pool each.
pub(super) const POOLS: u64 = 10;
pub(super) const ENDPOINTS_PER_MODEL: u64 = 10;
pub(super) const HEALTH_EVERY: Duration = Duration::from_millis(250);
pub(super) const USAGE_EVERY: Duration = Duration::from_secs(2);

pub(super) struct Traffic {
    /// Each an `EdgeMessage` with the cells of a health report.
    health: Vec<Bytes>,
    endpoints: u64,
    keys: u64,
    /// Requests per second of one edge.
    pub(super) rate: u64,
    /// The endpoint that has no traffic until it fails.
    pub(super) faulty: EndpointId,
    /// Like those of `health`, with the failures of that endpoint.
    pub(super) fault: Bytes,
}

impl Traffic {
    pub(super) fn new(endpoints: u64, keys: u64, rate: u64) -> Self {
        let health = (0..HEALTH_POOL).map(|_| report(cells(&draw(rate / 4, endpoints, keys)))).collect();
        let faulty = EndpointId::of(&endpoint(endpoints - 1));
        let fault = report(vec![ReportCell { endpoint: faulty.0, server_error: 10, ..ReportCell::default() }]);
        Self { health, endpoints, keys, rate, faulty, fault }
    }

    pub(super) fn health(&self) -> &Bytes {
        &self.health[fastrand::usize(..HEALTH_POOL)]
    }

    /// The usage of so many requests, as an edge packs it: batches of hourly rows, then batches of their line items. With the number of rows.
    pub(super) fn usage(&self, region: u64, requests: u64) -> Result<(Vec<Bytes>, usize)> {
        let hourly = rows(&draw(requests, self.endpoints, self.keys), region, (unix_millis() / 3_600_000) as u32).added;
        let items: Vec<RollupRow> = hourly.iter().flat_map(line_items).collect();
        let added = hourly.chunks(BATCH_ROWS).map(|rows| UsageRows { added: rows.to_vec(), ..UsageRows::default() });
        let itemized = items.chunks(BATCH_ROWS).map(|rows| UsageRows { line_items: rows.to_vec(), ..UsageRows::default() });
        Ok((added.chain(itemized).map(|rows| rows.pack()).collect::<Result<_, _>>()?, hourly.len() + items.len()))
    }

    /// The samples of one health report, as many as an edge takes at most. 1 % of the responses are invalid.
    pub(super) fn quality(&self) -> Result<Bytes> {
        let sample = |(key, number)| Sample {
            endpoint: EndpointId::of(&endpoint(number)).0,
            model: number / ENDPOINTS_PER_MODEL,
            tenant: keys::organisation(key),
            is_workspace: true,
            conversation: fastrand::u32(..),
            response: Some(Inspected { check: Check::Tools, defect: (fastrand::u8(..100) == 0).then_some(Defect::Empty), cost: 0.0025 }),
            input_ratio: Some(0.95 + fastrand::f32() / 10.0),
            output_ratio: Some(0.95 + fastrand::f32() / 10.0),
            ..Sample::default()
        };
        let samples = draw(self.rate.min(SAMPLES_PER_SECOND) / 4, self.endpoints, self.keys).into_keys().map(sample).collect();
        Ok(serde_json::to_vec(&Report { samples, ..Report::default() })?.into())
    }

    /// The demand for each pool, from the workspaces that have used it lately.
    pub(super) fn pools(&self) -> Vec<PoolReport> {
        let mut demands = vec![BTreeMap::<u64, f32>::new(); POOLS as usize];
        for ((key, number), count) in draw(self.rate * DEMAND_SECONDS, self.endpoints, self.keys) {
            if let Some(pool) = demands.get_mut((number % PROVIDERS) as usize) {
                *pool.entry(key % keys::ORGANISATIONS).or_default() += count as f32 / 10_000.0;
            }
        }
        let demand = |(workspace, rate)| PoolDemand { workspace, priority: 1, rate, guaranteed: 0.0 };
        (0..)
            .zip(demands)
            .map(|(number, pool)| PoolReport { pool: provider(number), demands: pool.into_iter().map(demand).collect() })
            .collect()
    }
}

pub(super) fn provider(endpoint: u64) -> String {
    format!("provider-{}", endpoint % PROVIDERS)
}

pub(super) fn model(endpoint: u64) -> String {
    format!("maker/model-{}", endpoint / ENDPOINTS_PER_MODEL)
}

pub(super) fn endpoint(endpoint: u64) -> String {
    format!("{}/{}", provider(endpoint), model(endpoint))
}

pub(super) fn unix_millis() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Numbers of requests by key and endpoint.
type Requests = BTreeMap<(u64, u64), u32>;

/// The last endpoint gets none of them.
fn draw(count: u64, endpoints: u64, keys: u64) -> Requests {
    let mut rng = fastrand::Rng::new();
    let mut drawn = Requests::new();
    for _ in 0..count {
        let key = zipf(&mut rng, keys);
        let endpoint = zipf(&mut fastrand::Rng::with_seed(key * 3 + rng.u64(..3)), endpoints - 1);
        *drawn.entry((key, endpoint)).or_default() += 1;
    }
    drawn
}

/// A number below `count`, where `n` is about `n + 1` times rarer than 0.
#[expect(clippy::cast_sign_loss, reason = "the power is at least 1")]
pub(crate) fn zipf(rng: &mut fastrand::Rng, count: u64) -> u64 {
    (((count + 1) as f64).powf(rng.f64()) as u64).min(count) - 1
}

fn cells(requests: &Requests) -> Vec<ReportCell> {
    let mut by_endpoint = BTreeMap::<u64, u32>::new();
    for ((_, endpoint), count) in requests {
        *by_endpoint.entry(*endpoint).or_default() += count;
    }
    let around = |middle: f64, count: u32| {
        let mut histogram = Histogram::default();
        (0..count).for_each(|_| histogram.record(middle * (0.5 + fastrand::f64())));
        histogram.encode().into()
    };
    let cell = |(number, ok)| ReportCell {
        endpoint: EndpointId::of(&endpoint(number)).0,
        ok,
        in_flight: ok,
        first_token: around(600.0, ok),
        speed: around(60.0, ok),
        ..ReportCell::default()
    };
    by_endpoint.into_iter().map(cell).collect()
}

fn report(cells: Vec<ReportCell>) -> Bytes {
    let observations = cells.iter().map(tidegate_proto::v1::EndpointObservations::of_counts).collect();
    EdgeMessage { body: Some(edge_message::Body::HealthReport(HealthReport { cells, observations, ..HealthReport::default() })) }
        .encode_to_vec()
        .into()
}

fn rows(requests: &Requests, region: u64, hour: u32) -> UsageRows {
    let row = |(&(key, number), &count): (&(u64, u64), &u32)| {
        let requests = u64::from(count);
        let cost = Some(Amount { dollars: 0, picodollars: i64::from(count) * fastrand::i64(1_000..4_000) * 1_000_000 });
        RollupRow {
            period: RollupPeriod::Hour.into(),
            number: hour,
            model: model(number),
            provider: provider(number),
            endpoint: endpoint(number),
            key: keys::id(key),
            organisation: keys::organisation(key),
            region: format!("region-{region}"),
            requests,
            prompt_tokens: requests * fastrand::u64(400..3_000),
            completion_tokens: requests * fastrand::u64(100..500),
            cost,
            upstream: cost,
            charged: cost,
            first_token: vec![0, 0, 0, requests],
            ..RollupRow::default()
        }
    };
    let mut added: Vec<_> = requests.iter().map(row).collect();
    // An edge sends them in the order of a hash table.
    fastrand::shuffle(&mut added);
    UsageRows { added, ..UsageRows::default() }
}

fn line_items(hourly: &RollupRow) -> [RollupRow; 2] {
    [("prompt@1000000", hourly.prompt_tokens), ("completion@2000000", hourly.completion_tokens)].map(|(item, quantity)| RollupRow {
        period: RollupPeriod::Day.into(),
        number: hourly.number / 24,
        model: hourly.model.clone(),
        provider: hourly.provider.clone(),
        key: hourly.key.clone(),
        organisation: hourly.organisation.clone(),
        region: hourly.region.clone(),
        item: item.to_owned(),
        quantity,
        cost: hourly.cost,
        ..RollupRow::default()
    })
}

const HEALTH_POOL: usize = 1_024;
const DEMAND_SECONDS: u64 = 5;
/// These two are as in an edge.
const BATCH_ROWS: usize = 2_000;
const SAMPLES_PER_SECOND: u64 = 20;
