use serde_json::json;

use super::*;
use crate::{Environment, Secrets};

const DIGEST: &str = "blake3:3bcb5ab6f3009a9dce69bf61319be55e1b7f9974b419c68a82cc87ce024449d5";

/// The paths of this module's warnings about a file, which must still be usable.
fn warned(text: &str) -> Vec<String> {
    let (config, report) = crate::tests::parse("test.yaml", text, &Environment::default(), Secrets::Optional);
    assert!(config.is_some(), "{}", report.render(false));
    let is_ours =
        |problem: &Problem| ["is empty, so", "has no value, so", "control character"].iter().any(|text| problem.message.contains(text));
    report.problems.into_iter().filter(is_ours).map(|problem| problem.path).collect()
}

#[test]
fn a_file_with_an_empty_restriction_is_usable_and_gets_a_warning() {
    let key = |settings: &str| format!("keys: {{ k: {{ digest: '{DIGEST}', {settings} }} }}");
    let issuer =
        |mapping: &str| format!("issuers:\n  i:\n    issuer: https://id.test\n    audiences: [a]\n    mappings:\n      - {mapping}");
    let guardrail = |pattern: &str| format!("guardrails:\n  g:\n    action: block\n    patterns:\n      p: {pattern}");
    for (text, path) in [
        (issuer("claims:\n          # groups: engineering"), Some("issuers.i.mappings[0].claims")),
        (issuer("# claims: { groups: engineering }"), Some("issuers.i.mappings[0]")),
        (issuer("{}"), None),
        (issuer("workspace: "), Some("issuers.i.mappings[0].workspace")),
        (issuer("claims: {}"), Some("issuers.i.mappings[0].claims")),
        (issuer("claims: { groups: \"a\\tb\" }"), Some("issuers.i.mappings[0].claims.groups")),
        (issuer("policy: { allowed_models: [] }"), Some("issuers.i.mappings[0].policy.allowed_models")),
        (issuer("claims: { only: a }"), None),
        (key("allowed_models: "), Some("keys.k.allowed_models")),
        (key("preferences: { only: ~ }"), Some("keys.k.preferences.only")),
        (key("preferences: { data_region: ~ }"), Some("keys.k.preferences.data_region")),
        (key("preferences: { ignore: [\"a\\b\"] }"), Some("keys.k.preferences.ignore[0]")),
        (key("limits: "), Some("keys.k.limits")),
        (key("limits: [], rules: { mcp_tools: [] }"), None),
        ("defaults: { rules: { mcp_tools: } }".to_owned(), Some("defaults.rules.mcp_tools")),
        ("organisations: { o: { rules: { mcp_tools: } } }".to_owned(), Some("organisations.o.rules.mcp_tools")),
        ("organisations: { limits: , only: }".to_owned(), None),
        ("presets: { p: { provider: { only: }, metadata: { claims: {} } } }".to_owned(), Some("presets.p.provider.only")),
        (guardrail(r#""\bTICKET-[0-9]+""#), Some("guardrails.g.patterns.p")),
        (guardrail("|\n        TICKET-[0-9]+\n"), Some("guardrails.g.patterns.p")),
        (guardrail("|\n        (?x) TICKET\n        -[0-9]+\n"), None),
        (guardrail(r"'\bTICKET-[0-9]+'"), None),
        (guardrail(r#""a[ \t]b""#), None),
    ] {
        assert_eq!(warned(&text), Vec::from_iter(path), "{text}");
    }
}

#[test]
fn a_control_node_warns_of_an_empty_list_of_certificates() {
    let text = "name: c1\ndata_dir: d\nraft: { listen: '127.0.0.1:1' }\nadmin:\n  certificates:\n    # - { name: a, roles: [viewer] }\n";
    let (node, report) = crate::process::control_node::parse("c.yaml", text, &Environment::default(), Secrets::Optional);
    assert!(
        node.is_some() && report.lines().any(|line| line.contains("every `admin` certificate has all roles")),
        "{}",
        report.render(false)
    );
}

#[test]
fn the_admin_api_rejects_empty_restrictions_and_broken_patterns() {
    for (kind, body, path) in [
        (Kind::Key, json!({ "allowed_models": [] }), Some("allowed_models")),
        (Kind::Key, json!({ "preferences": { "quantizations": null } }), Some("preferences.quantizations")),
        (Kind::Workspace, json!({ "limits": [{ "models": ["a/*\n"] }] }), Some("limits[0].models[0]")),
        (Kind::Issuer, json!({ "mappings": [{}, null] }), Some("mappings[1]")),
        (Kind::Guardrail, json!({ "patterns": { "p": "\u{8}x" } }), Some("patterns.p")),
        (Kind::Key, json!({ "limits": null }), Some("limits")),
        (Kind::Key, json!({ "preferences": { "data_region": null } }), Some("preferences.data_region")),
        (Kind::Key, json!({ "limits": [], "preferences": { "sort": null } }), None),
        (Kind::Key, json!({ "preferences": { "max_price": { "prompt": null, "completion": 2 } } }), Some("preferences.max_price.prompt")),
        (Kind::Key, json!({ "preferences": { "max_price": { "completion": 2 } } }), None),
        (Kind::Key, json!({ "preferences": { "order": ["a"], "allow_fallbacks": null } }), Some("preferences.allow_fallbacks")),
        (Kind::Key, json!({ "limits": [{ "spend_per_day": 1, "global": null }] }), Some("limits[0].global")),
        (Kind::Organisation, json!({ "rules": { "trace_content": null } }), Some("rules.trace_content")),
        (Kind::Defaults, json!({ "max_key_lifetime": null, "model": null }), Some("max_key_lifetime")),
        (Kind::Pool, json!({ "requests_per_minute": 1, "tokens_per_minute": null, "vendor": null }), Some("tokens_per_minute")),
        (Kind::Guardrail, json!({ "detect": ["email"], "service": null, "language": null }), Some("service")),
        (Kind::RoleBinding, json!({ "role": "finance", "organisation": null }), Some("organisation")),
        (Kind::Provider, json!({ "organisation": null }), Some("organisation")),
        (Kind::Provider, json!({ "headers": { "claims": null } }), None),
    ] {
        let paths: Vec<_> = in_resource(kind, body.to_string().as_bytes()).into_iter().map(|problem| problem.path).collect();
        assert_eq!(paths, Vec::from_iter(path), "{body}");
    }
}
