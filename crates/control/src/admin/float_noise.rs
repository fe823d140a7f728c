//! Removes the noise that binary arithmetic leaves in the numbers of a request, such as `19.990000000000002` for 19.99.
//!
//! Amounts are exact decimals, so they would be rejected. It is done on the text, because a parser's last digit depends on how it was built.

use bytes::Bytes;

/// A JSON object whose numbers with more than 6 decimals have at most 15 digits, which every `f64` holds exactly. Other bodies stay as they are.
pub(super) fn remove(body: Bytes) -> Bytes {
    if !body.trim_ascii_start().starts_with(b"{") {
        return body;
    }
    let mut cleaned = Vec::new();
    let mut copied = 0;
    let mut at = 0;
    let mut is_in_string = false;
    while let Some(byte) = body.get(at) {
        match byte {
            b'\\' if is_in_string => at += 1,
            b'"' => is_in_string = !is_in_string,
            b'0'..=b'9' if !is_in_string => {
                let length = body[at..].iter().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')).count();
                if let Some(number) = rounded(&body[at..at + length]) {
                    cleaned.extend_from_slice(&body[copied..at]);
                    cleaned.extend_from_slice(number.as_bytes());
                    copied = at + length;
                }
                at += length - 1;
            }
            _ => {}
        }
        at += 1;
    }

    if copied == 0 {
        return body;
    }
    cleaned.extend_from_slice(&body[copied..]);
    cleaned.into()
}

/// `None` if the number needs no rounding.
fn rounded(number: &[u8]) -> Option<String> {
    let text = str::from_utf8(number).ok()?;
    let (whole, decimals) = text.split_once('.')?;
    let decimals = decimals.bytes().take_while(u8::is_ascii_digit).count();
    if decimals <= MICRO_DECIMALS || whole.len() + decimals <= EXACT_DIGITS {
        return None;
    }
    let value: f64 = text.parse().ok().filter(|value: &f64| value.is_finite())?;
    let value: f64 = format!("{value:.*e}", EXACT_DIGITS - 1).parse().ok()?;
    Some(value.to_string())
}

const EXACT_DIGITS: usize = 15;
const MICRO_DECIMALS: usize = 6;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noise_goes() {
        let cleaned = remove(r#"{"a":19.990000000000002,"b":[-0.30000000000000004, 12345.669999999998]}"#.into());
        assert_eq!(cleaned, r#"{"a":19.99,"b":[-0.3, 12345.67]}"#);
    }

    #[test]
    fn exact_numbers_texts_and_other_formats_stay() {
        for body in [
            r#"{"a":0.1234567,"b":12345678901.234567,"c":12345678901234567890,"d":1.5e-7}"#,
            r#"{"id":"\"19.990000000000002"}"#,
            "amount: 19.990000000000002",
        ] {
            assert_eq!(remove(body.into()), body);
        }
    }
}
