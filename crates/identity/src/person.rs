//! Who a person is.

use std::fmt;
use std::sync::Arc;

use percent_encoding::utf8_percent_encode;

use crate::client::RESERVED;

/// An issuer and a subject, written `ISSUER#SUBJECT`. The issuer is the value of `iss`, which cannot have a fragment.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PersonId(Arc<str>);

impl PersonId {
    /// `subject` is the value of the claim that identifies people at this issuer.
    pub fn new(issuer: &str, subject: &str) -> Self {
        Self(format!("{issuer}#{subject}").into())
    }

    /// `None` unless the text has an issuer and a subject.
    pub fn parse(text: &str) -> Option<Self> {
        text.split_once('#').filter(|(issuer, subject)| !issuer.is_empty() && !subject.is_empty()).map(|_| Self(text.into()))
    }

    /// The name of an entry of `issuers` and a subject, from the text that [`Self::usage_key`] makes.
    pub fn split_usage_key(text: &str) -> Option<(&str, &str)> {
        text.strip_prefix(Self::USAGE_PREFIX)?.split_once(':').filter(|(_, subject)| !subject.is_empty())
    }

    /// The value of `iss`.
    pub fn issuer(&self) -> &str {
        self.0.split_once('#').map_or("", |(issuer, _)| issuer)
    }

    /// Whether two URLs name one identity provider. A trailing slash is easy to get wrong, and must not lift a person's restrictions.
    pub fn is_same_issuer(one: &str, other: &str) -> bool {
        one.trim_end_matches('/') == other.trim_end_matches('/')
    }

    /// Whether two subjects name one person. An e-mail address does in any letter case; other subjects are opaque.
    pub fn is_same_subject(one: &str, other: &str) -> bool {
        one == other || (one.contains('@') && one.eq_ignore_ascii_case(other))
    }

    /// Whether both are the same person, however they are written.
    pub fn is(&self, other: &Self) -> bool {
        self.is_at(other.issuer()) && Self::is_same_subject(self.subject(), other.subject())
    }

    /// Whether this person is known by that identity provider.
    pub fn is_at(&self, issuer: &str) -> bool {
        Self::is_same_issuer(self.issuer(), issuer)
    }

    /// Unique at the issuer.
    pub fn subject(&self) -> &str {
        self.0.split_once('#').map_or("", |(_, subject)| subject)
    }

    /// The name of the person's resource.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The key under which usage and limits have the person, where `issuers` calls the issuer `issuer_name`.
    pub fn usage_key(&self, issuer_name: &str) -> String {
        format!("{}{issuer_name}:{}", Self::USAGE_PREFIX, self.subject())
    }

    /// What follows the display name in the audit log, and in the creator of a key.
    pub fn actor_suffix(&self) -> String {
        let issuer = self.issuer().split_once("://").map_or(self.issuer(), |(_, rest)| rest);
        format!("<{}@{issuer}>", utf8_percent_encode(self.subject(), RESERVED))
    }

    /// What every [`Self::usage_key`] begins with.
    pub const USAGE_PREFIX: &str = "jwt:";
}

impl fmt::Display for PersonId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_may_contain_the_separators() {
        let ann = PersonId::new("https://idp.test/a", "ann#EXT#:1");
        assert_eq!(PersonId::parse(ann.as_str()).as_ref(), Some(&ann));
        assert_eq!((ann.issuer(), ann.subject()), ("https://idp.test/a", "ann#EXT#:1"));
        assert_eq!(PersonId::split_usage_key(&ann.usage_key("company")), Some(("company", "ann#EXT#:1")));
        assert_eq!(ann.actor_suffix(), "<ann%23EXT%23%3A1@idp.test/a>");
        assert_eq!(["ann@corp.test", "#1", "https://idp.test#"].map(PersonId::parse), [None, None, None]);
    }
}
