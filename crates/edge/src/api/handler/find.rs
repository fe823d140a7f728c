//! Finds the route of a path in the tables, or what to tell a client that has another path.

use http::Method;
use tidegate_runtime::paths::matched;
use tidegate_wire::Api;

use super::detect_api::{AZURE, GOOGLES_VERSION};
use super::table::{Action, COHERE, PREFIXES, ROUTES, Route, SDK_ROUTES};
use super::unsupported;
use crate::error::EdgeError;

/// A route, and what the `{…}` of its path have matched.
pub(super) type Found<'a> = (Action, Vec<&'a str>);

/// A path without its versioned prefix, if it has one. Anthropic's and Google's SDKs add the version to a base address that may have it already.
pub(super) fn below(path: &str) -> Option<&str> {
    let mut prefixes = PREFIXES.iter().map(|prefix| prefix.path).chain(AZURE);
    let below = prefixes.find_map(|prefix| path.strip_prefix(prefix).filter(|rest| rest.starts_with('/')));
    let googles = below.unwrap_or(path).strip_prefix(GOOGLES_VERSION).filter(|rest| rest.starts_with("/models"));
    // Cohere's SDK adds its version to the base URL.
    let coheres = below.unwrap_or(path).strip_prefix(COHERE.path).filter(|rest| *rest == Api::Rerank.path());
    let below = googles.or(coheres).or(below)?;
    Some(below.strip_prefix("/v1").filter(|rest| rest.starts_with(Api::Messages.path())).unwrap_or(below))
}

/// The route of `below`, which is `path` without its prefix.
pub(super) fn find<'a>(method: &Method, path: &str, below: &'a str) -> Result<Found<'a>, EdgeError> {
    for route in ROUTES {
        let Some(segments) = matched(route.path, below) else { continue };
        if takes(route, method) {
            return Ok((route.action, segments));
        }
    }
    match allowed(below) {
        Some(allowed) if *method == Method::OPTIONS => Ok((Action::Preflight(allowed), Vec::new())),
        // The path looks like the name of a model or the ID of a response, but it calls an operation that the gateway does not have.
        Some(_) if *method == Method::POST && (unsupported::is_method(below) || below.starts_with("/responses/")) => {
            Err(no_route(method, path))
        }
        Some(allowed) => Err(EdgeError::MethodNotAllowed { allowed }),
        None => Err(no_route(method, path)),
    }
}

/// The route of a path that only one vendor's SDKs call, if it is one.
pub(super) fn find_of_sdk<'a>(method: &Method, path: &'a str) -> Option<Result<Found<'a>, EdgeError>> {
    let mut routes = SDK_ROUTES.iter().filter_map(|route| Some((route, matched_loosely(route.path, path)?))).peekable();
    let allowed = match routes.peek()?.0 {
        Route { action: Action::PassThrough, .. } => "GET, POST, PUT, PATCH, DELETE, OPTIONS",
        Route { method: Method::GET, .. } => "GET, HEAD, OPTIONS",
        _ => "POST, OPTIONS",
    };
    Some(match routes.find(|(route, _)| takes(route, method)) {
        Some((route, segments)) => Ok((route.action, segments)),
        None if *method == Method::OPTIONS => Ok((Action::Preflight(allowed), Vec::new())),
        None => Err(EdgeError::MethodNotAllowed { allowed }),
    })
}

fn takes(route: &Route, method: &Method) -> bool {
    route.method == *method || (*method == Method::HEAD && route.method == Method::GET)
}

/// Matches a row of [`SDK_ROUTES`].
fn matched_loosely<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    // Google's SDK for JavaScript begins the path of a WebSocket with two slashes.
    let path = path.strip_prefix('/').filter(|rest| rest.starts_with("/ws/")).unwrap_or(path);
    let Some((start, _)) = pattern.split_once('{') else { return (pattern == path.trim_end_matches('/')).then(Vec::new) };
    let is_of_vertex = start.ends_with("/publishers/");
    let rest = path.strip_prefix(start).or_else(|| path.strip_prefix("/v1/publishers/").filter(|_| is_of_vertex))?;
    let text = rest.strip_suffix(pattern.rsplit('}').next()?).filter(|text| !text.is_empty())?;
    if is_of_vertex { text.split_once("/models/").map(|(author, name)| vec![author, name]) } else { Some(vec![text]) }
}

/// The methods that a path accepts; `None` when there is no such path.
fn allowed(path: &str) -> Option<&'static str> {
    let has = |method| ROUTES.iter().any(|route| route.method == method && matched(route.path, path).is_some());
    match (has(Method::GET), has(Method::POST), has(Method::PATCH)) {
        (true, _, true) => Some("GET, HEAD, PATCH, DELETE, OPTIONS"),
        (true, true, false) => Some("GET, HEAD, POST, OPTIONS"),
        (true, false, false) if has(Method::DELETE) => Some("GET, HEAD, DELETE, OPTIONS"),
        (true, false, false) => Some("GET, HEAD, OPTIONS"),
        (false, true, _) => Some("POST, OPTIONS"),
        (false, false, _) => None,
    }
}

pub(super) fn no_route(method: &Method, path: &str) -> EdgeError {
    let shown = |path: &str| path.chars().filter(|c| !c.is_control()).take(PATH_SHOWN).collect();
    let below = below(path).unwrap_or(path);
    let meant = meant(method, path).filter(|meant| meant.len() <= PATH_SHOWN && meant != path);
    let method = method.to_string();
    let path = shown(path);
    match unsupported::way_out(below).filter(|_| meant.is_none()) {
        Some(way_out) => EdgeError::NotHere { method, path, way_out },
        None => EdgeError::NoSuchRoute { method, path, meant },
    }
}

/// The path that serves this method, where only the version is wrong: clients add it to a base address that has it already, or to one that lacks it.
fn meant(method: &Method, path: &str) -> Option<String> {
    let mut rest = path.trim_end_matches('/');
    loop {
        if matches!(find_of_sdk(method, rest), Some(Ok(_))) {
            return Some(rest.to_owned());
        }
        let Some(shorter) = ["/api", "/v1"].iter().find_map(|prefix| rest.strip_prefix(prefix).filter(|rest| rest.starts_with('/'))) else {
            break;
        };
        rest = shorter;
    }
    let is_served = ROUTES.iter().any(|route| takes(route, method) && matched(route.path, rest).is_some());
    (is_served && !rest.contains(char::is_control) && (*method == Method::POST || !unsupported::is_method(rest)))
        .then(|| format!("/v1{rest}"))
}

/// Whether the gateway itself serves this path of a vendor, so that pass-through must not reach it.
///
/// A route that calls a model counts wherever the vendor has it. Any other counts directly below a version, because `/vector_stores/ID/files` is not
/// `/files`.
pub(super) fn is_served(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    let is_version = |segment: &str| {
        matches!(segment, "api" | "openai" | "anthropic" | "beta")
            || segment.strip_prefix('v').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    let method = path.rsplit_once(':').map(|(_, method)| method).unwrap_or_default();
    let calls_model = [
        "generatecontent",
        "streamgeneratecontent",
        "embedcontent",
        "batchembedcontents",
        "batchgeneratecontent",
        "rawpredict",
        "streamrawpredict",
    ];
    calls_model.contains(&method)
        || path.match_indices('/').any(|(at, _)| {
            let (before, rest) = path.split_at(at);
            let is_top = before.rsplit('/').next().is_none_or(|segment| segment.is_empty() || is_version(segment));
            let is_listed = || ROUTES.iter().any(|route| matched(route.path, rest).is_some()) && method.is_empty();
            let of_sdk =
                || SDK_ROUTES.iter().any(|route| matches!(route.action, Action::Adapted(_)) && matched_loosely(route.path, rest).is_some());
            Api::at(rest).is_some_and(|(api, more)| api != Api::Mcp && (is_top || more.is_empty()))
                || of_sdk()
                || (is_top && (is_listed() || rest.starts_with(Api::Realtime.path())))
        })
}

/// Characters of a path that an error repeats.
const PATH_SHOWN: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn serves(method: &Method, path: &str) -> bool {
        matches!(find_of_sdk(method, path).or_else(|| Some(find(method, path, below(path)?))), Some(Ok(_)))
    }

    #[test]
    fn a_path_with_a_wrong_version_names_the_right_one() {
        for path in [
            "/chat/completions",
            "/v1/v1/chat/completions",
            "/api/v1/v1/chat/completions/",
            "/v1/api/v1/chat/completions",
            "/api/chat/completions",
        ] {
            assert_eq!(meant(&Method::POST, path).as_deref(), Some("/v1/chat/completions"), "{path}");
        }
        assert_eq!(meant(&Method::POST, "/v1/model/a/converse").as_deref(), Some("/model/a/converse"));
        assert_eq!(meant(&Method::POST, "/v1/api/chat").as_deref(), Some("/api/chat"));
        assert_eq!(meant(&Method::POST, "/model/a/unknown"), None);
        assert_eq!(meant(&Method::GET, "/v1/nothing"), None);
        assert_eq!(meant(&Method::GET, "/v1"), None);
    }

    #[test]
    fn every_suggested_path_is_served() {
        let paths = ROUTES.iter().chain(SDK_ROUTES).map(|route| route.path.replace(['{', '}'], ""));
        for (path, prefix) in paths.flat_map(|path| ["", "/api", "/v1", "/v1/v1"].map(|prefix| (path.clone(), prefix))) {
            for (method, suffix) in
                [Method::GET, Method::POST, Method::DELETE].iter().flat_map(|method| ["", "/a"].map(|suffix| (method, suffix)))
            {
                let asked = format!("{prefix}{path}{suffix}");
                assert!(meant(method, &asked).is_none_or(|meant| serves(method, &meant)), "{method} {asked}");
            }
        }
        for hint in unsupported::hints() {
            for path in
                hint.split(' ').map(|word| word.trim_end_matches([',', '.', ':'])).filter(|word| word.starts_with('/') && *word != "/v1")
            {
                assert!(serves(&Method::POST, path) || serves(&Method::GET, path), "{path} in: {hint}");
            }
        }
    }

    #[test]
    fn a_path_names_every_method_it_serves() {
        let deletable = ["/keys/{hash}", "/responses/{response_id}", "/files/{file_id}", "/messages/batches/{batch_id}"];
        for route in ROUTES {
            let allowed = allowed(&route.path.replace(['{', '}'], "")).expect("a route of the table");
            assert!(allowed.contains(route.method.as_str()), "{} {}: {allowed}", route.method, route.path);
            assert_eq!(allowed.contains("DELETE"), deletable.contains(&route.path), "{}", route.path);
        }
        assert_eq!(allowed("/nothing"), None);
    }

    #[test]
    fn pass_through_reaches_no_path_of_the_gateway() {
        for (_, path) in
            crate::routes().filter(|(_, path)| path.starts_with("/v1") && !path.ends_with(":predict") && !path.ends_with("Tokens"))
        {
            assert!(is_served(&path.replace(['{', '}'], "")), "{path}");
        }
        for path in [
            "/Chat/Completions",
            "/openai/deployments/a/chat/completions",
            "/compatible-mode/v1/files",
            "/v1/chat/completions/a",
            "/v1/projects/a/locations/b/publishers/anthropic/models/c:rawPredict",
            "/model/a/converse",
            "/api/chat",
            "/v1/realtime/calls",
        ] {
            assert!(is_served(path), "{path}");
        }
        for path in
            ["/v1/ocr", "/v1/vector_stores/a/files", "/v1/fine_tuning/jobs", "/v1/audio/voices", "/v1beta/models/veo:predictLongRunning"]
        {
            assert!(!is_served(path), "{path}");
        }
    }
}
