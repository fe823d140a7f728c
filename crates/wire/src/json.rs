//! Writing JSON by hand: strings with escapes, integers, members with their commas, and all of it on one line.
//!
//! The answers of this crate consist mostly of other people's bytes with a few of our own members between them. So there is no tree of values to
//! serialise; these few functions are used instead. Those that an answer calls dozens of times are not inlined, so one copy stays in the cache.

/// Writes `text` as a JSON string with its quotes.
#[inline(never)]
pub(crate) fn write_string(out: &mut Vec<u8>, text: &str) {
    out.push(b'"');
    let bytes = text.as_bytes();
    if is_plain(bytes) {
        out.extend_from_slice(bytes);
        out.push(b'"');
        return;
    }
    let mut start = 0;
    for (index, &byte) in bytes.iter().enumerate() {
        let escape: &[u8] = match byte {
            b'"' => b"\\\"",
            b'\\' => b"\\\\",
            b'\n' => b"\\n",
            b'\r' => b"\\r",
            b'\t' => b"\\t",
            0..0x20 => b"",
            _ => continue,
        };
        out.extend_from_slice(&bytes[start..index]);
        if escape.is_empty() {
            const HEX: &[u8; 16] = b"0123456789abcdef";
            out.extend_from_slice(b"\\u00");
            out.push(HEX[usize::from(byte >> 4)]);
            out.push(HEX[usize::from(byte & 15)]);
        } else {
            out.extend_from_slice(escape);
        }
        start = index + 1;
    }
    out.extend_from_slice(&bytes[start..]);
    out.push(b'"');
}

/// `text` as a JSON string with its quotes.
pub(crate) fn quoted(text: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 2);
    write_string(&mut out, text);
    out
}

/// `text` as JSON on one line: line feeds between tokens become spaces. A line feed inside a string is not valid JSON, and is left as it is.
pub(crate) fn on_one_line(text: &[u8]) -> Vec<u8> {
    let (mut in_string, mut escaped) = (false, false);
    let mut line = text.to_vec();
    for byte in &mut line {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = in_string,
            b'"' => in_string = !in_string,
            b'\n' if !in_string => *byte = b' ',
            _ => {}
        }
    }
    line
}

/// Whether these bytes can be written as a JSON string without any escape sequence. Eight bytes are checked at a time, because names and
/// identifiers are too short for vectors.
pub fn is_plain(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks();
    let special = words.iter().fold(0, |special, word| special | special_in(*word));
    match bytes.last_chunk() {
        // The last eight bytes include the rest.
        Some(last) => special | special_in(*last) == 0,
        None => !rest.iter().any(|byte| matches!(byte, 0..0x20 | b'"' | b'\\')),
    }
}

/// Not zero if any of the bytes is a quote, a backslash or a control character; see "Determine if a word has a byte less than n" of Anderson, "Bit
/// twiddling hacks". It does not say which byte: a borrow also marks bytes above the first one.
fn special_in(word: [u8; 8]) -> u64 {
    const ONES: u64 = 0x0101_0101_0101_0101;
    let word = u64::from_le_bytes(word);
    let below = |word: u64, bound: u64| word.wrapping_sub(ONES * bound) & !word;
    let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    (below(word, 0x20) | equal(b'"') | equal(b'\\')) & (ONES << 7)
}

/// Writes a decimal integer.
#[inline(never)]
pub(crate) fn write_integer(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

/// Writes the members of an object whose braces the caller writes.
pub(crate) struct Members<'a> {
    out: &'a mut Vec<u8>,
    comma: bool,
}

impl<'a> Members<'a> {
    /// For an object that has no member yet.
    pub(crate) fn starting(out: &'a mut Vec<u8>) -> Self {
        Self { out, comma: false }
    }

    /// For an object that already has a member.
    pub(crate) fn continuing(out: &'a mut Vec<u8>) -> Self {
        Self { out, comma: true }
    }

    /// Writes the comma, the key and the colon; the caller writes the value.
    #[inline(never)]
    pub(crate) fn key(&mut self, name: &str) -> &mut Vec<u8> {
        self.comma();
        write_string(self.out, name);
        self.out.push(b':');
        self.out
    }

    /// A member whose key (with its quotes) and value are JSON already.
    #[inline(never)]
    pub(crate) fn copy(&mut self, key: &[u8], value: &[u8]) {
        self.comma();
        self.out.extend_from_slice(key);
        self.out.push(b':');
        self.out.extend_from_slice(value);
    }

    fn comma(&mut self) {
        if self.comma {
            self.out.push(b',');
        }
        self.comma = true;
    }

    /// A member whose value is a string.
    pub(crate) fn string(&mut self, name: &str, value: &str) {
        write_string(self.key(name), value);
    }

    /// A string member, or nothing.
    pub(crate) fn optional_string(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.string(name, value);
        }
    }

    /// An integer member.
    pub(crate) fn integer(&mut self, name: &str, value: u64) {
        write_integer(self.key(name), value);
    }

    /// A member whose value is JSON already.
    pub(crate) fn raw(&mut self, name: &str, json: &[u8]) {
        self.key(name).extend_from_slice(json);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn written_strings_read_back(text in any::<String>()) {
            let mut out = Vec::new();
            write_string(&mut out, &text);
            prop_assert_eq!(serde_json::from_slice::<String>(&out).unwrap(), text);
        }

        #[test]
        fn what_needs_no_escape_is_known(text in "[a-z\\\\\"\u{0}-\u{21}é]{0,20}") {
            let plain = !text.bytes().any(|byte| byte < 0x20 || byte == b'"' || byte == b'\\');
            prop_assert_eq!(is_plain(text.as_bytes()), plain);
        }
    }
}
