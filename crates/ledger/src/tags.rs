//! The cost tags of a request, as the one text that records and totals have.
//!
//! The text is `name=value` pairs with commas between them. The tags that the request has sent come last, after a semicolon: clients choose
//! their values, so totals must be able to drop those and keep the others.

use std::collections::BTreeMap;

/// The most tags that one level of the configuration sets, and the most that a request sends.
pub const MOST: usize = 8;
/// What a name may be, for messages.
pub const NAME_RULE: &str = "use 1 to 32 lower-case letters, digits and `-_.`";
/// What a value may be, for messages.
pub const VALUE_RULE: &str = "use 1 to 64 bytes of letters, digits, spaces and `-_.:/@+&`";

/// See [`NAME_RULE`].
pub fn is_name(text: &str) -> bool {
    (1..=32).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
}

/// See [`VALUE_RULE`].
pub fn is_value(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.chars().all(|one| one.is_alphanumeric() || " -_.:/@+&".contains(one))
}

/// The text of the tags that the configuration sets.
pub fn of_owner(tags: &BTreeMap<&str, &str>) -> String {
    tags.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
}

/// The text of [`of_owner`] with the tags of a request.
pub fn with_request(of_owners: &str, sent: &BTreeMap<&str, &str>) -> String {
    if sent.is_empty() { of_owners.to_owned() } else { format!("{of_owners};{}", of_owner(sent)) }
}

/// Each name with its value.
pub fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split([',', ';']).filter_map(|pair| pair.split_once('='))
}

/// The value of one tag; empty if there is none.
pub fn value_of<'a>(text: &'a str, name: &str) -> &'a str {
    pairs(text).find(|(own, _)| *own == name).map_or("", |(_, value)| value)
}

/// The same tags with `other` as the value of each that a request has sent. `None` if it has sent none.
pub(crate) fn with_request_values(text: &str, other: &str) -> Option<String> {
    let (of_owners, sent) = text.split_once(';')?;
    Some(with_request(of_owners, &pairs(sent).map(|(name, _)| (name, other)).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_a_request_are_dropped() {
        let own = of_owner(&[("team", "R&D"), ("center", "47 11")].into());
        let all = with_request(&own, &[("feature", "search")].into());
        assert_eq!(pairs(&all).collect::<Vec<_>>(), [("center", "47 11"), ("team", "R&D"), ("feature", "search")]);
        assert_eq!(with_request_values(&all, "?").unwrap(), "center=47 11,team=R&D;feature=?");
        assert_eq!((with_request_values(&own, "?"), value_of(&all, "feature"), value_of(&all, "tea")), (None, "search", ""));
    }

    #[test]
    fn no_value_can_pass_for_another_tag() {
        assert!(is_value("Köln/1") && is_name("cost_center"));
        assert!(["", "a,b", "a;b", "a=b", "(other)", "a\n", &"x".repeat(65)].into_iter().all(|text| !is_value(text) && !is_name(text)));
    }
}
