//! One text that arrives in deltas. Only what may be the start of a value or a placeholder is held back.

use crate::builtin::LOOK_BEHIND;
use crate::redactor::Redactor;
use crate::scanner::Scanner;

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
}

/// Where the last delta of JSON has ended. Strings are scanned decoded, and other tokens one by one.
#[derive(Default)]
struct JsonState {
    in_string: bool,
    /// An incomplete escape within a string, or an incomplete token outside of one.
    partial: String,
    /// The first half of a surrogate pair.
    surrogate: Option<u16>,
}

impl Channel {
    pub(crate) fn text() -> Self {
        Self { text: Pending::default(), json: None }
    }

    pub(crate) fn json() -> Self {
        Self { text: Pending::default(), json: Some(JsonState::default()) }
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
                } else {
                    json.partial.push(c);
                }
            } else if c == '"' && json.partial.is_empty() {
                out.push_str(&escaped(&self.text.flush(scanner, redactor)));
                out.push(c);
                *json = JsonState::default();
            } else {
                json.decode(c, &mut self.text.text);
            }
        }
        out + &escaped(&self.text.release(scanner, redactor))
    }

    pub(crate) fn is_holding(&self) -> bool {
        self.text.text.len() > self.text.released || self.json.as_ref().is_some_and(|json| !json.partial.is_empty())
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

    fn edit(&self, end: usize, scanner: &Scanner, redactor: &mut Redactor) -> String {
        let text = &self.text[..end];
        redactor.edit(scanner, text, self.released).unwrap_or_else(|| text[self.released..].to_owned())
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
        redactor.edit(scanner, &token, 0).map_or(token, |edited| format!("\"{}\"", escaped(&edited)))
    }
}

fn escaped(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    tidegate_json::escape(text, &mut out);
    String::from_utf8(out).unwrap_or_default()
}

const SHORT: usize = 256;
