//! Authenticates clients by API key. Only digests of the keys are stored.
//!
//! A key is found by its BLAKE3 digest, keyed with the mesh's pepper when there is one. A digest of 256 random bits cannot be guessed
//! or steered, so looking it up in a hash map leaks nothing; a slow password hash would only be a self-made denial of service. An
//! unknown key costs the same work as a known one. Failed checks are counted per address, and a guesser is told to wait.

mod account;
mod admission;
mod credential;
mod failure_limiter;
pub(crate) mod faults;
mod freshness;
mod keys;
mod model_list;
mod people;
mod policy;
mod restrictions;
mod revoked;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use secrecy::SecretString;
use subtle::ConstantTimeEq;
use tidegate_identity::PersonId;
use tidegate_quota::{Limit, StoreDown};
use tidegate_routing::Mode;
use tidegate_runtime::api_key::Digester;
use tidegate_runtime::client_address::ClientAddress;

use crate::active_config::hash;
use crate::config::{KeyConfig, KeyPolicy};
use account::Own;
pub(crate) use account::{Account, Membership, Owners};
pub use account::{UnknownKey, limits_of};
pub use admission::KeyAdmission;
#[cfg(test)]
pub(crate) use credential::key_of;
pub(crate) use credential::{CLIENT_SECRET_PREFIX, GOOGLES_KEY, choose};
pub(crate) use failure_limiter::{FailureLimiter, WINDOW};
pub use faults::find_faults;
pub(crate) use freshness::Freshness;
pub(crate) use keys::Keys;
pub(crate) use people::{People, Person};
pub use policy::ReadPolicy;
pub(crate) use policy::{Policies, Policy};
pub use restrictions::{OwnerPolicy, Restrictions};
pub(crate) use revoked::RevokedKeys;

/// The digest by which a key is known: BLAKE3 in keyed mode when a pepper is given (its own BLAKE3 hash is the key), plain otherwise.
#[must_use]
pub fn digest(key: &str, pepper: Option<&SecretString>) -> [u8; 32] {
    Digester::new(pepper).digest(key)
}

/// A principal that may be served. One per key, and there may be a million keys: what many keys share stands in [`Policy`]. The fields have this
/// order in memory: what every request reads comes first, because with so many keys, the one of a request is rarely in a core's own cache.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Principal {
    pub(crate) first: Secret,
    /// Unix seconds after which the key is rejected; 0 means never.
    pub(crate) expires_at: u64,
    pub(crate) disabled: bool,
    /// Manages other keys; cannot call models.
    pub(crate) management: bool,
    /// A key that has a `person`.
    pub(crate) is_personal_key: bool,
    /// When this edge last accepted it, in Unix seconds; 0 if never.
    used_at: AtomicU32,
    pub(crate) policy: Arc<Policy>,
    /// See [`Principal::resolve`].
    account: ArcSwapOption<Account>,
    /// Mixes into affinity keys and hashed user ids, so that two keys never share either.
    pub(crate) salt: u64,
    /// The id by which those who manage the key know it; the name for a key of a file, empty for anonymous clients.
    pub(crate) public_id: Arc<str>,
    /// Name in logs and records.
    pub(crate) name: Arc<str>,
    /// While a key is rotated, both of its secrets are valid.
    pub(crate) second: Option<Box<Secret>>,
    /// When a request of this principal last ended with a pending settlement for a remote store, microseconds.
    pub(crate) ended_at: AtomicU64,
    /// Shared by the keys of one owner.
    pub(crate) membership: Arc<Membership>,
    /// Log index of the key's last change; 0 for a key of a file.
    pub(crate) revision: u64,
    /// Whose personal key or token it is. The holder of a token has it only if the control plane knows them.
    pub(crate) person: Option<Arc<Person>>,
}

/// A secret, known by its digest.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Secret {
    pub(crate) digest: [u8; 32],
    /// Unix seconds after which the secret is rejected; 0 means never.
    pub(crate) expires_at: u64,
}

impl Secret {
    fn is(&self, digest: &[u8; 32]) -> bool {
        bool::from(self.digest.ct_eq(digest))
    }
}

/// Tells the secrets of one key apart.
fn fingerprint_of(digest: &[u8; 32]) -> u64 {
    u64::from_le_bytes(digest[..8].try_into().unwrap_or_default())
}

/// Why a principal is not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuthFailure {
    Missing,
    Unknown,
    Disabled,
    Expired,
    /// The edge has not heard from the control plane for so long that it cannot tell whether the key is valid.
    Undecided,
    /// It was taken away while it was in use.
    Revoked,
    /// A management key wants to call a model.
    Management,
    /// A key that calls models wants to manage keys.
    Inference,
    /// Nobody can be charged for it.
    Ownerless,
    /// A JWT is invalid, for this reason.
    Token(&'static str),
    /// A JWT is valid, and no mapping gives its holder access.
    Unmapped,
    /// A person is known, and has no access for this reason.
    Forbidden(&'static str),
    /// `allowed_addresses` does not have the client's address, or that is unknown.
    Address(Option<IpAddr>),
    /// The person of a token or personal key is disabled.
    PersonDisabled,
    /// A JWT's key may exist, and has not been fetched yet.
    KeysPending,
}

impl AuthFailure {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::Missing => "No API key given. Send it as `Authorization: Bearer <key>`.",
            Self::Unknown => "The API key is not known here. Check it for typing errors, or ask for a new one.",
            Self::Disabled => "The API key is disabled. Ask an administrator to enable it.",
            Self::Expired => "The API key has expired. Ask an administrator for a new one.",
            Self::Undecided => "This edge cannot tell at the moment whether the API key is valid. Try again shortly.",
            Self::Revoked => "The API key of this request was revoked.",
            Self::Management => "This API key manages other keys; it cannot call models.",
            Self::Inference => "This API key calls models; managing keys requires a management key.",
            Self::Ownerless => {
                "The settings of this API key or of its team cannot be used. Ask an administrator: `tidegate status` names the fault."
            }
            Self::Token(reason) | Self::Forbidden(reason) => reason,
            Self::Unmapped => {
                "The token is valid, but its claims give no access to this gateway. Ask the operator to add a matching entry to \
                 the issuer's `mappings`."
            }
            Self::Address(_) => {
                "This API key or token may not be used from your IP address. Ask an operator about `rules.allowed_addresses`."
            }
            Self::PersonDisabled => "Your access to this gateway is disabled. Ask an administrator.",
            Self::KeysPending => "This edge has not yet fetched the key that signed the token. Try again shortly.",
        }
    }
}

impl Principal {
    /// A key of a file. `previous` lends its policy when it is the same.
    fn of_config(key: &KeyConfig, previous: Option<&Principal>) -> Self {
        let own = KeyPolicy::of(key);
        let policy = match previous {
            Some(previous) if previous.policy.own == own => Arc::clone(&previous.policy),
            _ => Policy::new(own, Bytes::new()),
        };
        let name: Arc<str> = key.name.as_str().into();
        let membership = Membership::of_config(key);
        let membership = match previous {
            Some(previous) if *previous.membership == membership => Arc::clone(&previous.membership),
            _ => Arc::new(membership),
        };
        Self {
            public_id: Arc::clone(&name),
            name,
            salt: fingerprint_of(&key.digest),
            policy,
            first: Secret { digest: key.digest, expires_at: 0 },
            second: None,
            expires_at: key.expires_at.unwrap_or(0),
            revision: 0,
            disabled: key.disabled,
            management: false,
            is_personal_key: false,
            person: None,
            membership,
            account: ArcSwapOption::empty(),
            ended_at: AtomicU64::new(0),
            used_at: AtomicU32::new(0),
        }
    }

    fn anonymous() -> Self {
        Self {
            name: "anonymous".into(),
            public_id: "".into(),
            salt: 0,
            policy: Policy::new(KeyPolicy::default(), Bytes::new()),
            first: Secret::default(),
            second: None,
            expires_at: 0,
            revision: 0,
            disabled: false,
            management: false,
            is_personal_key: false,
            person: None,
            membership: Arc::default(),
            account: ArcSwapOption::empty(),
            ended_at: AtomicU64::new(0),
            used_at: AtomicU32::new(0),
        }
    }

    /// The edge itself, as the principal of probes or shadow traffic: nobody's key, with a limit of its own.
    pub(crate) fn of_gateway(name: &str, limit: Option<Limit>) -> Self {
        let own = KeyPolicy { limits: limit.into_iter().collect(), on_store_down: StoreDown::Closed, ..KeyPolicy::default() };
        Self {
            name: name.into(),
            public_id: name.into(),
            salt: hash::of(&[name.as_bytes()]),
            policy: Policy::new(own, Bytes::new()),
            ..Self::anonymous()
        }
    }

    /// A key that no longer exists or has no access, for the records of what a vendor's batch has done for it.
    pub(crate) fn former(id: &str, name: &str, workspace: Option<&str>) -> Self {
        let membership = Arc::new(Membership { organisation: None, workspace: workspace.map(Into::into) });
        Self { name: name.into(), public_id: id.into(), membership, ..Self::anonymous() }
    }

    /// The holder of a verified token, whose use is counted as `id`.
    pub(crate) fn of_token(id: &str, person: Option<Arc<Person>>, policy: Arc<Policy>, membership: Arc<Membership>) -> Self {
        let salt = hash::of(&[id.as_bytes()]);
        let id: Arc<str> = id.into();
        Self { name: Arc::clone(&id), public_id: id, salt, policy, membership, person, ..Self::anonymous() }
    }

    /// Whether its use counts as a person's: it has a token or a personal key.
    #[inline]
    pub(crate) fn is_person(&self) -> bool {
        self.is_personal_key || (self.first.digest == [0; 32] && self.public_id.starts_with(PersonId::USAGE_PREFIX))
    }

    /// A key of the agreed state; says what is wrong with it otherwise.
    pub(crate) fn of_agreed(
        key: &tidegate_proto::v1::Key,
        revision: u64,
        policies: &mut Policies,
        people: &People,
    ) -> Result<Self, String> {
        let mut secrets = key.secrets.iter().map(|secret| match secret.digest.as_ref().try_into() {
            Ok(digest) => Ok(Secret { digest, expires_at: secret.expires_at }),
            Err(_) => Err(format!("a digest has 32 bytes, this one {}", secret.digest.len())),
        });
        let first = secrets.next().ok_or("a key without a secret")??;
        let second = secrets.next().transpose()?.map(Box::new);
        if secrets.next().is_some() {
            return Err("a key with more than two secrets".to_owned());
        }
        let public_id: Arc<str> = key.public_id.as_str().into();
        if public_id.is_empty() {
            return Err("a key without an id".to_owned());
        }
        let person = match people.get(&key.person) {
            _ if key.person.is_empty() => None,
            Some(known) => Some(Arc::clone(known)),
            None => Some(Arc::new(Person::unknown(PersonId::parse(&key.person).ok_or("a key with an invalid person")?))),
        };
        Ok(Self {
            is_personal_key: person.is_some(),
            person,
            name: if key.name == key.public_id { Arc::clone(&public_id) } else { key.name.as_str().into() },
            // Not made from a secret: a rotation must not move conversations away from the caches that they warmed.
            salt: hash::of(&[public_id.as_bytes()]),
            public_id,
            policy: policies.get(&key.policy)?,
            first,
            second,
            expires_at: key.expires_at,
            revision,
            disabled: key.disabled,
            management: key.role() == tidegate_proto::v1::KeyRole::Management,
            membership: policies.membership(&key.organisation, &key.workspace),
            account: ArcSwapOption::empty(),
            ended_at: AtomicU64::new(0),
            used_at: AtomicU32::new(0),
        })
    }

    /// The message that this principal was made from, as far as an edge needs it: to be kept over a restart.
    pub(crate) fn to_agreed(&self) -> tidegate_proto::v1::Key {
        use tidegate_proto::v1::{Key, KeyRole, KeySecret};
        let secret = |secret: &Secret| KeySecret {
            digest: Bytes::copy_from_slice(&secret.digest),
            expires_at: secret.expires_at,
            ..KeySecret::default()
        };
        let role = if self.management { KeyRole::Management } else { KeyRole::Inference };
        Key {
            public_id: self.public_id.to_string(),
            name: self.name.to_string(),
            secrets: self.secrets().map(secret).collect(),
            disabled: self.disabled,
            expires_at: self.expires_at,
            role: role.into(),
            policy: self.policy.source.clone(),
            organisation: self.membership.organisation.as_deref().unwrap_or_default().to_owned(),
            workspace: self.membership.workspace.as_deref().unwrap_or_default().to_owned(),
            person: self.person.as_ref().map(|person| person.id.to_string()).unwrap_or_default(),
            ..Key::default()
        }
    }

    /// The same key, rejected from now on.
    pub(crate) fn rejected(&self) -> Self {
        Self { disabled: true, ..self.with_person(self.person.clone()) }
    }

    /// A copy for work that outlasts a request which only borrows it.
    pub(crate) fn detached(&self) -> Self {
        self.with_person(self.person.clone())
    }

    /// The same key without its account, which is made again for this version of its person.
    fn with_person(&self, person: Option<Arc<Person>>) -> Self {
        Self {
            name: Arc::clone(&self.name),
            public_id: Arc::clone(&self.public_id),
            policy: Arc::clone(&self.policy),
            first: self.first.clone(),
            second: self.second.clone(),
            person,
            membership: Arc::clone(&self.membership),
            account: ArcSwapOption::empty(),
            ended_at: AtomicU64::new(0),
            used_at: AtomicU32::new(0),
            ..*self
        }
    }

    pub(crate) fn secrets(&self) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.first).chain(self.second.as_deref())
    }

    /// Writes once a second at most, so that the cores that serve a busy key do not take its cache line from each other.
    #[inline]
    pub(crate) fn note_use(&self, unix_now: u64) {
        if unix_now > self.used_at() {
            self.used_at.store(u32::try_from(unix_now).unwrap_or(u32::MAX), Ordering::Relaxed);
        }
    }

    /// Unix seconds; 0 if this edge has not seen it.
    pub(crate) fn used_at(&self) -> u64 {
        self.used_at.load(Ordering::Relaxed).into()
    }

    /// Whether it is a key that works, and expires within a week.
    #[inline]
    pub(crate) fn expires_soon(&self, unix_now: u64) -> bool {
        self.expires_at > unix_now && self.expires_at - unix_now <= 7 * 86_400 && !self.disabled
    }

    /// Whether the secret with this fingerprint still works.
    pub(crate) fn has_secret(&self, fingerprint: u64, unix_now: u64) -> bool {
        self.secrets()
            .any(|secret| fingerprint_of(&secret.digest) == fingerprint && (secret.expires_at == 0 || unix_now < secret.expires_at))
    }

    fn secret(&self, digest: &[u8; 32]) -> Option<&Secret> {
        // Nearly always the first one matches, and the second need not be read.
        if self.first.is(digest) { Some(&self.first) } else { self.second.as_deref().filter(|second| second.is(digest)) }
    }

    /// The name by which its use is recorded and counted: the id, which is unique, while names need not be.
    pub(crate) fn counted_as(&self) -> &Arc<str> {
        if self.public_id.is_empty() { &self.name } else { &self.public_id }
    }

    /// The account that a request is charged to.
    ///
    /// # Errors
    /// When the key's owner is not there, or its limits cannot be counted: without them it could spend what it likes. Also when its
    /// person has no access.
    pub(crate) fn charged(&self, owners: &Arc<Owners>) -> Result<Arc<Account>, AuthFailure> {
        let account = self.resolve(owners);
        let Some(rejection) = &account.rejection else { return Ok(account) };
        if rejection.failure != AuthFailure::Ownerless {
            return Err(rejection.failure);
        }
        rejection.logged.call_once(|| {
            let key = self.counted_as();
            let error = &rejection.reason;
            tracing::warn!(%key, error, "this key is rejected: its owner or a guardrail is missing");
        });
        Err(AuthFailure::Ownerless)
    }

    /// Checks the rules that hold on every route: its person has access, and `allowed_addresses` has the client.
    #[inline]
    pub(crate) fn admits(&self, client: ClientAddress, owners: &Arc<Owners>) -> Result<(), AuthFailure> {
        if !self.is_personal_key && !owners.limits_addresses && self.policy.own.rules.allowed_addresses.is_none() {
            return Ok(());
        }
        // An account that cannot be charged may lack rules, so it fails here too.
        let account = self.charged(owners)?;
        let mut lists = account.rules.iter().flat_map(|rules| &rules.allowed_addresses);
        if lists.all(|ranges| client.is_in(ranges)) { Ok(()) } else { Err(AuthFailure::Address(client.ip())) }
    }

    /// The account under these owners: put together when the owners have changed since the last call, kept otherwise. If the owner of a key does
    /// not exist, or its limits cannot be counted, the account can be looked at but not charged.
    pub(crate) fn resolve(&self, owners: &Arc<Owners>) -> Arc<Account> {
        if let Some(known) = self.account.load().as_ref().filter(|known| known.is_of(owners)) {
            return Arc::clone(known);
        }
        let own = self.own();
        let account = Account::of(&own, owners).unwrap_or_else(|error| {
            let alone = Account::of(&Own { membership: &Membership::default(), ..own }, owners).unwrap_or_else(|_| Account::none(owners));
            alone.rejected(AuthFailure::Ownerless, error)
        });
        let account = Arc::new(account);
        self.account.store(Some(Arc::clone(&account)));
        account
    }

    /// The account of one of the key's end users: the same, with counters of their own for limits per user.
    pub(crate) fn account_of_user(&self, owners: &Arc<Owners>, user: &str) -> Result<Account, AuthFailure> {
        let mut account = Account::of(&Own { user: Some(user), ..self.own() }, owners).map_err(|_| AuthFailure::Ownerless)?;
        if account.limits.as_ref().is_some_and(|limits| limits.has_common_budget()) {
            account.earned_by_key.clone_from(&self.resolve(owners).earned);
        }
        Ok(account)
    }

    fn own(&self) -> Own<'_> {
        let person = self.person.as_deref();
        Own { person, is_personal_key: self.is_personal_key, ..Own::new(self.counted_as(), &self.membership, &self.policy) }
    }

    /// The account as last put together.
    pub(crate) fn account(&self) -> Arc<Account> {
        self.account.load_full().unwrap_or_else(|| self.resolve(&Arc::default()))
    }

    /// Whether the prompts and responses of this key may be stored.
    pub(crate) fn stores_content(&self) -> bool {
        self.policy.own.store_content || self.is_personal_key && self.account().person.as_ref().is_some_and(|person| person.stores_content)
    }

    /// Strategy of this key's requests, unless they say otherwise.
    pub(crate) fn mode(&self) -> Option<Mode> {
        self.policy.own.mode
    }

    /// Hex digest, shown by `GET /key`; empty for anonymous clients.
    pub(crate) fn hash(&self) -> String {
        if self.public_id.is_empty() {
            return String::new();
        }
        data_encoding::HEXLOWER.encode(&self.first.digest)
    }

    /// How long this key is served without contact to the control plane; `None` where the time that the mesh sets applies.
    pub(crate) fn grace(&self) -> Option<Duration> {
        let of_mapping = self.is_personal_key.then(|| self.account().person.as_ref()?.grace).flatten();
        self.policy.own.grace.into_iter().chain(of_mapping).min()
    }

    /// Whether clients see the provider's own error body.
    pub(crate) fn raw_errors(&self) -> bool {
        self.policy.own.raw_errors
    }

    /// What goes upstream instead of the client's end-user id: stable per key and user, and meaningless elsewhere.
    pub(crate) fn hashed_user(&self, user: &str) -> String {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.salt.to_le_bytes());
        hasher.update(user.as_bytes());
        hasher.finalize().to_hex()[..32].to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pepper_changes_the_digest() {
        let pepper = SecretString::from("pepper");
        assert_ne!(digest("secret", None), digest("secret", Some(&pepper)));
    }
}
