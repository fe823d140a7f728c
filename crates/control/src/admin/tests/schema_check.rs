//! Validates responses against the OpenAPI document, for the tests here and those with real clusters.

use serde_json::Value;

/// Panics when a successful response does not match the document.
#[track_caller]
pub(crate) fn check(document: &Value, method: &str, path: &str, status: u16, body: &Value) {
    let path =
        path.split('?').next().unwrap_or_default().trim_end_matches('/').replace("/resources/organization", "/resources/organisation");
    let paths = document["paths"].as_object().expect("a document with paths");
    // A pattern that names a segment fits better than one with a placeholder there.
    let fitting = paths.keys().filter(|pattern| fits(pattern, &path));
    let pattern = fitting.max_by_key(|pattern| pattern.split('/').filter(|part| !part.starts_with('{')).count());
    let pattern = pattern.unwrap_or_else(|| panic!("{path} is not in the document"));
    let described = &paths[pattern][method.to_ascii_lowercase()]["responses"][status.to_string()]["content"]["application/json"]["schema"];
    assert!(described.is_object(), "{method} {pattern} has no answer {status} in the document");
    let mut schema = described.clone();
    schema["components"] = document["components"].clone();
    let validator = jsonschema::validator_for(&schema).expect("a schema");
    let wrong: Vec<String> = validator.iter_errors(body).map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(wrong.is_empty(), "{method} {pattern} answered {body}\n{}", wrong.join("\n"));
}

/// The last `{…}` of a pattern takes the rest, as names have slashes.
fn fits(pattern: &str, path: &str) -> bool {
    let mut wanted = pattern.split('/').peekable();
    let mut given = path.split('/');
    while let Some(part) = wanted.next() {
        match given.next() {
            Some(_) if part.starts_with('{') && wanted.peek().is_none() => return true,
            Some(segment) if part.starts_with('{') || part == segment => {}
            _ => return false,
        }
    }
    given.next().is_none()
}
