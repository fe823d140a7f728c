//! A configuration file as a tree that remembers where everything stood.
//!
//! The YAML parser gives events with positions; this keeps both, so that a problem found late (an unknown reference, a snapshot that
//! does not build) still points at the line that caused it. Numbers stay text until a field asks for them, so that a price is never
//! a binary float. The `yaml` module expands aliases and applies `<<` merges; the rest of the code sees a plain tree.
//!
//! A mesh of 50 000 endpoints is a million values, so a value is kept small: texts that repeat are kept once, and a value has a number in
//! the place of its key path, which is put together when a message needs it.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use super::mapping::Mapping;

/// Index of a text that values came from: 0 is the file, later ones are environment variables.
pub type SourceId = usize;

/// A part of one source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    source: u32,
    /// Bytes of the source's text.
    start: u32,
    end: u32,
}

/// One value and where it stood.
#[derive(Debug, Clone)]
pub struct Node {
    pub span: Span,
    /// Position among all values of the tree. A value comes before the values inside it: see [`Node::path_of`].
    pub number: u32,
    pub value: Value,
}

/// What a node holds.
#[derive(Debug, Clone)]
pub enum Value {
    /// A text; `plain` when it was written without quotes and may mean a number, a boolean or null.
    Scalar { text: Arc<str>, plain: bool },
    /// A list.
    Sequence(Box<[Node]>),
    /// Keys with their values.
    Mapping(Mapping),
}

/// One key of a mapping with its value.
#[derive(Debug, Clone)]
pub struct Entry {
    pub key: Arc<str>,
    pub key_span: Span,
    pub node: Node,
}

/// Both must stay small: a large file has a million of them.
const _: () = assert!(size_of::<Node>() <= 40 && size_of::<Entry>() <= 72);

impl Span {
    pub fn new(source: SourceId, range: Range<usize>) -> Span {
        // Texts are never that large, and there are never that many sources.
        let short = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Span { source: short(source), start: short(range.start), end: short(range.end) }
    }

    /// The span of a value that stands in no text.
    pub fn nowhere() -> Span {
        Span { source: u32::MAX, start: 0, end: 0 }
    }

    pub fn source(self) -> SourceId {
        self.source as usize
    }

    /// Bytes of the source's text.
    pub fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

impl Node {
    /// A value at this place.
    pub fn new(span: Span, value: Value) -> Node {
        Node { span, number: 0, value }
    }

    /// The value of a key, when this is a mapping that has it.
    pub fn get(&self, key: &str) -> Option<&Node> {
        match &self.value {
            Value::Mapping(mapping) => mapping.get(key),
            _ => None,
        }
    }

    /// The entries of a mapping; empty for any other value.
    pub fn entries(&self) -> &[Entry] {
        match &self.value {
            Value::Mapping(entries) => entries,
            _ => &[],
        }
    }

    /// The items of a sequence; empty for any other value.
    pub fn items(&self) -> &[Node] {
        match &self.value {
            Value::Sequence(items) => items,
            _ => &[],
        }
    }

    /// The text of a scalar.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Written as nothing, `~` or `null`.
    pub fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar { text, plain: true } if is_null_text(text))
    }

    /// What stands here, for messages.
    pub fn kind(&self) -> &'static str {
        match &self.value {
            Value::Scalar { .. } if self.is_null() => "nothing",
            Value::Scalar { plain: false, .. } => "a text",
            Value::Scalar { text, .. } => match &**text {
                "true" | "false" => "a boolean",
                text if text.parse::<f64>().is_ok() => "a number",
                _ => "a text",
            },
            Value::Sequence(_) => "a list",
            Value::Mapping(_) => "a mapping",
        }
    }

    /// Keeps the sections and the places of their entries, but not the values inside the entries.
    pub fn without_values(mut self) -> Node {
        let empty = || Value::Scalar { text: Arc::default(), plain: true };
        if let Value::Mapping(sections) = &mut self.value {
            for section in sections.entries_mut() {
                match &mut section.node.value {
                    Value::Mapping(entries) => entries.entries_mut().for_each(|entry| entry.node.value = empty()),
                    Value::Scalar { .. } | Value::Sequence(_) => section.node.value = empty(),
                }
            }
        }
        self
    }

    /// Takes the items out of the list at a key.
    pub fn take_items(&mut self, key: &str) -> Vec<Node> {
        let Value::Mapping(entries) = &mut self.value else { return Vec::new() };
        match entries.entries_mut().find(|entry| *entry.key == *key).map(|entry| &mut entry.node.value) {
            Some(Value::Sequence(items)) => std::mem::take(items).into_vec(),
            _ => Vec::new(),
        }
    }

    /// Numbers this value and all below it, so that their paths can be found. It must be called again after a value was added.
    pub fn number_all(&mut self) {
        self.number_from(0);
    }

    /// Numbers this value and all below it, from `next` on, and returns the next free number.
    fn number_from(&mut self, next: u32) -> u32 {
        self.number = next;
        match &mut self.value {
            Value::Scalar { .. } => next + 1,
            Value::Sequence(items) => items.iter_mut().fold(next + 1, |next, item| item.number_from(next)),
            Value::Mapping(entries) => entries.entries_mut().fold(next + 1, |next, entry| entry.node.number_from(next)),
        }
    }

    /// Key path of a value of this tree, for people, such as `endpoints[3].prices.prompt`; empty for the tree itself. If values were taken out since,
    /// only the tree as it was before gives the right path.
    pub fn path_of(&self, node: &Node) -> String {
        self.path_to(node.number)
    }

    /// Key path of the value with this number.
    pub(super) fn path_to(&self, number: u32) -> String {
        let mut path = String::new();
        let mut node = self;
        while node.number < number {
            // The value is inside the last item whose number is not greater.
            match &node.value {
                Value::Scalar { .. } => break,
                Value::Sequence(items) => {
                    let Some(at) = items.partition_point(|item| item.number <= number).checked_sub(1) else { break };
                    // Writing to a String cannot fail.
                    let _ = write!(path, "[{at}]");
                    node = &items[at];
                }
                Value::Mapping(entries) => {
                    let Some(at) = entries.partition_point(|entry| entry.node.number <= number).checked_sub(1) else { break };
                    path = join(&path, &entries[at].key);
                    node = &entries[at].node;
                }
            }
        }
        path
    }

    /// Removes the value with this number from below this one; false when there is none.
    pub(super) fn take_out(&mut self, number: u32) -> bool {
        match &mut self.value {
            Value::Scalar { .. } => false,
            Value::Sequence(items) => {
                let Some(at) = items.partition_point(|item| item.number <= number).checked_sub(1) else { return false };
                if items[at].number != number {
                    return items[at].take_out(number);
                }
                let mut rest = std::mem::take(items).into_vec();
                rest.remove(at);
                *items = rest.into();
                true
            }
            Value::Mapping(entries) => {
                let Some(at) = entries.partition_point(|entry| entry.node.number <= number).checked_sub(1) else { return false };
                if entries[at].node.number != number {
                    return entries.entries_mut().nth(at).is_some_and(|entry| entry.node.take_out(number));
                }
                entries.edit(|entries| entries.remove(at));
                true
            }
        }
    }
}

/// `path.key`, quoting keys that would read as something else.
pub(crate) fn join(path: &str, key: &str) -> String {
    let key = if key.contains(['.', '[', ' ']) { format!("\"{key}\"") } else { key.to_owned() };
    if path.is_empty() { key } else { format!("{path}.{key}") }
}

/// The plain texts that mean null in the YAML core schema.
pub(crate) fn is_null_text(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}
