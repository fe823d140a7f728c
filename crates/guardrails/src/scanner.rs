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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Builtin;

    /// A search to the end of the text after each candidate, without a limit.
    fn plain_hits(set: &RuleSet, text: &str) -> Vec<(Range<usize>, Option<String>)> {
        let (mut hits, mut from) = (Vec::new(), 0);
        while let Some(found) = set.regex.search(&Input::new(text).range(from..)) {
            let rule = set.rules.get(found.pattern().as_usize());
            let builtin = rule.and_then(|rule| if let Detector::Builtin(builtin) = &rule.detector { Some(builtin) } else { None });
            let range = builtin.map_or(Some(found.range()), |builtin| builtin.confirm(text, found.range()));
            let is_numeric = builtin.is_some_and(|builtin| builtin.is_numeric());
            from = range.as_ref().map_or(if is_numeric { found.start() + 1 } else { found.end() }, |range| range.end);
            hits.extend(range.map(|range| (range, rule.map(|rule| rule.detector.name().to_string()))));
        }
        hits
    }

    #[test]
    fn large_ordinary_texts_have_the_hits_of_a_plain_search() {
        let own = Detector::Pattern { name: "ticket".into(), regex: r"\bÜ-\d+\b".to_owned() };
        let detectors = Builtin::ALL.map(Detector::Builtin).into_iter().chain([own]);
        let rules: Vec<Rule> = detectors.map(|detector| Rule { guardrail: "all".into(), detector, action: Action::Mask }).collect();
        let scanner = Scanner::new(&rules).expect("the patterns are valid");
        let set = scanner.enforcing.as_ref().expect("the rules mask");
        // `#` becomes a digit, so most numbers fail their checksum.
        for line in [
            "####,user###@example.com,415-555-01##,4111 1111 1111 1111,DE89 3704 0044 0532 0130 00,Ü-##\n",
            "order 4############### of #### #### #### ####, DE## #### #### #### #### ##, +## ## ######, lib@#.#.#\n",
            "# ",
            "4### ",
            "20##-##-##T##:##:## ########-####-####-####-############ 10.#.##.### größe=5###############\n",
        ] {
            let mut rng = fastrand::Rng::with_seed(1);
            let lines = line.repeat(100_000 / line.len());
            let text = format!(
                "a@example.com {} z@example.com.",
                lines.chars().map(|c| if c == '#' { rng.digit(10) } else { c }).collect::<String>()
            );
            let stop = AtomicBool::new(false);
            let hits: Vec<_> =
                set.hits(&text, 0, &stop).map(|hit| (hit.range, hit.rule.map(|rule| rule.detector.name().to_string()))).collect();
            assert!(hits.len() >= 2 && hits == plain_hits(set, &text), "{line}");
        }
    }
}
