//! Card numbers, IBANs and phone numbers: a pattern for the notation, and a check that rejects look-alikes.

use std::sync::LazyLock;

use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};

use super::{Found, Subject, escape, prefilter};
use crate::builtin::{Builtin, Builtins};

pub(super) fn find(subject: &Subject<'_>, from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    let mut untried = from;
    while !subject.is_stopped() {
        let at = prefilter::next_number(bytes, untried)?;
        let mut starts = untried.max(at.saturating_sub(MAX_LEAD))..=at;
        if let Some(found) = starts.find_map(|start| number_at(subject.text, start, subject.enabled)) {
            return Some(found);
        }
        untried = at + 1;
    }
    None
}

fn number_at(text: &str, start: usize, enabled: Builtins) -> Option<Found> {
    let (before, rest) = text.as_bytes().split_at(start);
    let builtin = match rest {
        [b'+', ..] | [b'(', _, _, _, b')', ..] | [b'2'..=b'9', b'0'..=b'9', b'0'..=b'9', b'-' | b'.', ..] => Builtin::Phone,
        [b'2'..=b'6', b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', b' ' | b'-' | b'0'..=b'9', ..] => Builtin::CardNumber,
        [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', ..] => Builtin::Iban,
        _ => return None,
    };
    let continues_word = !escape::is_word_start(before) || before.ends_with(b"_");
    let continues_number = matches!(before, [.., b'0'..=b'9', b'.' | b'-']);
    let is_sum = builtin == Builtin::Phone && before.ends_with(b")");
    if !enabled.contains(builtin) || continues_word || is_sum || (continues_number && builtin != Builtin::Iban) {
        return None;
    }
    let end = NOTATIONS.search_half(&Input::new(text).range(start..).anchored(Anchored::Yes))?.offset();
    let value = &text[start..end];
    let length = match builtin {
        Builtin::Iban => iban_length(value)?,
        Builtin::CardNumber => is_card(value).then_some(value.len())?,
        _ => is_phone(value).then_some(value.len())?,
    };
    Some((start..start + length, builtin))
}

fn is_phone(value: &str) -> bool {
    let is_fraction = value.matches('.').count() == 1 && !value.contains([' ', '-']);
    !is_fraction && digits(value).count() >= 8
}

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

/// [`CARD`] with any first digit. Otherwise the automaton needs a state for each set of digits at which a card may have begun: 2¹⁶ and more.
pub(super) const CARD_IN_PROGRESS: &str = r"(?-u:\d{4}(?:[ -]?\d{4}){3}\b|\d{4}[ -]?\d{6}[ -]?\d{4,5}\b)";
const CARD: &str = r"(?-u:[2-6]\d{3}(?:[ -]?\d{4}){3}\b|3\d{3}[ -]?\d{6}[ -]?\d{4,5}\b)";
pub(super) const IBAN: &str = r"(?-u:[A-Z]{2}\d\d(?: ?[A-Z0-9]{4}){2,7}(?: ?[A-Z0-9]{1,3})?\b)";
pub(super) const PHONE: &str = concat!(
    r"(?-u:\+[1-9](?:[ .-]?\(\d{1,4}\))?(?:[ .-]?\d){1,3}(?: ?\(\d{1,4}\))?(?:[ .-]?\d){3,13}\b|\([2-9]\d\d\) ?\d{3}[ .-]\d{4}\b|",
    r"[2-9]\d\d-\d{3}-\d{4}\b|[2-9]\d\d\.\d{3}\.\d{4}\b)"
);

/// The first 5 bytes of a number tell which of these can match.
pub(super) static NOTATIONS: LazyLock<Regex> = LazyLock::new(|| Regex::new_many(&[CARD, IBAN, PHONE]).expect("the patterns are valid"));

/// How far a number can begin before the place that the prefilter finds: 9 bytes in `411111111111 1111`.
const MAX_LEAD: usize = 9;
