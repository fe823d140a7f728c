//! Applies a set of rules to a text: runs the searches of the built-in detectors and the operator's patterns, and merges what they find.
//!
//! Rules that only report are a set of their own, so that a value which they match cannot hide one that must be masked.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::atomic::AtomicBool;

use regex_automata::MatchKind;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::util::pool::Pool;
use regex_automata::util::start;

use crate::builtin::{Builtin, Builtins};
use crate::detect::{self, Field, Finder, Subject};
use crate::patterns::{self, PatternError, Patterns, Search};
use crate::placeholder;
use crate::rule::{Action, Detector, Rule};

/// Compiled rules.
#[derive(Debug)]
pub struct Scanner {
    /// Also finds placeholders.
    enforcing: RuleSet,
    reporting: RuleSet,
    /// Tells whether a value may be in progress at the end of a streamed text.
    progress: DFA,
    caches: Pool<Option<ProgressCache>>,
    finds_private_keys: bool,
}

#[derive(Debug)]
struct ProgressCache {
    cache: Cache,
    /// With no match in progress, the automaton is in a state in which a search would start.
    idle: [Option<LazyStateID>; 4],
    /// The cache's `clear_count` for which `idle` is valid.
    clears: Option<usize>,
}

impl ProgressCache {
    fn start(&mut self, dfa: &DFA, before: Option<u8>) -> Option<LazyStateID> {
        dfa.start_state(&mut self.cache, &start::Config::new().look_behind(before)).ok()
    }

    #[inline]
    fn is_idle(&mut self, dfa: &DFA, state: LazyStateID) -> bool {
        if self.clears != Some(self.cache.clear_count()) {
            self.idle = b" a\n\r".map(|before| self.start(dfa, Some(before)));
            self.clears = Some(self.cache.clear_count());
        }
        self.idle.contains(&Some(state))
    }
}

/// A text, and where to search it.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    pub(crate) text: &'a str,
    /// No value begins before it. What stands there is still read as context.
    pub(crate) from: usize,
    pub(crate) field: Field,
    /// Once it is set, the searches give up.
    pub(crate) stop: &'a AtomicBool,
}

/// A value or a placeholder in a text.
pub(crate) struct Hit<'a> {
    pub(crate) range: Range<usize>,
    /// `None` for a placeholder.
    pub(crate) rule: Option<&'a Rule>,
}

#[derive(Debug)]
struct RuleSet {
    /// By precedence.
    rules: Vec<Rule>,
    builtins: Builtins,
    finders: Vec<Finder>,
    /// With the position in `rules` of each pattern.
    patterns: Option<(Patterns, Vec<usize>)>,
    finds_placeholders: bool,
}

/// A search that goes through a text once.
enum Source<'a> {
    Builtin(Finder),
    Patterns(Search<'a>, &'a [usize]),
    Placeholders,
}

/// A range, and the position of its rule in [`RuleSet::rules`]. That of a placeholder is after the last rule.
type Match = (Range<usize>, usize);

impl<'a> Scan<'a> {
    /// A search of any text that runs to its end.
    pub(crate) fn of(text: &'a str, from: usize) -> Self {
        static NEVER: AtomicBool = AtomicBool::new(false);
        Self { text, from, field: Field::Other, stop: &NEVER }
    }
}

impl Scanner {
    /// For requests.
    pub fn new(rules: &[Rule]) -> Result<Self, PatternError> {
        Self::compile(rules, None)
    }

    /// For responses: it also finds the placeholders to restore.
    pub fn restoring(rules: &[Rule]) -> Result<Self, PatternError> {
        Self::compile(rules, Some(placeholder::PATTERN))
    }

    fn compile(rules: &[Rule], placeholder: Option<&str>) -> Result<Self, PatternError> {
        let mut rules = rules.to_vec();
        rules.sort_by_key(|rule| (is_numeric(rule), Reverse(rule.action)));
        let (reporting, enforcing) = rules.iter().cloned().partition(|rule| rule.action == Action::Report);
        let enforcing = RuleSet::compile(enforcing)?;
        let reporting = RuleSet::compile(reporting)?;
        let in_progress = |rule: &Rule| match &rule.detector {
            Detector::Builtin(builtin) => Ok(detect::in_progress(*builtin).to_owned()),
            Detector::Pattern { regex, .. } => patterns::checked(regex),
        };
        let all: Result<Vec<_>, _> = rules.iter().map(in_progress).chain(placeholder.map(|pattern| Ok(pattern.to_owned()))).collect();
        let config = DFA::config().match_kind(MatchKind::All).skip_cache_capacity_check(true);
        Ok(Self {
            progress: DFA::builder().configure(config).build_many(&all?).map_err(|error| PatternError(error.to_string()))?,
            caches: Pool::new(|| None),
            finds_private_keys: rules.iter().any(|rule| rule.detector == Detector::Builtin(Builtin::PrivateKey)),
            enforcing: RuleSet { finds_placeholders: placeholder.is_some(), ..enforcing },
            reporting,
        })
    }

    /// What there is to replace, in order.
    pub(crate) fn enforced<'a>(&'a self, scan: Scan<'a>) -> impl Iterator<Item = Hit<'a>> {
        self.enforcing.hits(scan)
    }

    /// Whether any rule only reports.
    pub(crate) fn reports(&self) -> bool {
        !self.reporting.rules.is_empty()
    }

    /// What there is only to report.
    pub(crate) fn reported<'a>(&'a self, scan: Scan<'a>) -> impl Iterator<Item = Hit<'a>> {
        self.reporting.hits(scan)
    }

    /// The last position after `from` that no match can reach or cross, whatever follows `text`; `from` if there is none.
    pub(crate) fn settled(&self, text: &str, from: usize) -> usize {
        let dfa = &self.progress;
        let mut pooled = self.caches.get();
        let progress = pooled.get_or_insert_with(|| ProgressCache { cache: dfa.create_cache(), idle: [None; 4], clears: None });
        let mut settled = from;
        let Some(mut state) = progress.start(dfa, text.as_bytes()[..from].last().copied()) else { return from };
        let keys = if self.finds_private_keys { detect::private_key_readings(text, from) } else { Vec::new() };
        let mut keys = keys.iter().peekable();
        for (end, byte) in (from + 1..).zip(&text.as_bytes()[from..]) {
            let Ok(next) = dfa.next_state(&mut progress.cache, state, *byte) else { break };
            state = next;
            if progress.is_idle(dfa, state) && text.is_char_boundary(end) {
                while keys.next_if(|reading| reading.end <= end).is_some() {}
                let is_in_key = keys.peek().is_some_and(|reading| reading.start < end);
                settled = if is_in_key { settled } else { end };
            }
        }
        settled
    }
}

impl RuleSet {
    fn compile(rules: Vec<Rule>) -> Result<Self, PatternError> {
        let mut builtins = Vec::new();
        let mut regexes = Vec::new();
        let mut positions = Vec::new();
        for (position, rule) in rules.iter().enumerate() {
            match &rule.detector {
                Detector::Builtin(builtin) => builtins.push(*builtin),
                Detector::Pattern { regex, .. } => {
                    regexes.push(patterns::checked(regex)?);
                    positions.push(position);
                }
            }
        }
        let patterns = if regexes.is_empty() { None } else { Some((Patterns::new(&regexes)?, positions)) };
        let builtins = builtins.into_iter().collect();
        Ok(Self { rules, builtins, finders: detect::finders(builtins), patterns, finds_placeholders: false })
    }

    /// Matches that overlap become one hit, so no part of either is left.
    fn hits<'a>(&'a self, Scan { text, from, field, stop }: Scan<'a>) -> impl Iterator<Item = Hit<'a>> {
        let subject = Subject { text, field, enabled: self.builtins, stop };
        // The next match of each source that has one. For most texts, nothing is allocated.
        let mut ahead: Vec<(Match, Source<'a>)> = Vec::new();
        let mut begin = |mut source| {
            if let Some(first) = self.next(&mut source, &subject, from) {
                ahead.push((first, source));
            }
        };
        if !detect::is_trivial(&text.as_bytes()[from..]) {
            self.finders.iter().for_each(|finder| begin(Source::Builtin(*finder)));
        }
        if let Some((patterns, positions)) = &self.patterns {
            begin(Source::Patterns(patterns.search(text), positions));
        }
        if self.finds_placeholders {
            begin(Source::Placeholders);
        }
        let mut take_before = move |limit: usize| {
            let (at, (first, source)) =
                ahead.iter_mut().enumerate().min_by_key(|(_, ((range, rule), _))| (range.start, Reverse(range.end), *rule))?;
            if first.0.start >= limit || subject.is_stopped() {
                return None;
            }
            Some(match self.next(source, &subject, first.0.end) {
                Some(next) => std::mem::replace(first, next),
                None => ahead.swap_remove(at).0,
            })
        };
        std::iter::from_fn(move || {
            let (mut range, rule) = take_before(usize::MAX)?;
            let mut rule = self.rules.get(rule);
            while let Some((other, other_rule)) = take_before(range.end) {
                let is_inside = other.end <= range.end;
                let takes_over = |other: &&Rule| match rule {
                    Some(rule) => other.action > rule.action && !(is_inside && is_numeric(other)),
                    None => !is_inside,
                };
                rule = self.rules.get(other_rule).filter(takes_over).or(rule);
                range.end = range.end.max(other.end);
            }
            Some(Hit { range, rule })
        })
    }

    #[inline]
    fn next(&self, source: &mut Source<'_>, subject: &Subject<'_>, from: usize) -> Option<Match> {
        let text = subject.text;
        match source {
            Source::Builtin(finder) => {
                let (range, builtin) = finder(subject, from)?;
                Some((range, self.rules.iter().position(|rule| rule.detector == Detector::Builtin(builtin))?))
            }
            Source::Patterns(_, _) if from == text.len() => None,
            Source::Patterns(search, positions) => match search.next(from) {
                Ok(found) => found.map(|(range, pattern)| (range, positions[pattern])),
                // Nothing passes unchecked: the rest of the text counts as one value of the strictest rule.
                Err(_) => Some((from..text.len(), (0..self.rules.len()).min_by_key(|at| Reverse(self.rules[*at].action))?)),
            },
            Source::Placeholders => Some((placeholder::find(text, from)?, self.rules.len())),
        }
    }
}

fn is_numeric(rule: &Rule) -> bool {
    matches!(rule.detector, Detector::Builtin(builtin) if builtin.is_numeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_of_long_numbers_needs_few_states() {
        let rules = Builtin::ALL.map(|builtin| Rule { guardrail: "g".into(), detector: Detector::Builtin(builtin), action: Action::Mask });
        let scanner = Scanner::restoring(&rules).unwrap();
        for number in 1..500_u64 {
            let text = format!("{}, ", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            assert_eq!(scanner.settled(&text, 0), text.len());
        }
        let cache = scanner.caches.get().take().unwrap().cache;
        assert!(cache.clear_count() == 0 && cache.memory_usage() < 256 << 10, "{} bytes", cache.memory_usage());
    }
}
