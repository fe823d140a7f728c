//! The state of a running console, and the authentication of its requests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use tidegate_admin::read::TokenHolder;
use tidegate_admin::{Role as AdminRole, Token};
use tidegate_identity::{Claims, PersonId, Unverified};
use tidegate_pattern::matches_pattern;
use tidegate_runtime::Clock;
use tokio::sync::Semaphore;

use crate::access::{Binding, Role, Scope, Viewer};
use crate::archive::Archive;
use crate::catalog::Catalog;
use crate::config::ConsoleConfig;
use crate::data::Data;
use crate::demo::Demo;
use crate::failure_log::FailureLog;
use crate::issuers::Issuers;
use crate::oidc::Oidc;
use crate::session::{self, Identity, Purpose, Sealer, Session, fingerprint};
use crate::source::{Listing, Source};
use crate::submissions::Submissions;

pub(crate) struct App {
    pub(crate) config: ConsoleConfig,
    pub(crate) source: Arc<dyn Source>,
    pub(crate) recorded: Data,
    pub(crate) with_demo: Option<Data>,
    pub(crate) sealer: Sealer,
    pub(crate) refresh_sealer: Sealer,
    pub(crate) oidc: Option<Oidc>,
    pub(crate) archive: Option<Archive>,
    pub(crate) failure_log: Option<Arc<FailureLog>>,
    pub(crate) clock: Clock,
    pub(crate) submissions: Submissions,
    /// Held between checking that a sign-in link is unused and recording its use.
    pub(crate) links: Semaphore,
    /// Whether files or batches were seen since the start. Only the edges know, and no page waits for them to draw its navigation.
    pub(crate) has_files: AtomicBool,
    tokens: Vec<Token>,
}

impl App {
    /// The error names the setting that cannot be used.
    pub(crate) fn new(config: ConsoleConfig, tokens: Vec<Token>, source: Arc<dyn Source>, clock: Clock) -> Result<Self, String> {
        let oidc = config.oidc.clone().map(|oidc| Oidc::new(oidc, &config.url)).transpose();
        let archive = config.clickhouse.clone().map(Archive::new).transpose();
        Ok(Self {
            recorded: Data::new(Arc::clone(&source), None),
            with_demo: config.demo.then(|| Data::new(Arc::clone(&source), Some(Demo { until_ms: clock.unix_millis() }))),
            sealer: Sealer::new(&config.session_key),
            refresh_sealer: Sealer::new(config.refresh_token_key.as_ref().unwrap_or(&config.session_key)),
            oidc: oidc.map_err(|reason| format!("`console.oidc`: {reason}"))?,
            archive: archive.map_err(|reason| format!("`console.clickhouse`: {reason}"))?,
            failure_log: source.directory().map(|directory| Arc::new(FailureLog::open(directory.join("failures")))),
            config,
            source,
            clock,
            submissions: Submissions::default(),
            links: Semaphore::new(1),
            has_files: AtomicBool::new(false),
            tokens,
        })
    }

    /// Looks for files and batches now and then, until there are any.
    pub(crate) async fn look_for_files(&self) {
        tokio::time::sleep(FIRST_LOOK_AFTER).await;
        while !self.source.files().await.is_ok_and(|list| !list.workspaces.is_empty()) {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.has_files.store(true, Ordering::Relaxed);
    }

    /// Whether no request can be served yet, and the console can change that.
    pub(crate) fn needs_setup(&self) -> bool {
        self.source.admin().is_some() && self.source.catalog().is_ok_and(|catalog| catalog.models.is_empty())
    }

    /// The data with the demo history, if that is on and no real provider is configured.
    pub(crate) fn demo(&self) -> Option<&Data> {
        self.with_demo.as_ref().filter(|_| self.source.catalog().is_ok_and(|catalog| Demo::fits(&catalog)))
    }

    /// What the session cookie says. The session may have ended.
    pub(crate) fn session(&self, headers: &HeaderMap, now_ms: u64) -> Option<Session> {
        let sealed = session::cookie(headers, &session::cookie_name(&self.config.url, Purpose::Session))?;
        self.sealer.open(Purpose::Session, sealed, now_ms)
    }

    /// The viewer of the session cookie, unless they have signed out or were disabled since.
    pub(crate) fn viewer_of_cookie(&self, headers: &HeaderMap, now_ms: u64) -> Option<Viewer> {
        let session = self.session(headers, now_ms)?;
        let sign_out = session.sign_out_action();
        let Session { identity, issued_ms } = session;
        let is_current = Duration::from_millis(now_ms.saturating_sub(issued_ms)) < self.config.session_lifetime;
        let viewer = self.viewer(&identity, now_ms).filter(|_| is_current)?;
        let signed_out = self.source.has_record(issued_ms, &|actor, action| action == sign_out && viewer.is(actor));
        let was_disabled = identity.person_ids().any(|id| self.source.person(&id).is_some_and(|person| person.disabled_ms >= issued_ms));
        let was_deactivated = self.listing(&identity).is_some_and(|listing| listing.deactivated_ms >= issued_ms);
        (!signed_out && !was_disabled && !was_deactivated).then_some(viewer)
    }

    /// The viewer of an `Authorization` header, for scripts that read JSON or CSV.
    pub(crate) async fn viewer_of_bearer(&self, headers: &HeaderMap, now_ms: u64) -> Option<Viewer> {
        let (scheme, secret) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }
        self.viewer(&self.authenticate(secret.trim(), now_ms).await?, now_ms)
    }

    /// Who has this admin token, API key or JWT.
    pub(crate) async fn authenticate(&self, secret: &str, now_ms: u64) -> Option<Identity> {
        if let Some(identity) = self.identify(secret, now_ms) {
            return Some(identity);
        }
        // Edges are not asked about a text that none of them could accept.
        let issuer = Unverified::parse(secret)?.claims().get("iss").clone();
        self.source.catalog().ok()?.issuers.iter().find(|known| issuer == *known.issuer)?;
        self.source.token_holder(secret.to_owned()).await.map(Identity::Holder)
    }

    /// Who has this admin token or API key.
    pub(crate) fn identify(&self, secret: &str, now_ms: u64) -> Option<Identity> {
        // Comparing BLAKE3 hashes takes constant time.
        let is = |known: &[u8; 32], digest: [u8; 32]| blake3::Hash::from_bytes(*known) == digest;
        let digest = *blake3::hash(secret.as_bytes()).as_bytes();
        if let Some(token) = self.tokens.iter().find(|token| is(&token.digest, digest)) {
            return Some(Identity::Token { name: token.name.clone(), fingerprint: fingerprint(&digest) });
        }
        let (id, digest) = self.source.find_secret(secret)?;
        let key = self.source.key(&id)?;
        let is_valid = key.valid_secrets(now_ms).any(|known| is(known, digest));
        is_valid.then(|| Identity::Key { id, fingerprint: fingerprint(&digest) })
    }

    /// The roles that an identity has now. `None` if its token, key or issuer is no longer valid, or its person is disabled.
    pub(crate) fn viewer(&self, identity: &Identity, now_ms: u64) -> Option<Viewer> {
        let mesh_wide = |name: &str, roles: &mut dyn Iterator<Item = &AdminRole>| Viewer {
            name: name.to_owned(),
            id: name.to_owned(),
            actor: name.to_owned(),
            grants: roles.map(|role| (Role::Admin(*role), Scope::default())).collect(),
            person: None,
            mapping: None,
        };
        match identity {
            Identity::Link => Some(mesh_wide("sign-in link", &mut AdminRole::ALL.iter())),
            Identity::Token { name, fingerprint: known } => {
                let token = self.tokens.iter().find(|token| token.name == *name && fingerprint(&token.digest) == *known)?;
                Some(mesh_wide(name, &mut token.roles.iter()))
            }
            Identity::Key { id, fingerprint: known } => {
                let key = self.source.key(id).filter(|key| key.valid_secrets(now_ms).any(|digest| fingerprint(digest) == *known))?;
                if key.person.as_deref().and_then(PersonId::parse).is_some_and(|person| self.is_disabled(&person)) {
                    return None;
                }
                let scope = Scope { organisation: key.organisation, workspace: key.workspace, key: Some(key.id) };
                Some(Viewer {
                    name: key.name,
                    id: format!("key {id}"),
                    actor: format!("key {id}"),
                    grants: vec![(Role::KeyHolder, scope)],
                    person: None,
                    mapping: None,
                })
            }
            Identity::Holder(holder) if now_ms >= holder.expires_ms => None,
            Identity::Holder(holder) => self.holder(holder),
            Identity::Person { issuer, subject, name, groups, api_subject, is_stored } => {
                self.oidc.as_ref().filter(|oidc| oidc.issuer() == issuer && !identity.person_ids().any(|id| self.is_disabled(&id)))?;
                let id = PersonId::new(issuer, subject).actor_suffix();
                let person = api_subject.as_ref().filter(|_| *is_stored).map(|subject| PersonId::new(issuer, subject));
                let listing = self.listing(identity);
                if listing.as_ref().is_some_and(|listing| !listing.is_active) {
                    return None;
                }
                let listed_groups = listing.and_then(|listing| Some(self.bound_patterns_of(&listing.groups?)));
                let groups = listed_groups.unwrap_or_else(|| self.still_matching(groups, person.as_ref()));
                let grants = self.grants(subject, &groups);
                Some(Viewer { name: name.clone(), actor: format!("{name} {id}"), id, grants, person, mapping: None })
            }
        }
    }

    /// `None` once their mapping is gone, or they are disabled.
    fn holder(&self, holder: &TokenHolder) -> Option<Viewer> {
        let catalog = self.source.catalog().ok()?;
        let person = catalog.holder_of(&holder.id)?;
        if self.is_disabled(&person) || self.source.listing(&person, None).is_some_and(|listing| !listing.is_active) {
            return None;
        }
        let issuer = catalog.issuer_of(&holder.id)?;
        let position = issuer.mappings.iter().position(|mapping| mapping.fingerprint == holder.mapping)?;
        let scope = Scope { key: Some(holder.id.clone()), ..catalog.scope_of(&issuer.mappings[position]) };
        Some(Viewer {
            name: holder.name.clone(),
            id: format!("key {}", holder.id),
            actor: format!("key {}", holder.id),
            grants: vec![(Role::KeyHolder, scope)],
            person: None,
            mapping: Some((issuer.name.clone(), position)),
        })
    }

    /// The patterns of a session, without those that a later refresh, token or sign-in has ruled out.
    fn still_matching(&self, patterns: &[String], person: Option<&PersonId>) -> Vec<String> {
        let mut patterns = patterns.to_vec();
        let claims = person.and_then(|id| Claims::parse(&self.source.person(id)?.claims));
        if let Some((claims, oidc)) = claims.zip(self.oidc.as_ref()) {
            patterns.retain(|pattern| claims.matches(&oidc.config.groups_claim, pattern) != Ok(false));
        }
        patterns
    }

    /// The patterns in the bindings' `groups` that match any of these groups.
    pub(crate) fn bound_patterns_of(&self, groups: &[String]) -> Vec<String> {
        let mut patterns = self.bound_patterns();
        patterns.retain(|pattern| groups.iter().any(|group| matches_pattern(pattern, group)));
        patterns
    }

    pub(crate) fn bound_patterns(&self) -> Vec<String> {
        let catalog = self.source.catalog().ok();
        let patterns: BTreeSet<&String> = self.bindings(catalog.as_deref()).flat_map(|binding| &binding.groups).collect();
        patterns.into_iter().cloned().collect()
    }

    fn listing(&self, identity: &Identity) -> Option<Listing> {
        // The last ID is the one under which their claims are stored.
        self.source.listing(&identity.person_ids().last()?, None)
    }

    fn is_disabled(&self, person: &PersonId) -> bool {
        self.source.person(person).is_some_and(|person| person.disabled)
            || self.source.catalog().is_ok_and(|catalog| Issuers::of(person.issuer(), &catalog.issuers).disable(person))
    }

    /// `groups` are patterns of bindings.
    pub(crate) fn grants(&self, subject: &str, groups: &[String]) -> Vec<(Role, Scope)> {
        let catalog = self.source.catalog().ok();
        let applies = |binding: &&Binding| {
            binding.subjects.iter().any(|pattern| matches_pattern(pattern, subject))
                || binding.groups.iter().any(|group| groups.contains(group))
        };
        let grant = |binding: &Binding| {
            let organisation = match &binding.workspace {
                // A workspace that does not exist gives no role.
                Some(workspace) => Some(catalog.as_ref()?.organisation_of(workspace)?),
                None => binding.organisation.as_deref(),
            };
            Some((binding.role, Scope::of(organisation, binding.workspace.as_deref())))
        };
        self.bindings(catalog.as_deref()).filter(applies).filter_map(grant).collect()
    }

    /// Those of this process's file, and the replicated ones.
    pub(crate) fn bindings<'a>(&'a self, catalog: Option<&'a Catalog>) -> impl Iterator<Item = &'a Binding> {
        self.config.bindings.iter().chain(catalog.into_iter().flat_map(|catalog| &catalog.role_bindings))
    }
}

/// Edges connect first.
const FIRST_LOOK_AFTER: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_secs(300);
