//! OpenRouter's `/keys` API for management keys, whose requests edges forward.
//!
//! The client's key is checked here, by its text, so that an edge can act only for keys that were sent to it. A management key reaches
//! inference keys only: those of its workspace where it has one, else of its organisation where it has one, else all. The keys that it creates get its policy.

mod body;
mod limit;
mod reach;
mod shown;

use bytes::Bytes;
use http::StatusCode;
use prost::Message;
use serde_json::{Map, Value, json};
use tidegate_admin::AdminError;
use tidegate_proto::Kind;
use tidegate_proto::v1::{
    Applied, Command, CreateKey, EditKey, Key, KeyRole, ManageOperation, ManageReply, ManageRequest, RevokeKeys, command,
};
use tidegate_runtime::api_key::{ApiKey, Digester, KeyEnv};

use super::Admin;
use super::key_lifetime::KeyLifetime;
use super::keys::{belongs, random};
use crate::log::state::{State, organisation_of};
use body::{Edit, New, named, reject_own_keys};
use limit::{limit, policy_of, within};
use reach::Reach;
use shown::shown;

/// Keys of one page, as OpenRouter has it.
const PAGE: usize = 100;
/// Longest `Idempotency-Key`.
const MAX_IDEMPOTENCY_KEY: usize = 200;
/// How often an edit is tried when it conflicts with other edits of the same key.
const EDITS: usize = 8;
/// One request of a management key that has been authenticated.
struct Managing<'a> {
    admin: &'a Admin,
    asked: ManageRequest,
    state: &'a State,
    reach: Reach,
    /// That of the management key.
    policy: Map<String, Value>,
    /// Name of the edge.
    through: &'a str,
}

/// A response, and the revision of what was changed.
struct Done {
    status: StatusCode,
    body: Value,
    revision: u64,
}

impl Admin {
    /// Handles a request that a management key sent through the edge `through`.
    pub(crate) async fn manage(&self, through: &str, asked: ManageRequest) -> ManageReply {
        if let Some(request) = asked.scim {
            return self.scim(through, request).await;
        }
        let operation = asked.operation();
        let actor = asked.public_id.clone();
        let outcome = self.managed(through, asked).await;
        if !matches!(operation, ManageOperation::List | ManageOperation::Get) {
            let said = outcome.as_ref().map_or_else(|error| error.code, |_| "done");
            tracing::info!(operation = operation.as_str_name(), actor, through, outcome = said, "request of a management key");
        }
        match outcome {
            Ok(done) => ManageReply {
                status: done.status.as_u16().into(),
                body: done.body.to_string().into(),
                revision: done.revision,
                ..ManageReply::default()
            },
            Err(error) => ManageReply {
                status: error.status.as_u16().into(),
                body: error.message.into(),
                retry_after: error.retry_after.unwrap_or(0),
                ..ManageReply::default()
            },
        }
    }

    async fn managed(&self, through: &str, asked: ManageRequest) -> Result<Done, AdminError> {
        self.parts
            .proposer
            .agreement()
            .read_barrier()
            .await
            .map_err(|error| AdminError::unavailable("no_leader", format!("keys cannot be managed at the moment: {error}; ask again")))?;
        let state = self.parts.published.load();
        let key = self.authentic(&state, &asked)?;
        let owners = state.organisations_of_workspaces();
        let policy = policy_of(&key);
        let reach = Reach { organisation: organisation_of(&owners, &key).to_owned(), workspace: key.workspace, owners };
        let operation = asked.operation();
        let managing = Managing { admin: self, asked, state: &state, reach, policy, through };
        match operation {
            ManageOperation::List => Ok(managing.list()),
            ManageOperation::Create => managing.create().await,
            ManageOperation::Get => managing.get(),
            ManageOperation::Edit => managing.edit().await,
            ManageOperation::Delete => managing.delete().await,
            ManageOperation::Unspecified => Err(AdminError::bad_request("this control node does not know what was asked; upgrade it")),
        }
    }

    /// The management key of the request: the text that was sent must be its own, and it must be valid.
    fn authentic(&self, state: &State, asked: &ManageRequest) -> Result<Key, AdminError> {
        let rejected = |message: &str| AdminError::new(StatusCode::UNAUTHORIZED, "unauthorised", message);
        let now = self.parts.clock.unix_seconds();
        let holds = |until: u64| until == 0 || until > now;
        let digest = blake3::Hash::from_bytes(Digester::new(self.parts.pepper.as_ref()).digest(&asked.key));
        let key = state.get(Kind::Key, &asked.public_id).and_then(|resource| Key::decode(resource.body.clone()).ok());
        // Comparing BLAKE3 hashes compares in constant time.
        let sent = |key: &Key| {
            let digests = key.secrets.iter().filter(|secret| holds(secret.expires_at));
            digests.filter_map(|secret| blake3::Hash::from_slice(&secret.digest).ok()).any(|known| known == digest)
        };
        let key = key.filter(sent).ok_or_else(|| rejected("The API key is not known to the control plane."))?;
        if key.disabled {
            return Err(rejected("The API key is disabled. Ask an administrator to enable it."));
        }
        if !holds(key.expires_at) {
            return Err(rejected("The API key has expired. Ask an administrator for a new one."));
        }
        if key.role() != KeyRole::Management {
            let message = "This API key calls models; managing keys takes a management key.";
            return Err(AdminError::new(StatusCode::FORBIDDEN, "forbidden", message));
        }
        Ok(key)
    }
}

impl Managing<'_> {
    fn list(&self) -> Done {
        let ManageRequest { offset, include_disabled, workspace, .. } = &self.asked;
        let mut keys: Vec<Key> = self.reached().filter(|key| *include_disabled || !key.disabled).collect();
        keys.retain(|key| workspace.is_empty() || key.workspace == *workspace);
        keys.sort_by(|a, b| b.created_at.cmp(&a.created_at).then_with(|| a.public_id.cmp(&b.public_id)));
        let total = keys.len();
        let offset = usize::try_from(*offset).unwrap_or(usize::MAX);
        let page: Vec<Value> = keys.iter().skip(offset).take(PAGE).map(shown).collect();
        Done { status: StatusCode::OK, body: json!({ "data": page, "total_count": total }), revision: 0 }
    }

    fn get(&self) -> Result<Done, AdminError> {
        Ok(Done { status: StatusCode::OK, body: json!({ "data": shown(&self.found()?) }), revision: 0 })
    }

    async fn create(&self) -> Result<Done, AdminError> {
        let asked: New = self.body()?;
        named(&asked.name)?;
        reject_own_keys(asked.include_byok_in_limit)?;
        let workspace = asked.workspace_id.unwrap_or_else(|| self.reach.workspace.clone());
        if !self.reach.workspace.is_empty() && workspace != self.reach.workspace {
            let message = format!("this management key makes keys of workspace `{}` only", self.reach.workspace);
            return Err(AdminError::new(StatusCode::FORBIDDEN, "forbidden", message));
        }
        belongs(self.state, &self.reach.organisation, &workspace)?;
        let mut policy = self.policy.clone();
        // It is about the management key itself, which is given a shorter one.
        policy.remove("grace");
        limit(&mut policy, asked.limit.map(Some), asked.limit_reset.map(Some))?;
        within(&policy, &self.policy)?;
        let text = ApiKey::from_random(KeyEnv::Live, &random()?);
        let key = Key {
            public_id: text.public_id().to_owned(),
            name: asked.name,
            organisation: self.reach.organisation.clone(),
            workspace,
            secrets: vec![self.admin.secret(&text)],
            expires_at: KeyLifetime::of(self.state).of_new(asked.expires_at, self.admin.parts.clock.unix_seconds())?,
            role: KeyRole::Inference.into(),
            policy: self.admin.policy(Some(policy.into())).await?,
            ..Key::default()
        };
        let create = CreateKey { key: Some(key), expected_revision: None };
        let applied = self.write(command::Body::CreateKey(create)).await?;
        let mut body = json!({ "data": self.now(&applied.name)? });
        if applied.name == text.public_id() {
            // Otherwise the client has repeated a request, and the text of that key is no longer known here.
            body["key"] = text.expose().into();
        }
        Ok(Done { status: StatusCode::CREATED, body, revision: applied.revision })
    }

    async fn edit(&self) -> Result<Done, AdminError> {
        let asked: Edit = self.body()?;
        if let Some(name) = &asked.name {
            named(name)?;
        }
        reject_own_keys(asked.include_byok_in_limit)?;
        let found = self.found()?;
        let expires_at =
            asked.expires_at.map(|asked| KeyLifetime::of(self.state).of_edit(&found, asked.unwrap_or_default())).transpose()?;
        let public_id = found.public_id;
        let mut tries = 0..EDITS;
        let applied = loop {
            tries.next();
            // A limit is a part of the policy, so the new policy is made from the key's present one.
            let (policy, expected_revision) = match (&asked.limit, &asked.limit_reset) {
                (None, None) => (None, None),
                _ => {
                    let (key, revision) = self.newest(&public_id)?;
                    let mut policy = policy_of(&key);
                    limit(&mut policy, asked.limit.clone(), asked.limit_reset.clone())?;
                    within(&policy, &self.policy)?;
                    (Some(self.admin.policy(Some(policy.into())).await?), Some(revision))
                }
            };
            let edit = EditKey {
                public_id: public_id.clone(),
                name: asked.name.clone(),
                disabled: asked.disabled,
                expires_at,
                policy,
                expected_revision,
                ..EditKey::default()
            };
            match self.write(command::Body::EditKey(edit)).await {
                // Another edit came first; this one can still be made.
                Err(error) if error.code == "conflict" && !tries.is_empty() => {}
                outcome => break outcome?,
            }
        };
        let revision = if applied.changed > 0 { applied.revision } else { 0 };
        Ok(Done { status: StatusCode::OK, body: json!({ "data": self.now(&public_id)? }), revision })
    }

    async fn delete(&self) -> Result<Done, AdminError> {
        let revoke = RevokeKeys { public_ids: vec![self.found()?.public_id], kill_streams: false };
        let applied = self.write(command::Body::RevokeKeys(revoke)).await?;
        Ok(Done { status: StatusCode::OK, body: json!({ "deleted": true }), revision: applied.revision })
    }

    fn reached(&self) -> impl Iterator<Item = Key> {
        let keys = self.state.newest().of_kind(Kind::Key);
        keys.filter_map(|(_, resource)| Key::decode(resource.body.clone()).ok()).filter(|key| self.reach.covers(key))
    }

    /// The key that the request names. A key that this management key does not reach is treated as one that does not exist.
    fn found(&self) -> Result<Key, AdminError> {
        let handle = &self.asked.handle;
        let by_id = self.state.get(Kind::Key, handle).and_then(|resource| Key::decode(resource.body.clone()).ok());
        let found = match (by_id, blake3::Hash::from_hex(handle)) {
            (Some(key), _) => Some(key).filter(|key| self.reach.covers(key)),
            (None, Ok(digest)) => self.reached().find(|key| key.secrets.iter().any(|secret| secret.digest.as_ref() == digest.as_bytes())),
            (None, Err(_)) => None,
        };
        let shown: String = handle.chars().filter(|c| !c.is_control()).take(64).collect();
        found.ok_or_else(|| AdminError::not_found(format!("There is no key `{shown}`. GET /v1/keys lists the `hash` of each.")))
    }

    /// A key that was found, as it is now, and its revision.
    fn newest(&self, public_id: &str) -> Result<(Key, u64), AdminError> {
        let state = self.admin.parts.published.load();
        let resource = state.get(Kind::Key, public_id);
        let key = resource.and_then(|resource| Some((Key::decode(resource.body.clone()).ok()?, resource.revision)));
        key.ok_or_else(|| AdminError::not_found("The key is gone."))
    }

    /// A key as it is after a change.
    fn now(&self, public_id: &str) -> Result<Value, AdminError> {
        let state = self.admin.parts.published.load();
        let key = state.get(Kind::Key, public_id).and_then(|resource| Key::decode(resource.body.clone()).ok());
        // The change is agreed on, but this node lags behind for longer than `Proposer::submit` waits, or the key has been revoked since.
        let behind = || AdminError::unavailable("behind", "The change was made, but cannot be shown yet. Look at the key again.");
        key.as_ref().map(shown).ok_or_else(behind)
    }

    fn body<T: serde::de::DeserializeOwned>(&self) -> Result<T, AdminError> {
        serde_json::from_slice(&self.asked.body).map_err(|error| AdminError::bad_request(format!("The body cannot be used: {error}.")))
    }

    async fn write(&self, body: command::Body) -> Result<Applied, AdminError> {
        let actor = format!("key:{}", self.asked.public_id);
        let given = &self.asked.idempotency_key;
        if given.len() > MAX_IDEMPOTENCY_KEY {
            return Err(AdminError::bad_request(format!("`Idempotency-Key` has at most {MAX_IDEMPOTENCY_KEY} characters")));
        }
        // The management key is a part of the id, so two of them never have the same one.
        let request_id = if given.is_empty() { format!("auto/{:032x}", fastrand::u128(..)) } else { format!("{actor}/{given}") };
        let command = Command {
            actor,
            reason: format!("{} through {}", self.asked.operation().as_str_name().to_ascii_lowercase(), self.through),
            request_id,
            request_digest: self.digest(),
            body: Some(body),
            ..Command::default()
        };
        Ok(self.admin.parts.proposer.submit(command).await?)
    }

    /// BLAKE3 of what was asked.
    fn digest(&self) -> Bytes {
        let mut hasher = blake3::Hasher::new();
        for part in [self.asked.operation().as_str_name().as_bytes(), self.asked.handle.as_bytes(), &self.asked.body] {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Bytes::copy_from_slice(hasher.finalize().as_bytes())
    }
}
