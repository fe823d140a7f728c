//! Finds where successive matches in one text end, in linear time.
//!
//! A search reads on after a match while a preferred one is still possible: in `4000-4000-…`, an e-mail address is possible up to the end of
//! the text. Searching again after each match would be quadratic. So states that led to no match are remembered with their positions, and a
//! later search stops at them (Reps, "Maximal-munch tokenization in linear time", 1998).

use regex_automata::Input;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};

/// The searches in one text.
pub(crate) struct MatchEnds<'a> {
    text: &'a str,
    /// For every [`STRIDE`] bytes, the latest states from which no match follows.
    fruitless: Vec<[Option<LazyStateID>; 4]>,
    /// The checkpoints that this search has passed since its last match.
    trail: Vec<(usize, LazyStateID)>,
    steps_left: usize,
}

/// The searches have read the text more than [`MAX_PASSES`] times.
#[derive(Debug)]
pub(crate) struct TooMuchWork;

impl<'a> MatchEnds<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, fruitless: Vec::new(), trail: Vec::new(), steps_left: text.len().saturating_mul(MAX_PASSES).max(FREE_STEPS) }
    }

    /// The end of the first match from `from` on. Every call takes the same `dfa` and `cache`.
    pub(crate) fn next(&mut self, dfa: &DFA, cache: &mut Cache, from: usize) -> Result<Option<usize>, TooMuchWork> {
        let mut clears = cache.clear_count();
        let mut end = None;
        let mut state = dfa.start_state_forward(cache, &Input::new(self.text).range(from..)).map_err(|_| TooMuchWork)?;
        for at in from..=self.text.len() {
            self.steps_left = self.steps_left.checked_sub(1).ok_or(TooMuchWork)?;
            let next = match self.text.as_bytes().get(at) {
                Some(byte) => dfa.next_state(cache, state, *byte),
                None => dfa.next_eoi_state(cache, state),
            };
            state = next.map_err(|_| TooMuchWork)?;
            // Clearing the cache gives the IDs of states a new meaning.
            if cache.clear_count() != clears {
                clears = cache.clear_count();
                self.fruitless.clear();
                self.trail.clear();
            }
            // The automaton reports a match one byte after its end.
            if state.is_match() {
                end = Some(at);
                self.trail.clear();
            } else if state.is_dead() {
                break;
            } else if end.is_some() && at % STRIDE == 0 {
                if self.fruitless.get(at / STRIDE).is_some_and(|known| known.contains(&Some(state))) {
                    break;
                }
                self.trail.push((at / STRIDE, state));
            }
        }
        for (checkpoint, state) in self.trail.drain(..) {
            self.fruitless.resize(self.fruitless.len().max(checkpoint + 1), [None; 4]);
            self.fruitless[checkpoint].rotate_right(1);
            self.fruitless[checkpoint][0] = Some(state);
        }
        Ok(end)
    }
}

const STRIDE: usize = 32;
/// A match at every byte costs up to [`STRIDE`] passes.
const MAX_PASSES: usize = 64;
const FREE_STEPS: usize = 1 << 16;

#[cfg(test)]
mod tests {
    use regex_automata::meta::Regex;

    use super::*;

    #[test]
    fn the_ends_are_those_of_a_plain_search() {
        let patterns = [r"[a-c-]+@c", r"a(?:bb)*!", r"(?-u:\b)ab?", "c-"];
        let dfa = DFA::new_many(&patterns).unwrap();
        let regex = Regex::new_many(&patterns).unwrap();
        for seed in 0..100 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut cache = dfa.create_cache();
            let text: String =
                (0..40).map(|_| ["a", "b", "c-", "-a", "bb", "ab-", "@", "!"][rng.usize(..8)].repeat(rng.usize(1..20))).collect();
            let mut ends = MatchEnds::new(&text);
            for found in regex.find_iter(&text) {
                assert_eq!(ends.next(&dfa, &mut cache, found.start()).unwrap(), Some(found.end()), "seed {seed}");
            }
        }
    }
}
