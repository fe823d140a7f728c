//! Who may use the admin API.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_runtime::rbac::{Role, Token};

use crate::document::Place;
use crate::validator::Validator;

/// Access to the read side of the admin API on an edge.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EdgeAdmin {
    /// Bearer tokens; any role may read. Without tokens the routes are open if the operations port is on a loopback address, else closed.
    pub tokens: Vec<AdminToken>,
}

/// A bearer token, known by its digest.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminToken {
    /// Name of the token in the audit log.
    pub name: String,
    /// `blake3:` and 64 hex digits, as printed by `tidegate key new`.
    pub digest: String,
    /// Roles of the token.
    #[serde(default)]
    pub roles: BTreeSet<Role>,
}

/// Roles of an admin certificate.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminCertificate {
    /// Last part of the name in the certificate; `*` is all of them.
    pub name: String,
    /// Roles of the certificate.
    #[serde(default)]
    pub roles: BTreeSet<Role>,
}

impl Validator<'_> {
    /// `place` is the section `admin`, of a control node or an edge.
    pub(crate) fn admin_tokens(&mut self, raw: &[AdminToken], place: Place<'_>) -> Vec<Token> {
        let mut tokens = Vec::new();
        for (index, token) in raw.iter().enumerate() {
            let at = place.get("tokens").item(index);
            match tidegate_runtime::api_key::parse_digest(&token.digest) {
                Some(digest) => tokens.push(Token { name: token.name.clone(), digest, roles: token.roles.clone() }),
                None => {
                    let help = "write `blake3:` and 64 hex digits, as printed by `tidegate key new`; never the token itself";
                    self.error(at.get("digest"), "not the digest of a token", help);
                }
            }
            self.has_roles(at);
            if raw[..index].iter().any(|other| other.name == token.name) {
                self.error(at.get("name"), format!("a second token named `{}`", token.name), "names tell actors apart in the audit log");
            }
        }
        tokens
    }

    /// The key is required, although it may have no value.
    pub(super) fn has_roles(&mut self, place: Place<'_>) {
        if !place.has("roles") {
            self.error(place, "`roles` is missing", "add `roles: …`; it has no default");
        }
    }
}
