//! CSV that is safe to open in a spreadsheet, although clients choose some of its text.

use tidegate_ledger::Money;
use tidegate_runtime::terminal;

/// One line, with its line break.
pub fn line<T: AsRef<str>>(fields: impl IntoIterator<Item = T>) -> String {
    fields.into_iter().map(|text| field(text.as_ref())).collect::<Vec<_>>().join(",") + "\n"
}

/// A header line and rows.
pub(crate) fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    std::iter::once(line(head)).chain(rows.map(line)).collect()
}

/// A value that may be undefined, which is an empty field.
pub(crate) fn optional(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

fn field(text: &str) -> String {
    let escape = |c: char| if terminal::is_unsafe(c) { c.escape_default().to_string() } else { c.to_string() };
    let text: String = if text.contains(terminal::is_unsafe) { text.chars().map(escape).collect() } else { text.to_owned() };
    // A leading apostrophe keeps a spreadsheet from taking the text for a formula.
    let is_formula = text.starts_with(['=', '+', '-', '@']) && Money::parse_usd(&text).is_err() && text.parse::<f64>().is_err();
    let text = if is_formula { format!("'{text}") } else { text };
    if text.contains([',', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

/// A file looks up the names of the keys of so many rows together.
pub(crate) const NAMES_AT_ONCE: usize = 2_000;
