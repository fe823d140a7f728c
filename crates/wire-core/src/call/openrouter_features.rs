//! Features that OpenRouter itself runs besides the model: plugins, and tools whose type begins with its name. [`super::tools`] finds these
//! tools.
//!
//! A vendor would silently ignore such a plugin, even `moderation`, on which the client relies.

use tidegate_json::scan::{Cursor, Kind, Span};

use super::value::Value;
use crate::error::RequestError;

/// The plugins that are not switched off.
pub(super) fn plugins(plugins: Value<'_>) -> Result<Vec<String>, RequestError> {
    let mut found = Vec::new();
    plugins.each_element(|kind, span| {
        if kind == Kind::Object {
            let mut id = None;
            let mut enabled = true;
            // This cannot fail, because the body is known to be well-formed.
            let _ = (Value { span, kind, ..plugins }).each_field(|key, kind, value| match key.inner.of(plugins.body) {
                b"id" if kind == Kind::String => id = Some(text(plugins.body, value)),
                b"enabled" => enabled = value.of(plugins.body) != b"false",
                _ => {}
            });
            found.extend(enabled.then(|| id.unwrap_or_default()));
        }
    })?;
    Ok(found)
}

/// The start of the string at `value`.
pub(super) fn text(body: &[u8], value: Span) -> String {
    let token = Cursor::resume(body, value.start).string();
    token.map(|token| token.decode(body).chars().take(LONGEST_NAME).collect()).unwrap_or_default()
}

/// Longest name that an error repeats, in characters.
pub(super) const LONGEST_NAME: usize = 64;

#[cfg(test)]
mod tests {
    use crate::{ChatCall, ReadLimits};

    #[test]
    fn what_only_a_router_runs_is_named() {
        for (field, expected) in [
            (r#""plugins":[]"#, None),
            (r#""plugins":[{"id":"web","enabled":false}]"#, None),
            (r#""plugins":[{"id":"web","enabled":false},{"id":"moderation"}]"#, Some(("plugins", "moderation"))),
            (r#""tools":[{"type":"function","function":{"name":"f","description":"not openrouter:web"}}]"#, None),
            (r#""tools":[{"type":"function"},{"type":"openrouter:web_search"}]"#, Some(("tools", "openrouter:web_search"))),
        ] {
            let body = format!(r#"{{"messages":[{{"role":"user","content":"hi"}}],{field}}}"#);
            let call = ChatCall::read(body.into(), &ReadLimits::default()).unwrap();
            assert_eq!(call.for_routers(), expected, "{field}");
        }
    }
}
