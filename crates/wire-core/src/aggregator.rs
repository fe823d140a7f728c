//! The `provider` object for a provider that is itself a gateway.
//!
//! No encoder writes that field, in any dialect: the request's own object is only a part of the policy that applies.

use http::header::CONTENT_TYPE;
use serde_json::{Map, Value};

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
        if fields.is_empty() {
            return Ok(());
        }
        let brace = self.body.iter().enumerate().rev().find_map(|(at, segment)| Some((at, memchr::memrchr(b'}', segment)?)));
        let is_form = self.headers.iter().any(|(name, _)| name == CONTENT_TYPE);
        let Some((segment, offset)) = brace.filter(|_| !is_form) else {
            let names = fields.keys().map(String::as_str).collect::<Vec<_>>().join("`, `");
            return Err(RequestError::invalid("provider", format!("`{names}` cannot be passed to an aggregator with an upload")));
        };
        // Every request has a field before this one.
        self.body.truncate(segment + 1);
        self.body[segment].truncate(offset);
        self.body.retain(|segment| !segment.is_empty());
        self.body.push(format!(r#","provider":{}}}"#, Value::Object(fields)).into());
        Ok(())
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
