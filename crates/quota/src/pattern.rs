//! Patterns of names, for limits over a group of models or providers.

use tidegate_pattern::matches_pattern;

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
    }
}
