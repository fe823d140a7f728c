//! Reads objects as Google does: field names may be in `camelCase` or `snake_case`, and a single object may stand for a list.

use std::borrow::Cow;

use smallvec::SmallVec;
use tidegate_json::{JsonStr, scan::Checked};

use crate::model::{at::At, error::RequestError};

/// Fields with their names in `camelCase`, and their values as JSON.
pub(super) type Fields<'a> = SmallVec<(Cow<'a, str>, Checked<'a>), 4>;

/// The fields of the object `raw` that are not null.
pub(super) fn fields<'a>(raw: Checked<'a>, at: &At<'_>) -> Result<Fields<'a>, RequestError> {
    let mut fields = Fields::new();
    let given = raw.each_field(|name, value| {
        if value != "null" {
            fields.push((camel(name), value));
        }
    });
    given.map_err(|_| at.invalid("must be an object"))?;
    // Sorted, and not each compared with each: the result of a function may have any number of fields.
    let mut names: SmallVec<&str, 4> = fields.iter().map(|(name, _)| &**name).collect();
    names.sort_unstable();
    if let Some([name, _]) = names.array_windows().find(|[one, next]| one == next) {
        return Err(At::JsonField(at, name).invalid("is given twice"));
    }
    drop(names);
    Ok(fields)
}

/// The elements of the list `raw`. A single object counts as a list of one, as in many of Google's own examples.
pub(super) fn elements<'a>(raw: Checked<'a>, at: &At<'_>) -> Result<impl Iterator<Item = Checked<'a>> + use<'a>, RequestError> {
    let mut alone = raw.starts_with('{').then_some(raw);
    let mut list = if alone.is_some() { None } else { Some(raw.elements().map_err(|_| at.invalid("must be a list"))?) };
    Ok(std::iter::from_fn(move || alone.take().or_else(|| list.as_mut()?.next())))
}

/// Reads `raw` as a string.
pub(super) fn string<'a>(raw: Checked<'a>, at: &At<'_>) -> Result<JsonStr<'a>, RequestError> {
    JsonStr::of(raw.get()).ok_or_else(|| at.invalid("must be a string"))
}

/// Reads `raw` as a number. Google also accepts a number as a string.
pub(super) fn number(raw: &str) -> &str {
    let inner = raw.trim_matches('"');
    if inner.parse::<f64>().is_ok_and(f64::is_finite) { inner } else { raw }
}

/// The name in `camelCase`.
pub(super) fn camel(name: Cow<'_, str>) -> Cow<'_, str> {
    // Names are too short for a search with vectors.
    if !name.bytes().any(|byte| byte == b'_') {
        return name;
    }
    let mut camel = String::with_capacity(name.len());
    let mut upper = false;
    for letter in name.chars() {
        match letter {
            '_' if !camel.is_empty() => upper = true,
            _ if std::mem::take(&mut upper) => camel.push(letter.to_ascii_uppercase()),
            _ => camel.push(letter),
        }
    }
    camel.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_in_both_spellings() {
        for (given, name) in [
            ("systemInstruction", "systemInstruction"),
            ("system_instruction", "systemInstruction"),
            ("top_p", "topP"),
            ("parameters_json_schema", "parametersJsonSchema"),
            ("_responseJsonSchema", "_responseJsonSchema"),
        ] {
            assert_eq!(camel(given.into()), name);
        }
        let twice = fields(Checked::alone(r#"{"top_p":1,"topP":2}"#), &At::Top("generationConfig")).unwrap_err();
        assert_eq!(twice.param.as_deref(), Some("generationConfig.topP"));
    }

    #[test]
    fn an_object_alone_is_a_list_of_one() {
        let at = At::Top("contents");
        assert_eq!(elements(Checked::alone(r#"{"a":1}"#), &at).unwrap().collect::<Vec<_>>(), [r#"{"a":1}"#]);
        assert_eq!(elements(Checked::alone(r#"[{"a":1}, 2]"#), &at).unwrap().collect::<Vec<_>>(), [r#"{"a":1}"#, "2"]);
        assert_eq!(elements(Checked::alone("3"), &at).err().unwrap().message, "`contents` must be a list");
    }
}
