//! Patterns with `*`.

/// Whether `text` matches `pattern`, where `*` stands for any number of characters. Case does not matter.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    tidegate_pattern::matches_pattern(&pattern.to_lowercase(), &text.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_stand_for_anything() {
        for (pattern, text, expected) in [
            ("openai/*", "openai/gpt-5", true),
            ("*/claude-*", "anthropic/claude-haiku", true),
            ("*", "", true),
            ("a*b*c", "a-b-b-c", true),
            ("a*bc", "abcbc", true),
            ("OpenAI/*", "openai/x", true),
            ("openai/gpt-5", "openai/gpt-5-mini", false),
            ("*mini", "gpt-mini-2", false),
            ("ab*ba", "aba", false),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }
}
