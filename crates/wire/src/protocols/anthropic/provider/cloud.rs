//! Claude at Bedrock and Vertex AI: the Messages API with another path, its version in the body, and fewer beta flags.

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use tidegate_json::Json;

use super::request::fixed_version;
use crate::model::{
    change::Change,
    cloud::{CloudApi, RESERVED_BUT_AT, bedrock_path, push_segment, vertex_path},
    target::{Target, UpstreamRequest},
};

/// Adapts a Messages request that lacks the fields of [`CloudApi::omits`]. `client_flags` is the client's `anthropic-beta`. No byte is copied.
pub(crate) fn adapt(request: &mut UpstreamRequest, target: &Target<'_>, client_flags: Option<&HeaderValue>) {
    let cloud_api = target.quirks.cloud_api;
    let flags = take_flags(request, cloud_api, client_flags);
    // The defaults correspond to 2023-06-01, for which requests are written. Later versions reject sampling parameters.
    let version = match cloud_api {
        CloudApi::BedrockInvoke => {
            request.path = bedrock_path(target.model, if target.stream { "invoke-with-response-stream" } else { "invoke" });
            Some("bedrock-2023-05-31")
        }
        CloudApi::VertexClaude => {
            let mut below = "publishers/anthropic/models/".to_owned();
            push_segment(&mut below, target.model, RESERVED_BUT_AT);
            below.push_str(if target.stream { ":streamRawPredict" } else { ":rawPredict" });
            request.path = vertex_path(&target.provider.base_url, &below);
            Some("vertex-2023-10-16")
        }
        _ => {
            "//anthropic/v1/messages".clone_into(&mut request.path);
            None
        }
    };
    let is_in_body = cloud_api == CloudApi::BedrockInvoke;
    if !is_in_body && !flags.is_empty() {
        request.headers.extend(HeaderValue::try_from(flags.join(",")).ok().map(|flags| (HeaderName::from_static(BETA), flags)));
    }
    let Some(version) = version else { return };
    request.headers.retain(|(name, _)| name != "anthropic-version");
    let mut head = b"{".to_vec();
    let mut fields = Json::new(&mut head);
    fields.string_at("anthropic_version", fixed_version(target).unwrap_or(version));
    if is_in_body && !flags.is_empty() {
        fields.array_at("anthropic_beta");
        flags.iter().for_each(|flag| fields.string(flag));
        fields.close_array();
    }
    head.push(b',');
    // The first segment has the opening brace, and the object has at least `messages`.
    let first = &mut request.body[0];
    *first = first.slice(memchr::memchr(b'{', first).map_or(0, |brace| brace + 1)..);
    request.body.insert(0, Bytes::from(head));
}

/// Removes the encoder's flags from the headers, and returns those of them and of the client that the cloud accepts.
fn take_flags(request: &mut UpstreamRequest, cloud_api: CloudApi, client_flags: Option<&HeaderValue>) -> Vec<&'static str> {
    let lists = request.headers.iter().filter(|(name, _)| name == BETA).map(|(_, value)| value).chain(client_flags);
    let mut flags = Vec::new();
    let mut has_dropped = false;
    for flag in lists.flat_map(|list| list.to_str().unwrap_or_default().split(',')).map(str::trim).filter(|flag| !flag.is_empty()) {
        let mut names = [flag].into_iter().chain(OTHER_NAMES.iter().filter(|(name, _)| *name == flag).map(|(_, other)| *other));
        match names.find_map(|name| accepted(cloud_api).find(|known| *known == name)) {
            Some(known) if !flags.contains(&known) => flags.push(known),
            Some(_) => {}
            None => has_dropped = true,
        }
        // This flag also covers `input_examples`, which stays wherever the cloud has a flag for it.
        let examples = accepted(cloud_api).find(|known| flag == OTHER_NAMES[0].0 && *known == "tool-examples-2025-10-29");
        let has_examples = || request.body.iter().any(|segment| memchr::memmem::find(segment, b"\"input_examples\"").is_some());
        flags.extend(examples.filter(|known| !flags.contains(known) && has_examples()));
    }
    request.headers.retain(|(name, _)| name != BETA);
    if has_dropped {
        request.changed.push(Change { field: BETA, instead: "flags that this cloud rejects are dropped" });
    }
    flags
}

/// An unknown flag gets a 400. From the table of LiteLLM 1.114.2.
pub(crate) fn accepted(cloud_api: CloudApi) -> impl Iterator<Item = &'static str> {
    let own: &[&[&str]] = match cloud_api {
        CloudApi::BedrockInvoke => &[&["compact-2026-09-04"], INVOKE_AND_VERTEX],
        CloudApi::VertexClaude => &[VERTEX, INVOKE_AND_VERTEX, MANTLE_AND_VERTEX],
        _ => &[MANTLE_AND_VERTEX],
    };
    EVERYWHERE.iter().chain(own.iter().copied().flatten()).copied()
}

const BETA: &str = "anthropic-beta";
/// A cloud that lacks the first flag may take its fields with the second.
const OTHER_NAMES: [(&str, &str); 3] = [
    ("advanced-tool-use-2025-11-20", "tool-search-tool-2025-10-19"),
    ("per-turn-control-2026-07-01", "mid-conversation-output-config-2026-07-01"),
    ("mid-conversation-output-config-2026-07-01", "per-turn-control-2026-07-01"),
];
const EVERYWHERE: &[&str] = &[
    "compact-2026-01-12",
    "computer-use-2025-01-24",
    "computer-use-2025-11-24",
    "context-1m-2025-08-07",
    "context-management-2025-06-27",
    "dangerous-tool-use-2026-09-03",
    "effort-2025-11-24",
    "fine-grained-tool-streaming-2025-05-14",
    "server-side-fallback-2026-06-01",
    "thinking-binding-controls-2026-08-01",
    "thinking-display-updates-2026-08-18",
    "tool-search-tool-2025-10-19",
];
const INVOKE_AND_VERTEX: &[&str] =
    &["inline-tools-2026-09-15", "mid-conversation-output-config-2026-07-01", "mid-conversation-tool-changes-2026-07-01"];
const MANTLE_AND_VERTEX: &[&str] = &[
    "claude-code-20250219",
    "interleaved-thinking-2025-05-14",
    "output-128k-2025-02-19",
    "per-turn-control-2026-07-01",
    "structured-outputs-2025-11-13",
    "token-efficient-tools-2025-02-19",
    "tool-examples-2025-10-29",
    "web-search-2025-03-05",
];
const VERTEX: &[&str] = &[
    "afk-mode-2026-01-31",
    "fallback-credit-2026-06-01",
    "fallback-credit-2026-07-01",
    "mid-conversation-system-clear-at-2026-08-21",
    "model-context-window-exceeded-2025-08-26",
    "pdfs-2024-09-25",
    "structured-outputs-2025-12-15",
    "task-budgets-2026-03-13",
    "thinking-token-count-2026-05-13",
    "token-counting-2024-11-01",
];
