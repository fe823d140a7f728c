//! URL paths and query strings: route matching and percent-decoding.

use percent_encoding::percent_decode_str;

/// What the `{…}` of a pattern match in a path, not decoded; `None` where it does not fit. `{name}` matches one segment up to what follows it.
/// A slash at the end does not matter.
pub fn matched<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    let mut found = Vec::new();
    let mut rest = Some(path.trim_end_matches('/'));
    for wanted in pattern.split('/') {
        let left = rest?;
        let (segment, behind) = left.split_once('/').map_or((left, None), |(segment, behind)| (segment, Some(behind)));
        if let Some((_, end)) = wanted.strip_prefix('{').and_then(|name| name.split_once('}')) {
            found.push(segment.strip_suffix(end).filter(|value| !value.is_empty())?);
        } else if wanted != segment {
            return None;
        }
        rest = behind;
    }
    rest.is_none().then_some(found)
}

/// The text of one segment. An invalid escape stays as it is, and a plus sign stays a plus sign.
pub fn decoded(segment: &str) -> String {
    percent_decode_str(segment).decode_utf8_lossy().into_owned()
}

/// The first value that a query gives a parameter; an empty text where it names the parameter only.
pub fn parameter(query: &str, name: &str) -> Option<String> {
    form_urlencoded::parse(query.as_bytes()).find_map(|(key, value)| (key == name).then(|| value.into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_paths() {
        for (pattern, path, expected) in [
            ("/models", "/models", Some(vec![])),
            ("/models", "/models/", Some(vec![])),
            ("/models", "/models/a", None),
            ("/models", "/", None),
            ("/models/{author}/{slug}/endpoints", "/models/a/b:free/endpoints", Some(vec!["a", "b:free"])),
            ("/models/{author}/{slug}/endpoints", "/models/a//endpoints", None),
            ("/models/{author}/{slug}:countTokens", "/models/a/b:free:countTokens", Some(vec!["a", "b:free"])),
            ("/models/{model}:countTokens", "/models/:countTokens", None),
        ] {
            assert_eq!(matched(pattern, path), expected, "{pattern} {path}");
        }
    }

    #[test]
    fn texts_are_decoded_and_bad_escapes_stay() {
        assert_eq!(decoded("acme%2Fone%20x"), "acme/one x");
        assert_eq!(decoded("command-r+"), "command-r+", "a name that models have");
        assert_eq!(decoded("%zz%4"), "%zz%4");
        let query = "name=one+two%3Dthree&flag&name=4";
        assert_eq!(
            ["name", "flag", "other"].map(|name| parameter(query, name)),
            [Some("one two=three".to_owned()), Some(String::new()), None]
        );
    }
}
