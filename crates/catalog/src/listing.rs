//! The generated catalog: JSON Lines, a header and then one listing per line, so that a refresh is a readable diff.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidegate_ledger::UnixMillis;

use crate::traits;

const FORMAT: u32 = 1;

/// The shipped listings, or the changes to them that `tidegate catalog update` wrote.
#[derive(Debug, Clone)]
pub struct Listings {
    pub header: Header,
    /// Sorted by provider, model and scope, which together are unique.
    pub lines: Vec<Listing>,
}

/// The first line.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    format: u32,
    /// The day on which the price list was read.
    pub updated: String,
    /// Credit for the price list.
    pub source: String,
}

/// What one provider charges for one model.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listing {
    pub provider: String,
    pub model: String,
    /// At a cloud, where the price holds: a region, an inference profile, a data zone, `global` or `regional`. Empty for the usual price.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub scope: String,
    pub upstream_model: String,
    /// Its output modality, such as `embeddings`; `None` for text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// The date in the name of its first snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The day on which this provider stops serving it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retires: Option<String>,
    /// It has prices by time of day, which `prices` lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub off_peak: bool,
    /// The request parameters that it does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// Other settings of the endpoint, `prices` among them. They are parsed only for providers in use.
    pub(crate) settings: Box<RawValue>,
}

impl Listings {
    /// The listings inside the binary.
    pub fn shipped() -> &'static Listings {
        static SHIPPED: LazyLock<Listings> = LazyLock::new(|| {
            Listings::parse(include_str!("../generated.jsonl")).expect("the file is part of the build and a test reads it")
        });
        &SHIPPED
    }

    pub(crate) fn new(updated: &str, source: &str, lines: impl IntoIterator<Item = Listing>) -> Listings {
        let owned = |line: &Listing| (line.provider.clone(), line.model.clone(), line.scope.clone());
        let unique: BTreeMap<_, _> = lines.into_iter().map(|line| (owned(&line), line)).collect();
        Listings {
            header: Header { format: FORMAT, updated: updated.to_owned(), source: source.to_owned() },
            lines: unique.into_values().collect(),
        }
    }

    /// The error names the line.
    pub fn parse(text: &str) -> Result<Listings, String> {
        let mut lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
        let header: Header = serde_json::from_str(lines.next().map_or("", |(_, line)| line))
            .map_err(|error| format!("the first line is not the header of a catalog file: {error}"))?;
        if header.format != FORMAT {
            return Err(format!("it has format {}, and this version reads format {FORMAT}", header.format));
        }
        UnixMillis::parse_date(&header.updated).ok_or("`updated` in the first line is not a date")?;
        let listing = |(number, line): (usize, &str)| match serde_json::from_str::<Listing>(line) {
            Ok(listing) if listing.settings.get().starts_with('{') => Ok(listing),
            Ok(_) => Err(format!("line {number}: `settings` is not an object")),
            Err(error) => Err(format!("line {number}: {error}")),
        };
        let mut lines: Vec<Listing> = lines.map(listing).collect::<Result<_, _>>()?;
        lines.sort_by(|a, b| a.key().cmp(&b.key()));
        match lines.windows(2).find(|pair| pair[0].key() == pair[1].key()) {
            Some(pair) => Err(format!("{} is listed twice", pair[0].label())),
            None => Ok(Listings { header, lines }),
        }
    }

    /// The text that [`Listings::parse`] reads.
    pub fn render(&self) -> String {
        let lines = std::iter::once(json!(self.header).to_string()).chain(self.lines.iter().map(Listing::render));
        lines.map(|line| line + "\n").collect()
    }

    /// These listings with those of `changes` added or in their place.
    #[must_use]
    pub fn with(&self, changes: &Listings) -> Listings {
        Listings::new(&changes.header.updated, &changes.header.source, self.lines.iter().chain(&changes.lines).cloned())
    }

    /// Only the listings that `base` does not have in the same form.
    #[must_use]
    pub fn without(mut self, base: &Listings) -> Listings {
        self.lines.retain(|line| base.find(line.key()).is_none_or(|same| same.render() != line.render()));
        self
    }

    /// The listing of a provider, a model and a scope.
    pub fn find(&self, key: (&str, &str, &str)) -> Option<&Listing> {
        self.lines.binary_search_by(|line| line.key().cmp(&key)).ok().map(|at| &self.lines[at])
    }
}

impl Listing {
    pub(crate) fn key(&self) -> (&str, &str, &str) {
        (&self.provider, &self.model, &self.scope)
    }

    pub(crate) fn render(&self) -> String {
        json!(self).to_string()
    }

    /// `model@provider`, and the scope.
    pub fn label(&self) -> String {
        let (provider, model, scope) = self.key();
        if scope.is_empty() { format!("{model}@{provider}") } else { format!("{model}@{provider} ({scope})") }
    }

    /// The `prices` of its endpoint.
    pub fn prices(&self) -> Value {
        self.endpoint("")["prices"].take()
    }

    /// Whether it has a price such as `cache_read`.
    pub fn has_price(&self, name: &str) -> bool {
        self.settings.get().contains(&format!("\"{name}\":"))
    }

    /// Its entry in `endpoints` of a configuration, at the provider with this slug.
    pub fn endpoint(&self, provider: &str) -> Value {
        let mut endpoint: Value = serde_json::from_str(self.settings.get()).unwrap_or_default();
        endpoint["provider"] = provider.into();
        endpoint["model"] = self.model.as_str().into();
        endpoint["upstream_model"] = self.upstream_model.as_str().into();
        match self.output {
            None => traits::inherit(&format!("{}@{}", self.model, self.provider), &self.lacks, &mut endpoint),
            // Gemini's image models also hold conversations.
            Some(ref output) if output == "image" && self.model.starts_with("google/gemini") => {}
            Some(_) => endpoint["parameters"] = json!([]),
        }
        endpoint
    }

    /// Its entry in `models` of a configuration, without dates.
    pub fn model_entry(&self) -> Value {
        let words = self.model.rsplit('/').next().unwrap_or_default().split('-');
        let mut entry = json!({ "name": words.map(capitalized).collect::<Vec<_>>().join(" ") });
        if let Some(output) = &self.output {
            entry["output_modalities"] = json!([output]);
        }
        traits::describe(&self.model, &mut entry);
        entry
    }
}

/// A model's name without the date of its snapshot, or `-latest`.
pub fn undated(name: &str) -> &str {
    let without = |shape: &str| {
        let (start, end) = name.split_at_checked(name.len().checked_sub(shape.len())?)?;
        let fits = |(byte, wanted): (u8, u8)| if wanted == b'0' { byte.is_ascii_digit() } else { byte == wanted };
        end.bytes().zip(shape.bytes()).all(fits).then_some(start)
    };
    ["-00000000", "@00000000", "-0000-00-00", "-latest"].into_iter().find_map(without).unwrap_or(name)
}

/// Abbreviations and sizes such as `70b` are in capitals.
fn capitalized(word: &str) -> String {
    let is_size = word.ends_with('b') && word.contains(|letter: char| letter.is_ascii_digit());
    let capitals = if is_size || ["bge", "glm", "gpt", "it", "mai", "ocr", "oss", "vl"].contains(&word) { word.len() } else { 1 };
    word.chars().enumerate().map(|(at, letter)| if at < capitals { letter.to_ascii_uppercase() } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_shipped_file_has_400_current_models_and_100_with_a_second_provider() {
        let shipped = Listings::shipped();
        assert_eq!(shipped.render(), include_str!("../generated.jsonl"));
        let mut providers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for line in shipped.lines.iter().filter(|line| line.retires.as_ref().is_none_or(|day| *day > shipped.header.updated)) {
            providers.entry(&line.model).or_default().insert(line.provider.trim_end_matches("-mantle"));
        }
        assert!(providers.len() >= 400, "{}", providers.len());
        assert!(providers.values().filter(|providers| providers.len() > 1).count() >= 100);
    }

    #[test]
    fn a_damaged_file_is_rejected_with_its_line() {
        let header = r#"{"format":1,"updated":"2026-12-26","source":""}"#;
        let line = r#"{"provider":"p","model":"a/b","upstream_model":"b","settings":{}}"#;
        assert_eq!(Listings::parse(&format!("{header}\r\n\n{line}")).unwrap().lines.len(), 1);
        for (text, problem) in [
            (String::new(), "first line"),
            (header.replace(":1", ":2"), "format 2"),
            (header.replace("12-26", "13-26"), "not a date"),
            (format!("{header}\n{}", &line[..30]), "line 2"),
            (format!("{header}\n{}", line.replace("{}", "7")), "line 2"),
            (format!("{header}\n{line}\n{line}"), "a/b@p is listed twice"),
        ] {
            assert!(Listings::parse(&text).unwrap_err().contains(problem), "{text}");
        }
    }
}
