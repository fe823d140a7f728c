//! The paths of a vendor that the gateway relays without reading them, and who may call them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::limit::Dollars;
use crate::value::As;

/// What a pass-through provider relays. Everything else is denied.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PassThrough {
    /// The one workspace whose keys may be granted. Everyone who uses a vendor's account sees its objects.
    pub workspace: String,
    /// The IDs of the API keys that are granted. The ID of a key in a file is its name.
    pub keys: Vec<String>,
    /// The first route that matches a request applies.
    pub routes: Vec<PassThroughRoute>,
}

/// Methods and paths that may be called.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PassThroughRoute {
    /// HTTP methods.
    pub methods: Vec<HttpMethod>,
    /// Below `base_url`. The segment `*` matches any one segment, and `**` at the end matches any number of them, also none.
    pub path: String,
    /// US dollars for each call that succeeds. Without it, calls are recorded as unpriced, and keys with a budget cannot make them.
    #[serde(default, with = "As::<Option<Dollars>>")]
    pub price: Option<u64>,
}

/// An HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "the names are HTTP's")]
pub enum HttpMethod {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

impl HttpMethod {
    /// As `http` has it.
    #[must_use]
    pub fn to_http(self) -> http::Method {
        match self {
            Self::Get => http::Method::GET,
            Self::Post => http::Method::POST,
            Self::Put => http::Method::PUT,
            Self::Patch => http::Method::PATCH,
            Self::Delete => http::Method::DELETE,
        }
    }
}

impl PassThrough {
    /// The route of a request. `path` must be [plain](Self::is_plain).
    #[must_use]
    pub fn route(&self, method: &http::Method, path: &str) -> Option<&PassThroughRoute> {
        self.routes.iter().find(|route| route.methods.iter().any(|own| own.to_http() == method) && matches(&route.path, path))
    }

    /// Whether every server reads the path as it is written. Escapes, dot segments, empty segments and parameters are resolved in different ways.
    #[must_use]
    pub fn is_plain(path: &str) -> bool {
        let is_plain = |segment: &str| {
            !segment.ends_with('.')
                && !segment.is_empty()
                && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~:@=,".contains(&byte))
        };
        path.strip_prefix('/').is_some_and(|path| path.split('/').all(is_plain))
    }
}

fn matches(pattern: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    for wanted in pattern.split('/') {
        match (wanted, segments.next()) {
            ("**", _) => return true,
            (_, Some(segment)) if wanted == "*" || wanted == segment => {}
            _ => return false,
        }
    }
    segments.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_segments() {
        for (pattern, path, expected) in [
            ("/ocr", "/ocr", true),
            ("/ocr", "/ocr/a", false),
            ("/ocr", "/ocrs", false),
            ("/stores/*/search", "/stores/a/search", true),
            ("/stores/*/search", "/stores/a/b/search", false),
            ("/stores/*", "/stores", false),
            ("/stores/**", "/stores", true),
            ("/stores/**", "/stores/a/b", true),
            ("/stores/**", "/storesa", false),
        ] {
            assert_eq!(matches(pattern, path), expected, "{pattern} {path}");
        }
    }

    #[test]
    fn a_path_that_servers_resolve_is_not_plain() {
        assert!(PassThrough::is_plain("/models/veo-3.1:predictLongRunning"));
        for path in ["", "/", "a", "/a/", "/a//b", "/a/../b", "/a/./b", "/a./b", "/a%2Fb", "/%2e%2e/b", "/a;b", "/a\\b", "/a b", "/a#b"] {
            assert!(!PassThrough::is_plain(path), "{path}");
        }
    }
}
