//! Identity providers whose tokens are accepted in place of API keys.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_identity::{Claims, PersonId, Undecided, directory_of, is_confidential};
use tidegate_proto::v1::DirectoryEntry;

use super::WorkspaceConfig;
use super::key::KeyPolicy;
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Convert, Named, TokenDigest};

/// An identity provider or Kubernetes cluster whose JWTs are accepted in place of API keys.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Issuer")]
pub struct IssuerConfig {
    /// The exact value of the claim `iss`.
    pub issuer: String,
    /// The claim `aud` must have one of these values.
    pub audiences: Vec<String>,
    /// URL of the issuer's public keys (JWKS), or `kubernetes` for the cluster in which the edge runs. Default: found by OpenID discovery.
    #[serde(rename = "jwks", default, with = "As::<String>")]
    pub keys: KeySource,
    /// PEM file of additional CAs for fetching the keys.
    pub ca: Option<PathBuf>,
    /// The claim that identifies a user in limits and records: a name, or a JSON pointer.
    #[serde(default = "default_subject_claim")]
    pub subject_claim: String,
    /// Whether the claim `email` counts only with `email_verified` or Entra's `xms_edov`. A mapping that tests `email` needs this setting, unless
    /// it tests one of those claims too.
    pub email_verification: Option<EmailVerification>,
    /// People who have no access, by the value of `subject_claim`, `sub` or `email`: no tokens, console sessions or personal keys. In a mesh, prefer
    /// `tidegate people disable`, which also finds their other IDs.
    #[serde(default)]
    pub disabled_subjects: Vec<String>,
    /// Lets the identity provider's directory deactivate people and set their groups, at `/scim/v2` of the client API.
    pub scim: Option<ScimConfig>,
    /// Lets people sign in with `tidegate login`.
    pub login: Option<LoginClient>,
    /// What the holders of tokens may do. The first mapping that matches applies, and a token without one is rejected.
    pub mappings: Vec<ClaimMapping>,

    /// Part of its users' IDs.
    #[serde(skip)]
    pub name: String,
}

impl IssuerConfig {
    /// The entry and mapping for the personal keys of somebody at `issuer` who has these stored claims, and this entry in its directory.
    ///
    /// # Errors
    /// When the claims do not decide it.
    pub fn for_key<'a>(
        all: &'a [Self],
        issuer: &str,
        claims: &Claims,
        listing: Option<&DirectoryEntry>,
    ) -> Result<Option<(&'a Self, &'a ClaimMapping)>, Undecided> {
        let groups = Self::directory_groups(all, issuer, listing);
        let select = |entry: &'a Self| {
            let conditions: Vec<_> = entry.mappings.iter().map(|mapping| &mapping.claims).collect();
            let found = entry.tested_claims(claims.clone(), groups).select_for_key(&conditions);
            Some(found.transpose()?.map(|found| (entry, &entry.mappings[found])))
        };
        all.iter().filter(|entry| PersonId::is_same_issuer(&entry.issuer, issuer)).find_map(select).transpose()
    }

    /// The groups of somebody at `issuer`, if its directory decides them.
    pub fn directory_groups<'a>(
        all: impl IntoIterator<Item = &'a Self>,
        issuer: &str,
        listing: Option<&'a DirectoryEntry>,
    ) -> Option<DirectoryGroups<'a>> {
        let listing = listing.filter(|listing| listing.has_groups)?;
        let scim = all.into_iter().filter(|entry| entry.shares_directory_with(issuer)).find_map(|entry| entry.scim.as_ref())?;
        (scim.authority == Authority::Directory).then(|| DirectoryGroups { claim: &scim.groups_claim, names: &listing.groups })
    }

    /// The claims as this entry's mappings see them.
    #[must_use]
    pub fn tested_claims(&self, mut claims: Claims, groups: Option<DirectoryGroups<'_>>) -> Claims {
        if self.email_verification == Some(EmailVerification::Required) {
            claims.require_verified_email();
        }
        if let Some(groups) = groups {
            claims.replace_groups(groups.claim, groups.names);
        }
        claims
    }

    /// Whether a personal key without a mapping would get more in `workspace` than a mapping gives. Its person is known by `issuer`.
    #[must_use]
    pub fn restrict_people(all: &[Self], issuer: &str, workspace: Option<&str>) -> bool {
        let is_own = |entry: &Self| PersonId::is_same_issuer(&entry.issuer, issuer);
        let has_own = all.iter().any(is_own);
        // Okta and Entra have several URLs, so any other entry may be meant for the same people.
        let entries = all.iter().filter(|entry| if has_own { is_own(entry) } else { entry.keys != KeySource::Kubernetes });
        let mut mappings = entries.flat_map(|entry| &entry.mappings);
        mappings.any(|mapping| mapping.restricts() && mapping.workspace.as_deref().is_none_or(|name| Some(name) == workspace))
    }

    fn shares_directory_with(&self, issuer: &str) -> bool {
        directory_of(&self.issuer) == directory_of(issuer)
    }

    /// Whether `disabled_subjects` has this subject.
    #[must_use]
    pub fn disables(&self, subject: &str) -> bool {
        self.disabled_subjects.iter().any(|disabled| PersonId::is_same_subject(disabled, subject))
    }
}

/// Whether an e-mail address needs the identity provider's word that it is verified. One that is said to be unverified never counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EmailVerification {
    /// It does.
    Required,
    /// It does not, because only administrators can set addresses.
    Waived,
}

/// The groups that a directory gives a person, in place of a claim.
#[derive(Debug, Clone, Copy)]
pub struct DirectoryGroups<'a> {
    /// The claim that mappings test.
    pub claim: &'a str,
    /// The names and external IDs of the groups.
    pub names: &'a [String],
}

/// A directory that calls the gateway by SCIM 2.0.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Scim")]
pub struct ScimConfig {
    /// The digest of the directory's bearer token. `tidegate key new` makes a token and its digest.
    #[serde(with = "As::<TokenDigest>")]
    pub token_digest: [u8; 32],
    /// Who says which groups a person is in.
    #[serde(default)]
    pub authority: Authority,
    /// The claim that mappings test for groups, which the directory's groups replace.
    #[serde(default = "default_groups_claim")]
    pub groups_claim: String,
}

/// Who says which groups a person is in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Authority {
    /// The directory, once it has put the person into a group.
    #[default]
    Directory,
    /// The person's tokens and sign-ins. The directory only deactivates people.
    Token,
}

/// An OAuth client of the issuer that allows the device authorization grant, or redirects to a loopback address.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Login")]
pub struct LoginClient {
    /// The client's ID.
    #[serde(rename = "client_id")]
    pub id: String,
    /// The client's secret, for issuers that give one to installed applications, as Google does. Edges publish it to everyone, so never use
    /// the secret of a confidential client here.
    #[serde(rename = "client_secret")]
    pub secret: Option<String>,
    /// The scopes to ask for. Default: `[openid, profile, email, offline_access]`.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
}

/// Access for the holders of tokens with certain claims.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Mapping")]
pub struct ClaimMapping {
    /// Claims by name, dotted path or JSON pointer, each with a pattern for its value, one of its elements or one of its scopes. All must match. Default: every token.
    #[serde(with = "As::<Named<String>>")]
    pub claims: Vec<(String, String)>,
    /// Name of the workspace that pays.
    pub workspace: Option<String>,
    /// What each holder may do, as if they had a key of their own.
    pub policy: KeyPolicy,
}

impl ClaimMapping {
    /// Identifies it by its conditions, wherever it stands in the list. Never 0. It is stored, so it must not change between versions.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = blake3::Hasher::new();
        for (claim, pattern) in &self.claims {
            hasher.update(format!("{claim}\0{pattern}\0").as_bytes());
        }
        let mut bytes = [0; 8];
        hasher.finalize_xof().fill(&mut bytes);
        u64::from_le_bytes(bytes) | 1
    }

    fn restricts(&self) -> bool {
        let KeyPolicy { allowed_models, limits, preferences, rules, deny_premium_tiers, deny_paid_tools, .. } = &self.policy;
        !allowed_models.is_empty()
            || !limits.is_empty()
            || *preferences != Default::default()
            || *rules != Default::default()
            || *deny_premium_tiers
            || *deny_paid_tools
    }

    fn tests(&self, claim: &str) -> bool {
        self.claims.iter().any(|(name, _)| name.trim_start_matches('/') == claim)
    }
}

/// Where an issuer's public keys are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum KeySource {
    /// Its OpenID discovery document says where.
    #[default]
    Discovery,
    /// At this URL.
    Url(String),
    /// At the API server of the cluster in which the edge runs.
    Kubernetes,
}

impl Convert<KeySource> for String {
    fn convert(self) -> Result<KeySource, String> {
        Ok(if self == "kubernetes" { KeySource::Kubernetes } else { KeySource::Url(self) })
    }
}

impl Validator<'_> {
    pub(crate) fn issuers(
        &mut self,
        issuers: &Named<IssuerConfig>,
        workspaces: &Named<WorkspaceConfig>,
        names: &Names,
        place: Place<'_>,
    ) -> Vec<IssuerConfig> {
        let known: Vec<String> = workspaces.0.iter().map(|(name, _)| name.clone()).collect();
        let each = issuers.0.iter().map(|(name, raw)| {
            self.slug_of(name, "an issuer", place);
            let digest = |entry: &IssuerConfig| entry.scim.as_ref().map(|scim| scim.token_digest);
            let shares_token = |other: &IssuerConfig| digest(raw).is_some() && digest(other) == digest(raw);
            if let Some((other, _)) = issuers.0.iter().find(|(_, other)| shares_token(other) && !other.shares_directory_with(&raw.issuer)) {
                let message = format!("`{other}` has the same SCIM token, and another directory");
                self.error(place.get(name).get("scim"), message, "give each a token of its own, and connect the directory once for each");
            }
            for (index, workspace) in raw.mappings.iter().enumerate().filter_map(|(index, one)| Some((index, one.workspace.as_ref()?))) {
                self.reference(workspace, &known, "workspace", "workspaces", place.get(name).get("mappings").item(index).get("workspace"));
            }
            self.issuer(name, raw, names, place.get(name))
        });
        each.collect()
    }

    /// Warns if the people who sign in at the console's `issuer` can get no mapping.
    pub(crate) fn console_issuer(&mut self, issuer: &str, issuers: &Named<IssuerConfig>, place: Place<'_>) {
        let entries = || issuers.0.iter().map(|(_, entry)| entry);
        let is_listed = entries().any(|entry| PersonId::is_same_issuer(&entry.issuer, issuer));
        let mut of_people = entries().filter(|entry| entry.keys != KeySource::Kubernetes).flat_map(|entry| &entry.mappings);
        if !is_listed && of_people.any(ClaimMapping::restricts) {
            let message = "`issuers` has no entry for this URL, so personal keys are rejected wherever a mapping has restrictions";
            self.warning(place, message, "add an entry with this `issuer` and the same mappings");
        }
        let mut with_scim = entries().filter(|entry| entry.scim.is_some()).peekable();
        if with_scim.peek().is_some() && !with_scim.any(|entry| entry.shares_directory_with(issuer)) {
            let message = "no SCIM directory is for this URL, so none stops personal keys and sessions";
            self.warning(place, message, "add `scim` to an entry of `issuers` with this `issuer`");
        }
    }

    fn issuer(&mut self, name: &str, raw: &IssuerConfig, names: &Names, place: Place<'_>) -> IssuerConfig {
        let fetched = match &raw.keys {
            KeySource::Discovery => Some(("issuer", &raw.issuer)),
            KeySource::Kubernetes => None,
            KeySource::Url(url) => Some(("jwks", url)),
        };
        if let Some((field, url)) = fetched.filter(|(_, url)| !is_confidential(url)) {
            self.error(
                place.get(field),
                format!("keys cannot be fetched safely from `{url}`"),
                "use `https://`; plain HTTP is for loopback only",
            );
        }
        if raw.audiences.is_empty() || raw.audiences.iter().any(String::is_empty) {
            self.error(place.get("audiences"), "no audience", "name the `aud` of the tokens that are meant for this gateway");
        }
        if raw.mappings.is_empty() {
            self.error(
                place.get("mappings"),
                "no mappings: every token would be rejected",
                "add one, such as `{claims: {groups: ai-users}}`",
            );
        }
        let is_subject = |text: &String| !text.contains('*') && PersonId::split_usage_key(text).is_none_or(|(issuer, _)| issuer != name);
        if let Some(index) = raw.disabled_subjects.iter().position(|text| !is_subject(text)) {
            let help = format!("write one exact subject, without `*` and without `jwt:{name}:`");
            self.error(place.get("disabled_subjects").item(index), "this would disable nobody", help);
        }
        let trusts_address =
            |mapping: &ClaimMapping| mapping.tests("email") && !mapping.tests("email_verified") && !mapping.tests("xms_edov");
        for (index, mapping) in raw.mappings.iter().enumerate() {
            if raw.email_verification.is_none() && trusts_address(mapping) {
                let help = "set `email_verification: required` on the issuer, or `waived` if only administrators can set addresses, as at Entra ID";
                self.fault(
                    place.get("mappings").item(index).get("claims"),
                    "the mapping accepts an `email` that nobody has verified",
                    help,
                );
            }
        }
        if let Some(login) = &raw.login {
            self.login(login, place.get("login"));
        }
        let mappings =
            raw.mappings.iter().enumerate().map(|(index, raw)| self.mapping(raw, names, place.get("mappings").item(index))).collect();
        let ca = raw.ca.as_ref().and_then(|path| self.ca_file(path, place.get("ca")));
        IssuerConfig { name: name.to_owned(), ca, mappings, ..raw.clone() }
    }

    fn login(&mut self, raw: &LoginClient, place: Place<'_>) {
        if raw.secret.as_ref().is_some_and(|secret| ["env:", "file:"].iter().any(|prefix| secret.starts_with(prefix))) {
            let help = "write the value itself if it may be public; otherwise people set TIDEGATE_CLIENT_SECRET for `tidegate login`";
            self.error(place.get("client_secret"), "edges publish this value, so it cannot refer to a secret", help);
        }
    }

    fn mapping(&mut self, raw: &ClaimMapping, names: &Names, place: Place<'_>) -> ClaimMapping {
        // The leader finds a global rate by its owner, and the holder of a token is no resource.
        if let Some(index) = raw.policy.limits.iter().position(|limit| limit.global && !limit.is_global_by_default) {
            let help = "a budget is global without it; put a global rate on the workspace, with `per_user: true`";
            self.error(place.get("policy").get("limits").item(index).get("global"), "a limit of a mapping cannot set `global: true`", help);
        }
        ClaimMapping { policy: self.key_policy(raw.policy.clone(), Some(names), place.get("policy")), ..raw.clone() }
    }
}

fn default_subject_claim() -> String {
    "sub".to_owned()
}

fn default_groups_claim() -> String {
    "groups".to_owned()
}

fn default_scopes() -> Vec<String> {
    ["openid", "profile", "email", "offline_access"].map(str::to_owned).into()
}

#[cfg(test)]
mod tests {
    use crate::{Environment, Secrets};

    #[test]
    fn a_directorys_token_has_no_imported_digest() {
        for (algorithm, is_valid) in [("blake3", true), ("sha256", false)] {
            let scim = format!("scim: {{ token_digest: '{algorithm}:{}' }}", "0a".repeat(32));
            let text = format!("issuers: {{ company: {{ issuer: 'https://idp.test', audiences: [a], mappings: [{{}}], {scim} }} }}");
            let (_, report) = crate::tests::parse("test.yaml", &text, &Environment::default(), Secrets::Optional);
            assert_eq!(!report.has_errors(), is_valid, "{algorithm}");
        }
    }

    #[test]
    fn a_console_with_another_url_than_a_restricting_issuer_gets_a_warning() {
        for (url, policy, is_warned) in [
            ("https://idp.test/", "{ deny_paid_tools: true }", false),
            ("https://idp.test/other", "{}", false),
            ("https://idp.test/other", "{ deny_paid_tools: true }", true),
        ] {
            let text = format!(
                "console: {{ url: 'https://a', session_key: 'env:KEY', oidc: {{ issuer: 'https://idp.test', client_id: c }} }}
issuers: {{ company: {{ issuer: '{url}', audiences: [a], mappings: [{{ policy: {policy} }}] }} }}"
            );
            let (_, report) = crate::tests::parse("test.yaml", &text, &Environment::default(), Secrets::Optional);
            assert_eq!(report.problems.iter().any(|problem| problem.path == "console.oidc.issuer"), is_warned, "{text}");
        }
    }
}
