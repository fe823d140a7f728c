use std::sync::Arc;

use super::*;
use crate::testing::{World, endpoint};
use crate::{DataPolicy, EndpointSpec, ModalitySet, ParameterSet, Plan, Quantization, SortBy};

fn intent(world: &World, json: &str) -> Intent {
    let mut intent = world.intent(1);
    intent.preferences = Arc::new(Preferences::parse(json).unwrap());
    intent
}

fn kept(world: &World, intent: &Intent) -> String {
    let kept = filter(&world.snapshot, intent.models[0], intent).kept;
    kept.iter().map(|at| world.name(*at)).collect::<Vec<_>>().join(" ")
}

fn rejection(world: &World, intent: Intent) -> NoRoute {
    Plan::new(&world.snapshot, intent).unwrap_err()
}

/// One plain endpoint and one that differs.
fn pair(change: impl FnOnce(&mut EndpointSpec)) -> World {
    let mut other = endpoint("other", 1_000_000);
    change(&mut other);
    World::new(vec![endpoint("plain", 1_000_000), other])
}

#[test]
fn each_preference_removes_what_it_says() {
    for (change, json, expected) in [
        ((|one| one.drained = true) as fn(&mut EndpointSpec), "{}", "plain"),
        (|_| (), r#"{"only":["other"]}"#, "other"),
        (|_| (), r#"{"only":["OTHER"]}"#, "other"),
        (|_| (), r#"{"only":[]}"#, "plain other"),
        (|_| (), r#"{"ignore":["other"]}"#, "plain"),
        (|_| (), r#"{"order":["other"]}"#, "plain other"),
        (|_| (), r#"{"order":["other"],"allow_fallbacks":false}"#, "other"),
        (|one| one.data.trains = true, r#"{"data_collection":"deny"}"#, "plain"),
        (|one| one.data.retains = true, r#"{"data_collection":"deny"}"#, "plain"),
        (|one| one.data.trains = true, r#"{"data_collection":"allow"}"#, "plain other"),
        (|one| one.data.retains = true, r#"{"zdr":true}"#, "plain"),
        (|one| one.data.trains = true, r#"{"zdr":true}"#, "plain other"),
        (|one| one.quantization = Quantization::Mxfp8, r#"{"quantizations":["fp8"]}"#, "other"),
        (|one| one.quantization = Quantization::Fp4, r#"{"quantizations":["unknown"]}"#, "plain"),
        (|one| one.price.prompt = 900_000, r#"{"max_price":{"prompt":0.95}}"#, "other"),
        (|one| one.price.request = 1, r#"{"max_price":{"request":0}}"#, "plain"),
    ] {
        let world = pair(change);
        assert_eq!(kept(&world, &intent(&world, json)), expected, "{json}");
    }
}

#[test]
fn each_need_removes_what_cannot_meet_it() {
    let seed = ParameterSet::from_name("seed").unwrap();
    let world = pair(|one| {
        one.context_length = 8_000;
        one.max_output = Some(1_000);
        one.inputs = ModalitySet::TEXT | ModalitySet::IMAGE;
        one.parameters = ParameterSet::EMPTY;
    });
    let with = |change: fn(&mut Intent)| {
        let mut intent = intent(&world, "{}");
        change(&mut intent);
        kept(&world, &intent)
    };
    assert_eq!(with(|one| one.needs.prompt_tokens = 8_000), "plain other");
    assert_eq!(with(|one| one.needs.prompt_tokens = 8_001), "plain");
    assert_eq!(with(|one| one.needs.max_output = Some(1_000)), "plain other");
    assert_eq!(with(|one| one.needs.max_output = Some(1_001)), "plain");
    assert_eq!(with(|one| one.needs.inputs = ModalitySet::IMAGE), "other");
    let nobody_fits = |one: &mut Intent| one.needs.prompt_tokens = 200_000;
    assert_eq!(with(nobody_fits), "plain", "too long for the short context at any rate, and perhaps not for the long one");
    let tight = |one: &mut Intent| {
        one.needs.prompt_tokens = 7_500;
        one.needs.max_output = Some(600);
    };
    assert_eq!(with(tight), "plain", "others have room for prompt and output");
    let mut required = intent(&world, r#"{"require_parameters":true}"#);
    required.needs.parameters = seed;
    assert_eq!(kept(&world, &required), "plain");
    required.preferences = Arc::default();
    assert_eq!(kept(&world, &required), "plain other", "not required, not filtered");
}

#[test]
fn tools_and_schemas_are_never_left_out() {
    for (asked, supported, rejected) in [
        (&["tools", "temperature"][..], &["temperature"][..], Some("tools")),
        (&["response_format", "structured_outputs"], &["tools"], Some("response_format")),
        (&["response_format", "structured_outputs"], &["response_format"], None),
        (&["response_format", "verbosity"], &[], None),
    ] {
        let mut request = intent(&pair(|_| ()), "{}");
        request.needs.parameters = ParameterSet::from_names(asked.iter().copied());
        let mut only = endpoint("only", 1);
        only.parameters = ParameterSet::from_names(supported.iter().copied());
        let world = World::new(vec![only]);
        let field = crate::Plan::new(&world.snapshot, request.clone()).err().map(|why| why.constraint.unwrap().field);
        assert_eq!(field, rejected, "{asked:?} at {supported:?}");
        assert_eq!(kept(&pair(|one| one.parameters = ParameterSet::EMPTY), &request), "plain");
    }
}

#[test]
fn rejections_name_the_stage_that_got_furthest() {
    let world = pair(|one| one.data = DataPolicy { trains: true, retains: true });
    for (json, code, words) in [
        (r#"{"only":["nobody"]}"#, NoRouteCode::NoEndpoints, vec!["allowed_providers"]),
        (r#"{"only":["other"],"zdr":true}"#, NoRouteCode::PrivacyRestricted, vec!["allowed_providers", "data_policy:zdr"]),
        (r#"{"zdr":true,"max_price":{"prompt":0.1}}"#, NoRouteCode::ConstraintFiltered, vec!["max_price", "data_policy:zdr"]),
        (r#"{"quantizations":["fp16"]}"#, NoRouteCode::ConstraintFiltered, vec!["quantization"]),
        (
            r#"{"only":["other"],"data_collection":"deny"}"#,
            NoRouteCode::PrivacyRestricted,
            vec!["allowed_providers", "data_policy:training"],
        ),
    ] {
        let rejection = rejection(&world, intent(&world, json));
        assert_eq!(rejection.code, code, "{json}");
        assert_eq!(rejection.excluded_by.as_slice(), words, "{json}");
        assert_eq!(rejection.excluded.len(), 2);
        assert!(rejection.constraint.is_some());
    }
}

#[test]
fn a_constraint_says_what_would_fit() {
    let world = pair(|one| one.max_output = Some(4_096));
    let mut long = intent(&world, "{}");
    long.needs.prompt_tokens = 500_000;
    let rejection_of_length = rejection(&world, long);
    assert_eq!(rejection_of_length.excluded_by.as_slice(), ["context_length"]);
    let constraint = rejection_of_length.constraint.unwrap();
    assert_eq!(constraint.field, "messages");
    assert!(constraint.detail.contains("131072"), "{}", constraint.detail);

    let mut output = intent(&world, r#"{"only":["other"]}"#);
    output.needs.max_output = Some(10_000);
    let constraint = rejection(&world, output).constraint.unwrap();
    assert_eq!(constraint.field, "max_tokens");
    assert!(constraint.detail.contains("4096"), "{}", constraint.detail);
}

#[test]
fn a_policy_and_a_request_intersect_to_nothing() {
    let world = pair(|_| ());
    let policy = Preferences::parse(r#"{"only":["plain"]}"#).unwrap();
    let mut intent = intent(&world, "{}");
    let merged = Preferences::merge(&policy, Preferences::parse(r#"{"only":["other"]}"#).unwrap());
    intent.preferences = Arc::new(merged);
    assert_eq!(rejection(&world, intent).code, NoRouteCode::NoEndpoints);
}

#[test]
fn data_stays_in_its_region() {
    let world = pair(|one| one.region = Some("eu-west-1".into()));
    assert_eq!(kept(&world, &intent(&world, r#"{"data_region":"eu"}"#)), "other");
    let rejected = rejection(&world, intent(&world, r#"{"data_region":"us"}"#));
    assert_eq!(rejected.excluded_by.as_slice(), ["data_region"]);
    let mut both = intent(&world, "{}");
    let parse = |json| Preferences::parse(json).unwrap();
    both.preferences = Arc::new(Preferences::merge(&parse(r#"{"data_region":"eu"}"#), parse(r#"{"data_region":"us"}"#)));
    assert_eq!(rejection(&world, both).excluded_by.as_slice(), ["data_region"], "a key's region is not replaced");
}

#[test]
fn distillation_needs_the_authors_permission() {
    let world = pair(|_| ());
    let asked = intent(&world, r#"{"enforce_distillable_text":true}"#);
    assert_eq!(rejection(&world, asked).code, NoRouteCode::PrivacyRestricted);
}

#[test]
fn a_request_for_no_model_finds_no_model() {
    let world = pair(|_| ());
    let mut nothing = intent(&world, "{}");
    nothing.models.clear();
    nothing.variant_sort = Some(SortBy::Price);
    let rejection = rejection(&world, nothing);
    assert_eq!((rejection.code.as_str(), rejection.code.status()), ("model_not_found", 400));
}

#[test]
fn an_endpoint_that_rejects_a_field_gets_no_such_request() {
    let world = pair(|_| ());
    let mut one = intent(&world, "{}");
    one.rejecting = smallvec::SmallVec::from([(EndpointIndex::new(1), "tools")]);
    assert_eq!(kept(&world, &one), "plain");
    one.rejecting.push((EndpointIndex::new(0), "tools"));
    let rejection = rejection(&world, one);
    assert_eq!((rejection.code, rejection.constraint.map(|constraint| constraint.field)), (NoRouteCode::ConstraintFiltered, Some("tools")));
}
