//! One text that arrives in deltas. Only what may be the start of a value or a placeholder is held back.

use tidegate_wire_core::Signing;

use crate::detect::{Field, LOOK_BEHIND, Siblings};
use crate::quoting::{Quoting, escaped};
use crate::redactor::{Placeholders, Redactor};
use crate::scanner::{Scan, Scanner};

/// A streamed text, or streamed JSON arguments.
pub(crate) struct Channel {
    text: Pending,
    json: Option<JsonState>,
}

/// The end of a text, which has not been released.
#[derive(Default)]
struct Pending {
    /// Begins with `released` bytes, which patterns may look back at.
    text: String,
    released: usize,
    /// A long text is searched again only after it has grown by an eighth, which keeps the work linear.
    search_at: usize,
    field: Field,
    /// Has read all that was released.
    quoting: Quoting,
    /// For reasoning that may still get a signature. Such a text is released only up to its first replacement.
    signing: Option<Signing>,
}

/// Where the last delta of JSON has ended. Strings are scanned decoded, and other tokens one by one.
#[derive(Default)]
struct JsonState {
    in_string: bool,
    /// An incomplete escape within a string, or an incomplete token outside of one.
    partial: String,
    /// The first half of a surrogate pair.
    surrogate: Option<u16>,
    siblings: Siblings,
    /// What `siblings` becomes if the last string turns out to be a name.
    if_name: Siblings,
}

impl Channel {
    pub(crate) fn text(signing: Option<Signing>) -> Self {
        Self { text: Pending { signing, ..Pending::default() }, json: None }
    }

    pub(crate) fn json() -> Self {
        Self { text: Pending::default(), json: Some(JsonState::default()) }
    }

    pub(crate) fn prefetch(&self) {
        tidegate_wire_core::prefetch(&*self.text.text);
    }

    /// Takes a delta, and returns what may be sent in its place.
    pub(crate) fn push(&mut self, delta: &str, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let Some(json) = &mut self.json else {
            self.text.text.push_str(delta);
            return self.text.release(scanner, redactor);
        };
        let mut out = String::new();
        for c in delta.chars() {
            if !json.in_string {
                if c.is_whitespace() || "\"{}[]:,".contains(c) {
                    out.push_str(&json.finish_token(scanner, redactor));
                    out.push(c);
                    json.in_string = c == '"';
                    if c == ':' {
                        json.siblings = json.if_name;
                    }
                    if ":{},".contains(c) {
                        self.text.field = json.siblings.field(c != ':');
                    }
                } else {
                    json.partial.push(c);
                }
            } else if c == '"' && json.partial.is_empty() {
                let siblings = json.siblings.after_value(&self.text.text);
                let if_name = json.siblings.after_name(&self.text.text);
                *json = JsonState { siblings, if_name, ..JsonState::default() };
                out.push_str(&escaped(&self.text.flush(scanner, redactor)));
                out.push(c);
            } else {
                json.decode(c, &mut self.text.text);
            }
        }
        out + &escaped(&self.text.release(scanner, redactor))
    }

    /// How much is held back.
    pub(crate) fn held_bytes(&self) -> usize {
        self.text.text.len() - self.text.released + self.json.as_ref().map_or(0, |json| json.partial.len())
    }

    pub(crate) fn may_be_signed(&self) -> bool {
        self.text.signing.is_some()
    }

    /// Whether what is held back has a replacement that a signature would forbid.
    pub(crate) fn awaits_signature(&mut self, scanner: &Scanner, redactor: &Redactor) -> bool {
        self.text.awaits_signature(self.text.text.len(), scanner, redactor)
    }

    /// The text has turned out to be signed: returns what was held back, unchanged.
    pub(crate) fn finish_signed(mut self) -> String {
        self.text.text.split_off(self.text.released)
    }

    /// The text has ended: returns what was held back.
    pub(crate) fn finish(mut self, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let rest = self.text.flush(scanner, redactor);
        match &mut self.json {
            None => rest,
            Some(json) if json.in_string => escaped(&rest) + &json.partial,
            Some(json) => json.finish_token(scanner, redactor),
        }
    }
}

impl Pending {
    fn release(&mut self, scanner: &Scanner, redactor: &mut Redactor) -> String {
        if self.text.len() < self.search_at {
            return String::new();
        }
        let settled = scanner.settled(&self.text, self.released);
        if self.awaits_signature(settled, scanner, redactor) {
            self.search_at = usize::MAX;
            return String::new();
        }
        let out = self.edit(settled, scanner, redactor);
        let kept = self.text.floor_char_boundary(settled.saturating_sub(LOOK_BEHIND));
        self.text.drain(..kept);
        self.released = settled - kept;
        self.search_at = if self.text.len() > SHORT { self.text.len() + self.text.len() / 8 } else { 0 };
        out
    }

    fn flush(&mut self, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let out = self.edit(self.text.len(), scanner, redactor);
        *self = Self::default();
        out
    }

    fn awaits_signature(&mut self, end: usize, scanner: &Scanner, redactor: &Redactor) -> bool {
        let scan = Scan::of(&self.text[..end], self.released);
        self.signing.is_some() && redactor.would_edit(scanner, scan, &placeholders(self.signing, &mut self.quoting))
    }

    fn edit(&mut self, end: usize, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let scan = Scan { field: self.field, ..Scan::of(&self.text[..end], self.released) };
        let new = &self.text[self.released..end];
        if new.is_empty() {
            return String::new();
        }
        let edited = redactor.edit_scan(scanner, scan, placeholders(self.signing, &mut self.quoting.clone()));
        self.quoting.read(new);
        edited.unwrap_or_else(|| new.to_owned())
    }
}

impl JsonState {
    /// Takes a character of a string.
    fn decode(&mut self, c: char, text: &mut String) {
        if self.partial.is_empty() && c != '\\' {
            text.extend(self.surrogate.take().map(|_| char::REPLACEMENT_CHARACTER));
            return text.push(c);
        }
        self.partial.push(c);
        let unit = match self.partial.as_bytes() {
            [_] => return,
            [_, b'u', digits @ ..] if digits.len() < 4 => return,
            [_, b'u', ..] => u16::from_str_radix(&self.partial[2..], 16).ok(),
            [_, letter] => {
                br#""\/bfnrt"#.iter().zip(b"\"\\/\x08\x0c\n\r\t").find(|(known, _)| *known == letter).map(|(_, byte)| (*byte).into())
            }
            _ => None,
        };
        match unit {
            Some(0xD800..0xDC00) if self.surrogate.is_none() => self.surrogate = unit,
            Some(unit) => {
                let units = self.surrogate.take().into_iter().chain([unit]);
                text.extend(char::decode_utf16(units).map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER)));
            }
            None => text.push_str(&self.partial),
        }
        self.partial.clear();
    }

    /// A number that is replaced becomes a string.
    fn finish_token(&mut self, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let token = std::mem::take(&mut self.partial);
        if token.starts_with(|c: char| c == '-' || c.is_ascii_digit()) {
            self.siblings = self.siblings.after_value(&token);
        }
        redactor.edit(scanner, &token, 0).map_or(token, |edited| format!("\"{}\"", escaped(&edited)))
    }
}

/// A value that is restored in reasoning which is signed after all would go back to the provider unscanned.
fn placeholders(signing: Option<Signing>, quoting: &mut Quoting) -> Placeholders<'_> {
    if signing == Some(Signing::AnyTime) { Placeholders::Keep } else { Placeholders::Restore(quoting) }
}

const SHORT: usize = 256;
