//! Defects that show in a text alone.

/// If the last `least` bytes or more repeat a phrase at least 4 times: that phrase from each of its first words on, to look for in the prompt.
pub(super) fn repeated_tail(text: &str, least: usize) -> Option<Vec<&str>> {
    let tail: Vec<u8> = text.bytes().rev().take(TAIL).collect();
    // Knuth, Morris and Pratt: a prefix minus its longest border is its shortest period.
    let mut borders = vec![0; tail.len()];
    let mut period = None;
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

/// Whether a text of the prompt explains the repetition of one of these phrases. A model that loops often quotes, so it must stand out there.
pub(super) fn asks_to_repeat(prompt: &str, phrases: &[&str], is_of_user: bool) -> bool {
    let is_request =
        || is_of_user && prompt.len() <= LONGEST_REQUEST && ["epeat", " times", "forever"].iter().any(|word| prompt.contains(word));
    phrases.iter().filter(|phrase| prompt.contains(**phrase)).any(|phrase| {
        let forms = [
            format!("\"{phrase}\""),
            format!("'{phrase}'"),
            format!("{phrase} {phrase} {phrase}"),
            format!("{phrase}, {phrase}, {phrase}"),
        ];
        (phrase.len() >= LONG_PHRASE && prompt.matches(phrase).nth(REPEATS - 2).is_some())
            || is_request()
            || forms.iter().any(|form| prompt.contains(form))
    })
}

/// Replacement characters, tokens of a chat template, and the markup of its tool calls. One that is quoted as code has not leaked.
pub(super) fn leaked_markers(text: &str) -> impl Iterator<Item = &str> {
    let special = [("<|", "|>"), ("<｜", "｜"), ("<|", ">"), ("<", "|>")].into_iter().flat_map(move |(open, close)| {
        text.match_indices(open).filter_map(move |(at, _)| {
            let rest = &text[at + open.len()..];
            let is_of_name = |one: &char| one.is_ascii_alphanumeric() || matches!(one, '_' | '▁');
            let name: usize = rest.chars().take(LONGEST_TOKEN).take_while(is_of_name).map(char::len_utf8).sum();
            (name >= 3 && rest[name..].starts_with(close)).then(|| (at, &text[at..at + open.len() + name + close.len()]))
        })
    });
    let without_start = PAIRS.into_iter().filter(move |(start, _)| !text.contains(start)).map(|(_, end)| end);
    let known = MARKERS.into_iter().flatten().copied().chain(without_start).flat_map(move |marker| text.match_indices(marker));
    // Code is between two runs of backticks.
    let runs: Vec<usize> = text.match_indices('`').map(|(at, _)| at).filter(|at| !text[..*at].ends_with('`')).collect();
    let is_code = move |at: usize| {
        let before = runs.partition_point(|run| *run < at);
        before % 2 == 1 && before < runs.len()
    };
    special.chain(known).filter(move |(at, _)| !is_code(*at)).map(|(_, marker)| marker)
}

/// From the chat templates of the catalog's open models, where they have none of the forms `<|name|>`, `<｜name｜`, `<|name>` and `<name|>`.
const MARKERS: [&[&str]; 8] = [
    // Bytes that are no text, and the tokens of SentencePiece
    &["\u{fffd}", "<unk>", "<pad>", "<bos>", "<eos>"],
    // Gemma
    &["<start_of_turn>", "<end_of_turn>"],
    // Mistral
    &["[INST]", "[/INST]", "[TOOL_CALLS]", "[TOOL_RESULTS]", "[AVAILABLE_TOOLS]", "[SYSTEM_PROMPT]"],
    // Qwen, Llama, Hermes, Granite and MiMo
    &["<tool_call>", "</tool_call>", "<tool_response>", "<function=", "<parameter="],
    // GLM
    &["<arg_key>", "<arg_value>", "[gMASK]"],
    // MiniMax
    &["<minimax:tool_call>", "]<]minimax[>[", "]~b]", "[e~["],
    // Nemotron
    &["<TOOLCALL>", "<SPECIAL_1"],
    // Seed
    &["<seed:tool_call>", "<seed:eos>"],
];
/// Some hosts put the reasoning into the text, between both. The end alone shows that the template has opened it, and no parser has closed it.
const PAIRS: [(&str, &str); 5] =
    [("<think>", "</think>"), ("<mm:think>", "</mm:think>"), ("<seed:think>", "</seed:think>"), ("[THINK]", "[/THINK]"), ("<s>", "</s>")];
/// Bytes.
const LONG_PHRASE: usize = 12;
/// Bytes. A longer text has the words of such a request by chance.
const LONGEST_REQUEST: usize = 2_000;
const LONGEST_TOKEN: usize = 40;
/// Bytes; a quarter of it is the longest phrase that is found.
const TAIL: usize = 4_096;
const REPEATS: usize = 4;
/// Each is a search of the prompt.
const PHRASES: usize = 16;
