//! The parts of a model name as clients write it.

use tidegate_routing::SortBy;

/// A model name taken apart: `author/name:nitro@preset/slug`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ModelName<'a> {
    /// Slug with catalog variants such as `:free`; empty when only a preset was named.
    pub(crate) slug: &'a str,
    /// Sort of the last routing variant.
    pub(crate) sort: Option<SortBy>,
    /// Slug of the preset.
    pub(crate) preset: Option<&'a str>,
}

impl<'a> ModelName<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        // Nearly every name is a plain slug; asking all bytes at once is cheaper than three searches.
        if !text.bytes().fold(false, |found, byte| found | (byte == b'@') | (byte == b':')) {
            return Self { slug: text, sort: None, preset: None };
        }
        let mark = text.match_indices('@').map(|(at, _)| at).find(|at| text[*at..].starts_with("@preset/"));
        let (name, preset) = match mark {
            Some(at) => (&text[..at], Some(&text[at + "@preset/".len()..])),
            None => (text, None),
        };
        let mut slug = name;
        let mut sort = None;
        // Routing variants stand last; the last one wins, catalog variants stay with the slug.
        while let Some((rest, variant)) = slug.rsplit_once(':') {
            let by = match variant {
                "nitro" => SortBy::Throughput,
                "floor" => SortBy::Price,
                "exacto" => SortBy::Exacto,
                _ => break,
            };
            sort = sort.or(Some(by));
            slug = rest;
        }
        Self { slug, sort, preset }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn model_names_come_apart() {
        let cases = [
            ("a/b", "a/b", None, None),
            ("a/b:nitro", "a/b", Some(SortBy::Throughput), None),
            ("a/b:floor:nitro", "a/b", Some(SortBy::Throughput), None),
            ("a/b:nitro:floor", "a/b", Some(SortBy::Price), None),
            ("a/b:free", "a/b:free", None, None),
            ("a/b:free:floor", "a/b:free", Some(SortBy::Price), None),
            ("a/b:exacto@preset/mail", "a/b", Some(SortBy::Exacto), Some("mail")),
            ("@preset/mail", "", None, Some("mail")),
        ];
        for (text, slug, sort, preset) in cases {
            assert_eq!(ModelName::parse(text), ModelName { slug, sort, preset }, "{text}");
        }
    }
}
