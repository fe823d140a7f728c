//! Puts a generic shape into one field of a sample.

use std::collections::HashSet;
use std::fmt;
use std::mem::discriminant;

use serde_json::Value;

use crate::samples::{Encoding, SERVICES, Sample, Side};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Shape {
    /// The field's own first element, or the field itself, many times. Each has its own `index`, if it has one.
    Repeated,
    Numbers,
    Strings,
    EmptyObjects,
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
    const ALL: [Self; 9] = [
        Self::Repeated,
        Self::Numbers,
        Self::Strings,
        Self::EmptyObjects,
        Self::ManyFields,
        Self::DeepNesting,
        Self::LongString,
        Self::RepetitiveText,
        Self::JsonInString,
    ];

    /// Whether it can take a path that no other shape takes. A reader of one string or number rejects, skips or copies all lists alike.
    fn suits(self, own: &Value) -> bool {
        match self {
            Self::Numbers | Self::LongString => true,
            Self::Strings => !own.is_number() && !own.is_boolean(),
            Self::Repeated | Self::EmptyObjects | Self::ManyFields | Self::DeepNesting => own.is_array() || own.is_object(),
            Self::RepetitiveText | Self::JsonInString => own.is_string(),
        }
    }

    /// About how long one element is.
    fn element_bytes(self, own: &Value) -> usize {
        match self {
            Self::Numbers => 2,
            Self::EmptyObjects => 3,
            Self::Strings | Self::JsonInString => 4,
            Self::LongString | Self::RepetitiveText => 5,
            Self::ManyFields => 11,
            Self::Repeated => own.get(0).unwrap_or(own).to_string().len() + 1,
            Self::DeepNesting => 2 * DEPTH + 1,
        }
    }

    /// JSON with `n` elements in the place of `own`.
    fn write(self, own: &Value, n: usize) -> String {
        let list = |element: &str| format!("[{}]", vec![element; n].join(","));
        match self {
            Self::Repeated => {
                let element = own.get(0).unwrap_or(own).to_string();
                let numbered = (0..n).map(|index| element.replacen("\"index\":0", &format!("\"index\":{index}"), 1));
                format!("[{}]", numbered.collect::<Vec<_>>().join(","))
            }
            Self::Numbers => list("0"),
            Self::Strings => list("\"a\""),
            Self::EmptyObjects => list("{}"),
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
        // Events of one type take the same path, and so do the elements of a list.
        let mut seen = HashSet::new();
        fields.retain(|field| {
            let steps = field.match_indices('/').map(|(end, _)| &field[..end]).chain([field.as_str()]);
            let types: Vec<_> = steps.map(|step| sample.document.pointer(step).map(|value| (&value["type"], &value["role"]))).collect();
            seen.insert((field.replace(|c: char| c.is_ascii_digit(), ""), types, sample.document.pointer(field).map(discriminant)))
        });
        let cases = fields.iter().flat_map(|field| Shape::ALL.map(|shape| Self { sample, field: field.clone(), shape: Some(shape) }));
        cases.filter(|case| case.shape.is_some_and(|shape| shape.suits(case.own()))).collect()
    }

    /// Bytes above the bound that `docs/reference/request-limits.md` allows for an input of this size, under "Exceptions".
    pub(crate) fn allowance(&self, size: usize) -> usize {
        let repeats = |name| matches!(self.shape, Some(Shape::Repeated)) && self.field.ends_with(name);
        let elements = size / Shape::Repeated.element_bytes(self.own());
        // The shortest value has 2 bytes with its comma.
        match self.sample.side {
            Side::Client if self.field.contains("/functionDeclarations/0/parameters") => 400 * (size / 2).min(100_000),
            Side::Client if SERVICES.contains(&self.sample.key) => 20 * (size / 2),
            Side::Client if repeats("/parts") || repeats("/content") => 300 * elements,
            Side::Upstream(_) if self.sample.encoding == Encoding::Events && (repeats("/candidates") || repeats("/parts")) => {
                (7 << 10) * elements
            }
            Side::Upstream(_) if self.sample.name.starts_with("POST /v1/responses") && self.sample.name.contains(", stream") => 18 * size,
            Side::Client | Side::Upstream(_) => 0,
        }
    }

    /// The input whose shape has about this size.
    pub(crate) fn sized(&self, bytes: usize) -> Input {
        self.input(bytes / self.shape.map_or(1, |shape| shape.element_bytes(self.own())))
    }

    fn own(&self) -> &Value {
        self.sample.document.pointer(&self.field).unwrap()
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
            Encoding::Frames => document.as_array().unwrap().iter().map(|event| json(event) + "\n").collect(),
            Encoding::Form => {
                let part = |(name, text)| format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{text}\r\n");
                texts().map(part).chain(["--b--\r\n".to_owned()]).collect()
            }
            Encoding::Address => texts().fold(format!("{}?", self.sample.path), |address, (name, text)| {
                let escape = |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).into() } else { format!("%{byte:02X}") };
                let segment = format!("{{{name}}}");
                let text = text.bytes().map(escape).collect::<String>();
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
