//! Edges' gates and reporters, their stores and the leader's table, at the distances of the reference mesh, in virtual time.

#![expect(clippy::disallowed_methods, reason = "the tasks end with the test's runtime")]

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_control::log::state::{State, raise_feature_level};
use tidegate_control::usage::shares::{Declared, Received, ShareTable};
use tidegate_proto::v1::{AddEdgeRegion, Assign, Change, Command, EditCluster, Resource, ResourceId, ShareReport, ShareReports, command};
use tidegate_proto::{FeatureLevel, Kind, limit_name};
use tidegate_quota::{
    Bucket, Clock, Cost, Decision, Gate, GateOptions, Limit, LimitSet, MemoryStore, Part, Pending, Period, QuotaStore, Rejection,
    Reservation, ReserveRequest, Selection, Settled, Settlement, ShareReporter, Shares, SliceRequest, Snapshot, SpentEntry, StoreDown,
    StoreError, StoredPart, Subject, Terms, Usage, monotonic,
};
use tokio::time::{sleep, timeout};

/// Noon of a day, when the process began.
struct Virtual;

impl Clock for Virtual {
    fn now(&self) -> u64 {
        1_795_867_200_000_000 + monotonic()
    }
}

/// A Redis.
pub(crate) struct Store {
    counters: MemoryStore,
    pub(crate) is_down: AtomicBool,
    pub(crate) calls: AtomicU64,
}

impl Store {
    fn call<'a, T: Send + 'a>(&'a self, call: impl FnOnce(&'a MemoryStore) -> Pending<'a, T> + Send + 'a) -> Pending<'a, T> {
        self.calls.fetch_add(1, SeqCst);
        Box::pin(async move {
            sleep(Duration::from_millis(1)).await;
            if self.is_down.load(SeqCst) { Err(StoreError::Timeout { operation: "test", millis: 50 }) } else { call(&self.counters).await }
        })
    }
}

impl QuotaStore for Store {
    fn reserve<'a>(&'a self, request: &'a ReserveRequest<'a>) -> Pending<'a, Decision> {
        self.call(|store| store.reserve(request))
    }
    fn settle<'a>(&'a self, settlement: &'a Settlement) -> Pending<'a, Settled> {
        self.call(|store| store.settle(settlement))
    }
    fn renew<'a>(&'a self, reservation: &'a Reservation) -> Pending<'a, ()> {
        self.call(|store| store.renew(reservation))
    }
    fn reserve_slice<'a>(&'a self, request: &'a SliceRequest<'a>) -> Pending<'a, Decision> {
        self.call(|store| store.reserve_slice(request))
    }
    fn return_slice<'a>(&'a self, slice: &'a Reservation, keep: &'a [Cost]) -> Pending<'a, ()> {
        self.call(|store| store.return_slice(slice, keep))
    }
    fn snapshot<'a>(&'a self, limits: &'a LimitSet, selection: Selection) -> Pending<'a, Snapshot> {
        self.call(move |store| store.snapshot(limits, selection))
    }
    fn keep_part<'a>(&'a self, limits: &'a LimitSet, bucket: &'a Bucket, period: Period, offer: Part) -> Pending<'a, StoredPart> {
        self.call(move |store| store.keep_part(limits, bucket, period, offer))
    }
    fn restore<'a>(&'a self, organisation: &'a str, spent: &'a [SpentEntry]) -> Pending<'a, ()> {
        self.call(|store| store.restore(organisation, spent))
    }
    fn tend(&self) -> Pending<'_, bool> {
        let is_down = self.is_down.load(SeqCst);
        Box::pin(async move { if is_down { Err(StoreError::Timeout { operation: "test", millis: 50 }) } else { Ok(false) } })
    }
}

pub(crate) struct Region {
    pub(crate) name: &'static str,
    pub(crate) store: Arc<Store>,
    pub(crate) is_cut: AtomicBool,
    edges: Mutex<Vec<Arc<Edge>>>,
}

pub(crate) struct Edge {
    region: Arc<Region>,
    gate: Arc<Gate>,
    shares: Arc<Shares>,
    limits: Mutex<HashMap<String, Arc<LimitSet>>>,
    inbox: Mutex<Vec<Assign>>,
    is_stopped: AtomicBool,
}

#[derive(Default)]
struct Control {
    state: State,
    table: Option<ShareTable>,
    term: u64,
}

type SpentByRegion = HashMap<Arc<str>, u64>;

/// The leader is in `eu`. Every organization has the same limit.
pub(crate) struct Mesh {
    limit: Arc<Mutex<Limit>>,
    pub(crate) policy: Mutex<StoreDown>,
    organisations: Vec<String>,
    regions: Mutex<Vec<Arc<Region>>>,
    control: Mutex<Control>,
    ledger: Mutex<HashMap<Arc<str>, SpentByRegion>>,
    pub(crate) entries: AtomicU64,
    pub(crate) reports: AtomicU64,
    turn: AtomicU64,
}

/// A request of the first organization.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    pub(crate) estimate: Usage,
    pub(crate) used: Usage,
    pub(crate) terms: Terms,
    pub(crate) takes: Duration,
}

impl Mesh {
    pub(crate) fn new(limit: Limit, organisations: usize) -> Arc<Self> {
        let mesh = Arc::new(Self {
            limit: Arc::new(Mutex::new(limit)),
            policy: Mutex::default(),
            organisations: (0..organisations).map(|number| format!("customer-{number}")).collect(),
            regions: Mutex::default(),
            control: Mutex::default(),
            ledger: Mutex::default(),
            entries: AtomicU64::new(0),
            reports: AtomicU64::new(0),
            turn: AtomicU64::new(0),
        });
        mesh.apply(raise_feature_level(FeatureLevel::NEWEST, 1, &[]));
        mesh.declare();
        mesh.elect();
        tokio::spawn(Arc::clone(&mesh).lead());
        mesh
    }

    fn apply(&self, body: command::Body) {
        let state = &mut self.control.lock().state;
        state.apply(state.applied() + 1, 1, &Command { leader_time_ms: Virtual.now() / 1_000, body: Some(body), ..Command::default() });
    }

    fn declare(&self) {
        let body = self.limit.lock().amount.to_string();
        for some in self.organisations.chunks(10_000) {
            let id = |name: &String| Some(ResourceId { kind: Kind::Organisation.to_string(), name: name.clone() });
            let upserts = some.iter().map(|name| Resource { id: id(name), body: body.clone().into(), revision: 0 }).collect();
            self.apply(command::Body::Change(Change { upserts, immediate: true, ..Change::default() }));
        }
    }

    /// Edges that are cut off do not learn of it.
    pub(crate) fn set_amount(&self, amount: u64) {
        self.limit.lock().amount = amount;
        self.declare();
    }

    pub(crate) fn elect(&self) {
        let limit = Arc::clone(&self.limit);
        let read = move |_: Kind, _: &[u8]| Declared { limits: vec![limit.lock().clone()], ..Declared::default() };
        let mut control = self.control.lock();
        control.term += 1;
        control.table = Some(ShareTable::new(Arc::new(read), control.term, 2_000_000, monotonic()));
    }

    pub(crate) fn lose_leader(&self) {
        self.control.lock().table = None;
    }

    pub(crate) fn remove_region(&self, name: &str) {
        self.apply(command::Body::EditCluster(EditCluster { removed_region: name.to_owned(), ..EditCluster::default() }));
    }

    async fn lead(self: Arc<Self>) {
        loop {
            sleep(Duration::from_millis(250)).await;
            let (term, region, batch) = {
                let Control { state, table: Some(table), term } = &mut *self.control.lock() else { continue };
                (*term, table.new_region(state, monotonic()), table.pending(monotonic()))
            };
            region.into_iter().for_each(|region| self.apply(command::Body::AddEdgeRegion(AddEdgeRegion { region })));
            let Some(batch) = batch else { continue };
            self.entries.fetch_add(1, SeqCst);
            self.apply(command::Body::GrantBatch(batch.clone()));
            sleep(Duration::from_millis(80)).await;
            if let Control { state, table: Some(table), term: present } = &mut *self.control.lock()
                && *present == term
            {
                table.agreed(&batch, state, monotonic());
            }
        }
    }

    pub(crate) fn add_region(self: &Arc<Self>, name: &'static str, edges: u32) {
        let store = Store { counters: MemoryStore::new(Arc::new(Virtual)), is_down: false.into(), calls: 0.into() };
        self.regions.lock().push(Arc::new(Region { name, store: Arc::new(store), is_cut: false.into(), edges: Mutex::default() }));
        self.restart_edges(name, edges);
    }

    /// The new ones know only the regions.
    pub(crate) fn restart_edges(self: &Arc<Self>, name: &str, count: u32) {
        let region = self.region(name);
        region.edges.lock().drain(..).for_each(|edge| edge.is_stopped.store(true, SeqCst));
        for number in 0..count {
            let options = GateOptions { slices: true, least_edges: count };
            let (gate, worker) = Gate::new(region.store.clone(), Arc::new(Virtual), options, &prometheus::Registry::new()).unwrap();
            tokio::spawn(worker.run(std::future::pending()));
            let edge = Arc::new(Edge {
                region: Arc::clone(&region),
                gate,
                shares: Arc::default(),
                limits: Mutex::default(),
                inbox: Mutex::default(),
                is_stopped: false.into(),
            });
            self.follow(&edge);
            region.edges.lock().push(Arc::clone(&edge));
            tokio::spawn(Arc::clone(self).report(edge, number));
        }
    }

    pub(crate) fn region(&self, name: &str) -> Arc<Region> {
        self.regions.lock().iter().find(|region| region.name == name).cloned().unwrap()
    }

    fn follow(&self, edge: &Edge) {
        edge.shares.configure(edge.region.name, &[]);
        edge.shares.learn(self.control.lock().state.known_regions());
        let limit = self.limit.lock().clone();
        let mut all = edge.limits.lock();
        if all.values().next().is_some_and(|set| set.buckets(set.select_all()).all(|bucket| bucket.limit == limit)) {
            return;
        }
        for name in &self.organisations {
            let subject = Subject { organisation: name.as_str().into(), workspace: None, key: "key".into() };
            let set = LimitSet::compile(subject, std::slice::from_ref(&limit), *self.policy.lock()).unwrap().with_shares(&edge.shares);
            set.buckets(set.select_all()).for_each(|bucket| bucket.review_share());
            all.insert(name.clone(), Arc::new(set));
        }
    }

    /// As `edge/src/mesh/shares.rs`.
    async fn report(self: Arc<Self>, edge: Arc<Edge>, number: u32) {
        let mut reporter = ShareReporter::new(Arc::clone(&edge.shares), true, fastrand::u64(..));
        let instance = fastrand::u64(..);
        let leader = edge.shares.leader();
        let mut sent = 0;
        let mut followed = monotonic();
        while !edge.is_stopped.load(SeqCst) {
            let _ = timeout(Duration::from_millis(250), leader.needed()).await;
            if monotonic() > followed + 2_000_000 && !edge.region.is_cut.load(SeqCst) {
                followed = monotonic();
                self.follow(&edge);
            }
            for assign in std::mem::take(&mut *edge.inbox.lock()) {
                leader.heard(monotonic());
                assign.totals.into_iter().for_each(|page| reporter.take_totals(page.into()));
                assign.shares.into_iter().for_each(|share| reporter.take(&share.into(), monotonic()));
                assign.report_requests.iter().for_each(|limit| edge.shares.request_report(&limit_name(limit).unwrap()));
            }
            let due = reporter.reports(&*edge.gate).await;
            if leader.is_sharing() && (!due.is_empty() || monotonic() >= sent + 900_000) {
                sent = monotonic();
                self.reports.fetch_add(due.len() as u64, SeqCst);
                let reports = ShareReports {
                    region: edge.region.name.to_owned(),
                    edge: number.to_string(),
                    instance,
                    shared_store: true,
                    reports: due.iter().map(|(name, report)| ShareReport::of(name, report)).collect(),
                    totals_after: Some(leader.totals_cursor()),
                    ..ShareReports::default()
                };
                tokio::spawn(Arc::clone(&self).carry(Arc::clone(&edge), reports));
            }
        }
    }

    async fn carry(self: Arc<Self>, edge: Arc<Edge>, reports: ShareReports) -> Option<()> {
        let one_way = async || {
            sleep(Duration::from_millis([("us", 40), ("ap", 115)].iter().find(|far| far.0 == edge.region.name).map_or(1, |far| far.1)))
                .await;
            (!edge.region.is_cut.load(SeqCst)).then_some(())
        };
        one_way().await?;
        let assign = {
            let Control { state, table, .. } = &mut *self.control.lock();
            let table = table.as_mut()?;
            let spent = |name: &Arc<str>| self.ledger.lock().get(name).cloned().unwrap_or_default().into_iter().collect();
            let ledger =
                table.needs_ledger(state, &reports, monotonic()).into_iter().map(|name| (Arc::clone(&name), spent(&name))).collect();
            table.report(Received { state, reports: &reports, ledger: &ledger, now: monotonic(), unix_us: Virtual.now() })
        };
        one_way().await?;
        edge.inbox.lock().push(assign);
        edge.shares.leader().need();
        Some(())
    }

    /// One try at the region's next edge. Returns what was reserved.
    pub(crate) async fn send(&self, region: &str, call: Call) -> Result<u64, Rejection> {
        let region = self.region(region);
        let edge = {
            let edges = region.edges.lock();
            Arc::clone(&edges[(self.turn.fetch_add(1, SeqCst).wrapping_mul(0x9E37_79B9) >> 16) as usize % edges.len()])
        };
        let limits = Arc::clone(&edge.limits.lock()[&self.organisations[0]]);
        let request = ReserveRequest {
            id: ulid::Ulid::from_parts(Virtual.now() / 1_000, fastrand::u128(..)),
            limits: &limits,
            selection: limits.select_all(),
            estimate: call.estimate,
            lifetime: Duration::from_secs(1_200),
            terms: call.terms,
        };
        let decision = match edge.gate.reserve_now(&request) {
            Some(decision) => decision,
            None => edge.gate.reserve(&request).await,
        };
        let reservation = match decision {
            Decision::Allowed(reservation) => reservation,
            Decision::Rejected(rejection) => return Err(rejection),
        };
        let held = reservation.entries[0].held;
        sleep(call.takes).await;
        // A lowered output limit bounds the cost.
        let used = if call.terms.least_cost > 0 { call.used.at_most(held) } else { call.used };
        edge.gate.settle(reservation, &used);
        *self.ledger.lock().entry(self.organisations[0].as_str().into()).or_default().entry(region.name.into()).or_default() +=
            used.micro_dollars;
        Ok(held)
    }

    /// With the SDKs' two retries. Returns the last status.
    pub(crate) async fn call(&self, region: &str, call: Call) -> u16 {
        for retries in 0..3 {
            let Err(rejection) = self.send(region, call).await else { break };
            match rejection.retry_after.filter(|wait| status(&rejection) != 402 && retries < 2 && wait.as_secs() <= 60) {
                Some(wait) => sleep(Duration::from_secs(wait.as_secs_f64().ceil() as u64)).await,
                None => return status(&rejection),
            }
        }
        200
    }

    /// Tells the edges of a region what the ledger has of all others, as `edge/src/spend/quota/start.rs` does.
    pub(crate) fn restore(&self, region: &str) {
        let ledger = self.ledger.lock();
        let elsewhere = ledger.values().flatten().filter(|(name, _)| ***name != *region).map(|(_, spent)| spent).sum();
        for edge in self.region(region).edges.lock().iter() {
            let limits = Arc::clone(&edge.limits.lock()[&self.organisations[0]]);
            for bucket in limits.buckets(limits.select_all()) {
                bucket.set_spent_elsewhere(bucket.limit.period(Virtual.now(), bucket.limit.dimension.window().unwrap()), elsewhere);
                bucket.review_share();
            }
        }
    }

    /// By the ledger, in micro-dollars.
    pub(crate) fn spent(&self) -> u64 {
        self.ledger.lock().values().flat_map(HashMap::values).sum()
    }
}

pub(crate) fn status(rejection: &Rejection) -> u16 {
    if rejection.is_temporary() { 429 } else { rejection.kind.status() }
}
