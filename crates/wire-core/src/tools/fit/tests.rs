use proptest::prelude::{any, *};
use serde_json::json;

use super::*;

fn fit(schema: &Value, value: &Value) -> Fit {
    fits(schema, value, &mut STEPS.clone())
}

#[test]
fn what_cannot_be_told_stays_unknown_whatever_stands_around_it() {
    let pattern = json!({"pattern": "^a"});
    for (schema, value, expected) in [
        (pattern.clone(), json!("b"), Fit::Unknown),
        (pattern.clone(), json!(1), Fit::Yes),
        (json!({"not": pattern}), json!("b"), Fit::Unknown),
        (json!({"allOf": [pattern, {"maxLength": 0}]}), json!("b"), Fit::No),
        (json!({"anyOf": [pattern, {"type": "string"}]}), json!("b"), Fit::Yes),
        (json!({"oneOf": [pattern, {"type": "string"}]}), json!("b"), Fit::Unknown),
        (json!({"oneOf": [pattern, {"type": "string"}, {"minLength": 1}]}), json!("b"), Fit::No),
        (json!({"if": pattern, "then": {"maxLength": 0}, "else": {"type": "number"}}), json!("b"), Fit::No),
        (json!({"if": pattern, "then": {"maxLength": 0}}), json!("b"), Fit::Unknown),
        (json!({"patternProperties": {"^x": {}}, "additionalProperties": false}), json!({"x": 1}), Fit::Unknown),
        (json!({"$ref": "https://example.org/schema"}), json!(1), Fit::Unknown),
        (json!({"type": "STRING"}), json!(1), Fit::Unknown),
        (json!({"unevaluatedProperties": false}), json!({"x": 1}), Fit::Unknown),
        (json!("no schema"), json!(1), Fit::Unknown),
    ] {
        assert_eq!(fit(&schema, &value), expected, "{value} in {schema}");
    }
}

#[test]
fn later_drafts_place_items_by_prefix() {
    let schema = json!({"prefixItems": [{"type": "string"}], "items": {"type": "number"}});
    assert_eq!(fit(&schema, &json!(["a", 1, 2])), Fit::Yes);
    assert_eq!(fit(&schema, &json!(["a", 1, "b"])), Fit::No);
    assert_eq!(fit(&schema, &json!([1])), Fit::No);
}

#[test]
fn tenths_are_multiples_of_a_tenth() {
    assert_eq!(fit(&json!({"multipleOf": 0.1}), &json!(0.3)), Fit::Yes);
    assert_eq!(fit(&json!({"multipleOf": 0.1}), &json!(0.35)), Fit::No);
}

/// These schemas are small, but a validator that followed them to the end would never finish.
#[test]
fn hostile_schemas_end_within_the_steps() {
    let doubling: serde_json::Map<String, Value> = (0..60)
        .map(|at| {
            let next = json!({"$ref": format!("#/definitions/d{}", at + 1)});
            (format!("d{at}"), json!({"allOf": [next, next]}))
        })
        .chain([("d60".to_owned(), json!({}))])
        .collect();
    let many: Vec<u32> = (0..2_000).collect();
    for (schema, value) in [
        (json!({"$ref": "#"}), json!(1)),
        (json!({"allOf": [{"$ref": "#"}, {"$ref": "#"}]}), json!(1)),
        (json!({"$ref": "#/definitions/d0", "definitions": doubling}), json!(1)),
        (json!({"uniqueItems": true}), json!(many)),
        (json!({"items": {"enum": many}}), json!(vec![1_999; 2_000])),
    ] {
        let mut steps = STEPS;
        assert_eq!(fits(&schema, &value, &mut steps), Fit::Unknown);
        assert!(steps <= STEPS);
    }
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-4..5i64).prop_map(Value::from),
        (-4..5i32).prop_map(|half| Value::from(f64::from(half) / 2.0)),
        "[ab]{0,3}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[abc]", inner, 0..4).prop_map(|fields| json!(fields)),
        ]
    })
}

fn schema() -> impl Strategy<Value = Value> {
    let number = || (-3..4i32).prop_map(Value::from);
    let size = || (0..4u32).prop_map(Value::from);
    let kind = || prop::sample::select(vec!["object", "array", "string", "number", "integer", "boolean", "null"]);
    let names = || prop::collection::btree_set("[abc]", 0..3).prop_map(|names| json!(names));
    let keyword = |name: &'static str, rule: BoxedStrategy<Value>| rule.prop_map(move |rule| (name, rule)).boxed();
    let flat = prop_oneof![
        kind().prop_map(|kind| ("type", json!(kind))),
        prop::collection::btree_set(kind(), 1..4).prop_map(|kinds| ("type", json!(kinds))),
        prop::collection::vec(value(), 1..4).prop_map(|values| ("enum", json!(values))),
        keyword("const", value().boxed()),
        keyword("minimum", number().boxed()),
        keyword("maximum", number().boxed()),
        keyword("exclusiveMinimum", number().boxed()),
        keyword("exclusiveMaximum", number().boxed()),
        keyword("multipleOf", prop::sample::select(vec![json!(1), json!(2), json!(0.5), json!(1.5)]).boxed()),
        keyword("minLength", size().boxed()),
        keyword("maxLength", size().boxed()),
        keyword("minItems", size().boxed()),
        keyword("maxItems", size().boxed()),
        keyword("minProperties", size().boxed()),
        keyword("maxProperties", size().boxed()),
        keyword("uniqueItems", any::<bool>().prop_map(Value::from).boxed()),
        keyword("required", names().boxed()),
        keyword("dependencies", names().prop_map(|names| json!({"a": names})).boxed()),
    ];
    let object =
        |keywords: Vec<(&'static str, Value)>| Value::Object(keywords.into_iter().map(|(name, rule)| (name.to_owned(), rule)).collect());
    let leaf = prop_oneof![
        1 => any::<bool>().prop_map(Value::from),
        1 => Just(json!({"$ref": "#/definitions/small", "type": "null"})),
        6 => prop::collection::vec(flat.clone(), 0..3).prop_map(object),
    ];
    leaf.prop_recursive(3, 24, 3, move |inner| {
        let some = || prop::collection::vec(inner.clone(), 1..4).prop_map(|schemas| json!(schemas)).boxed();
        let named = || prop::collection::btree_map("[abc]", inner.clone(), 0..3).prop_map(|schemas| json!(schemas)).boxed();
        let one = || inner.clone().boxed();
        let nested = prop_oneof![
            keyword("allOf", some()),
            keyword("anyOf", some()),
            keyword("oneOf", some()),
            keyword("not", one()),
            keyword("if", one()),
            keyword("then", one()),
            keyword("else", one()),
            keyword("items", one()),
            keyword("items", some()),
            keyword("additionalItems", one()),
            keyword("contains", one()),
            keyword("properties", named()),
            keyword("additionalProperties", one()),
            keyword("propertyNames", one()),
            keyword("dependencies", named()),
        ];
        prop::collection::vec(prop_oneof![nested, flat.clone()], 1..4).prop_map(object)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn agrees_with_a_whole_implementation_of_draft_7(schema in schema(), values in prop::collection::vec(value(), 1..8)) {
        let schema = json!({"allOf": [schema], "definitions": {"small": {"maximum": 1, "maxLength": 1, "maxItems": 1, "maxProperties": 1}}});
        let whole = jsonschema::draft7::new(&schema).unwrap();
        for value in values {
            prop_assert_eq!(fit(&schema, &value), Fit::from(whole.is_valid(&value)), "{} in {}", value, schema);
        }
    }
}
