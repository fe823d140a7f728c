//! Makes untrusted text safe to print on a terminal.

use std::borrow::Cow;

use tidegate_runtime::terminal::is_unsafe;

/// Escapes characters that could move the cursor, end a line or reorder it.
pub fn visible(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let escaped = text.chars().map(|c| if is_unsafe(c) { c.escape_default().to_string() } else { c.to_string() });
    Cow::Owned(escaped.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_seen_and_letters_stay() {
        assert_eq!(visible("a\u{1b}[31m\r\n\u{7f}\u{9b}b"), "a\\u{1b}[31m\\r\\n\\u{7f}\\u{9b}b");
        assert_eq!(visible("a\u{202e}b"), "a\\u{202e}b");
        assert!(matches!(visible("Köln, 東京"), Cow::Borrowed(_)));
    }
}
