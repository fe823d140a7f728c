//! Tells generated values from names, paths and the examples in manuals.
//!
//! Entropy cannot do that: 20 random letters and a name of 20 letters have about the same. So this counts the pairs of neighbors that words rarely have.

/// The share of irregular pairs of neighbors, in percent: about 5 in names, 50 in random hexadecimal digits, and 65 in random base64.
pub(super) fn irregularity(value: &[u8]) -> usize {
    let mut pairs = 0;
    let mut halves = 0;
    for [left, right] in value[..value.len().min(SAMPLE)].array_windows() {
        let left_is_letter = left.is_ascii_alphabetic();
        let right_is_letter = right.is_ascii_alphabetic();
        halves += match (left_is_letter, right_is_letter) {
            // Camel case has this once per word.
            (true, true) if left.is_ascii_lowercase() && right.is_ascii_uppercase() => 1,
            (true, true) if is_common(*left, *right) => 0,
            (true, true) => 2,
            (true, false) if right.is_ascii_digit() => 2,
            (false, true) if left.is_ascii_digit() => 2,
            _ => continue,
        };
        pairs += 1;
    }
    (halves * 50_usize).checked_div(pairs).unwrap_or(0)
}

/// Whether a value says that it is none, as `sk-xxxxxxxx` and the keys in AWS's manuals do.
pub(super) fn is_example(value: &[u8]) -> bool {
    let sample = &value[..value.len().min(SAMPLE)];
    let distinct = sample.iter().fold(0_u128, |seen, byte| seen | (1 << (byte & 0x7F))).count_ones();
    distinct < MIN_DISTINCT || has_marker(sample) || is_phrase(sample)
}

/// Words and numbers with separators, as in `api03-your-key-here`.
fn is_phrase(value: &[u8]) -> bool {
    let is_word = |word: &[u8]| {
        let letters = &word[..word.len() - word.iter().rev().take_while(|byte| byte.is_ascii_digit()).count()];
        let rest = letters.get(1..).unwrap_or_default();
        letters.len() <= MAX_WORD && (rest.iter().all(u8::is_ascii_lowercase) || letters.iter().all(u8::is_ascii_uppercase))
    };
    let words = || value.split(|byte| !byte.is_ascii_alphanumeric());
    words().nth(1).is_some() && words().all(is_word) && value.iter().any(u8::is_ascii_alphabetic)
}

pub(super) fn has_marker(value: &[u8]) -> bool {
    value.array_windows::<6>().take(SAMPLE).any(|word| MARKERS.contains(&&word.map(|byte| byte | 0x20)))
}

/// Whether over a third of a value is words of at least 5 letters, as in `d2i_ECPrivateKey_fp`.
pub(super) fn has_words(value: &[u8]) -> bool {
    let continues = |left: &u8, right: &u8| {
        let is_same_word =
            left.is_ascii_alphabetic() && (right.is_ascii_lowercase() || (left.is_ascii_uppercase() && right.is_ascii_uppercase()));
        is_same_word && is_common(*left, *right)
    };
    let letters: usize = value.chunk_by(continues).map(<[u8]>::len).filter(|length| *length >= 5).sum();
    letters >= 7 && letters * 3 > value.len()
}

/// Whether most of a value counts up, as in `abcdef1234567890`.
pub(super) fn is_sequence(value: &[u8]) -> bool {
    let sample = &value[..value.len().min(SAMPLE)];
    sample.array_windows().filter(|[left, right]| left.wrapping_add(1) == *right).count() * 2 > sample.len()
}

fn is_common(left: u8, right: u8) -> bool {
    FOLLOWERS[usize::from((left | 0x20) - b'a')].as_bytes().contains(&(right | 0x20))
}

/// How much of a value is judged.
pub(super) const SAMPLE: usize = 64;
const MAX_WORD: usize = 14;
const MIN_DISTINCT: u32 = 5;
/// 6 letters do not occur by chance.
const MARKERS: [&[u8; 6]; 7] = [b"exampl", b"sample", b"xxxxxx", b"placeh", b"redact", b"change", b"replac"];

/// The letters that often follow each letter: the 270 pairs that make up 95 % of those in the words of Python's library and of crates' READMEs.
#[rustfmt::skip]
const FOLLOWERS: [&str; 26] = [
    "bcdfgiklmnprstuvwxy", "aeijlorsuy", "acehiklorstu", "adeilorsu", "abcdefgilmnopqrstvwxy", "aefilorstu", "aehilnorsu", "aeiortu",
    "abcdefglmnoprstvxz", "e", "eis", "adefilostuy", "abeilmopsu", "acdefgiklnopstuv", "abcdfgiklmnoprstuvw", "aehiloprstuy", "u",
    "acdefgiklmnorstuvy", "acehilmopstuy", "acdefhilmoprstuy", "abcefilmnprst", "aei", "aehinors", "ceipt", "npst", "e",
];
