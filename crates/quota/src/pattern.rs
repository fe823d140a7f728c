//! Patterns of names, for limits over a group of models or providers.

/// Whether `name` matches `pattern`, in which `*` stands for any text.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = parts.next().and_then(|first| name.strip_prefix(first)) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some_and(|rest| rest.ends_with(last))
}

/// Whether `name` is in a group: patterns separated by commas, or one name.
pub(crate) fn is_in_group(group: &str, name: &str) -> bool {
    group == name || group.split(',').any(|pattern| matches_pattern(pattern, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_any_of_its_patterns() {
        let group = "anthropic/*-opus-*,openai/gpt-5";
        let names = ["anthropic/claude-opus-5", "openai/gpt-5", "openai/gpt-5-mini", "anthropic/opus-5", ""];
        assert_eq!(names.map(|name| is_in_group(group, name)), [true, true, false, false, false]);
        assert!(!matches_pattern("ab*ba", "aba"));
    }
}
