//! The `provider` object for a provider that is itself a gateway, and an endpoint's `extra_body`.
//!
//! No encoder writes `provider`, in any dialect: the request's own object is only a part of the policy that applies.

use http::header::CONTENT_TYPE;
use serde_json::{Map, Value};
use tidegate_json::Edits;

use crate::{error::RequestError, limits::options_tree, target::UpstreamRequest};

impl UpstreamRequest {
    /// Adds the client's `provider` object, without the names of providers, and with the fields of `policy` in place of its own.
    ///
    /// # Errors
    /// If there is anything to add and the body is a form.
    pub fn add_provider_object(&mut self, asked: Option<&str>, policy: Map<String, Value>) -> Result<(), RequestError> {
        let mut fields = asked.map(|asked| options_tree(asked.as_bytes())).unwrap_or_default();
        fields.retain(|name, _| !PROVIDER_NAMES.contains(&name.as_str()));
        fields.extend(policy);
        let names = fields.keys().map(String::as_str).collect::<Vec<_>>().join("`, `");
        if fields.is_empty() || self.append("provider", &fields.into()) {
            return Ok(());
        }
        Err(RequestError::invalid("provider", format!("`{names}` cannot be passed to an aggregator with an upload")))
    }

    /// Sets top-level fields of a JSON body.
    pub fn overwrite<'a>(&mut self, extra: impl Iterator<Item = (&'a String, &'a Value)>) {
        let body = self.contiguous_body();
        let Ok(present) = crate::call::fields(&body, 0) else { return };
        let mut edits = Edits::default();
        let mut missing = Vec::new();
        for (name, value) in extra {
            match present.iter().find(|field| field.key.is(&body, name)) {
                Some(field) => edits.replace(field.value, value.to_string()),
                None => missing.push((name, value)),
            }
        }
        self.body = edits.apply(&body);
        for (name, value) in missing {
            self.append(name, value);
        }
    }

    /// False if the body is a form.
    fn append(&mut self, name: &str, value: &Value) -> bool {
        let brace = self.body.iter().enumerate().rev().find_map(|(at, segment)| Some((at, memchr::memrchr(b'}', segment)?)));
        let is_form = self.headers.iter().any(|(name, _)| name == CONTENT_TYPE);
        let Some((segment, offset)) = brace.filter(|_| !is_form) else { return false };
        // Every request has a field before this one.
        self.body.truncate(segment + 1);
        self.body[segment].truncate(offset);
        self.body.retain(|segment| !segment.is_empty());
        self.body.push(format!(",{}:{value}}}", Value::from(name)).into());
        true
    }
}

/// Fields that name providers. An aggregator would read them as names of *its* providers.
const PROVIDER_NAMES: [&str; 5] = ["order", "only", "ignore", "allow_fallbacks", "options"];

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_policy_replaces_the_clients_fields_and_names_of_providers_stay_here() {
        let body = [r#"{"model":"m","x":{}"#, "}", "\n"].map(Bytes::from).into_iter().collect();
        let (headers, dropped, changed) = Default::default();
        let mut request = UpstreamRequest { path: String::new(), body, headers, dropped, changed, response_fits: true };
        let policy = Map::from_iter([("zdr".to_owned(), true.into())]);
        request.add_provider_object(Some(r#"{"zdr":false,"only":["a"],"sort":"price"}"#), policy).unwrap();
        let sent: Value = tidegate_json::from_slice(&request.body.concat()).unwrap();
        assert_eq!(sent, json!({ "model": "m", "x": {}, "provider": { "zdr": true, "sort": "price" } }));
    }
}
