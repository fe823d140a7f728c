//! The order of reasoning, text and tool calls within a model's turn.
//!
//! A message of chat completions has one field for each of the three, and vendors reject signed reasoning that comes back in another place. So
//! a turn with an unusual order gets one more entry in `reasoning_details`, which describes it. The entry has only fields that clients know and
//! return, and no vendor receives it.

use tidegate_json::Json;

/// The format of that entry.
pub const ORDER_FORMAT: &str = "tidegate-order";

/// A part of a turn in the usual order: reasoning blocks, then text, then tool calls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Run {
    pub reasoning: usize,
    /// In the unit that [`TurnOrder::text`] was given.
    pub text: usize,
    pub calls: usize,
}

/// A turn as its runs. The usual turn is one run, and allocates nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TurnOrder {
    earlier: Vec<Run>,
    last: Run,
}

/// What a provider's encoder writes next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// The signed reasoning block with this index.
    Reasoning(usize),
    Text(String),
    /// The tool call with this index.
    Call(usize),
}

impl TurnOrder {
    pub fn reasoning(&mut self) {
        self.begin_run_if(self.last.text + self.last.calls > 0);
        self.last.reasoning += 1;
    }

    pub fn text(&mut self, amount: usize) {
        self.begin_run_if(amount > 0 && self.last.calls > 0);
        self.last.text += amount;
    }

    pub fn call(&mut self) {
        self.last.calls += 1;
    }

    fn begin_run_if(&mut self, is_out_of_order: bool) {
        if is_out_of_order && self.earlier.len() + 1 < MAX_RUNS {
            self.earlier.push(std::mem::take(&mut self.last));
        }
    }

    /// All runs but the last, which has the rest of the turn.
    pub fn earlier(&self) -> &[Run] {
        &self.earlier
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        self.earlier.iter().chain([&self.last])
    }

    /// Whether the turn needs the entry. No model ends a turn with reasoning: a client has moved that there.
    fn is_unusual(&self) -> bool {
        !self.earlier.is_empty() && self.last.text + self.last.calls > 0 && self.runs().any(|run| run.reasoning > 0)
    }

    /// Writes the entry into an open `reasoning_details`, if the turn needs it. The runs count signed blocks, and characters.
    pub(crate) fn write_entry(&self, index: usize, json: &mut Json<'_>) {
        if !self.is_unusual() {
            return;
        }
        let runs: Vec<String> = self.runs().map(|run| format!("{},{},{}", run.reasoning, run.text, run.calls)).collect();
        json.open_object();
        json.string_at("type", "reasoning.encrypted");
        json.string_at("data", &runs.join(";"));
        super::seal::end(ORDER_FORMAT, index, json);
    }

    /// The same for runs that count the parts of the text. `lengths` has the characters of each, and is read only for an unusual turn.
    pub fn write_entry_by_parts(mut self, mut lengths: impl Iterator<Item = usize>, index: usize, json: &mut Json<'_>) {
        if self.is_unusual() {
            self.earlier.iter_mut().chain([&mut self.last]).for_each(|run| run.text = lengths.by_ref().take(run.text).sum());
            self.write_entry(index, json);
        }
    }

    /// The entry as a chunk's `reasoning_details`; `None` if the turn needs none.
    pub fn entry(&self, index: usize) -> Option<bytes::BytesMut> {
        let mut entry = bytes::BytesMut::new();
        self.write_entry(index, &mut Json::new(&mut entry));
        (!entry.is_empty()).then_some(entry)
    }
}

/// The steps that the `data` of an entry describes. `None` if they do not fit the message, because the client has edited it.
pub fn steps(data: &str, signed_blocks: usize, mut text: &str, calls: usize) -> Option<Vec<Step>> {
    let run = |run: &str| {
        let mut numbers = run.split(',').map(|number| number.parse::<u32>().ok().map(|number| number as usize));
        Some(Run { reasoning: numbers.next()??, text: numbers.next()??, calls: numbers.next()?? })
    };
    let runs: Vec<Run> = data.split(';').take(MAX_RUNS).map(run).collect::<Option<_>>()?;
    let total = |count: fn(&Run) -> usize| runs.iter().map(count).sum::<usize>();
    if total(|run| run.reasoning) != signed_blocks || total(|run| run.calls) != calls {
        return None;
    }
    // A guardrail may have changed the length of the text.
    let is_edited = text.chars().count() != total(|run| run.text);
    let takes_rest = runs.iter().rposition(|run| run.text > 0).unwrap_or(0);
    let mut reasoning = (0..signed_blocks).map(Step::Reasoning);
    let mut calls = (0..calls).map(Step::Call);
    let mut steps = Vec::new();
    for (at, run) in runs.iter().enumerate() {
        let end = text.char_indices().nth(run.text).filter(|_| at != takes_rest).map_or(text.len(), |(end, _)| end);
        // The place may then be within a placeholder.
        let end = if is_edited && end > 0 { text[end..].find(char::is_whitespace).map_or(text.len(), |more| end + more) } else { end };
        let (own, rest) = text.split_at(end);
        text = rest;
        steps.extend(reasoning.by_ref().take(run.reasoning));
        steps.extend((!own.trim().is_empty()).then(|| Step::Text(own.to_owned())));
        steps.extend(calls.by_ref().take(run.calls));
    }
    Some(steps)
}

/// What follows is counted as part of the last run.
const MAX_RUNS: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    /// `r` is a signed block, `c` a call, and any other letter a character of the text.
    fn data(turn: &str) -> Option<String> {
        let mut order = TurnOrder::default();
        for letter in turn.chars() {
            match letter {
                'r' => order.reasoning(),
                'c' => order.call(),
                _ => order.text(1),
            }
        }
        let entry: serde_json::Value = tidegate_json::from_slice(&order.entry(0)?).unwrap();
        Some(entry["data"].as_str().unwrap().to_owned())
    }

    fn turn(steps: Vec<Step>) -> String {
        let letters = steps.into_iter().map(|step| match step {
            Step::Reasoning(_) => "r".to_owned(),
            Step::Text(text) => text,
            Step::Call(_) => "c".to_owned(),
        });
        letters.collect()
    }

    #[test]
    fn an_unusual_turn_is_rebuilt_from_its_entry() {
        for original in ["rabrc", "rcrc", "ärcérxcc", "rcx", "rrxrycrz"] {
            let text: String = original.chars().filter(|letter| !matches!(letter, 'r' | 'c')).collect();
            let steps = steps(&data(original).unwrap(), original.matches('r').count(), &text, original.matches('c').count());
            assert_eq!(turn(steps.unwrap()), original);
        }
    }

    #[test]
    fn a_usual_or_unsigned_turn_has_no_entry() {
        for usual in ["", "rxc", "rrcc", "cx", "xcr"] {
            assert_eq!(data(usual), None, "{usual}");
        }
    }

    #[test]
    fn an_edited_message_loses_no_text_or_is_written_as_usual() {
        let data = data("rabrxyc").unwrap();
        assert_eq!(turn(steps(&data, 2, "ab xyz", 1).unwrap()), "rabr xyzc");
        assert_eq!(turn(steps(&data, 2, "[MASK] xy", 1).unwrap()), "r[MASK]r xyc");
        assert_eq!(turn(steps(&data, 2, "a", 1).unwrap()), "rarc");
        for (data, blocks, calls) in [(&*data, 1, 1), (&data, 2, 0), ("", 0, 0), ("1,x,0", 1, 0)] {
            assert_eq!(steps(data, blocks, "ab", calls), None);
        }
    }
}
