//! How a person is found in a SCIM directory.
//!
//! Directories and tokens share no identifier that is always there: Entra's `externalId` is a nickname by default, and its `sub` differs for
//! each application. So a user has an entry under each of their identifiers, and the first entry that a person's claims name is theirs.

use crate::claims::Claims;
use crate::person::PersonId;

/// A kind of identifier of a directory's user, in the order in which they are looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryName {
    /// `externalId`.
    ExternalId,
    /// `userName`.
    UserName,
    /// One of `emails`.
    Email,
}

impl DirectoryName {
    /// The name of the entry for this identifier in the directory of the identity provider with the URL `issuer`.
    #[must_use]
    pub fn of(self, issuer: &str, value: &str) -> String {
        let attribute = match self {
            Self::ExternalId => "id",
            Self::UserName => "name",
            Self::Email => "email",
        };
        format!("{}#{attribute}:{}", directory_of(issuer), value.to_lowercase())
    }
}

/// What names the directory of the identity provider with this URL. Okta and Entra have several URLs for the same users.
#[must_use]
pub fn directory_of(issuer: &str) -> String {
    let issuer = issuer.trim_end_matches('/');
    if let Some(tenant) = issuer.strip_prefix("https://sts.windows.net/") {
        return format!("https://login.microsoftonline.com/{tenant}/v2.0");
    }
    // Each authorization server of an Okta organization is at `/oauth2/ID`.
    let organization = issuer.rsplit_once("/oauth2/").filter(|(_, server)| *server == "default" || server.starts_with("aus"));
    organization.map_or(issuer, |(organization, _)| organization).to_owned()
}

impl Claims {
    /// The names of the entries that may be this person's, best first. An address that is not verified names none.
    #[must_use]
    pub fn directory_names(&self, issuer: &str, subject_claim: &str) -> Vec<String> {
        names(issuer, self.subject(subject_claim).ok(), self)
    }
}

impl PersonId {
    /// As [`Claims::directory_names`], for a stored person with these claims.
    #[must_use]
    pub fn directory_names(&self, claims: &Claims) -> Vec<String> {
        names(self.issuer(), Some(self.subject()), claims)
    }
}

fn names(issuer: &str, subject: Option<&str>, claims: &Claims) -> Vec<String> {
    let mut names = Vec::new();
    for (kind, subject, others) in [
        // `oid` is Entra's ID of a user, and `uid` is Okta's in its access tokens.
        (DirectoryName::ExternalId, subject, &["sub", "oid", "uid"][..]),
        (DirectoryName::UserName, subject, &["sub", "upn", "preferred_username", "email"]),
        (DirectoryName::Email, subject.filter(|subject| subject.contains('@')), &["email"]),
    ] {
        for value in subject.into_iter().chain(others.iter().filter_map(|claim| claims.subject(claim).ok())) {
            let name = kind.of(issuer, value);
            if !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_urls_of_one_tenant_name_one_directory() {
        for (one, other, is_same) in [
            ("https://acme.okta.com", "https://acme.okta.com/oauth2/default", true),
            ("https://acme.okta.com/", "https://acme.okta.com/oauth2/aus1x2y", true),
            ("https://sts.windows.net/t1/", "https://login.microsoftonline.com/t1/v2.0", true),
            ("https://sts.windows.net/t1/", "https://login.microsoftonline.com/t2/v2.0", false),
            ("https://idp.test/oauth2/acme", "https://idp.test/oauth2/shop", false),
            ("https://idp.test/realms/a", "https://idp.test/realms/b", false),
        ] {
            assert_eq!(directory_of(one) == directory_of(other), is_same, "{one} {other}");
        }
    }

    #[test]
    fn an_id_goes_before_a_name_and_an_unverified_address_names_nobody() {
        let names = |json: &str| Claims::parse(json.as_bytes()).unwrap().directory_names("https://idp.test/", "sub");
        let expected = ["id:s", "id:o", "name:s", "name:ann@corp.test", "email:ann@corp.test"];
        assert_eq!(names(r#"{"sub":"s","oid":"O","email":"Ann@corp.test"}"#), expected.map(|name| format!("https://idp.test#{name}")));
        assert_eq!(names(r#"{"sub":"s","email":"ann@corp.test","email_verified":false}"#).len(), 2);
    }
}
