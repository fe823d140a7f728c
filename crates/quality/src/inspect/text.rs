//! Defects that show in a text alone.

/// If the last `least` bytes or more repeat a phrase at least 4 times: that phrase from each of its first words on, to look for in the prompt.
pub(super) fn repeated_tail(text: &str, least: usize) -> Option<Vec<&str>> {
    let tail: Vec<u8> = text.bytes().rev().take(TAIL).collect();
    // Knuth, Morris and Pratt: a prefix minus its longest border is its shortest period.
    let (mut borders, mut period) = (vec![0; tail.len()], None);
    for at in 1..tail.len() {
        let mut border = borders[at - 1];
        while border > 0 && tail[at] != tail[border] {
            border = borders[border - 1];
        }
        borders[at] = border + usize::from(tail[at] == tail[border]);
        let length = at + 1;
        if length >= least && (length - borders[at]) * REPEATS <= length {
            period = Some(length - borders[at]);
        }
    }
    let period = period?;
    let last_but_one = text.len() - 2 * period..text.len() - period;
    let starts = last_but_one.filter(|at| !text.as_bytes()[at - 1].is_ascii_alphanumeric());
    let phrases = starts.filter_map(|at| text.get(at..at + period)).map(|phrase| phrase.trim_matches(|one: char| !one.is_alphanumeric()));
    Some(phrases.filter(|phrase| !phrase.is_empty()).take(PHRASES).collect())
}

/// The first replacement character, token of a chat template, or tool call in a template's markup.
pub(super) fn leaked_marker(text: &str) -> Option<&str> {
    let special = [("<|", "|>"), ("<｜", "｜>")].into_iter().find_map(|(open, close)| {
        text.match_indices(open).find_map(|(at, _)| {
            let rest = &text[at + open.len()..];
            let is_of_name = |one: &char| one.is_ascii_alphanumeric() || matches!(one, '_' | '▁');
            let name: usize = rest.chars().take(LONGEST_TOKEN).take_while(is_of_name).map(char::len_utf8).sum();
            (name >= 3 && rest[name..].starts_with(close)).then(|| &text[at..at + open.len() + name + close.len()])
        })
    });
    special.or_else(|| MARKERS.into_iter().find(|marker| text.contains(marker)))
}

/// Those of Gemma, Mistral, Qwen, Llama and GLM that are not of the form `<|name|>`.
const MARKERS: [&str; 9] =
    ["\u{fffd}", "<start_of_turn>", "<end_of_turn>", "[INST]", "[/INST]", "[TOOL_CALLS]", "<tool_call>", "<function=", "<arg_key>"];
const LONGEST_TOKEN: usize = 40;
/// Bytes; a quarter of it is the longest phrase that is found.
const TAIL: usize = 4_096;
const REPEATS: usize = 4;
/// Each is a search of the prompt.
const PHRASES: usize = 16;
