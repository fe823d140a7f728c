//! The console's data source on a control node: this node's view of the whole mesh.

mod sign_ins;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::stream::{self, BoxStream};
use parking_lot::Mutex;
use prost::Message;
use secrecy::SecretString;
use tidegate_admin::read::{
    Activity, BatchList, BudgetList, CapacityReport, Consumer, CounterQuery, ExperimentList, Explanation, FailureList, FailureQuery,
    FileList, Health, ReadSource, RegionProgress, RequestList, RequestQuery, TokenHolder, UptimeQuery, UptimeReport, UptimeSlot,
    UsagePeriod, UsageQuery, UsageScope,
};
use tidegate_admin::{InProcess, Result};
use tidegate_console::{
    Catalog, ConsoleConfig, KeyAccess, KeyInfo, Listing, PersonInfo, PriceHistory, Prices, RefreshTokens, Resolution, SignIn, Source,
    SpenderLookup,
};
use tidegate_control::admin::Admin;
use tidegate_control::log::state::{Id, organisation_of};
use tidegate_control::{Node, Published, State};
use tidegate_edge::auth::OwnerPolicy;
use tidegate_edge::config::{IssuerConfig, KeyPolicy};
use tidegate_edge::control_link::compile_resources;
use tidegate_identity::{Claims, PersonId};
use tidegate_ledger::{Filter, Row};
use tidegate_proto::v1::{Key, KeyRole, Person, Resource};
use tidegate_proto::{Digest, Kind};
use tidegate_routing::EndpointId;
use tidegate_runtime::BoxFuture;
use tidegate_runtime::api_key::{self, Digester};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_spec::replicated::{CompileOptions, key_policy};

use super::{Owners, author_countries, catalog_of, invalid_configuration};

pub(crate) struct ControlSource {
    admin: Admin,
    routes: InProcess,
    published: Published,
    digester: Digester,
    countries: BTreeMap<String, String>,
    directory: PathBuf,
    demo_address: Option<SocketAddr>,
    compiled: Mutex<Option<Arc<Compiled>>>,
    /// With the digest of the resources that it was made from.
    spenders: Mutex<Option<(Digest, SpenderLookup)>>,
}

/// What is derived from one revision of the configuration. A change of keys or overrides does not make a new one.
struct Compiled {
    revision: u64,
    /// The version of the discovered models.
    discovered: u64,
    /// The log index of the last top-up or refund. Those make no revision.
    top_up: u64,
    catalog: Result<Arc<Catalog>>,
    prices: Arc<PriceHistory>,
    owners: Owners,
    /// The organisation of each workspace.
    organisations: HashMap<String, String>,
}

impl ControlSource {
    pub(crate) fn new(node: &Node, pepper: Option<&SecretString>, config: &ConsoleConfig, directory: PathBuf) -> Self {
        Self {
            admin: node.admin().clone(),
            routes: node.admin().in_process(),
            published: node.published().clone(),
            digester: Digester::new(pepper),
            countries: author_countries(config),
            directory,
            demo_address: None,
            compiled: Mutex::default(),
            spenders: Mutex::default(),
        }
    }

    pub(crate) fn in_demo(self, demo_address: Option<SocketAddr>) -> Self {
        Self { demo_address, ..self }
    }

    fn compiled(&self) -> Arc<Compiled> {
        let mut known = self.compiled.lock();
        let state = self.published.load();
        let revision = state.history().revisions().next_back().map_or(state.history().floor(), |revision| revision.index);
        let discovered = self.admin.discovered().version();
        let top_up = state.credit_entries().last_index();
        let current = known.take().filter(|known| (known.revision, known.discovered, known.top_up) == (revision, discovered, top_up));
        let current = current.unwrap_or_else(|| Arc::new(self.compile(&state, revision, discovered)));
        Arc::clone(known.insert(current))
    }

    fn compile(&self, state: &State, revision: u64, discovered: u64) -> Compiled {
        let with = |more: &[Resource]| {
            let resources =
                state.newest().iter().filter(|(id, _)| !id.kind().is_some_and(Kind::is_client)).map(|(_, resource)| &**resource);
            compile_resources(resources.chain(more), CompileOptions { revision, region: None, open: None, pepper: None, edge: None })
        };
        // What a server reports must not take the configured models from the console.
        let mesh = with(&self.admin.discovered().resources(state)).or_else(|_| with(&[]));
        let mut prices = PriceHistory::default();
        state.prices().changes().for_each(|change| prices.push(&change.endpoint, change.time_ms, Prices::parse(&change.prices)));
        Compiled {
            revision,
            discovered,
            top_up: state.credit_entries().last_index(),
            owners: mesh.as_ref().map(Owners::of).unwrap_or_default(),
            catalog: mesh.map_err(|_| invalid_configuration()).and_then(|mesh| catalog_of(&mesh, &self.countries)).map(Arc::new),
            prices: Arc::new(prices),
            organisations: state.organisations_of_workspaces(),
        }
    }
}

fn key_info(resource: &Resource, organisations: &HashMap<String, String>) -> Option<KeyInfo> {
    let key = Key::decode(resource.body.clone()).ok()?;
    let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let time = |seconds: u64| (seconds != 0).then_some(seconds);
    Some(KeyInfo {
        organisation: text(organisation_of(organisations, &key)),
        workspace: text(&key.workspace),
        person: text(&key.person),
        management: key.role() == KeyRole::Management,
        secrets: key.secrets.iter().filter_map(|secret| Some((secret.digest.as_ref().try_into().ok()?, time(secret.expires_at)))).collect(),
        expires_at: time(key.expires_at),
        created_at: time(key.created_at),
        last_used_at: None,
        revision: resource.revision,
        disabled: key.disabled,
        id: key.public_id,
        name: key.name,
        creator: key.creator,
        declared_in: key.declaration.map(|declaration| declaration.source),
        policy: key.policy,
    })
}

impl Source for ControlSource {
    fn is_one_server(&self) -> bool {
        self.admin.is_embedded()
    }

    fn demo_address(&self) -> Option<SocketAddr> {
        self.demo_address
    }

    fn catalog(&self) -> Result<Arc<Catalog>> {
        self.compiled().catalog.clone()
    }

    fn price_history(&self) -> Option<Arc<PriceHistory>> {
        Some(Arc::clone(&self.compiled().prices))
    }

    fn health(&self) -> Result<Health> {
        self.admin.health()
    }

    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList> {
        self.admin.experiments(only)
    }

    fn uptime(&self, id: EndpointId, region: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]) {
        let state = self.published.load();
        match resolution {
            Resolution::Minute => state.health().copy_minutes(id, region, first, slots),
            Resolution::Hour => state.health().copy_hours(id, region, first, slots),
        }
    }

    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        self.admin.uptime_report(query)
    }

    fn usage<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Vec<Row>>> {
        Box::pin(self.admin.usage_rows(query))
    }

    fn usage_versions<'a>(&'a self, query: &'a UsageQuery, ranges: Vec<Range<u32>>) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(self.admin.usage_versions(query, ranges))
    }

    fn usage_deleted_before<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Option<u32>>> {
        Box::pin(async move { Ok(self.admin.usage_deleted_before(query).await?.map(|first| first.day().number())) })
    }

    fn usage_chunks(&self, query: UsageQuery) -> BoxStream<'_, Result<Vec<Row>>> {
        let mut chunks = self.admin.usage_chunks(query);
        Box::pin(stream::poll_fn(move |context| chunks.poll_recv(context)))
    }

    fn regions(&self) -> BoxFuture<'_, Result<Vec<RegionProgress>>> {
        Box::pin(async move {
            let query = UsageQuery {
                by: Vec::new(),
                by_person: false,
                period: UsagePeriod::Day,
                filter: Filter::default(),
                scope: UsageScope::Mesh,
                paging: Default::default(),
            };
            Ok(self.admin.usage_coverage(&query).await?.0)
        })
    }

    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>> {
        self.admin.requests(query)
    }

    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>> {
        self.admin.explain(id)
    }

    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>> {
        self.admin.failures(query)
    }

    fn counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(async move { Ok(self.admin.counters(query).await) })
    }

    fn active_consumers(&self) -> BoxFuture<'_, Vec<Consumer>> {
        Box::pin(self.admin.active_consumers())
    }

    fn limits_of(&self, keys: Vec<String>) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(async move { Ok(self.admin.limits_of(keys).await) })
    }

    fn capacity(&self) -> BoxFuture<'_, CapacityReport> {
        self.admin.capacity()
    }

    fn batches(&self) -> BoxFuture<'_, Result<BatchList>> {
        self.admin.batches()
    }

    fn files(&self) -> BoxFuture<'_, Result<FileList>> {
        self.admin.files()
    }

    fn activity(&self) -> BoxFuture<'_, Activity> {
        Box::pin(self.admin.activity())
    }

    fn directory(&self) -> Option<&Path> {
        Some(&self.directory)
    }

    fn keys(&self, after: Option<&str>, visit: &mut dyn FnMut(KeyInfo) -> ControlFlow<()>) {
        let state = self.published.load();
        let compiled = self.compiled();
        let after = Id::new(Kind::Key, after.unwrap_or_default());
        let keys = state.newest().after(Some(&after)).take_while(|(id, _)| id.kind() == Some(Kind::Key));
        let _ = keys.filter_map(|(_, resource)| key_info(resource, &compiled.organisations)).try_for_each(visit);
    }

    fn key(&self, id: &str) -> Option<KeyInfo> {
        key_info(self.published.load().get(Kind::Key, id)?, &self.compiled().organisations)
    }

    fn find_secret(&self, secret: &str) -> Option<(String, [u8; 32])> {
        Some((api_key::public_id(secret).ok()?.to_owned(), self.digester.digest(secret)))
    }

    fn key_access(&self, id: &str) -> Option<KeyAccess> {
        let key = self.key(id)?;
        let compiled = self.compiled();
        let mapping = key.person.as_deref().and_then(PersonId::parse).and_then(|person| {
            let state = self.published.load();
            let claims = Claims::parse(&state.person(person.as_str())?.claims)?;
            let listing = state.listing(&person, &claims);
            Some(IssuerConfig::for_key(&compiled.owners.issuers, person.issuer(), &claims, listing.as_ref()).ok()??.1.policy.clone())
        });
        let levels = mapping.into_iter().chain([key_policy(&key.policy).ok()?]);
        let levels: Vec<_> =
            levels.map(|KeyPolicy { allowed_models, preferences, .. }| OwnerPolicy { allowed_models, preferences }).collect();
        Some(compiled.owners.access(&key, &levels))
    }

    fn key_admits(&self, id: &str, client: ClientAddress) -> bool {
        let state = self.published.load();
        let Some(key) = state.get(Kind::Key, id).and_then(|resource| Key::decode(resource.body.clone()).ok()) else { return false };
        let person = state.person(&key.person);
        let listing = PersonId::parse(&key.person).and_then(|id| state.listing_of(&id));
        key_policy(&key.policy).is_ok_and(|policy| self.compiled().owners.admission.admits_stored(&key, policy, person, listing, client))
    }

    fn person_access(&self, organisation: Option<&str>, workspace: Option<&str>, mapping: Option<(&str, usize)>) -> Option<KeyAccess> {
        Some(self.compiled().owners.person_access(organisation, workspace, mapping))
    }

    fn token_holder(&self, token: String) -> BoxFuture<'_, Option<TokenHolder>> {
        Box::pin(self.admin.token_holder(token))
    }

    fn mapping_admits(&self, issuer: &str, position: usize, client: ClientAddress) -> bool {
        self.compiled().owners.mapping_admits(issuer, position, client)
    }

    fn last_used(&self, ids: Vec<String>) -> BoxFuture<'_, BTreeMap<String, u64>> {
        Box::pin(self.admin.last_used(ids))
    }

    fn key_names(&self, ids: BTreeSet<String>) -> BoxFuture<'_, Result<BTreeMap<String, String>>> {
        Box::pin(self.admin.key_names(ids))
    }

    fn spenders(&self) -> SpenderLookup {
        let mut known = self.spenders.lock();
        let digest = self.published.load().newest().digest();
        let current = known.take().filter(|(made_from, _)| *made_from == digest);
        let current = current.unwrap_or_else(|| (digest, Arc::new(self.admin.spenders())));
        Arc::clone(&known.insert(current).1)
    }

    fn mapping_of(&self, person: &PersonId) -> Option<(String, usize)> {
        let state = self.published.load();
        let claims = Claims::parse(&state.person(person.as_str())?.claims)?;
        let listing = state.listing(person, &claims);
        let compiled = self.compiled();
        let (issuer, mapping) = IssuerConfig::for_key(&compiled.owners.issuers, person.issuer(), &claims, listing.as_ref()).ok()??;
        Some((issuer.name.clone(), issuer.mappings.element_offset(mapping)?))
    }

    fn token_mapping(&self, person: &PersonId) -> Option<u64> {
        Some(self.published.load().person(person.as_str())?.token_mapping)
    }

    fn stores_people(&self) -> bool {
        true
    }

    fn person(&self, id: &PersonId) -> Option<PersonInfo> {
        let state = self.published.load();
        let Person { name, disabled, disabled_ms, claims, keys, workspaces, suspended_at, .. } =
            state.person(id.as_str()).or_else(|| state.disabled_as(id))?;
        let holders_claims = keys.iter().any(|key| state.get(Kind::Key, key).is_some()).then(|| Claims::parse(&claims)).flatten();
        let key_holder = holders_claims.and_then(|claims| claims.get("sub").as_str().map(str::to_owned));
        Some(PersonInfo { name, disabled, disabled_ms: disabled_ms.max(suspended_at * 1_000), key_holder, workspaces, claims })
    }

    fn ids_of_sub(&self, issuer: &str, sub: &str) -> Vec<PersonId> {
        self.published.load().ids_of_sub(issuer, sub)
    }

    fn record_sign_in<'a>(&'a self, actor: &'a str, sign_in: SignIn) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.admin.record_sign_in(actor, sign_ins::to_wire(sign_in)))
    }

    fn listing(&self, id: &PersonId, claims: Option<&Claims>) -> Option<Listing> {
        let state = self.published.load();
        let entry = claims.map_or_else(|| state.listing_of(id), |claims| state.listing(id, claims))?;
        let compiled = self.compiled();
        let groups = IssuerConfig::directory_groups(&compiled.owners.issuers, id.issuer(), Some(&entry));
        Some(Listing { is_active: entry.active, deactivated_ms: entry.deactivated_ms, groups: groups.map(|groups| groups.names.to_vec()) })
    }

    fn refresh_tokens(&self) -> Option<&dyn RefreshTokens> {
        Some(self)
    }

    fn admin(&self) -> Option<&InProcess> {
        Some(&self.routes)
    }

    fn record<'a>(&'a self, actor: &'a str, action: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.admin.audit(actor, action))
    }

    fn restores(&self) -> Vec<Range<u64>> {
        self.published.load().audit().restores().collect()
    }

    fn has_record(&self, since_ms: u64, matches: &dyn Fn(&str, &str) -> bool) -> bool {
        let state = self.published.load();
        // The newest entry that matches, or else the first that is too old, decides.
        let deciding = state.audit().entries().rev().find(|entry| entry.time_ms < since_ms || matches(&entry.actor, &entry.action));
        deciding.map_or(state.audit().dropped() > 0, |entry| entry.time_ms >= since_ms)
    }
}
