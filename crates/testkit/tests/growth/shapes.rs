//! Puts a generic shape into one field of a sample.

use std::fmt;

use serde_json::Value;

use crate::samples::{Encoding, Sample, Side};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Shape {
    /// The field's own first element, or the field itself, many times.
    Repeated,
    Numbers,
    Strings,
    /// Added to the field's own, if it is an object.
    ManyFields,
    DeepNesting,
    LongString,
    /// Looks like the beginning of a card number everywhere.
    RepetitiveText,
    /// A list inside a string, as tool arguments are written.
    JsonInString,
}

pub(crate) struct Case<'a> {
    pub(crate) sample: &'a Sample,
    /// A JSON pointer into the sample's document.
    field: String,
    pub(crate) shape: Option<Shape>,
}

/// A sample's document as it is sent.
pub(crate) struct Input {
    pub(crate) text: String,
    pub(crate) size: usize,
}

impl Shape {
    const ALL: [Self; 8] = [
        Self::Repeated,
        Self::Numbers,
        Self::Strings,
        Self::ManyFields,
        Self::DeepNesting,
        Self::LongString,
        Self::RepetitiveText,
        Self::JsonInString,
    ];

    /// About how long one element is.
    pub(crate) fn element_bytes(self) -> usize {
        match self {
            Self::Numbers => 2,
            Self::Strings | Self::JsonInString => 4,
            Self::LongString | Self::RepetitiveText => 5,
            Self::ManyFields => 11,
            Self::Repeated => 40,
            Self::DeepNesting => 2 * DEPTH + 1,
        }
    }

    /// JSON with `n` elements in the place of `own`.
    fn write(self, own: &Value, n: usize) -> String {
        let list = |element: &str| format!("[{}]", vec![element; n].join(","));
        match self {
            Self::Repeated => list(&own.get(0).unwrap_or(own).to_string()),
            Self::Numbers => list("0"),
            Self::Strings => list("\"a\""),
            Self::ManyFields => {
                let own = own.as_object().into_iter().flatten().map(|(name, value)| format!("{name:?}:{value}"));
                format!("{{{}}}", own.chain((0..n).map(|index| format!("\"f{index:05}\":0"))).collect::<Vec<_>>().join(","))
            }
            Self::DeepNesting => list(&["[".repeat(DEPTH), "]".repeat(DEPTH)].concat()),
            Self::LongString => format!("\"{}\"", "word ".repeat(n)),
            Self::RepetitiveText => format!("\"{}\"", "4000-".repeat(n)),
            Self::JsonInString => format!(r#""{{\"a\":{}}}""#, list("[0]")),
        }
    }
}

impl<'a> Case<'a> {
    pub(crate) fn unchanged(sample: &'a Sample) -> Self {
        Self { sample, field: String::new(), shape: None }
    }

    pub(crate) fn all_of(sample: &'a Sample) -> Vec<Self> {
        let mut fields = Vec::new();
        pointers(&sample.document, "", &mut fields);
        fields.iter().flat_map(|field| Shape::ALL.map(|shape| Self { sample, field: field.clone(), shape: Some(shape) })).collect()
    }

    /// Whether the field becomes a tree, within a limit of values that `docs/request-limits.md` promises.
    pub(crate) fn builds_tree(&self) -> bool {
        let is_media = ["/images/", "/audio/", "/moderations"].iter().any(|route| self.sample.path.contains(route));
        let is_schema = ["/parameters", "/input_schema"].iter().any(|name| self.field.contains(name));
        self.sample.side == Side::Client && self.sample.encoding == Encoding::Json && (is_media || is_schema)
    }

    pub(crate) fn input(&self, n: usize) -> Input {
        let mut document = self.sample.document.clone();
        let shaped = self.shape.map(|shape| shape.write(&std::mem::replace(document.pointer_mut(&self.field).unwrap(), MARK.into()), n));
        let json = |value: &Value| value.to_string().replace(&format!("\"{MARK}\""), shaped.as_deref().unwrap_or_default());
        // In forms and addresses, a string has no quotes.
        let texts = || document.as_object().unwrap().iter().map(|(name, value)| (name, json(value).trim_matches('"').to_owned()));
        let text = match self.sample.encoding {
            Encoding::Json => json(&document),
            Encoding::Events => {
                let event = |event: &Value| {
                    let name = event["type"].as_str().map(|name| format!("event: {name}\n")).unwrap_or_default();
                    format!("{name}data: {}\n\n", if event == "[DONE]" { "[DONE]".to_owned() } else { json(event) })
                };
                document.as_array().unwrap().iter().map(event).collect()
            }
            Encoding::Form => {
                let part = |(name, text)| format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{text}\r\n");
                texts().map(part).chain(["--b--\r\n".to_owned()]).collect()
            }
            Encoding::Address => texts().fold(format!("{}?", self.sample.path), |address, (name, text)| {
                let escape = |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).into() } else { format!("%{byte:02X}") };
                let (segment, text) = (format!("{{{name}}}"), text.bytes().map(escape).collect::<String>());
                if address.contains(&segment) { address.replace(&segment, &text) } else { format!("{address}{name}={text}&") }
            }),
        };
        Input { size: text.len(), text }
    }
}

impl fmt::Display for Case<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} at {}", self.sample.name, self.field)?;
        self.shape.iter().try_for_each(|shape| write!(formatter, " as {shape:?}"))
    }
}

/// The pointers of all fields and elements below `value`.
fn pointers(value: &Value, pointer: &str, found: &mut Vec<String>) {
    let fields = value.as_object().into_iter().flatten().map(|(name, value)| (name.replace('/', "~1"), value));
    let elements = value.as_array().into_iter().flatten().enumerate().map(|(index, value)| (index.to_string(), value));
    for (step, value) in fields.chain(elements) {
        let pointer = format!("{pointer}/{step}");
        pointers(value, &pointer, found);
        found.push(pointer);
    }
}

const MARK: &str = "@shape";
/// With the depth of a field, this stays within the limit of 64.
const DEPTH: usize = 50;
