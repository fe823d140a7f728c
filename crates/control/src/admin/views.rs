//! Response types that several routes share. They contain no secrets and no digests of secrets.

use bytes::Bytes;
use prost::Message;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use tidegate_admin::OverrideView;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Applied, FieldManager, Key, KeyRole, Override, Person, Resource, ResourceId, SealedCredential};

use crate::state::Id;

/// The outcome of a change.
#[derive(Serialize, JsonSchema)]
pub(super) struct Written {
    /// The current revision.
    revision: u64,
    /// The number of resources that changed.
    changed: u32,
    /// True if this is the stored response to an earlier request with the same `Idempotency-Key`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    replayed: bool,
}

impl From<&Applied> for Written {
    fn from(applied: &Applied) -> Self {
        Written { revision: applied.revision, changed: applied.changed, replayed: applied.replayed }
    }
}

/// Identifies a resource.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ResourceId")]
pub(super) struct IdView {
    kind: String,
    name: String,
}

impl From<&Id> for IdView {
    fn from(id: &Id) -> Self {
        IdView { kind: id.kind_name().to_owned(), name: id.name().to_owned() }
    }
}

impl From<ResourceId> for IdView {
    fn from(id: ResourceId) -> Self {
        IdView { kind: id.kind, name: id.name }
    }
}

/// A resource and its content.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Resource")]
pub(super) struct ResourceView {
    #[serde(flatten)]
    id: IdView,
    /// The revision that last changed it.
    revision: u64,
    spec: Spec,
    /// Who manages its fields. Absent if it has no owner.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    managers: Vec<ManagerView>,
}

impl ResourceView {
    pub(super) fn new(id: &Id, resource: &Resource) -> Self {
        ResourceView { id: id.into(), revision: resource.revision, spec: Spec::new(id, &resource.body), managers: Vec::new() }
    }

    pub(super) fn with_managers(self, managers: &[FieldManager]) -> Self {
        ResourceView { managers: managers.iter().map(ManagerView::from).collect(), ..self }
    }

    /// `value` may have a start time that the stored resource lacks.
    pub(super) fn of_override(id: &Id, resource: &Resource, value: &Override) -> Self {
        ResourceView { id: id.into(), revision: resource.revision, spec: Spec::Override(Box::new(value.into())), managers: Vec::new() }
    }
}

/// A writer of the configuration, and the fields of a resource that it has set.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Manager")]
pub(super) struct ManagerView {
    /// `file`, `console`, `api`, `catalog`, or a name that a client chose.
    name: String,
    /// Where to edit its fields, such as a file name or a Helm release.
    source: Option<String>,
    /// It applies a file, so other managers may not change its fields.
    declarative: bool,
    /// Paths such as `prices.prompt` and `limits[spend_per_day]`; `.` is the existence of the resource. Null if it manages all fields.
    fields: Option<Vec<String>>,
}

impl From<&FieldManager> for ManagerView {
    fn from(manager: &FieldManager) -> Self {
        let FieldManager { name, source, declarative, all_fields, fields } = manager.clone();
        ManagerView { name, source: (!source.is_empty()).then_some(source), declarative, fields: (!all_fields).then_some(fields) }
    }
}

/// The content of a resource, without secrets.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Spec {
    Key(Box<KeySpec>),
    Person(PersonSpec),
    Credential(CredentialSpec),
    Override(Box<OverrideView>),
    /// The resource's section of a configuration file.
    Configuration(Value),
}

impl Spec {
    pub(super) fn new(id: &Id, body: &Bytes) -> Spec {
        let spec = match id.kind() {
            Some(Kind::Key) => Key::decode(body.clone()).ok().map(|key| Spec::Key(Box::new(key.into()))),
            Some(Kind::Person) => Person::decode(body.clone()).ok().map(|person| Spec::Person(person.into())),
            Some(Kind::Credential) => SealedCredential::decode(body.clone()).ok().map(|sealed| {
                let SealedCredential { provider, credential, version, kek_id, destinations, .. } = sealed;
                let destinations = destinations.into_iter().map(|destination| destination.address).collect();
                Spec::Credential(CredentialSpec { provider, credential, version, kek: kek_id, destinations })
            }),
            Some(Kind::Override) => Override::decode(body.clone()).ok().map(|value| Spec::Override(Box::new((&value).into()))),
            Some(_) | None => serde_json::from_slice(body).ok().map(Spec::Configuration),
        };
        spec.unwrap_or_else(|| Spec::Configuration(json!({ "unreadable": true })))
    }
}

/// An API key, without its secret.
#[derive(Serialize, JsonSchema)]
pub(super) struct KeySpec {
    /// The public part of the key.
    id: String,
    name: String,
    organisation: Option<String>,
    workspace: Option<String>,
    /// `inference` or `management`.
    role: &'static str,
    disabled: bool,
    /// Unix seconds.
    expires_at: Option<u64>,
    /// Unix seconds.
    created_at: u64,
    creator: String,
    /// For a personal key, the id of the person whose limits and restrictions apply too.
    person: Option<String>,
    /// There are two during a rotation.
    secrets: Vec<SecretView>,
    /// Limits and restrictions, as in a configuration file.
    policy: Value,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "KeySecret")]
struct SecretView {
    /// The part of the key that may be shown.
    label: String,
    /// Unix seconds.
    created_at: u64,
    /// Unix seconds.
    expires_at: Option<u64>,
}

impl From<Key> for KeySpec {
    fn from(key: Key) -> Self {
        let time = |seconds: u64| (seconds != 0).then_some(seconds);
        let text = |text: String| (!text.is_empty()).then_some(text);
        KeySpec {
            role: match key.role() {
                KeyRole::Inference => "inference",
                KeyRole::Management => "management",
            },
            id: key.public_id,
            name: key.name,
            organisation: text(key.organisation),
            workspace: text(key.workspace),
            disabled: key.disabled,
            expires_at: time(key.expires_at),
            created_at: key.created_at,
            creator: key.creator,
            person: text(key.person),
            secrets: key
                .secrets
                .into_iter()
                .map(|secret| SecretView { label: secret.label, created_at: secret.created_at, expires_at: time(secret.expires_at) })
                .collect(),
            policy: serde_json::from_slice(&key.policy).unwrap_or_else(|_| json!({})),
        }
    }
}

/// Somebody who has signed in to the console, or was disabled.
#[derive(Serialize, JsonSchema)]
pub(super) struct PersonSpec {
    /// Null if they have not signed in to the console.
    name: Option<String>,
    disabled: bool,
    /// Whether their name and claims were erased.
    erased: bool,
    /// Where their last sign-in gave them the role `member`.
    workspaces: Vec<String>,
    /// What they may spend on top of budgets per user. An expired one stays until their next grant.
    grants: Vec<GrantSpec>,
}

#[derive(Serialize, JsonSchema)]
struct GrantSpec {
    workspace: String,
    /// `day`, `week`, `month` or `total`.
    period: String,
    amount_usd: String,
    /// Unix seconds.
    expires_at: u64,
}

impl From<Person> for PersonSpec {
    fn from(Person { name, disabled, erased, workspaces, grants, .. }: Person) -> Self {
        let grants = grants.into_iter().map(|grant| GrantSpec {
            period: grant.dimension.trim_start_matches("spend_").to_owned(),
            amount_usd: tidegate_ledger::Money::from_picodollars(i128::from(grant.micro_dollars) * 1_000_000).to_string(),
            workspace: grant.workspace,
            expires_at: grant.expires_at,
        });
        PersonSpec { name: (!name.is_empty()).then_some(name), disabled, erased, workspaces, grants: grants.collect() }
    }
}

/// A provider credential, without its secret.
#[derive(Serialize, JsonSchema)]
pub(super) struct CredentialSpec {
    provider: String,
    credential: String,
    version: u32,
    /// The id of the sealing key.
    kek: String,
    /// The addresses that it is bound to. Absent below feature level 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    destinations: Vec<String>,
}

/// What happens to one resource.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Change")]
pub(super) struct ChangeView {
    action: ChangeAction,
    #[serde(flatten)]
    id: IdView,
    /// Null if the resource did not exist.
    before: Option<Spec>,
    /// Null if the resource is deleted.
    after: Option<Spec>,
}

impl ChangeView {
    pub(super) fn new(id: &Id, before: Option<&Bytes>, after: Option<&Bytes>) -> Self {
        let spec = |body| Spec::new(id, body);
        ChangeView { action: ChangeAction::between(before, after), id: id.into(), before: before.map(spec), after: after.map(spec) }
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum ChangeAction {
    Create,
    Update,
    Delete,
}

impl ChangeAction {
    pub(super) fn between<T>(before: Option<T>, after: Option<T>) -> Self {
        match (before, after) {
            (None, Some(_)) => ChangeAction::Create,
            (Some(_), Some(_)) => ChangeAction::Update,
            (_, None) => ChangeAction::Delete,
        }
    }
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn unhex(text: &str) -> Option<Bytes> {
    let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let (pairs, []) = text.as_bytes().as_chunks::<2>() else { return None };
    pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect()
}
