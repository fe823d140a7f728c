//! Every setting has an effect: code other than that which loads the configuration reads a field of its name.
//!
//! It goes by names, so it misses a setting that has the name of another field.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::imports::tokens;
use super::{TestResult, root, rust_files};

/// Settings that loading converts, by the field or method that is read instead.
const CONVERTED: &[(&str, &[&str])] = &[
    ("already_spent", &["already_spent_until"]),
    ("cached_weight", &["cached_token_weight"]),
    ("excludes_cache_reads", &["exclude_cache_reads"]),
    ("detectors", &["detect"]),
    ("dimension", &["requests_per_minute", "tokens_per_minute", "input_tokens_per_minute", "output_tokens_per_minute"]),
    ("dimension", &["concurrent_requests", "free_requests_per_day", "spend_per_day", "spend_per_week", "spend_per_month", "spend_total"]),
    ("endpoint", &["otlp_endpoint"]),
    ("endpoints", &["catalog_file"]),
    ("fails_open", &["on_error"]),
    ("is_list_price", &["list_price"]),
    ("is_preferred", &["preferred_in"]),
    ("keyring", &["sealing"]),
    ("keys", &["jwks"]),
    ("listed_names", &["listed_as"]),
    ("max_depth", &["json_depth"]),
    ("output_weight", &["output_token_weight"]),
    ("overflow", &["interactive", "standard", "spill"]),
    ("own_key_ppm", &["own_key_percent"]),
    ("parameters", &["entities", "language", "min_score"]),
    ("raft_address", &["advertise"]),
    ("route", &["methods"]),
    ("sentinel_auth", &["sentinel_username", "sentinel_password"]),
    ("tested_claims", &["email_verification"]),
    ("timeout", &["kek_timeout"]),
    ("when", &["image_model", "image_quality"]),
];

#[test]
fn every_setting_is_read() -> TestResult {
    let mut read = BTreeSet::new();
    for path in rust_files()? {
        let parts: Vec<_> = path.strip_prefix(root())?.iter().filter_map(|part| part.to_str()).collect();
        let is_user = matches!(parts[..], ["crates", name, "src", ..] if !["spec", "config", "testkit", "provider-sim"].contains(&name));
        if is_user && !parts.iter().any(|part| part.starts_with("tests")) {
            read.extend(fields_read(&fs::read_to_string(path)?));
        }
    }
    let mut unread = BTreeSet::new();
    for file in ["tidegate.schema.json", "control.schema.json"] {
        let schema: Value = serde_json::from_str(&fs::read_to_string(root().join("docs").join(file))?)?;
        let objects = schema["$defs"].as_object().into_iter().flat_map(|all| all.values()).chain([&schema]);
        for (name, _) in objects.filter_map(|object| object["properties"].as_object()).flatten() {
            let field = CONVERTED.iter().find(|(_, settings)| settings.contains(&name.as_str())).map_or(name.as_str(), |(field, _)| field);
            if !read.contains(field) {
                unread.insert(name.clone());
            }
        }
    }
    assert!(unread.is_empty(), "nothing reads {unread:?}: use them, or add them to `CONVERTED`");
    Ok(())
}

/// The names after a dot that are not assigned to, and those in patterns of structs.
fn fields_read(source: &str) -> BTreeSet<String> {
    let tokens = tokens(source);
    let mut found = BTreeSet::new();
    for (at, window) in tokens.windows(4).enumerate() {
        match *window {
            [".", name, next, after] if next != "=" || matches!(after, "=" | ">") => found.extend([name]),
            ["}", "=" | ":", ..] | ["}", ")", "=", _] => found.extend(tokens[..at].iter().rev().take_while(|token| **token != "{")),
            _ => {}
        }
    }
    found.into_iter().map(str::to_owned).collect()
}

#[test]
fn a_field_that_is_only_declared_and_assigned_is_not_read() {
    let found = fields_read("struct A { one: u8 } fn f() { a.one = 1; A { one: 2 }; let B { two, .. } = b; c.three == 3; }");
    assert_eq!(["one", "two", "three"].map(|name| found.contains(name)), [false, true, true]);
}
