//! Clients with a JWT instead of an API key. A token is verified here, with public keys that are fetched in the background.

mod holder;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_identity::{Claims, KeySet, PersonId, TokenError, Unverified};
use tidegate_proto::v1::{DirectoryEntry, RecordToken};
use tidegate_runtime::cache::{Cache, Eviction};

use crate::active_config::auth::{AuthFailure, Membership, People, Person, Policy, Principal};
use crate::config::IssuerConfig;

/// The issuers of one configuration.
pub(crate) struct Issuers {
    pub(crate) all: Vec<Issuer>,
    /// By their hash: a signature is checked once.
    tokens: moka::sync::Cache<[u8; 32], Arc<Verified>>,
    /// By issuer, mapping and subject. The next token of a person finds the same principal, with its account.
    principals: Cache<(usize, usize, String), Arc<Principal>>,
    /// By their IDs, the holders of tokens that say more than the control plane knows.
    pub(crate) unreported: Mutex<HashMap<Arc<str>, Holder>>,
    /// What has been in that list lately. Two tokens of one person may have different addresses.
    listed: Cache<(String, String, u64, u64), ()>,
    /// By their IDs, the e-mail addresses in the holders' tokens. A standalone edge has no other source.
    addresses: Cache<String, Arc<str>>,
}

/// Without a principal if no mapping gives the token access.
type Holder = (Option<Arc<Principal>>, RecordToken);

pub(crate) struct Verified {
    pub(crate) principal: Arc<Principal>,
    /// The fingerprint of its mapping.
    pub(crate) mapping: u64,
    /// Unix seconds.
    pub(crate) expires: u64,
    /// The ID of its holder, then those that other subject claims give them. Disabling any of them rejects the token.
    ids: Vec<PersonId>,
    /// The names that their entry in a directory may have, and the entry by which the mapping was chosen.
    directory_names: Vec<String>,
    listing: Option<Arc<DirectoryEntry>>,
}

impl Verified {
    fn is_current(&self, people: &People) -> bool {
        is_current(&self.principal, &self.ids[0], people) && people.listing(&self.directory_names) == self.listing.as_ref()
    }
}

pub(crate) struct Issuer {
    pub(crate) config: IssuerConfig,
    pub(crate) keys: Arc<SigningKeys>,
    /// One for each mapping.
    grants: Vec<(Arc<Policy>, Arc<Membership>)>,
}

/// The public keys of an issuer. They outlast a reload, and an outage of the issuer.
#[derive(Default)]
pub(crate) struct SigningKeys {
    keys: ArcSwap<KeySet>,
    /// When the last fetch began, and when the last successful one did, in Unix seconds.
    tried_at: AtomicU64,
    pub(crate) fetched_at: AtomicU64,
    /// A token may be signed with a key that is not here.
    is_wanted: AtomicBool,
}

impl Issuers {
    /// `None` without any. `previous` lends its keys, and itself if nothing has changed.
    pub(crate) fn of(configs: &[IssuerConfig], previous: Option<&Arc<Self>>) -> Option<Arc<Self>> {
        let is_same = |known: &&Arc<Self>| known.all.iter().map(|issuer| &issuer.config).eq(configs);
        if configs.is_empty() || previous.is_some_and(|known| is_same(&known)) {
            return previous.filter(is_same).cloned();
        }
        let issuer = |config: &IssuerConfig| {
            let mut earlier = previous.iter().flat_map(|known| &known.all);
            let same = earlier.find(|known| (&known.config.issuer, &known.config.keys) == (&config.issuer, &config.keys));
            let grants = config.mappings.iter().map(|mapping| {
                let membership = Membership { organisation: None, workspace: mapping.workspace.as_deref().map(Into::into) };
                (Policy::new(mapping.policy.clone(), Bytes::new()), Arc::new(membership))
            });
            Issuer { config: config.clone(), keys: same.map(|known| Arc::clone(&known.keys)).unwrap_or_default(), grants: grants.collect() }
        };
        Some(Arc::new(Self {
            all: configs.iter().map(issuer).collect(),
            tokens: moka::sync::Cache::builder().max_capacity(REMEMBERED).time_to_live(VERIFIED_FOR).build(),
            principals: Cache::new(Eviction::above(REMEMBERED)),
            unreported: Mutex::default(),
            listed: Cache::new(Eviction::above(REMEMBERED).or_after(LISTED_FOR)),
            addresses: Cache::new(Eviction::above(REMEMBERED)),
        }))
    }

    /// The holder of `token`. [`AuthFailure::Unknown`] if it is no JWT.
    pub(crate) fn authenticate(&self, token: &[u8], people: &People, now: u64) -> Result<Arc<Principal>, AuthFailure> {
        Ok(Arc::clone(&self.verified(token, people, now)?.principal))
    }

    /// The same with what the token says.
    pub(crate) fn verified(&self, token: &[u8], people: &People, now: u64) -> Result<Arc<Verified>, AuthFailure> {
        let hash = *blake3::hash(token).as_bytes();
        let verified = match self.tokens.get(&hash).filter(|known| known.is_current(people)) {
            Some(known) => known,
            None => self.verify(token, people, now).map(Arc::new).inspect(|verified| self.tokens.insert(hash, Arc::clone(verified)))?,
        };
        if now >= verified.expires.saturating_add(CLOCK_SKEW) {
            return Err(TokenError::Expired.into());
        }
        if verified.ids.iter().any(|id| people.is_disabled(id)) {
            return Err(AuthFailure::PersonDisabled);
        }
        Ok(verified)
    }

    /// Whether it is a JWT that says it is from one of the issuers and for this gateway. Nothing is verified.
    pub(crate) fn is_for_us(&self, token: &[u8]) -> bool {
        let Some(token) = str::from_utf8(token).ok().and_then(Unverified::parse) else { return false };
        let mut entries = self.all.iter().map(|issuer| &issuer.config);
        entries.any(|entry| *token.claims().get("iss") == *entry.issuer && token.claims().is_for(&entry.audiences))
    }

    /// The ID under which a token would be counted, if one of the issuers has signed it. It may be expired or without access.
    pub(crate) fn signed_for(&self, token: &[u8]) -> Option<String> {
        let token = str::from_utf8(token).ok().and_then(Unverified::parse)?;
        let is_named =
            |issuer: &&Issuer| *token.claims().get("iss") == *issuer.config.issuer && token.claims().is_for(&issuer.config.audiences);
        let Issuer { config, keys, .. } = self.all.iter().find(is_named)?;
        let claims = token.verify(&keys.keys.load()).ok()?;
        Some(PersonId::new(&config.issuer, claims.subject(&config.subject_claim).ok()?).usage_key(&config.name))
    }

    /// The IDs under which this person's tokens are counted.
    pub(crate) fn usage_keys<'a>(&'a self, person: &'a PersonId) -> impl Iterator<Item = String> {
        self.entries_of(person.issuer()).map(|entry| person.usage_key(&entry.name))
    }

    /// The person whose tokens are counted under this ID.
    pub(crate) fn person_of(&self, usage_key: &str) -> Option<PersonId> {
        let (name, subject) = PersonId::split_usage_key(usage_key)?;
        self.all.iter().find(|issuer| issuer.config.name == name).map(|issuer| PersonId::new(&issuer.config.issuer, subject))
    }

    /// The holder of the tokens that are counted under this ID, under the mapping at this position. Only for looking at their limits.
    pub(crate) fn holder(&self, usage_key: &str, mapping: usize, people: &People) -> Option<Principal> {
        let (name, subject) = PersonId::split_usage_key(usage_key)?;
        let issuer = self.all.iter().find(|issuer| issuer.config.name == name)?;
        let (policy, membership) = issuer.grants.get(mapping)?.clone();
        let person = people.stored(&PersonId::new(&issuer.config.issuer, subject)).cloned();
        Some(Principal::of_token(usage_key, person, policy, membership))
    }

    /// The e-mail address in the last token that was counted under this ID.
    pub(crate) fn address_of(&self, usage_key: &str) -> Option<Arc<str>> {
        self.addresses.get(&usage_key.to_owned())
    }

    /// One identity provider can have an entry for each audience.
    fn entries_of<'a>(&'a self, issuer: &'a str) -> impl Iterator<Item = &'a IssuerConfig> {
        self.all.iter().map(|issuer| &issuer.config).filter(move |entry| entry.issuer == issuer)
    }

    fn verify(&self, token: &[u8], people: &People, now: u64) -> Result<Verified, AuthFailure> {
        let token = str::from_utf8(token).ok().and_then(Unverified::parse).ok_or(AuthFailure::Unknown)?;
        let mut named = self.all.iter().enumerate().filter(|(_, issuer)| *token.claims().get("iss") == *issuer.config.issuer).peekable();
        named.peek().ok_or(AuthFailure::Token("The token's issuer (`iss`) is not one that this gateway accepts."))?;
        let found = named.find(|(_, issuer)| token.claims().is_for(&issuer.config.audiences));
        let (number, issuer) = found.ok_or(AuthFailure::Token("The token is for another audience (`aud`) than this gateway."))?;
        let claims = issuer.keys.verify(token, now)?;
        let expires = claims.check_time(now, CLOCK_SKEW)?;
        let IssuerConfig { name, issuer: iss, subject_claim, mappings, .. } = &issuer.config;
        let claims = issuer.config.tested_claims(claims, None);
        let subject = claims.subject(subject_claim)?;
        let others = self.entries_of(iss).map(|entry| &*entry.subject_claim).chain(["sub"]).filter_map(|claim| claims.subject(claim).ok());
        let ids: Vec<PersonId> =
            [subject].into_iter().chain(others.filter(|other| *other != subject)).map(|one| PersonId::new(iss, one)).collect();
        let directory_names = claims.directory_names(iss, subject_claim);
        let listing = people.listing(&directory_names).cloned();
        let subjects = || ids.iter().map(PersonId::subject).chain(claims.subject("email").ok());
        let is_listed = self.entries_of(iss).any(|entry| subjects().any(|subject| entry.disables(subject)));
        // A leaver's last token does not become that of whoever gets their address.
        let is_of_leaver =
            |listing: &DirectoryEntry| listing.deactivated_ms != 0 && claims.issued_at().is_some_and(|at| at < listing.replaced_at);
        if is_listed || listing.as_deref().is_some_and(|listing| !listing.active || is_of_leaver(listing)) {
            return Err(AuthFailure::PersonDisabled);
        }

        let id = people.stored(&ids[0]).map_or_else(|| ids[0].clone(), |person| PersonId::new(iss, person.id.subject()));
        let person = people.stored(&id);
        let mut report = holder::report(&issuer.config, &id, person.map(|person| &**person), &claims, now);
        let groups = IssuerConfig::directory_groups(self.all.iter().map(|issuer| &issuer.config), iss, listing.as_deref());
        let mapping = issuer.config.tested_claims(claims, groups).select(mappings.iter().map(|mapping| &mapping.claims));
        let Some(mapping) = mapping.map_err(|undecided| AuthFailure::Forbidden(undecided.message()))? else {
            // Their personal keys must lose the same access.
            if !report.claims.is_empty() {
                self.note_holder(None, person, report);
            }
            return Err(AuthFailure::Unmapped);
        };

        if !report.name.is_empty() {
            self.addresses.insert(&report.token_id, report.name.as_str().into());
        }
        if mappings.len() > 1 {
            report.mapping = mappings[mapping].fingerprint();
        }
        let (policy, membership) = issuer.grants[mapping].clone();
        let new = || Arc::new(Principal::of_token(&id.usage_key(name), person.cloned(), policy, membership));
        let key = (number, mapping, id.subject().to_owned());
        let principal = self.principals.get_current(&key, |known| is_current(known, &id, people), new);
        self.note_holder(Some(Arc::clone(&principal)), person, report);
        Ok(Verified { principal, mapping: mappings[mapping].fingerprint(), expires, ids, directory_names, listing })
    }

    fn note_holder(&self, principal: Option<Arc<Principal>>, person: Option<&Arc<Person>>, token: RecordToken) {
        let is_news = person.is_none_or(|person| token.added_to(&person.record).is_some());
        let listed_as = (token.token_id.clone(), token.name.clone(), token.issued_at, token.mapping);
        let mut unreported = self.unreported.lock();
        if is_news && unreported.len() < MOST_UNREPORTED && self.listed.insert_new(&listed_as, ()) {
            unreported.insert(token.token_id.as_str().into(), (principal, token));
        }
    }
}

/// Whether the principal was made from the newest version of its person, and so knows all their keys.
fn is_current(principal: &Principal, id: &PersonId, people: &People) -> bool {
    principal.person.as_ref().map(|person| person.revision) == people.stored(id).map(|person| person.revision)
}

impl SigningKeys {
    /// Checks the signature alone.
    fn verify(&self, token: Unverified<'_>, now: u64) -> Result<Claims, AuthFailure> {
        token.verify(&self.keys.load()).map_err(|error| {
            self.is_wanted.fetch_or(error.may_need_new_keys(), Ordering::Relaxed);
            let is_current = now < self.fetched_at.load(Ordering::Relaxed) + RETRY_AFTER;
            if error == TokenError::UnknownKey && !is_current { AuthFailure::KeysPending } else { error.into() }
        })
    }

    /// Whether to fetch them now. If so, the fetch counts as begun.
    pub(crate) fn begin_fetch(&self, now: u64) -> bool {
        let is_stale = now >= self.fetched_at.load(Ordering::Relaxed) + REFRESH_AFTER || self.is_wanted.load(Ordering::Relaxed);
        let is_due = is_stale && now >= self.tried_at.load(Ordering::Relaxed) + RETRY_AFTER;
        if is_due {
            self.tried_at.store(now, Ordering::Relaxed);
            self.is_wanted.store(false, Ordering::Relaxed);
        }
        is_due
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.load().is_empty()
    }

    /// Takes a JWK set.
    pub(crate) fn replace(&self, set: &[u8]) -> Result<(), String> {
        self.keys.store(Arc::new(KeySet::parse(set)?));
        Ok(())
    }
}

impl From<TokenError> for AuthFailure {
    fn from(error: TokenError) -> Self {
        Self::Token(match error {
            TokenError::Expired => "The token has expired. Get a new one, for example with `tidegate token`.",
            _ => error.message(),
        })
    }
}

const REMEMBERED: u64 = 100_000;
/// A withdrawn key stops working at most this long after the next fetch.
const VERIFIED_FOR: Duration = Duration::from_secs(60);
const LISTED_FOR: Duration = Duration::from_secs(3_600);
const MOST_UNREPORTED: usize = 1_000;
/// Seconds, as are the next two.
const CLOCK_SKEW: u64 = 30;
const REFRESH_AFTER: u64 = 300;
/// Tokens with made-up key IDs cause no more fetches than this allows.
const RETRY_AFTER: u64 = 5;
