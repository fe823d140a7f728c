//! What the console needs from the process that serves it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use serde::{Serialize, Serializer};
use serde_json::Value;
use tidegate_admin::read::{
    Activity, BatchList, BudgetList, CapacityReport, Consumer, CounterQuery, ExperimentList, Explanation, FailureList, FailureQuery,
    FileList, Health, RegionProgress, RequestList, RequestQuery, Spender, TokenHolder, UptimeQuery, UptimeReport, UptimeSlot, UsageQuery,
};
use tidegate_admin::{InProcess, Result};
use tidegate_identity::{Claims, PersonId};
use tidegate_ledger::Row;
use tidegate_routing::EndpointId;
use tidegate_routing::{ModelIndex, Preferences, Snapshot};
use tidegate_runtime::BoxFuture;
use tidegate_runtime::client_address::ClientAddress;
use tidegate_spec::replicated::key_policy;

use crate::access::Scope;
use crate::catalog::{Budgets, Catalog, PriceHistory};

/// A control node or a standalone edge. It applies no access control: the console does.
///
/// Its functions run on the console's threads, and may block them for some milliseconds. They do not use `async_trait`: its lifetime bounds
/// make the compiler prove anew for each of them that the whole edge is `Sync`, which takes seconds.
pub trait Source: Send + Sync + 'static {
    /// Whether this is `tidegate serve`.
    fn is_one_server(&self) -> bool {
        false
    }

    /// The API of the `tidegate dev mesh` that has started this process.
    fn demo_address(&self) -> Option<SocketAddr> {
        None
    }

    /// The models, endpoints and teams in use.
    fn catalog(&self) -> Result<Arc<Catalog>>;
    /// `None` on a standalone edge, which keeps none.
    fn price_history(&self) -> Option<Arc<PriceHistory>>;
    /// The present health of endpoints.
    fn health(&self) -> Result<Health>;
    /// The reports of splits and shadow traffic. With `only`, they have just the requests of these workspaces.
    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList>;
    /// Fills `slots` with the minutes or hours of an endpoint in a region, from the one numbered `first` on.
    fn uptime(&self, id: EndpointId, region: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]);
    /// The uptime of providers over a month or any days.
    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport>;

    /// The rows that pass the query's filter. They need not be grouped.
    fn usage<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Vec<Row>>>;
    /// The same in chunks of bounded size, however many groups there are. A group may have rows in several chunks.
    fn usage_chunks(&self, query: UsageQuery) -> BoxStream<'_, Result<Vec<Row>>> {
        Box::pin(stream::once(async move { self.usage(&query).await }))
    }
    /// The day before which some usage of the query's range is no longer kept. `None` if its result is whole.
    fn usage_deleted_before<'a>(&'a self, _query: &'a UsageQuery) -> BoxFuture<'a, Result<Option<u32>>> {
        Box::pin(async move { Ok(None) })
    }
    /// For each range of periods, a number that changes when its totals do. Results are cached for as long as it stays the same.
    fn usage_versions<'a>(&'a self, query: &'a UsageQuery, ranges: Vec<Range<u32>>) -> BoxFuture<'a, Result<Vec<u64>>>;
    /// The regions that have edges, and how far each has reported its usage.
    fn regions(&self) -> BoxFuture<'_, Result<Vec<RegionProgress>>>;
    /// The time from each restored backup to its restore, in Unix milliseconds. Usage of then may be lost.
    fn restores(&self) -> Vec<Range<u64>> {
        Vec::new()
    }
    /// Recent requests.
    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>>;
    /// One recent request.
    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>>;
    /// Requests that recently failed through no fault of their clients.
    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>>;
    /// The counters that enforce some limits.
    fn counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>>;
    /// Those with a budget whose newest spend the usage totals may lack.
    fn active_consumers(&self) -> BoxFuture<'_, Vec<Consumer>>;
    /// The key's own spend limits. Keys with the same policy have the same.
    fn budgets_of(&self, key: &KeyInfo) -> Budgets {
        key_policy(&key.policy).map(|policy| Budgets::of(&policy.limits, &policy.rules)).unwrap_or_default()
    }
    /// Every limit that applies to the keys with these ids.
    fn limits_of(&self, keys: Vec<String>) -> BoxFuture<'_, Result<BudgetList>>;
    /// The use of capacity pools.
    fn capacity(&self) -> BoxFuture<'_, CapacityReport>;
    /// The newest batches.
    fn batches(&self) -> BoxFuture<'_, Result<BatchList>>;
    /// What is stored for files and batches.
    fn files(&self) -> BoxFuture<'_, Result<FileList>>;
    /// What guardrails, classes and MCP servers have done since the edges started.
    fn activity(&self) -> BoxFuture<'_, Activity>;
    /// A directory of this process that survives its restarts.
    fn directory(&self) -> Option<&Path>;

    /// Visits the keys after an id, in the order of their ids.
    fn keys(&self, after: Option<&str>, visit: &mut dyn FnMut(KeyInfo) -> ControlFlow<()>);
    /// The key with this id.
    fn key(&self, id: &str) -> Option<KeyInfo>;
    /// The id of the key that may have this secret, and the secret's digest. The caller compares it with [`KeyInfo::secrets`].
    fn find_secret(&self, secret: &str) -> Option<(String, [u8; 32])>;
    /// What a key may use under all levels of policy.
    fn key_access(&self, id: &str) -> Option<KeyAccess>;
    /// Whether an edge would let this client use the key: its address is allowed, and the person of a personal key has access.
    fn key_admits(&self, id: &str, client: ClientAddress) -> bool;
    /// What a person may use in a team, under the mapping at this position of the issuer with this name.
    fn person_access(&self, _organisation: Option<&str>, _workspace: Option<&str>, _mapping: Option<(&str, usize)>) -> Option<KeyAccess> {
        None
    }
    /// Who has this JWT, if an edge accepts it.
    fn token_holder(&self, _token: String) -> BoxFuture<'_, Option<TokenHolder>> {
        Box::pin(async { None })
    }
    /// Whether an edge would let this client use a token of that mapping.
    fn mapping_admits(&self, _issuer: &str, _position: usize, _client: ClientAddress) -> bool {
        false
    }
    /// When an edge last accepted each of these keys, in Unix seconds, as far as edges remember.
    fn last_used(&self, ids: Vec<String>) -> BoxFuture<'_, BTreeMap<String, u64>>;
    /// The names of keys by id, revoked ones included where they are known.
    fn key_names(&self, ids: BTreeSet<String>) -> BoxFuture<'_, Result<BTreeMap<String, String>>>;

    /// Finds the people of ids of usage.
    fn spenders(&self) -> SpenderLookup {
        Arc::new(Spender::of_token)
    }
    /// The name of the issuer, and the position of its mapping, that a person's stored claims select.
    fn mapping_of(&self, _person: &PersonId) -> Option<(String, usize)> {
        None
    }
    /// The fingerprint of the mapping that a person's last token selected.
    fn token_mapping(&self, _person: &PersonId) -> Option<u64> {
        None
    }
    /// Whether sign-ins and personal keys can be stored. A standalone edge cannot.
    fn stores_people(&self) -> bool;
    /// `None` unless they have signed in or were disabled.
    fn person(&self, id: &PersonId) -> Option<PersonInfo>;
    /// The ids under which somebody with this `sub` has signed in. One that has keys comes first.
    fn ids_of_sub(&self, issuer: &str, sub: &str) -> Vec<PersonId>;
    /// Stores a sign-in, for all nodes and edges. It goes on if the caller stops waiting.
    fn record_sign_in<'a>(&'a self, actor: &'a str, sign_in: SignIn) -> BoxFuture<'a, Result<()>>;
    /// What a SCIM directory says about the person who has these claims, or else their stored ones.
    fn listing(&self, _id: &PersonId, _claims: Option<&Claims>) -> Option<Listing> {
        None
    }
    /// The people's refresh tokens. A standalone edge has none.
    fn refresh_tokens(&self) -> Option<&dyn RefreshTokens> {
        None
    }

    /// The admin API. `None` where a file is the source of truth, which makes the console read-only.
    fn admin(&self) -> Option<&InProcess>;
    /// Records, for all nodes, that an actor did something that changes no resource.
    fn record<'a>(&'a self, actor: &'a str, action: &'a str) -> BoxFuture<'a, Result<()>>;
    /// Whether such a record since a time (Unix milliseconds) may exist. `matches` gets actor and action. True if records that old are gone.
    fn has_record(&self, since_ms: u64, matches: &dyn Fn(&str, &str) -> bool) -> bool;
}

/// The person of a personal key or of tokens, by the id that usage has. Revoked keys are included.
pub type SpenderLookup = Arc<dyn Fn(&str) -> Option<Spender> + Send + Sync>;

/// The refresh tokens of a cluster. Only one node at a time gets each.
pub trait RefreshTokens: Send + Sync {
    /// Those that are to be used now.
    fn due(&self, now_ms: u64) -> Vec<StoredSignIn>;
    /// Takes the tokens of these people for `holder`, a random number. Returns those that no other node has taken.
    fn take(&self, people: Vec<PersonId>, holder: u64) -> BoxFuture<'_, Result<Vec<StoredSignIn>>>;
    /// Stores what the identity provider responded. It is safe to repeat.
    fn record(&self, holder: u64, results: Vec<(PersonId, RefreshResult)>) -> BoxFuture<'_, Result<()>>;
}

/// What is stored of a sign-in that can be refreshed.
pub struct StoredSignIn {
    /// Who signed in.
    pub person: PersonId,
    /// As JSON.
    pub claims: Bytes,
    /// As in [`SignIn`].
    pub refresh_token: Bytes,
}

/// What the identity provider responded to a refresh token.
#[derive(Clone)]
pub enum RefreshResult {
    /// The person's sign-in has ended.
    Refused,
    /// It goes on.
    Renewed {
        /// As in [`SignIn`]. Empty if the token stays the same.
        refresh_token: Vec<u8>,
        /// `None` if their claims could not be read.
        sign_in: Option<Box<SignIn>>,
    },
}

/// What a SCIM directory says about a person.
#[derive(Debug, Clone)]
pub struct Listing {
    /// Whether they have access.
    pub is_active: bool,
    /// When they were last deactivated, in Unix milliseconds. Sessions from before stay ended.
    pub deactivated_ms: u64,
    /// Their groups, if the directory decides them.
    pub groups: Option<Vec<String>>,
}

/// The models and providers of a key.
pub struct KeyAccess {
    /// Its provider preferences.
    pub preferences: Arc<Preferences>,
    /// What it asks for to get a model: the slug, or else one of its names. `None` if it may not use the model.
    pub name_for: NameFor,
}

type NameFor = Box<dyn Fn(&Snapshot, ModelIndex) -> Option<String> + Send + Sync>;

/// The length of a slot of uptime. Slots are numbered from 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Resolution {
    /// Kept for a day.
    Minute,
    /// Kept for 90 days.
    Hour,
}

impl Resolution {
    pub(crate) const fn millis(self) -> u64 {
        match self {
            Resolution::Minute => 60_000,
            Resolution::Hour => 3_600_000,
        }
    }
}

/// What is stored of a person.
#[derive(Debug, Clone, Default)]
pub struct PersonInfo {
    /// Empty if it is unknown or erased.
    pub name: String,
    /// Whether they have no access.
    pub disabled: bool,
    /// When they were last disabled or suspended, in Unix milliseconds. Sessions from before stay ended.
    pub disabled_ms: u64,
    /// The `sub` of their last sign-in, if they have a key that is not revoked.
    pub key_holder: Option<String>,
    /// Where their last sign-in gave them a role. Their personal keys work there.
    pub workspaces: Vec<String>,
    /// As the identity provider has last confirmed them, in JSON.
    pub claims: Bytes,
}

/// What a sign-in says about a person.
#[derive(Debug, Clone)]
pub struct SignIn {
    /// Who signed in.
    pub person: PersonId,
    /// Their display name.
    pub name: String,
    /// As JSON.
    pub claims: Vec<u8>,
    /// Where they are a member or an owner, each with the pattern of the groups that make them one. It is `None` if a binding names them.
    pub workspaces: BTreeSet<(String, Option<String>)>,
    /// The claim that has their groups.
    pub groups_claim: String,
    /// Sealed. Empty if the identity provider gave none.
    pub refresh_token: Vec<u8>,
    /// The ids of earlier keys that become personal keys.
    pub keys: Vec<String>,
    /// The ids that they had at earlier sign-ins.
    pub other_ids: Vec<PersonId>,
    /// Whether `issuers` has an entry for the identity provider.
    pub has_issuer: bool,
}

/// An API key, without its secret.
#[derive(Debug, Clone, Default, Serialize)]
pub struct KeyInfo {
    /// Unique. Usage and requests name the key by it.
    pub id: String,
    /// For people.
    pub name: String,
    /// Its own organisation, or that of its workspace.
    pub organisation: Option<String>,
    /// Its workspace.
    pub workspace: Option<String>,
    /// Whether it manages other keys instead of calling models.
    pub management: bool,
    /// Whether it is switched off.
    pub disabled: bool,
    /// Unix seconds.
    pub expires_at: Option<u64>,
    /// Unix seconds. Absent for a key from a file.
    pub created_at: Option<u64>,
    /// Unix seconds. Only on pages that ask the edges, and if one of them remembers it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<u64>,
    /// The actor who created it.
    pub creator: String,
    /// Where it is declared, for a key of the Helm chart or of an `ApiKey` resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared_in: Option<String>,
    /// For a personal key, the id of its person.
    pub person: Option<String>,
    /// The revision that last changed it.
    pub revision: u64,
    /// Its limits and restrictions as JSON, as in a configuration file. Empty for the default policy.
    #[serde(serialize_with = "as_json")]
    pub policy: Bytes,
    /// The digest of each secret, and when it expires in Unix seconds.
    #[serde(skip)]
    pub secrets: Vec<([u8; 32], Option<u64>)>,
}

impl KeyInfo {
    pub(crate) fn policy(&self) -> Value {
        parse(&self.policy)
    }

    pub(crate) fn scope(&self) -> Scope {
        Scope { organisation: self.organisation.clone(), workspace: self.workspace.clone(), key: Some(self.id.clone()) }
    }

    pub(crate) fn team(&self) -> Scope {
        Scope::of(self.organisation.as_deref(), self.workspace.as_deref())
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now_ms / 1_000)
    }

    /// The digests of the secrets that an edge accepts now.
    pub(crate) fn valid_secrets(&self, now_ms: u64) -> impl Iterator<Item = &[u8; 32]> {
        let is_valid = !self.disabled && !self.is_expired(now_ms);
        self.secrets.iter().filter(move |(_, until)| is_valid && until.is_none_or(|until| until > now_ms / 1_000)).map(|(digest, _)| digest)
    }
}

fn parse(policy: &[u8]) -> Value {
    serde_json::from_slice(policy).ok().filter(Value::is_object).unwrap_or_else(|| Value::Object(Default::default()))
}

fn as_json<S: Serializer>(policy: &Bytes, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    parse(policy).serialize(serializer)
}
