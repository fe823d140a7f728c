//! People who sign in.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_proto::v1::Person;

use super::{KeyBlocked, Written};

/// What was erased of a person.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct PersonErased {
    #[serde(flatten)]
    pub written: Written,
    /// Their records whose name and claims were erased. A person has one for each ID that they have signed in under.
    pub records: usize,
    /// The keys that had their name as the creator.
    pub keys: usize,
}

impl PersonErased {
    /// The counts in words.
    pub fn summary(&self) -> String {
        let counted = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        format!("erased from {} and {}", counted(self.records, "record"), counted(self.keys, "key"))
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct PeopleList {
    /// The revision that was read.
    pub revision: u64,
    pub people: Vec<PersonView>,
    /// Whether there are more people after the last one.
    pub more: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Person")]
pub struct PersonView {
    /// `ISSUER#SUBJECT`.
    pub id: String,
    #[serde(flatten)]
    pub spec: PersonSpec,
    /// Whether their SCIM directory has deactivated or deleted them.
    pub deactivated: bool,
    /// The ids of their personal keys that are not revoked.
    pub keys: Vec<String>,
    /// The ids of those that are. What they have spent stays with the person.
    pub revoked_keys: Vec<String>,
    /// The other keys that they created in the console. Disabling the person stops them, unless `keep_team_keys` is set.
    pub team_keys: Vec<NamedKey>,
    /// The claims of their last sign-in to the console. Absent in a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claims: Option<Value>,
}

impl PersonView {
    /// Their name, or else their subject.
    pub fn shown_name(&self) -> &str {
        let subject = self.id.split_once('#').map_or(&*self.id, |(_, subject)| subject);
        if self.spec.erased { "(erased)" } else { self.spec.name.as_deref().unwrap_or(subject) }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NamedKey {
    pub id: String,
    pub name: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct PersonDisabled {
    #[serde(flatten)]
    pub blocked: KeyBlocked,
    /// `ISSUER#SUBJECT`.
    pub id: String,
    /// Their name at their last sign-in to the console. Null if there was none: then check the subject for typing errors.
    pub name: Option<String>,
    /// The ids of the keys that are disabled with them.
    pub keys: Vec<String>,
    /// Their names, in the same order.
    pub key_names: Vec<String>,
    /// Always null: every edge rejects their tokens.
    pub outdated_edges: Option<String>,
}

/// Somebody who has signed in to the console, or was disabled.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct PersonSpec {
    /// Null if they have not signed in to the console.
    pub name: Option<String>,
    pub disabled: bool,
    /// Whether their name and claims were erased.
    pub erased: bool,
    /// When the identity provider last confirmed their claims, in Unix seconds, to within a day. Their personal keys stop 30 days later.
    pub confirmed_at: Option<u64>,
    /// When it refused to refresh their sign-in, in Unix seconds. Their personal keys work again with their next sign-in or token.
    pub suspended_at: Option<u64>,
    /// Where their last sign-in gave them the role `member`.
    pub workspaces: Vec<String>,
    /// What they may spend on top of budgets per user. An expired one stays until their next grant.
    pub grants: Vec<GrantSpec>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct GrantSpec {
    pub workspace: String,
    /// `day`, `week`, `month` or `total`.
    pub period: String,
    pub amount_usd: String,
    /// Unix seconds.
    pub expires_at: u64,
}

impl From<Person> for PersonSpec {
    fn from(Person { name, disabled, erased, workspaces, grants, confirmed_at, suspended_at, .. }: Person) -> Self {
        let grants = grants.into_iter().map(|grant| GrantSpec {
            period: grant.dimension.trim_start_matches("spend_").to_owned(),
            amount_usd: tidegate_ledger::Money::from_picodollars(i128::from(grant.micro_dollars) * 1_000_000).to_string(),
            workspace: grant.workspace,
            expires_at: grant.expires_at,
        });
        let time = |seconds: u64| (seconds != 0).then_some(seconds);
        PersonSpec {
            name: (!name.is_empty()).then_some(name),
            disabled,
            erased,
            confirmed_at: time(confirmed_at),
            suspended_at: time(suspended_at),
            workspaces,
            grants: grants.collect(),
        }
    }
}
