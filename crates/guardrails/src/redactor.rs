//! Replaces values by placeholders in one request, and placeholders by these values in its response.
//!
//! A placeholder is a keyed hash of the value. So it is the same in every turn and on every edge, and nothing is stored between requests.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_wire_core::{TextForm, TextRef, TextRole, Texts};

use crate::builtin::Builtin;
use crate::detect::{self, Field, Siblings};
use crate::placeholder;
use crate::quoting::Quoting;
use crate::rule::{Action, Detector};
use crate::scanner::{Hit, Scan, Scanner};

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
    /// The line of its text in which the first value that blocks begins.
    blocked_line: Option<usize>,
    blocked_place: Option<String>,
    /// The placeholders of masked values that only the name before them gives away.
    named: Vec<String>,
}

/// What becomes of the placeholders in a text.
pub(crate) enum Placeholders<'a> {
    Keep,
    /// Has read the text up to where the scan begins.
    Restore(&'a mut Quoting),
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
        let (values, findings, counted, named) = Default::default();
        Self { key, direction: Direction::Request, values, findings, counted, named, blocked_line: None, blocked_place: None }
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

    /// Where the first value that blocks is, such as ``line 3 of `messages[2].content` ``. Known only for a whole document.
    pub fn blocked_place(&self) -> Option<&str> {
        self.blocked_place.as_deref()
    }

    /// Edits every text of a whole document, except signed reasoning.
    pub fn edit_all(&mut self, scanner: &Scanner, texts: &mut Texts) {
        self.edit_all_until(scanner, texts, &AtomicBool::new(false));
    }

    /// Like [`Redactor::edit_all`], but gives up once `stop` is set. The texts must then be dropped.
    pub fn edit_all_until(&mut self, scanner: &Scanner, texts: &mut Texts, stop: &AtomicBool) {
        let mut edits = Vec::new();
        let mut fields = Fields::default();
        let mut blocked = None;
        for text in texts.current().take_while(|_| !stop.load(Ordering::Relaxed)).filter(|text| text.info.is_editable) {
            let scan = Scan { text: &text.text, from: 0, field: fields.next(&text), stop };
            if let Some(edited) = self.edit_scan(scanner, scan, Placeholders::Restore(&mut Quoting::default())) {
                edits.push((text.index, edited));
                blocked = blocked.or(self.blocked_line.map(|line| (text.index, line)));
            }
        }
        if let Some((path, line)) = blocked.and_then(|(index, line)| Some((texts.path(index)?, line))) {
            self.blocked_place.get_or_insert(if line > 1 { format!("line {line} of `{path}`") } else { format!("`{path}`") });
        }
        for (index, text) in edits {
            // Only editable texts were listed.
            let _ = texts.replace(index, &text);
        }
        if self.direction == Direction::Request && !self.named.is_empty() {
            self.mask_repetitions(texts, stop);
        }
    }

    /// Masks the values in `named` wherever else they stand. A restored value comes back in the next turn, perhaps without its name.
    fn mask_repetitions(&self, texts: &mut Texts, stop: &AtomicBool) {
        let mask = self.repetitions();
        let mut edits = Vec::new();
        let editable = texts.current().filter(|text| text.info.is_editable && text.info.role != TextRole::MediaUrl);
        for text in editable.take_while(|_| !stop.load(Ordering::Relaxed)) {
            edits.extend(mask(&text.text).map(|edited| (text.index, edited)));
        }
        for (index, text) in edits {
            let _ = texts.replace(index, &text);
        }
    }

    /// Gives a text without the values in `named`, if it has any.
    fn repetitions(&self) -> impl Fn(&str) -> Option<String> {
        let mut values: Vec<_> = self.named.iter().map(|placeholder| (&self.values[placeholder], placeholder)).collect();
        // One value may be a part of another.
        values.sort_by_key(|(value, _)| std::cmp::Reverse(value.len()));
        let finders: Vec<_> = values.iter().map(|(value, _)| memchr::memmem::Finder::new(value.as_bytes())).collect();
        move |text| {
            let mut edited: Option<String> = None;
            for (finder, (value, placeholder)) in finders.iter().zip(&values) {
                let current = edited.as_deref().unwrap_or(text);
                if finder.find(current.as_bytes()).is_some() {
                    edited = Some(current.replace(value.as_str(), placeholder));
                }
            }
            edited
        }
    }

    /// Like [`Redactor::edit_all`], for plain texts: a secret that its name gives away in one of them is masked in all.
    pub fn edit_together(&mut self, scanner: &Scanner, mut texts: Vec<&mut String>) {
        let mut apply = |edit: &mut dyn FnMut(&str) -> Option<String>| {
            for text in &mut texts {
                if let Some(edited) = edit(text) {
                    **text = edited;
                }
            }
        };
        apply(&mut |text| self.edit(scanner, text, 0));
        apply(&mut self.repetitions());
    }

    /// `text` from `from` on with its replacements; `None` if there are none. A value that blocks is masked too.
    pub fn edit(&mut self, scanner: &Scanner, text: &str, from: usize) -> Option<String> {
        self.edit_scan(scanner, Scan::of(text, from), Placeholders::Restore(&mut Quoting::default()))
    }

    pub(crate) fn edit_scan(&mut self, scanner: &Scanner, scan: Scan<'_>, mut placeholders: Placeholders<'_>) -> Option<String> {
        let text = scan.text;
        let mut read = scan.from;
        if scanner.reports() {
            for Hit { range, rule } in scanner.reported(scan) {
                rule.and_then(|rule| self.found(&rule.guardrail, rule.detector.name(), rule.action, &text[range]));
            }
        }
        let replacements = scanner.enforced(scan).filter_map(|Hit { range, rule }| {
            let value = &text[range.clone()];
            let replacement = match (rule, &mut placeholders) {
                (Some(rule), _) => {
                    if rule.action == Action::Block {
                        self.blocked_line.get_or_insert_with(|| text[..range.start].matches('\n').count() + 1);
                    }
                    let known = self.values.len();
                    let value = &*detect::meant(&rule.detector, value);
                    let placeholder = self.found(&rule.guardrail, rule.detector.name(), rule.action, value)?;
                    let is_new_key = self.values.len() > known && rule.detector == Detector::Builtin(Builtin::ApiKey);
                    if is_new_key
                        && self.named.len() < MAX_NAMED
                        && scanner.enforced(Scan::of(value, 0)).all(|hit| hit.range.len() < value.len())
                    {
                        self.named.push(placeholder.clone());
                    }
                    placeholder
                }
                (None, Placeholders::Restore(quoting)) => {
                    let restored = self.values.get(value)?;
                    quoting.read(&text[std::mem::replace(&mut read, range.start)..range.start]);
                    quoting.fit(restored)
                }
                (None, Placeholders::Keep) => return None,
            };
            Some((range, replacement))
        });
        replaced(text, scan.from, replacements)
    }

    /// Whether [`Redactor::edit_scan`] would replace anything.
    pub(crate) fn would_edit(&self, scanner: &Scanner, scan: Scan<'_>, placeholders: &Placeholders<'_>) -> bool {
        let restores = matches!(placeholders, Placeholders::Restore(_));
        scanner.enforced(scan).any(|hit| hit.rule.is_some() || (restores && self.values.contains_key(&scan.text[hit.range])))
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
        let placeholder = placeholder::of(&self.key, detector, value);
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
}

/// Follows the texts of a document, to tell the field of each. JSON arguments and results are listed as names and values.
#[derive(Default)]
pub(crate) struct Fields {
    siblings: Siblings,
}

impl Fields {
    pub(crate) fn next(&mut self, text: &TextRef<'_>) -> Field {
        let siblings = std::mem::take(&mut self.siblings);
        match (text.info.form, text.info.role) {
            (TextForm::FieldName, _) => {
                self.siblings = siblings.after_name(&text.text);
                siblings.field(true)
            }
            (_, TextRole::MediaUrl) => Field::MediaUrl,
            (_, TextRole::ToolArguments | TextRole::ToolResult) => {
                self.siblings = siblings.after_value(&text.text);
                siblings.field(false)
            }
            _ => Field::Other,
        }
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

/// Each is one more search through the request.
const MAX_NAMED: usize = 64;
