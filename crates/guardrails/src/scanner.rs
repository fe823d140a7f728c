//! A set of rules as one automaton, which reads each byte once however many rules there are.
//!
//! Rules that only report get an automaton of their own, so that a value which they match cannot hide one that must be masked.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::meta::Regex;
use regex_automata::nfa::thompson::WhichCaptures;
use regex_automata::util::pool::{Pool, PoolGuard};
use regex_automata::util::{start, syntax};
use regex_automata::{Input, MatchKind};

use crate::match_ends::MatchEnds;
use crate::rule::{Action, Detector, Rule};

/// Compiled rules.
#[derive(Debug)]
pub struct Scanner {
    /// Also finds placeholders.
    enforcing: Option<RuleSet>,
    reporting: Option<RuleSet>,
    /// All patterns again, to tell whether a match may be in progress.
    progress: DFA,
    caches: Pool<Option<Cache>>,
}

/// Why a pattern cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(String);

/// A value or a placeholder in a text.
pub(crate) struct Hit<'a> {
    pub(crate) range: Range<usize>,
    /// `None` for a placeholder.
    pub(crate) rule: Option<&'a Rule>,
}

#[derive(Debug)]
struct RuleSet {
    regex: Regex,
    /// The same patterns, for [`MatchEnds`].
    ends: DFA,
    caches: Pool<Option<Cache>>,
    /// In the order of the patterns. A further pattern is that of placeholders.
    rules: Vec<Rule>,
}

impl Scanner {
    /// For requests.
    pub fn new(rules: &[Rule]) -> Result<Self, PatternError> {
        Self::compile(rules, None)
    }

    /// For responses: it also finds the placeholders to restore.
    pub fn restoring(rules: &[Rule]) -> Result<Self, PatternError> {
        Self::compile(rules, Some(PLACEHOLDER))
    }

    fn compile(rules: &[Rule], placeholder: Option<&str>) -> Result<Self, PatternError> {
        let mut rules = rules.to_vec();
        // Of two matches with the same start, the earlier pattern wins.
        rules.sort_by_key(|rule| (matches!(rule.detector, Detector::Builtin(builtin) if builtin.is_numeric()), Reverse(rule.action)));
        let (reporting, enforcing): (Vec<Rule>, Vec<Rule>) = rules.iter().cloned().partition(|rule| rule.action == Action::Report);
        let config = DFA::config().match_kind(MatchKind::All).skip_cache_capacity_check(true);
        let (enforcing, reporting) = (RuleSet::compile(enforcing, placeholder)?, RuleSet::compile(reporting, None)?);
        let progress = DFA::builder().configure(config).build_many(&patterns(&rules, placeholder)?);
        Ok(Self { enforcing, reporting, progress: progress.map_err(|error| PatternError(error.to_string()))?, caches: Pool::new(|| None) })
    }

    /// What there is to replace in `text` from `from` on, in order.
    pub(crate) fn enforced<'a>(&'a self, text: &'a str, from: usize, stop: &'a AtomicBool) -> impl Iterator<Item = Hit<'a>> {
        self.enforcing.iter().flat_map(move |set| set.hits(text, from, stop))
    }

    /// What there is only to report.
    pub(crate) fn reported<'a>(&'a self, text: &'a str, from: usize, stop: &'a AtomicBool) -> impl Iterator<Item = Hit<'a>> {
        self.reporting.iter().flat_map(move |set| set.hits(text, from, stop))
    }

    /// The last position after `from` that no match can reach or cross, whatever follows `text`; `from` if there is none.
    pub(crate) fn settled(&self, text: &str, from: usize) -> usize {
        let (dfa, mut pooled) = (&self.progress, self.caches.get());
        let cache = pooled.get_or_insert_with(|| dfa.create_cache());
        let start = |cache: &mut Cache, before| dfa.start_state(cache, &start::Config::new().look_behind(before)).ok();
        // With no match in progress, the automaton is in the state in which a search would start there.
        let idle_states = |cache: &mut Cache| [b' ', b'a', b'\n', b'\r'].map(|before| start(cache, Some(before)));
        let (mut idle, mut clears, mut settled) = (idle_states(cache), cache.clear_count(), from);
        let Some(mut state) = start(cache, text.as_bytes()[..from].last().copied()) else { return from };
        for (end, byte) in (from + 1..).zip(&text.as_bytes()[from..]) {
            let Ok(next) = dfa.next_state(cache, state, *byte) else { break };
            state = next;
            if cache.clear_count() != clears {
                (idle, clears) = (idle_states(cache), cache.clear_count());
            }
            if idle.contains(&Some(state)) && text.is_char_boundary(end) {
                settled = end;
            }
        }
        settled
    }
}

impl RuleSet {
    fn compile(rules: Vec<Rule>, placeholder: Option<&str>) -> Result<Option<Self>, PatternError> {
        let patterns = patterns(&rules, placeholder)?;
        if patterns.is_empty() {
            return Ok(None);
        }
        let config = Regex::config().which_captures(WhichCaptures::Implicit).nfa_size_limit(Some(MAX_PROGRAM_BYTES));
        let regex = Regex::builder().configure(config).build_many(&patterns);
        let too_large = |_| PatternError("the patterns are too large; use lower repeat counts, and `[0-9]` for `\\d`".to_owned());
        let regex = regex.map_err(too_large)?;
        let ends = DFA::builder().configure(DFA::config().skip_cache_capacity_check(true)).build_many(&patterns);
        Ok(Some(Self { regex, ends: ends.map_err(|error| PatternError(error.to_string()))?, caches: Pool::new(|| None), rules }))
    }

    /// If the searches exceed their limit, the rest of the text counts as one value of the strictest rule: nothing passes unchecked.
    fn hits<'a>(&'a self, text: &'a str, mut from: usize, stop: &'a AtomicBool) -> impl Iterator<Item = Hit<'a>> {
        // Most texts have no candidate, and need only the first search.
        let mut later: Option<(MatchEnds<'a>, PoolGuard<'a, Option<Cache>, _>)> = None;
        std::iter::from_fn(move || {
            while !stop.load(Ordering::Relaxed) {
                let end = match &mut later {
                    None => text.len(),
                    Some((ends, pooled)) => {
                        let cache = pooled.get_or_insert_with(|| self.ends.create_cache());
                        let Ok(end) = ends.next(&self.ends, cache, from) else {
                            let range = std::mem::replace(&mut from, text.len())..text.len();
                            return (!range.is_empty()).then(|| Hit { range, rule: self.rules.iter().max_by_key(|rule| rule.action) });
                        };
                        end?
                    }
                };
                let found = self.regex.search(&Input::new(text).range(from..end))?;
                later.get_or_insert_with(|| (MatchEnds::new(text), self.caches.get()));
                let rule = self.rules.get(found.pattern().as_usize());
                let Some(Rule { detector: Detector::Builtin(builtin), .. }) = rule else {
                    from = found.end();
                    return Some(Hit { range: found.range(), rule });
                };
                if let Some(range) = builtin.confirm(text, found.range()) {
                    from = range.end;
                    return Some(Hit { range, rule });
                }
                from = if builtin.is_numeric() { found.start() + 1 } else { found.end() };
            }
            None
        })
    }
}

fn patterns(rules: &[Rule], placeholder: Option<&str>) -> Result<Vec<String>, PatternError> {
    let pattern = |rule: &Rule| match &rule.detector {
        Detector::Builtin(builtin) => Ok(builtin.pattern().to_owned()),
        Detector::Pattern { regex, .. } => own_pattern(regex),
    };
    rules.iter().map(pattern).chain(placeholder.map(|pattern| Ok(pattern.to_owned()))).collect()
}

/// Checks an operator's pattern, and makes its word boundaries those of ASCII: a DFA cannot decide the others.
fn own_pattern(regex: &str) -> Result<String, PatternError> {
    let parsed =
        syntax::parse(regex).map_err(|error| PatternError(error.to_string().lines().last().unwrap_or_default().replace("error: ", "")))?;
    if parsed.properties().minimum_len() == Some(0) {
        return Err(PatternError("it matches an empty text".to_owned()));
    }
    let pieces = regex.split(r"\\").map(|piece| piece.replace(r"\b", r"(?-u:\b)").replace(r"\B", r"(?-u:\B)"));
    Ok(pieces.collect::<Vec<_>>().join(r"\\"))
}

/// What [`crate::Redactor`] writes. It has nothing that JSON, HTML, URLs or shells would escape.
const PLACEHOLDER: &str = "TG_[A-Z]{1,24}_[0-9A-F]{12}";

const MAX_PROGRAM_BYTES: usize = 8 << 20;
