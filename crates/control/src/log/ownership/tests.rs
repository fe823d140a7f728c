use proptest::prelude::*;
use serde_json::json;

use super::*;

/// Managers whose names start with `file` apply; `catalog` fills; all others update.
fn writer(name: &str) -> Writer {
    match name {
        CATALOG => Writer::catalog(),
        _ if name.starts_with("file") => Writer { name: name.to_owned(), source: "mesh.yaml".to_owned(), mode: Mode::Apply },
        _ => Writer { name: name.to_owned(), source: String::new(), mode: Mode::Update },
    }
}

/// Forces each write. The manager `old` stores a spec without managers. Returns the conflicts of the last write.
fn after(writes: &[(&str, Value)]) -> (Managed, Vec<String>) {
    let mut stored = None;
    let mut conflicts = Vec::new();
    for (name, spec) in writes {
        let (managed, found) = writer(name).write(stored.as_ref(), spec);
        stored = Some(if *name == "old" { Managed { managers: Vec::new(), ..managed } } else { managed });
        conflicts = found;
    }
    (stored.unwrap(), conflicts.into_iter().map(|Conflict { field, manager }| format!("{field} {manager}")).collect())
}

fn day(amount: u32) -> Value {
    json!({ "spend_per_day": amount })
}

fn rate(amount: u32) -> Value {
    json!({ "requests_per_minute": amount })
}

fn limits(limits: &[Value]) -> Value {
    json!({ "limits": limits })
}

#[test]
fn writes_merge_by_field_and_by_limit() {
    let for_model = json!({ "spend_per_day": 1, "model": "a/b-1.5" });
    let table = [
        (
            "a file keeps the console's limit",
            vec![("file", limits(&[day(5)])), ("console", limits(&[day(5), rate(9)])), ("file", limits(&[day(6)]))],
            limits(&[day(6), rate(9)]),
        ),
        (
            "also when it drops its own",
            vec![("file", limits(&[day(5)])), ("console", limits(&[day(5), rate(9)])), ("file", json!({}))],
            limits(&[rate(9)]),
        ),
        (
            "the first limit of an empty entry",
            vec![("file", json!(null)), ("console", limits(&[day(1)])), ("file", json!(null))],
            limits(&[day(1)]),
        ),
        ("the last limit of an empty list", vec![("file", limits(&[])), ("console", limits(&[day(1)])), ("console", json!({}))], json!({})),
        (
            "a limit for one model is another limit",
            vec![("console", limits(&[day(5)])), ("file", limits(std::slice::from_ref(&for_model)))],
            limits(&[day(5), for_model.clone()]),
        ),
        (
            "fields within an object",
            vec![("file", json!({ "r": { "a": 1 } })), ("api", json!({ "r": { "a": 1, "b": 2 } })), ("file", json!({}))],
            json!({ "r": { "b": 2 } }),
        ),
        (
            "a shared field stays until both drop it",
            vec![("console", json!({ "a": "5" })), ("file", json!({ "a": 5 })), ("file", json!({}))],
            json!({ "a": 5 }),
        ),
        ("without managers, a file replaces all", vec![("old", json!({ "a": 1, "b": 2 })), ("file", json!({ "a": 3 }))], json!({ "a": 3 })),
        (
            "but not what the console has set since",
            vec![("old", json!({ "a": 1 })), ("console", json!({ "a": 1, "b": 2 })), ("file", json!({}))],
            json!({ "b": 2 }),
        ),
        ("among updates the last one wins", vec![("console", json!({ "a": 1 })), ("api", json!({ "a": 2 }))], json!({ "a": 2 })),
        (
            "the catalog gives way",
            vec![(CATALOG, json!({ "a": 1, "b": 1 })), ("api", json!({ "a": 2, "b": 1 })), (CATALOG, json!({ "a": 3, "b": 3 }))],
            json!({ "a": 2, "b": 3 }),
        ),
        (
            "a file's entry replaces the catalog's",
            vec![(CATALOG, json!({ "a": 1, "b": 1 })), ("file", json!({ "a": 2 }))],
            json!({ "a": 2 }),
        ),
        (
            "two files do not reorder a list in turn",
            vec![("file", limits(&[day(1)])), ("file-2", limits(&[rate(1)])), ("file", limits(&[day(1)]))],
            limits(&[day(1), rate(1)]),
        ),
    ];
    for (case, writes, expected) in table {
        let (managed, conflicts) = after(&writes);
        assert_eq!((managed.spec, conflicts), (expected, Vec::new()), "{case}");
    }
}

#[test]
fn a_conflict_names_the_field_and_its_manager() {
    let table = [
        (("console", limits(&[day(5)])), ("file", limits(&[day(6)])), "limits[spend_per_day] `console`"),
        (("file", limits(&[day(5)])), ("console", limits(&[day(6)])), "limits[spend_per_day] `file` (mesh.yaml)"),
        (("file", limits(&[day(5)])), ("console", json!({})), "limits[spend_per_day] `file` (mesh.yaml)"),
        (("file", limits(&[day(5), day(6)])), ("api", limits(&[day(5)])), "limits[spend_per_day #2] `file` (mesh.yaml)"),
        (("file", json!({ "r": { "a": 1, "b": 2 } })), ("api", json!({})), "r `file` (mesh.yaml)"),
        (("file", json!({ "only": ["a"] })), ("file-2", json!({ "only": ["a", "b"] })), "only `file` (mesh.yaml)"),
        (("api", json!({ "m": { "a.b": { "c": 1 } } })), ("file", json!({ "m": { "a.b": { "c": 2 } } })), "m.\"a.b\".c `api`"),
        (
            ("api", limits(&[json!({ "per_user": true, "models": ["b*", "a*"], "spend_total": 1 })])),
            ("file", limits(&[json!({ "spend_total": 2, "models": ["a*", "b*"], "per_user": true })])),
            "limits[spend_total models=a*,b* per_user] `api`",
        ),
        (
            ("api", json!({ "credentials": [{ "name": "K", "weight": 1 }] })),
            ("file", json!({ "credentials": [{ "name": "K" }, { "name": "L" }] })),
            "credentials[K] `api`",
        ),
    ];
    for (first, second, expected) in table {
        let (managed, conflicts) = after(&[first, second.clone()]);
        assert_eq!((managed.spec, conflicts), (second.1, vec![expected.to_owned()]));
    }
}

#[test]
fn a_released_resource_keeps_the_fields_of_others() {
    let (both, _) = after(&[("console", json!({ "a": 1, "limits": [day(1)] })), ("file", json!({ "a": 1, "b": 2, "limits": [rate(1)] }))]);
    assert_eq!(writer("file").release(&both), after(&[("console", json!({ "a": 1, "limits": [day(1)] }))]).0);
}

#[test]
fn paths_take_space_linear_in_the_spec() {
    let many: Value = (0..1_000).map(|number| (number.to_string(), json!(1))).collect();
    let spec = json!({ "k".repeat(10_000): many });
    assert!(Fields::of(&spec).paths().map(str::len).sum::<usize>() < spec.to_string().len());
}

fn any_spec() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![(0..3u8).prop_map(Value::from), Just(json!(null)), Just(json!([1]))];
    let object = |inner| prop::collection::btree_map("[ab]", inner, 0..3).prop_map(|fields| fields.into_iter().collect::<Value>());
    let value = leaf.prop_recursive(2, 8, 2, object);
    let limit = (prop::sample::select(vec!["spend_per_day", "spend_total"]), 0..2u8, any::<bool>())
        .prop_map(|(name, amount, per_user)| json!({ name: amount, "per_user": per_user }));
    (object(value.boxed()), prop::option::of(prop::collection::vec(limit, 0..3))).prop_map(|(mut spec, limits)| {
        limits.into_iter().for_each(|limits| spec["limits"] = limits.into());
        spec
    })
}

fn any_write() -> impl Strategy<Value = (&'static str, Value)> {
    (prop::sample::select(vec!["file", "file-2", "console", "api", CATALOG]), any_spec())
}

proptest! {
    #[test]
    fn no_write_changes_a_protected_field_without_a_conflict(
        first in prop_oneof![any_write(), any_spec().prop_map(|spec| ("old", spec))],
        more in prop::collection::vec(any_write(), 0..4),
        (name, spec) in any_write(),
    ) {
        let stored = after(&[vec![first], more].concat()).0;
        let writer = writer(name);
        let (merged, conflicts) = writer.write(Some(&stored), &spec);
        let before = Fields::of(&stored.spec);
        let after = Fields::of(&merged.spec);
        let wanted = Fields::of(&spec);
        let has = |fields: &Fields<'_>, path: &str, value| fields.get(path).is_some_and(|found| is_same_node(path, found, value));

        for other in stored.managers.iter().filter(|other| writer.respects(other)) {
            let is_intact = before.of_manager(other).all(|path| has(&after, path, before.get(path).unwrap()));
            prop_assert_eq!(is_intact, conflicts.iter().all(|conflict| conflict.manager != describe(other)), "{:?}", other);
        }
        if writer.mode == Mode::Fill {
            prop_assert_eq!(&conflicts, &[]);
        } else {
            prop_assert!(wanted.iter().all(|(path, value)| has(&after, path, value)), "the writer gets all that it asks for");
        }
        for manager in &merged.managers {
            prop_assert!(manager.fields.iter().all(|path| after.get(path).is_some()), "{:?} lists a field that is gone", manager);
        }
        // Equal limits are told apart by their position, so removing the first takes the second from its manager. That is a conflict.
        prop_assume!(conflicts.iter().all(|conflict| !conflict.field.contains(" #2")));
        let (again, conflicts) = writer.write(Some(&merged), &spec);
        prop_assert_eq!((&again, conflicts), (&merged, Vec::new()), "writing twice is writing once");
    }
}
