//! The built-in detectors: a pattern that finds candidates, and a check that rejects look-alikes.
//!
//! Only values with a prefix, a checksum or a fixed form are detected. Names and postal addresses need an external service.

use std::ops::Range;

/// A built-in detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Builtin {
    /// API keys and tokens with a vendor's prefix, and JWTs.
    ApiKey,
    /// Private keys in PEM, OpenSSH or PGP armor.
    PrivateKey,
    /// Payment card numbers with a valid check digit.
    CardNumber,
    /// IBANs with their country's length and valid check digits.
    Iban,
    /// E-mail addresses.
    Email,
    /// Phone numbers in international or North American notation.
    Phone,
}

/// The start of a word. Tool results often hold JSON as text, where a line begins after the two characters `\n`.
macro_rules! word {
    ($pattern:literal) => {
        concat!(r"(?:\\[nrt]|\b)(?:", $pattern, ")")
    };
}

impl Builtin {
    /// Every detector.
    pub const ALL: [Self; 6] = [Self::ApiKey, Self::PrivateKey, Self::CardNumber, Self::Iban, Self::Email, Self::Phone];

    /// The name in configuration files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ApiKey => "api_key",
            Self::PrivateKey => "private_key",
            Self::CardNumber => "card_number",
            Self::Iban => "iban",
            Self::Email => "email",
            Self::Phone => "phone",
        }
    }

    pub(crate) fn pattern(self) -> &'static str {
        match self {
            Self::ApiKey => concat!(
                r"(?-u:(?:sk-ant-[a-z]+\d\d|sk-proj|sk-svcacct|sk-or-v1)-[\w-]{20,}|github_pat_\w{22,}|tg_(?:live|test)_\w{50,}|",
                word!(r"sk-[\w-]{20,}|A[KS]IA[A-Z0-9]{16}\b|AIzaSy[\w-]{33}|ya29\.[\w-]{20,}|gh[opsru]_[[:alnum:]]{36,}|glpat-[\w-]{20,}"),
                "|",
                word!(r"xox[abprs]-\d[\w-]{10,}|[rs]k_(?:live|test)_[[:alnum:]]{16,}|(?:hf_|gsk_|npm_|xai-|pplx-)[[:alnum:]]{30,}"),
                "|",
                word!(r"pypi-AgE[\w-]{50,}|SG\.[\w-]{22}\.[\w-]{43}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]{16,}"),
                ")"
            ),
            // The second form is a key whose end was cut off.
            Self::PrivateKey => concat!(
                r"-----BEGIN [A-Z0-9 ]{0,20}PRIVATE KEY(?: BLOCK)?-----",
                r"(?:(?:[^-]|-[^-])*-----END [A-Z0-9 ]{0,20}PRIVATE KEY(?: BLOCK)?-----|[A-Za-z0-9+/=\\ \t\r\n]{40,})"
            ),
            Self::CardNumber => concat!("(?-u:", word!(r"[2-6]\d{3}(?:[ -]?\d{4}){3}\b|3\d{3}[ -]?\d{6}[ -]?\d{4,5}\b"), ")"),
            Self::Iban => concat!("(?-u:", word!(r"[A-Z]{2}\d\d(?: ?[A-Z0-9]{4}){2,7}(?: ?[A-Z0-9]{1,3})?\b"), ")"),
            Self::Email => r"(?-u:[[:alnum:]][\w.%+-]*@(?:[[:alnum:]-]+\.)+[[:alpha:]]{2,}\b)",
            Self::Phone => concat!(
                r"(?-u:\+[1-9](?:[ .-]?\(\d{1,4}\))?(?:[ .-]?\d){1,3}(?: ?\(\d{1,4}\))?(?:[ .-]?\d){3,13}\b|\([2-9]\d\d\) ?\d{3}[ .-]\d{4}\b|",
                word!(r"[2-9]\d\d-\d{3}-\d{4}\b|[2-9]\d\d\.\d{3}\.\d{4}\b"),
                ")"
            ),
        }
    }

    /// Whether a candidate is short and often rejected. Such a detector yields to all others, and the search goes on inside its candidates.
    pub(crate) fn is_numeric(self) -> bool {
        matches!(self, Self::CardNumber | Self::Iban | Self::Phone)
    }

    /// The value within a candidate, if it is one. This reads at most [`LOOK_BEHIND`] bytes before it, and none after it.
    pub(crate) fn confirm(self, text: &str, Range { mut start, mut end }: Range<usize>) -> Option<Range<usize>> {
        let bytes = text.as_bytes();
        let mut before = &bytes[start.saturating_sub(LOOK_BEHIND)..start];
        if bytes[start] == b'\\' {
            (start, before) = (start + 2, &[]);
        } else if before.ends_with(b"\\") && matches!(&bytes[start..end], [b'n' | b'r' | b't', next, ..] if *next != b'@') {
            start += 1;
        }
        let value = &text[start..end];
        let continues_number = matches!(before, [b'0'..=b'9', b'.' | b'-']);
        let is_valid = match self {
            // `sk-learn-pipeline-example` is a name.
            Self::ApiKey => value.bytes().any(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase()),
            Self::PrivateKey => value.split(|c: char| !c.is_ascii_alphanumeric() && !"+/".contains(c)).any(|run| run.len() >= 32),
            Self::CardNumber => !continues_number && is_card(value),
            Self::Iban => {
                end = start + iban_length(value)?;
                true
            }
            Self::Email => !value.starts_with("git@") && !value.rsplit('.').next().is_some_and(|last| FILE_TYPES.contains(&last)),
            Self::Phone => {
                let starts_line = matches!(before, [b'\\', b'n' | b'r' | b't']);
                let is_sum = !starts_line && before.last().is_some_and(|last| last.is_ascii_alphanumeric() || *last == b')');
                let is_fraction = value.matches('.').count() == 1 && !value.contains([' ', '-']);
                !continues_number && !is_sum && !is_fraction && digits(value).count() >= 8
            }
        };
        is_valid.then_some(start..end)
    }
}

/// Bytes before a match that a pattern or a check may read.
pub(crate) const LOOK_BEHIND: usize = 2;

fn digits(text: &str) -> impl DoubleEndedIterator<Item = u32> {
    text.chars().filter_map(|c| c.to_digit(10))
}

/// The prefix and length of a card network, and Luhn's check digit.
fn is_card(value: &str) -> bool {
    let prefix = digits(value).take(4).fold(0, |number, digit| number * 10 + digit);
    let is_issued = match digits(value).count() {
        14 => matches!(prefix, 3000..=3059 | 3600..=3699 | 3800..=3999),
        15 => matches!(prefix, 3400..=3499 | 3700..=3799),
        _ => matches!(prefix, 2200..=2204 | 2221..=2720 | 3528..=3589 | 4000..=4999 | 5100..=5599 | 6011 | 6200..=6299 | 6440..=6599),
    };
    let weighted = digits(value).rev().zip([1, 2].into_iter().cycle()).map(|(digit, weight)| digit * weight);
    is_issued && weighted.map(|product| product / 10 + product % 10).sum::<u32>() % 10 == 0
}

/// The bytes of the IBAN that `value` begins with. The pattern may have taken a following word too.
fn iban_length(value: &str) -> Option<usize> {
    let (length, _) = IBAN_LENGTHS.iter().find(|(_, countries)| countries.split(' ').any(|country| value.starts_with(country)))?;
    let characters = || value.char_indices().filter(|(_, c)| *c != ' ').take(*length);
    let end = characters().nth(length - 1)?.0 + 1;
    let rotated = characters().skip(4).chain(characters().take(4)).filter_map(|(_, c)| c.to_digit(36));
    let remainder = rotated.fold(0, |rest, number| (rest * if number < 10 { 10 } else { 100 } + number) % 97);
    (remainder == 1 && value.as_bytes().get(end).is_none_or(|next| *next == b' ')).then_some(end)
}

/// By the IBAN registry of ISO 13616.
const IBAN_LENGTHS: [(usize, &str); 18] = [
    (15, "NO"),
    (16, "BE"),
    (18, "DK FI FK FO GL NL SD"),
    (19, "MK SI"),
    (20, "AT BA EE KZ LT LU MN XK"),
    (21, "CH HR LI LV"),
    (22, "BG BH CR DE GB GE IE ME RS VA"),
    (23, "AE GI IL IQ OM SO TL"),
    (24, "AD CZ ES MD PK RO SA SE SK TN VG"),
    (25, "LY PT ST"),
    (26, "IS TR"),
    (27, "BI DJ FR GR IT MC MR SM"),
    (28, "AL AZ BY CY DO GT HN HU LB NI PL SV"),
    (29, "BR EG PS QA UA"),
    (30, "JO KW MU YE"),
    (31, "MT SC"),
    (32, "LC"),
    (33, "RU"),
];

/// `logo@2x.png` is a file, and `getty@tty1.service` a systemd unit.
const FILE_TYPES: [&str; 12] = ["png", "jpg", "jpeg", "gif", "svg", "webp", "js", "ts", "css", "json", "tgz", "service"];
