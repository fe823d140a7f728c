//! Decodes the content of a JSON string that was checked. Source code in a prompt has an escape sequence every 20 bytes.

use fearless_simd::{Level, dispatch, prelude::*, u8x32};

pub(super) fn unescape(raw: &str) -> String {
    dispatch!(Level::new(), simd => in_blocks(simd, raw))
}

#[inline(always)]
fn in_blocks<S: Simd>(simd: S, mut rest: &str) -> String {
    let mut out = String::with_capacity(rest.len());
    loop {
        // A copy of a fixed size takes two instructions, and what it has too much is cut off again.
        let index = if let Some((block, after)) = rest.split_at_checked(BLOCK) {
            let length = out.len();
            let backslashes = u8x32::from_slice(simd, block.as_bytes()).simd_eq(b'\\').to_bitmask();
            out.push_str(block);
            if backslashes == 0 {
                rest = after;
                continue;
            }
            let index = backslashes.trailing_zeros() as usize;
            out.truncate(length + index);
            index
        } else {
            let Some(index) = memchr::memchr(b'\\', rest.as_bytes()) else { return out + rest };
            out.push_str(&rest[..index]);
            index
        };
        let Some(after) = rest.get(index + 2..) else { return out };
        let letter = rest.as_bytes()[index + 1];
        rest = after;
        match letter {
            b'u' => rest = push_code_point(after, &mut out),
            _ => out.push(char::from(MEANINGS[usize::from(letter & 0x7f)] & 0x7f)),
        }
    }
}

/// Decodes what follows `\u`, with the second half of a surrogate pair, and returns the rest.
fn push_code_point<'a>(text: &'a str, out: &mut String) -> &'a str {
    let (unit, rest) = hex_unit(text);
    let (code, rest) = match (unit, rest.strip_prefix("\\u").map(hex_unit)) {
        (0xD800..0xDC00, Some((low @ 0xDC00..0xE000, rest))) => (0x10000 + ((unit - 0xD800) << 10) + (low - 0xDC00), rest),
        _ => (unit, rest),
    };
    out.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
    rest
}

/// Reads four hexadecimal digits; the scanner has checked that they are there.
fn hex_unit(text: &str) -> (u32, &str) {
    match (text.get(..4), text.get(4..)) {
        (Some(digits), Some(rest)) => (u32::from_str_radix(digits, 16).unwrap_or(0xFFFD), rest),
        _ => (0xFFFD, ""),
    }
}

const BLOCK: usize = 32;

/// What each letter stands for after a backslash. A table, because a branch could not be predicted.
const MEANINGS: [u8; 128] = {
    let mut table = [0; 128];
    let mut letter = 0_u8;
    while letter < 128 {
        table[letter as usize] = match letter {
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            other => other,
        };
        letter += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::unescape;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "serde_json is the reference")]
    fn any_two_parts_decode_as_in_serde_json_at_every_place_in_a_block() {
        let parts = [r"\n", r"\\", r#"\""#, r"\/", r"\b\f\r\t", r"\u00e9", r"\ud83d\ude00", "n", "é", "語", "😀"];
        for (first, second) in parts.iter().flat_map(|first| parts.map(|second| (first, second))) {
            for (before, after) in (0..70).flat_map(|before| [(before, 0), (before, 31), (before, 70)]) {
                let raw = format!("{}{first}{second}{}{first}", "a".repeat(before), "z".repeat(after));
                assert_eq!(unescape(&raw), serde_json::from_str::<String>(&format!("\"{raw}\"")).unwrap(), "{raw}");
            }
        }
    }
}
