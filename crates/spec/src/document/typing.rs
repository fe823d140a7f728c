//! Recognises mistakes that word processors, spreadsheets and fast typing make in YAML, so that each gets a message of its own.
//!
//! Only what is certainly wrong is an error. What may be intended, such as curved quotes in a name, is a warning.

use super::problem::Problem;
use super::tree::{Node, SourceId, Span, Value};

/// Warns of characters in an unquoted text that look like others.
pub(super) fn look_alike(text: &str, span: &Span) -> Option<Problem> {
    if text.is_ascii() {
        return None;
    }
    let problem = |message: &str| Problem::error(*span, message).warning();
    if text.starts_with(QUOTES) && text.ends_with(QUOTES) {
        return Some(problem("typographic quotes are part of this text").help("write straight ones: `\"…\"`"));
    }
    let help = "type an ordinary space in its place; where it is meant, put the text into quotes";
    text.contains(SPACES).then(|| problem("a no-break space is part of this text").help(help))
}

/// `{prompt: 0,15}` is `prompt: 0` and a key `15`. Puts the number together again and says so.
pub(super) fn decimal_comma(before: &mut Node, key: &Node, value: &Node, text: &str) -> Option<Problem> {
    let digits =
        |node: &Node| node.text().filter(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())).map(str::to_owned);
    let whole = digits(before)?;
    let fraction = digits(key)?;
    let between = text.get(before.span.range().end..key.span.range().start)?;
    if between != "," || !value.is_null() || !value.span.range().is_empty() {
        return None;
    }
    let span = Span::new(key.span.source(), before.span.range().start..key.span.range().end);
    let number = format!("{whole}.{fraction}");
    let problem = Problem::error(span, format!("`{whole},{fraction}` has a comma, which ends a value here")).help(number_help(&number));
    *before = Node::new(span, Value::Scalar { text: number.into(), plain: true });
    Some(problem)
}

/// Advice for a number with a comma; `None` when the text is not such a number.
pub(crate) fn without_comma(text: &str) -> Option<String> {
    let (whole, fraction) = text.trim_start_matches(['-', '+']).split_once(',')?;
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    (digits(whole) && digits(fraction)).then(|| number_help(&text.replace(',', ".")))
}

fn number_help(number: &str) -> String {
    let thousands = number.rsplit('.').next().is_some_and(|fraction| fraction.len() == 3);
    let thousands = if thousands { format!(", or `{}` for thousands", number.replace('.', "")) } else { String::new() };
    format!("write a decimal point: `{number}`{thousands}")
}

/// The likely cause of a text that is not YAML, looked for where the reader gave up and a few lines before.
pub(super) fn cause(text: &str, at: usize, source: SourceId) -> Option<Problem> {
    let end = text[at..].find('\n').map_or(text.len(), |end| at + end);
    let mut start = end;
    for line in text[..end].rsplit('\n').take(LINES_BEFORE) {
        start -= line.len();
        let span = |from: usize, length: usize| Span::new(source, start + from..start + from + length);
        if !line.trim_start().starts_with('#') {
            if let Some(place) = line.find(SPACES) {
                let length = line[place..].chars().next().map_or(0, char::len_utf8);
                let message = "a no-break space, which YAML takes for a letter";
                return Some(Problem::error(span(place, length), message).help("type an ordinary space in its place"));
            }
            if let Some((key, value)) = missing_colon(line) {
                let place = line.len() - line.trim_start().len();
                let problem = Problem::error(span(place, line.trim().len()), format!("no colon after `{key}`"));
                return Some(problem.help(format!("write `{key}: {value}`")));
            }
        }
        start = start.saturating_sub(1);
    }
    None
}

/// Key and value of a line such as `region eu` or `region:eu`, which lacks the colon or the space between them.
pub(super) fn missing_colon(line: &str) -> Option<(&str, &str)> {
    let line = line.trim();
    let line = line.strip_prefix("- ").unwrap_or(line).trim_start();
    if line.contains(": ") || line.ends_with(':') {
        return None;
    }
    let end = line.find(|c: char| !c.is_ascii_lowercase() && c != '_')?;
    let (key, rest) = line.split_at(end);
    let value = rest.strip_prefix(':').unwrap_or(rest).trim_start();
    let parted = rest.starts_with([' ', ':']) && !rest.starts_with("://");
    (!key.is_empty() && parted && !value.is_empty()).then_some((key, value))
}

/// Quotes of word processors.
const QUOTES: [char; 9] = ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
/// Spaces that YAML takes for letters.
const SPACES: [char; 7] = ['\u{A0}', '\u{2007}', '\u{202F}', '\u{3000}', '\u{200B}', '\u{2060}', '\u{FEFF}'];
/// Lines to look at: a YAML reader notices a missing colon only at the next line that has one.
const LINES_BEFORE: usize = 3;

#[cfg(test)]
mod tests {
    use crate::tests::parse;
    use crate::{Environment, Secrets};

    fn findings(text: &str) -> String {
        let (_, report) = parse("a.yaml", text, &Environment::default(), Secrets::Optional);
        report.lines().collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn slips_of_other_programs_get_their_own_sentence() {
        const ENDPOINT: &str =
            "endpoints:\n  - {provider: openai, model: a/b, context_length: 1000, prices: {prompt: PRICE, completion: 2}}\n";
        for (text, said) in [
            (ENDPOINT.replace("PRICE", "0,15"), "`0,15` has a comma, which ends a value here; write a decimal point: `0.15`"),
            (ENDPOINT.replace("PRICE", "\"0,15\""), "0,15"),
            ("telemetry:\n  sample_ratio: 0,5\n".to_owned(), "`0,5` has a comma; write a decimal point: `0.5`"),
            ("limits:\n  connections: 1,000\n".to_owned(), "write a decimal point: `1.000`, or `1000` for thousands"),
            (
                "# Office\nregion eu\nlisteners:\n  - address: 127.0.0.1:1\n".to_owned(),
                "a.yaml:2:1: no colon after `region`; write `region: eu`",
            ),
            ("region:eu\nlisteners: []\n".to_owned(), "a.yaml:1:1: no colon after `region`; write `region: eu`"),
            ("region eu\n".to_owned(), "a.yaml:1:1: no colon after `region`; write `region: eu`"),
            ("region: “eu”\n".to_owned(), "a.yaml:1:9: typographic quotes are part of this text"),
            ("region:\u{A0}eu\nlisteners: []\n".to_owned(), "a.yaml:1:8: a no-break space"),
            ("operations:\n\u{A0}\u{A0}enabled: true\n".to_owned(), "no-break space"),
        ] {
            let found = findings(&text);
            assert!(found.contains(said), "{text}\n{found}");
        }
    }
}
