//! Takes the path of `public_url` off a request, if the proxy in front has not.

use http::Method;
use tidegate_http::Head;
use tidegate_runtime::paths::matched;
use tidegate_wire::Api;

use super::find::{below, find_of_sdk};
use super::scim;
use super::table::ROOT_ROUTES;
use crate::mcp::protected_resource::METADATA_PATH;

#[inline(never)]
pub(super) fn strip(head: &mut Head, public_path: &str) {
    if let Some(path) = stripped(&head.method, head.path(), public_path) {
        head.set_path(&path);
    }
}

/// Only if a route remains, because the public path may be one with which routes begin, such as `/api`.
fn stripped(method: &Method, path: &str, public_path: &str) -> Option<String> {
    // RFC 9728 puts the well-known path between the host and the path of the resource.
    let (well_known, path) = path.strip_prefix(METADATA_PATH).map_or(("", path), |path| (METADATA_PATH, path));
    let rest = path.strip_prefix(public_path).filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
    let rest = if well_known.is_empty() && rest.is_empty() { "/".to_owned() } else { [well_known, rest].concat() };
    let is_route = below(&rest).is_some()
        || find_of_sdk(method, &rest).is_some()
        || rest.starts_with(Api::Mcp.path())
        || rest.starts_with(METADATA_PATH)
        || scim::below(&rest).is_some()
        || ROOT_ROUTES.iter().any(|route| route.path == rest || matched(route.path, &rest).is_some());
    is_route.then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_finds_its_route_with_or_without_the_public_path() {
        for (public_path, sent, expected) in [
            ("/llm", "/llm/v1/chat/completions", "/v1/chat/completions"),
            ("/llm", "/v1/chat/completions", "/v1/chat/completions"),
            ("/a/b", "/a/b/mcp/wiki", "/mcp/wiki"),
            ("/llm", "/llm/scim/v2/Users", "/scim/v2/Users"),
            ("/llm", "/llm", "/"),
            ("/llm", "/llm/health/region", "/health/region"),
            ("/llm", "/llmx/v1/models", "/llmx/v1/models"),
            ("/llm", "/llm/.well-known/oauth-protected-resource/mcp", "/.well-known/oauth-protected-resource/mcp"),
            ("/llm", "/.well-known/oauth-protected-resource/llm/mcp", "/.well-known/oauth-protected-resource/mcp"),
            ("/llm", "/.well-known/oauth-protected-resource/llm", "/.well-known/oauth-protected-resource"),
            ("/api", "/api/api/chat", "/api/chat"),
            ("/api", "/api/chat", "/api/chat"),
            ("/openai", "/openai/deployments/a/chat/completions", "/openai/deployments/a/chat/completions"),
        ] {
            assert_eq!(stripped(&Method::POST, sent, public_path).as_deref().unwrap_or(sent), expected, "{public_path} {sent}");
        }
    }
}
