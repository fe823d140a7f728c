//! The operator's patterns as one automaton, which reads each byte once however many there are.

use std::ops::Range;

use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::meta::Regex;
use regex_automata::nfa::thompson::WhichCaptures;
use regex_automata::util::pool::Pool;
use regex_automata::util::syntax;

use crate::match_ends::{MatchEnds, TooMuchWork};

/// Why a pattern cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(pub(crate) String);

#[derive(Debug)]
pub(crate) struct Patterns {
    regex: Regex,
    /// The same patterns, for [`MatchEnds`].
    ends: DFA,
    caches: Pool<Option<Cache>>,
}

/// The successive searches in one text.
pub(crate) struct Search<'a> {
    patterns: &'a Patterns,
    text: &'a str,
    /// Most texts have no match, and need only the first search.
    later: Option<Box<(MatchEnds<'a>, CacheGuard<'a>)>>,
}

type CacheGuard<'a> = regex_automata::util::pool::PoolGuard<'a, Option<Cache>, fn() -> Option<Cache>>;

impl Patterns {
    /// Of two matches with the same start, that of the earlier pattern wins.
    pub(crate) fn new(patterns: &[String]) -> Result<Self, PatternError> {
        let config = Regex::config().which_captures(WhichCaptures::Implicit).nfa_size_limit(Some(MAX_PROGRAM_BYTES));
        let too_large = |_| PatternError("the patterns are too large; use lower repeat counts, and `[0-9]` for `\\d`".to_owned());
        let regex = Regex::builder().configure(config).build_many(patterns).map_err(too_large)?;
        let ends = DFA::builder().configure(DFA::config().skip_cache_capacity_check(true)).build_many(patterns);
        Ok(Self { regex, ends: ends.map_err(|error| PatternError(error.to_string()))?, caches: Pool::new(|| None) })
    }

    pub(crate) fn search<'a>(&'a self, text: &'a str) -> Search<'a> {
        Search { patterns: self, text, later: None }
    }
}

impl Search<'_> {
    /// The first match from `from` on, with the number of its pattern.
    pub(crate) fn next(&mut self, from: usize) -> Result<Option<(Range<usize>, usize)>, TooMuchWork> {
        let Self { patterns, text, later } = self;
        let end = match later.as_deref_mut() {
            None => Some(text.len()),
            Some((ends, cache)) => ends.next(&patterns.ends, cache.get_or_insert_with(|| patterns.ends.create_cache()), from)?,
        };
        let Some(found) = end.and_then(|end| patterns.regex.search(&Input::new(*text).range(from..end))) else { return Ok(None) };
        later.get_or_insert_with(|| Box::new((MatchEnds::new(text), patterns.caches.get())));
        Ok(Some((found.range(), found.pattern().as_usize())))
    }
}

/// Checks an operator's pattern, and makes its word boundaries those of ASCII: a DFA cannot decide the others.
pub(crate) fn checked(regex: &str) -> Result<String, PatternError> {
    let parsed =
        syntax::parse(regex).map_err(|error| PatternError(error.to_string().lines().last().unwrap_or_default().replace("error: ", "")))?;
    if parsed.properties().minimum_len() == Some(0) {
        return Err(PatternError("it matches an empty text".to_owned()));
    }
    let chunks = regex.split(r"\\").map(|chunk| chunk.replace(r"\b", r"(?-u:\b)").replace(r"\B", r"(?-u:\B)"));
    Ok(chunks.collect::<Vec<_>>().join(r"\\"))
}

const MAX_PROGRAM_BYTES: usize = 8 << 20;
