//! Replaces values by placeholders in one request, and placeholders by these values in its response.
//!
//! A placeholder is a keyed hash of the value. So it is the same in every turn and on every edge, and nothing is stored between requests.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_wire::Texts;

use crate::rule::Action;
use crate::scanner::{Hit, Scanner};

/// The masks and findings of one request. It holds the values, so it has no `Debug`.
#[derive(Clone)]
pub struct Redactor {
    key: [u8; 32],
    direction: Direction,
    /// The request's values by their placeholders. No other placeholder is restored.
    values: HashMap<String, String>,
    findings: Vec<Finding>,
    /// The placeholders that each finding has counted, by its index.
    counted: HashSet<(usize, String)>,
}

/// Where a text goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// To the provider.
    Request,
    /// To the client.
    Response,
}

/// What one detector has found. It has none of the values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The guardrail's name.
    pub guardrail: Arc<str>,
    /// The detector's name.
    pub detector: Arc<str>,
    /// What was done.
    pub action: Action,
    /// Where it was found.
    pub direction: Direction,
    /// The number of distinct values.
    pub values: u64,
}

impl Redactor {
    /// `key` decides the placeholders.
    pub fn new(key: [u8; 32]) -> Self {
        Self { key, direction: Direction::Request, values: HashMap::new(), findings: Vec::new(), counted: HashSet::new() }
    }

    /// The texts that follow are those of the response.
    pub fn turn_to_response(&mut self) {
        self.direction = Direction::Response;
    }

    /// Whether the response may have a placeholder to restore.
    pub fn has_masked(&self) -> bool {
        !self.values.is_empty()
    }

    /// What was found so far.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// The first finding that blocks.
    pub fn blocked(&self) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.action == Action::Block)
    }

    /// Edits every text of a whole document, except signed reasoning.
    pub fn edit_all(&mut self, scanner: &Scanner, texts: &mut Texts) {
        self.edit_all_until(scanner, texts, &AtomicBool::new(false));
    }

    /// Like [`Redactor::edit_all`], but gives up once `stop` is set. The texts must then be dropped.
    pub fn edit_all_until(&mut self, scanner: &Scanner, texts: &mut Texts, stop: &AtomicBool) {
        let editable = texts.current().take_while(|_| !stop.load(Ordering::Relaxed)).filter(|text| text.info.is_editable);
        let edits: Vec<_> = editable.filter_map(|text| Some((text.index, self.edit_until(scanner, &text.text, 0, stop)?))).collect();
        for (index, text) in edits {
            // Only editable texts were listed.
            let _ = texts.replace(index, &text);
        }
    }

    /// `text` from `from` on with its replacements; `None` if there are none. A value that blocks is masked too.
    pub fn edit(&mut self, scanner: &Scanner, text: &str, from: usize) -> Option<String> {
        self.edit_until(scanner, text, from, &AtomicBool::new(false))
    }

    fn edit_until(&mut self, scanner: &Scanner, text: &str, from: usize, stop: &AtomicBool) -> Option<String> {
        for Hit { range, rule } in scanner.reported(text, from, stop) {
            rule.and_then(|rule| self.found(&rule.guardrail, rule.detector.name(), rule.action, &text[range]));
        }
        let replacements = scanner.enforced(text, from, stop).filter_map(|Hit { range, rule }| {
            let value = &text[range.clone()];
            let replacement = match rule {
                Some(rule) => self.found(&rule.guardrail, rule.detector.name(), rule.action, value),
                None => self.values.get(value).cloned(),
            };
            Some((range, replacement?))
        });
        replaced(text, from, replacements)
    }

    /// Like [`Redactor::edit`], for values that an external service has found: byte ranges with their kinds, in any order.
    pub fn edit_spans(&mut self, guardrail: &Arc<str>, action: Action, text: &str, spans: &[(Range<usize>, Arc<str>)]) -> Option<String> {
        let mut merged = spans.to_vec();
        merged.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));
        merged.dedup_by(|(later, _), (first, _)| {
            let overlaps = later.start < first.end;
            first.end = if overlaps { first.end.max(later.end) } else { first.end };
            overlaps
        });
        let replacements = merged.into_iter().filter_map(|(range, kind)| {
            // A service may take a placeholder for a name. Masking it again would make its value unrestorable.
            let value = text.get(range.clone()).filter(|value| !value.is_empty() && !touches_placeholder(text, &range))?;
            Some((range, self.found(guardrail, &kind, action, value)?))
        });
        replaced(text, 0, replacements)
    }

    /// Counts a value, and returns its placeholder unless the action only reports.
    pub fn found(&mut self, guardrail: &Arc<str>, detector: &str, action: Action, value: &str) -> Option<String> {
        let placeholder = self.placeholder(detector, value);
        let direction = self.direction;
        let is_same = |known: &Finding| {
            (&known.guardrail, &*known.detector, known.action, known.direction) == (guardrail, detector, action, direction)
        };
        let index = self.findings.iter().position(is_same).unwrap_or_else(|| {
            self.findings.push(Finding { guardrail: Arc::clone(guardrail), detector: detector.into(), action, direction, values: 0 });
            self.findings.len() - 1
        });
        if self.counted.insert((index, placeholder.clone())) {
            self.findings[index].values += 1;
            if (action, direction) == (Action::Mask, Direction::Request) {
                self.values.insert(placeholder.clone(), value.to_owned());
            }
        }
        (action != Action::Report).then_some(placeholder)
    }

    fn placeholder(&self, detector: &str, value: &str) -> String {
        let label: String = detector.chars().filter(char::is_ascii_alphabetic).take(24).collect();
        let hash = blake3::keyed_hash(&self.key, value.as_bytes()).to_hex();
        format!("TG_{}_{}", if label.is_empty() { "VALUE" } else { &label }, &hash[..12]).to_ascii_uppercase()
    }
}

impl Direction {
    /// The name in metrics and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Response => "response",
        }
    }
}

/// Whether the range lies within one word that is a placeholder.
fn touches_placeholder(text: &str, range: &Range<usize>) -> bool {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let start = range.start - text.as_bytes()[..range.start].iter().rev().take(40).take_while(|byte| is_word(byte)).count();
    text[start..].starts_with("TG_") && text.as_bytes()[range.clone()].iter().all(is_word)
}

fn replaced(text: &str, mut from: usize, replacements: impl Iterator<Item = (Range<usize>, String)>) -> Option<String> {
    let mut edited: Option<String> = None;
    for (range, replacement) in replacements {
        edited.get_or_insert_with(|| String::with_capacity(text.len())).extend([&text[from..range.start], &replacement]);
        from = range.end;
    }
    edited.map(|edited| edited + &text[from..])
}
