//! What edges report. Messages are encoded beforehand and drawn from a pool, so that the simulation leaves the CPU to the control nodes.
//!
//! Keys follow Zipf's law. Each key uses three endpoints, which follow it too.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use bytes::Bytes;
use prost::Message;
use tidegate_proto::v1::{Amount, EdgeMessage, HealthReport, OpenBreaker, ReportCell, RollupPeriod, RollupRow, UsageRows, edge_message};
use tidegate_routing::{EndpointId, Histogram};

use super::{REGIONS, keys};

pub(super) const PROVIDERS: u64 = 60;
pub(super) const ENDPOINTS_PER_MODEL: u64 = 10;
pub(super) const HEALTH_EVERY: Duration = Duration::from_millis(250);
pub(super) const USAGE_EVERY: Duration = Duration::from_secs(2);

pub(super) struct Traffic {
    /// Each an `EdgeMessage` with the cells of a health report.
    health: Vec<Bytes>,
    /// Packed `UsageRows`, by region.
    usage: Vec<Vec<Bytes>>,
    pub(super) requests_per_batch: u64,
    /// The endpoint that has no traffic until it fails.
    pub(super) faulty: EndpointId,
    /// Like those of `health`, with the failures of that endpoint.
    pub(super) fault: Bytes,
}

impl Traffic {
    pub(super) fn new(endpoints: u64, keys: u64, rate: u64) -> Result<Self> {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut requests = |count: u64| {
            let mut drawn = BTreeMap::new();
            for _ in 0..count {
                let key = zipf(&mut rng, keys);
                let endpoint = zipf(&mut fastrand::Rng::with_seed(key * 3 + rng.u64(..3)), endpoints - 1);
                *drawn.entry((key, endpoint)).or_default() += 1;
            }
            drawn
        };
        let health = (0..HEALTH_POOL).map(|_| report(cells(&requests(rate / 4)))).collect();
        let (requests_per_batch, mut usage) = (rate * USAGE_EVERY.as_secs(), Vec::new());
        let hour = (unix_millis() / 3_600_000) as u32;
        for region in 0..REGIONS {
            usage.push((0..USAGE_POOL).map(|_| rows(&requests(requests_per_batch), region, hour).pack()).collect::<Result<_, _>>()?);
        }
        let faulty = EndpointId::of(&endpoint(endpoints - 1));
        let open = Some(OpenBreaker { began_ms: 200, opened_ms: 10, samples: 10.0, failed: 10.0, connect: 0.0 });
        let fault = report(vec![ReportCell { endpoint: faulty.0, server_error: 10, open, ..ReportCell::default() }]);
        Ok(Self { health, usage, requests_per_batch, faulty, fault })
    }

    pub(super) fn health(&self) -> &Bytes {
        &self.health[fastrand::usize(..HEALTH_POOL)]
    }

    pub(super) fn usage(&self, region: u64) -> Bytes {
        self.usage[region as usize][fastrand::usize(..USAGE_POOL)].clone()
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

/// The usage of a past day. Each key keeps its endpoints from day to day.
pub(super) fn day(day: u32, count: u64, keys: u64, endpoints: u64) -> UsageRows {
    let requests = (0..count).map(|row| ((row % keys, row * 7 % endpoints), fastrand::u32(100..1_000))).collect();
    rows(&requests, 0, day * 24 + 12)
}

/// Numbers of requests by key and endpoint.
type Requests = BTreeMap<(u64, u64), u32>;

/// A number below `count`, where `n` is about `n + 1` times rarer than 0.
#[expect(clippy::cast_sign_loss, reason = "the power is at least 1")]
fn zipf(rng: &mut fastrand::Rng, count: u64) -> u64 {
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
    EdgeMessage { body: Some(edge_message::Body::HealthReport(HealthReport { cells, ..HealthReport::default() })) }.encode_to_vec().into()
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
    UsageRows { added: requests.iter().map(row).collect(), ..UsageRows::default() }
}

const HEALTH_POOL: usize = 1_024;
const USAGE_POOL: usize = 32;
