//! The one syntax of patterns in model lists, limits, claims and the catalog.
//!
//! It is a crate of its own, so that none of them depends on another for it.

#![warn(missing_docs)]

/// Whether `name` matches `pattern`, in which `*` stands for any text.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = parts.next().and_then(|first| name.strip_prefix(first)) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some_and(|rest| rest.ends_with(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text_and_the_rest_for_itself() {
        for (pattern, name) in [("a", "a"), ("*", ""), ("a*", "a/b"), ("*b*d", "abcd"), ("ab*ba", "abba")] {
            assert!(matches_pattern(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in [("a", "ab"), ("a", "A"), ("", "a"), ("*b*d", "adb"), ("ab*ba", "aba")] {
            assert!(!matches_pattern(pattern, name), "{pattern} {name}");
        }
    }
}
