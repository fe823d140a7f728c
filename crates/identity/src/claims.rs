//! What an identity provider says about a person, and which mapping that selects.
//!
//! A test of a claim has three results. Besides yes and no it can be undecided, because the provider left the claim out or does not vouch for
//! it. An undecided mapping is never skipped: the next one could grant more.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use tidegate_pattern::matches_pattern;

use crate::token::TokenError;

/// The claims of a token, or of a sign-in.
///
/// A claim is named by its name, by a JSON pointer such as `/realm_access/roles`, or by a path with dots if no claim has that name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims(Value);

/// Why a claim cannot be tested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Undecided {
    /// The provider left the claim out and says so. Microsoft Entra ID does this above 200 groups.
    Omitted,
    /// The e-mail address matches, and the provider has not verified it.
    UnverifiedEmail,
    /// The claim is missing, and the userinfo endpoint that may have it failed.
    Unavailable,
}

impl Claims {
    /// `None` unless `json` is an object.
    pub fn parse(json: &[u8]) -> Option<Self> {
        tidegate_json::from_slice(json).ok().filter(Value::is_object).map(Self)
    }

    /// A top-level claim by its exact name; null if it is absent.
    pub fn get(&self, name: &str) -> &Value {
        &self.0[name]
    }

    /// Whether the claim has a value.
    pub fn has(&self, claim: &str) -> bool {
        !self.find(claim).1.is_null()
    }

    /// Whether `aud` has one of these.
    pub fn is_for(&self, audiences: &[String]) -> bool {
        texts(self.get("aud")).any(|audience| audiences.iter().any(|accepted| *accepted == audience))
    }

    /// `exp`, in Unix seconds.
    pub fn expires_at(&self) -> Option<u64> {
        self.seconds("exp")
    }

    /// `iat`, in Unix seconds.
    pub fn issued_at(&self) -> Option<u64> {
        self.seconds("iat")
    }

    /// Checks `exp` and `nbf` at `now`, with `skew` for clocks that differ. All are seconds. Returns `exp`.
    pub fn check_time(&self, now: u64, skew: u64) -> Result<u64, TokenError> {
        let expires_at = self.expires_at().ok_or(TokenError::NoExpiry)?;
        if self.seconds("nbf").is_some_and(|from| from > now.saturating_add(skew)) {
            return Err(TokenError::NotYetValid);
        }
        if now >= expires_at.saturating_add(skew) { Err(TokenError::Expired) } else { Ok(expires_at) }
    }

    /// The value of the claim that identifies the person.
    pub fn subject(&self, claim: &str) -> Result<&str, TokenError> {
        let (top, value) = self.find(claim);
        let is_name = |subject: &&str| (1..=MAX_SUBJECT).contains(&subject.len()) && !subject.contains(char::is_control);
        let subject = value.as_str().filter(is_name).ok_or(TokenError::NoSubject)?;
        if self.is_unverified(&top) { Err(TokenError::UnverifiedEmail) } else { Ok(subject) }
    }

    /// What to call the person. An unverified e-mail address could be that of a colleague, so it is not used.
    pub fn display_name(&self) -> String {
        let names = ["email", "preferred_username", "name", "sub"].into_iter().filter(|name| !self.is_unverified(name));
        let name = names.filter_map(|name| self.get(name).as_str()).next().unwrap_or_default();
        name.chars().filter(|c| !c.is_control() && !"<>".contains(*c)).take(80).collect()
    }

    /// Whether the claim, one of its elements or one of its scopes matches `pattern`, in which `*` stands for any text.
    pub fn matches(&self, claim: &str, pattern: &str) -> Result<bool, Undecided> {
        let (top, value) = self.find(claim);
        let is_scope = SCOPES.contains(&&*top);
        let is_match =
            |text: Cow<'_, str>| matches_pattern(pattern, &text) || (is_scope && text.split(' ').any(|one| matches_pattern(pattern, one)));
        match texts(value).any(is_match) {
            true if self.is_unverified(&top) => Err(Undecided::UnverifiedEmail),
            true => Ok(true),
            false if !self.get("_claim_names")[&*top].is_null() => Err(Undecided::Omitted),
            false if top == "groups" && value.is_null() && self.says("hasgroups", "true") => Err(Undecided::Omitted),
            false if value.is_null() && self.is_incomplete() => Err(Undecided::Unavailable),
            false => Ok(false),
        }
    }

    /// The position of the first mapping whose conditions all hold. A condition is a claim and a pattern.
    pub fn select<'a, M>(&self, mappings: impl IntoIterator<Item = M>) -> Result<Option<usize>, Undecided>
    where
        M: IntoIterator<Item = &'a (String, String)>,
    {
        for (position, conditions) in mappings.into_iter().enumerate() {
            let results: Vec<_> = conditions.into_iter().map(|(claim, pattern)| self.matches(claim, pattern)).collect();
            if !results.contains(&Ok(false)) {
                return results.into_iter().try_fold(Some(position), |found, result| result.map(|_| found));
            }
        }
        Ok(None)
    }

    /// As [`Self::select`], for a personal key and the claims of its person's last sign-in.
    ///
    /// A key has no scopes and no client, so conditions on those are not tested. A mapping that has no others says nothing about the person,
    /// and applies only if no other mapping does.
    pub fn select_for_key<M: AsRef<[(String, String)]>>(&self, mappings: &[M]) -> Result<Option<usize>, Undecided> {
        let tested = |position: &usize| mappings[*position].as_ref().iter().filter(|(claim, _)| Self::is_about_person(claim));
        let mut order: Vec<usize> = (0..mappings.len()).collect();
        order.sort_by_cached_key(|position| !mappings[*position].as_ref().is_empty() && tested(position).next().is_none());
        Ok(self.select(order.iter().map(tested))?.map(|found| order[found]))
    }

    /// False for a claim that describes a token's scopes or client.
    pub fn is_about_person(claim: &str) -> bool {
        !SCOPES.iter().chain(&CLIENTS).any(|name| *name == claim.trim_start_matches('/'))
    }

    /// As JSON, without the claims that differ between two sign-ins of the same person.
    pub fn to_stored(&self) -> Vec<u8> {
        let lasting = self.0.as_object().into_iter().flatten().filter(|(name, _)| !OF_ONE_SIGN_IN.contains(&name.as_str()));
        serde_json::to_vec(&lasting.collect::<BTreeMap<_, _>>()).unwrap_or_default()
    }

    /// Adds what the userinfo endpoint says to the claims of an ID token, which win. False if it describes another person.
    #[must_use]
    pub fn add_userinfo(&mut self, mut userinfo: Claims) -> bool {
        if userinfo.get("sub") != self.get("sub") {
            return false;
        }
        // A verification belongs to the address that it came with.
        if self.get("email").is_null() {
            self.fields().retain(|name, _| !EMAIL_VERIFIED.contains(&name.as_str()));
        } else if self.get("email") != userinfo.get("email") {
            userinfo.fields().retain(|name, _| !EMAIL_VERIFIED.contains(&name.as_str()));
        }
        for (name, value) in std::mem::take(userinfo.fields()) {
            if self.get(&name).is_null() {
                self.0[name] = value;
            }
        }
        true
    }

    /// These stored claims with the values that a newer token has for the claims in `tested`.
    ///
    /// `None` if the token lacks one that these have. Its client may not get that claim, so the token neither confirms nor ends it.
    pub fn updated_by<'a>(&self, token: &Self, tested: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut updated = self.clone();
        for claim in tested.into_iter().filter(|claim| Self::is_about_person(claim)) {
            let (top, new) = token.find(claim);
            let (_, old) = self.find(claim);
            if new.is_null() && !old.is_null() {
                return None;
            }
            // Entra gives each client another `sub`, and lists groups in any order.
            if top == "sub" || texts(new).collect::<BTreeSet<_>>() == texts(old).collect() {
                continue;
            }
            updated.0[&*top] = token.get(&top).clone();
            if top == "email" {
                for name in EMAIL_VERIFIED {
                    updated.0[name] = token.get(name).clone();
                }
            }
        }
        Some(updated)
    }

    /// Makes `groups` the value of a claim, also of one that the identity provider left out.
    pub fn replace_groups(&mut self, claim: &str, groups: &[String]) {
        let top = self.find(claim).0.into_owned();
        if let Some(omitted) = self.0.get_mut("_claim_names").and_then(Value::as_object_mut) {
            omitted.remove(&top);
        }
        let path: Vec<String> = match claim.strip_prefix('/') {
            Some(pointer) => pointer.split('/').map(|name| name.replace("~1", "/").replace("~0", "~")).collect(),
            // A name with dots is looked up before the path that it spells.
            None => vec![claim.to_owned()],
        };
        let mut value = &mut self.0;
        for name in path {
            if !value.is_object() {
                *value = Map::new().into();
            }
            value = &mut value[name];
        }
        *value = groups.into();
    }

    /// Makes an e-mail address count as unverified unless the identity provider says that it is verified.
    pub fn require_verified_email(&mut self) {
        if !EMAIL_VERIFIED.iter().any(|name| self.says(name, "true")) {
            self.0[EMAIL_VERIFIED[0]] = false.into();
        }
    }

    /// Only `sub`, for a sign-in whose claims cannot be stored. Every test of another claim is undecided.
    #[must_use]
    pub fn withheld(&self) -> Self {
        Self(serde_json::json!({ "sub": self.get("sub"), INCOMPLETE: true }))
    }

    /// Notes that the userinfo endpoint failed. From here on, a test of a missing claim is undecided.
    pub fn mark_incomplete(&mut self) {
        self.0[INCOMPLETE] = true.into();
    }

    /// Whether [`Self::mark_incomplete`] was called.
    pub fn is_incomplete(&self) -> bool {
        self.says(INCOMPLETE, "true")
    }

    /// The name of the top-level claim, and the value that `claim` names within it.
    fn find<'a>(&self, claim: &'a str) -> (Cow<'a, str>, &Value) {
        if let Some(path) = claim.strip_prefix('/') {
            let top = path.split('/').next().unwrap_or_default().replace("~1", "/").replace("~0", "~");
            return (top.into(), self.0.pointer(claim).unwrap_or(&Value::Null));
        }
        match claim.split_once('.') {
            Some((top, rest)) if self.get(claim).is_null() && self.get(top).is_object() => {
                (top.into(), rest.split('.').fold(self.get(top), |value, name| &value[name]))
            }
            Some(_) | None => (claim.into(), self.get(claim)),
        }
    }

    /// Only an explicit `false` counts here. See [`Self::require_verified_email`].
    fn is_unverified(&self, top: &str) -> bool {
        top == "email" && EMAIL_VERIFIED.iter().any(|name| self.says(name, "false"))
    }

    /// Some providers send booleans as strings.
    fn says(&self, name: &str, word: &str) -> bool {
        texts(self.get(name)).any(|text| text.eq_ignore_ascii_case(word))
    }

    fn seconds(&self, name: &str) -> Option<u64> {
        self.get(name).as_f64().map(|time| time as u64)
    }

    fn fields(&mut self) -> &mut Map<String, Value> {
        if !self.0.is_object() {
            self.0 = Map::new().into();
        }
        self.0.as_object_mut().expect("it was just made an object")
    }
}

impl Undecided {
    /// For the person, with what an operator can do.
    pub fn message(self) -> &'static str {
        match self {
            Self::Omitted => {
                "The identity provider left out a claim that decides your access, as Microsoft Entra ID does above 200 groups. \
                 An operator can limit the claim to the groups that are assigned to the application, or use app roles."
            }
            Self::UnverifiedEmail => "Your e-mail address decides your access, and the identity provider has not verified it.",
            Self::Unavailable => {
                "A claim that decides your access is missing, because the identity provider's userinfo endpoint failed or your sign-in \
                 could not be stored. Sign in to the console again."
            }
        }
    }
}

/// A value, or each of its elements, as text.
fn texts(value: &Value) -> impl Iterator<Item = Cow<'_, str>> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter_map(|value| match value {
        Value::String(text) => Some(text.into()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string().into()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    })
}

/// Lists that are separated by spaces: `scope` of RFC 9068, and Entra's `scp`. Other claims are not split, because group names have spaces.
const SCOPES: [&str; 2] = ["scope", "scp"];
/// Those of OpenID Connect and RFC 9068, Entra's `appid` and Okta's `cid`.
const CLIENTS: [&str; 5] = ["aud", "azp", "client_id", "appid", "cid"];
/// Those of OpenID Connect, and Entra's opaque `aio`, `rh` and `uti`. Another such claim only costs a write at each sign-in.
const OF_ONE_SIGN_IN: [&str; 14] =
    ["exp", "iat", "nbf", "jti", "nonce", "auth_time", "at_hash", "c_hash", "sid", "session_state", "_claim_sources", "aio", "rh", "uti"];
/// The second is Entra's: whether the owner of the address's domain is verified.
const EMAIL_VERIFIED: [&str; 2] = ["email_verified", "xms_edov"];
/// Our own claim. A token that has it only gets less.
const INCOMPLETE: &str = "_userinfo_failed";
/// OpenID Connect's limit for `sub`, in bytes.
const MAX_SUBJECT: usize = 255;

#[cfg(test)]
mod tests;
