//! Makes untrusted text safe to print: names, reasons and error messages may contain terminal control characters.

use std::borrow::Cow;
use std::fmt::Write;

/// Whether a character can move the cursor, start an escape sequence, or reorder the text after it.
pub fn is_unsafe(character: char) -> bool {
    // The second part: Unicode's bidirectional embeddings, overrides and isolates.
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes all unsafe characters but line feeds and tabs. The form is `\u001b`, so that JSON stays valid and keeps its meaning.
pub fn escaped(text: &str) -> Cow<'_, str> {
    let needs_escape = |character| is_unsafe(character) && !matches!(character, '\n' | '\t');
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            // Writing to a string cannot fail.
            let _ = write!(safe, "\\u{:04x}", u32::from(character));
        } else {
            safe.push(character);
        }
    }
    Cow::Owned(safe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_and_overrides_are_shown_and_text_stays() {
        assert_eq!(escaped("a\u{1b}[2J\r\u{9b}\u{202e}b\n"), "a\\u001b[2J\\u000d\\u009b\\u202eb\n");
        assert!(matches!(escaped("Köln\t東京 שלום\n"), Cow::Borrowed(_)));
    }
}
