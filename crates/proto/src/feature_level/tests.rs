//! Tests the feature gate against the schema: every stored field has a level, and no command carries a field above the cluster's level.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use protox::prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::*;

/// The messages that are written to a log, a snapshot, an edge's disk or Redis, besides those named `…Section`.
const STORED: [&str; 18] = [
    "Command",
    "DirectoryEntry",
    "RaftEntry",
    "RaftHello",
    "RaftVote",
    "RaftSnapshotHead",
    "Key",
    "Person",
    "Override",
    "LastGood",
    "Trial",
    "JournalEntry",
    "RollupHead",
    "RollupRow",
    "UsageOutboxEntry",
    "UsageRows",
    "UsageSource",
    "UsageStoreHead",
];

fn schema() -> DescriptorPool {
    DescriptorPool::from_file_descriptor_set(crate::codegen::descriptors()).unwrap()
}

/// `Message.field` or `Enum.VALUE`, with its level.
fn listed() -> BTreeMap<String, FeatureLevel> {
    let lines = include_str!("../../stored-fields.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut listed = BTreeMap::new();
    for line in lines {
        let mut words = line.split_whitespace();
        let level = FeatureLevel(words.next().unwrap().parse().unwrap());
        let parent = words.next().unwrap();
        listed.extend(words.map(|field| (format!("{parent}.{field}"), level)));
    }
    listed
}

fn name_of(field: &FieldDescriptor) -> String {
    format!("{}.{}", field.parent_message().name(), field.name())
}

fn collect_fields(message: &MessageDescriptor, found: &mut BTreeSet<String>) {
    for field in message.fields() {
        if !found.insert(name_of(&field)) {
            return;
        }
        match field.kind() {
            Kind::Message(inner) => collect_fields(&inner, found),
            Kind::Enum(inner) => found.extend(inner.values().map(|value| format!("{}.{}", inner.name(), value.name()))),
            _ => {}
        }
    }
}

#[test]
fn every_stored_field_is_listed_with_its_level() {
    let mut stored = BTreeSet::new();
    for message in schema().all_messages().filter(|message| message.name().ends_with("Section") || STORED.contains(&message.name())) {
        collect_fields(&message, &mut stored);
    }
    let listed: BTreeSet<String> = listed().into_keys().collect();
    let new: Vec<_> = stored.difference(&listed).collect();
    assert!(new.is_empty(), "add {new:?} to stored-fields.txt with an unreleased level, and write them only at that level");
    let gone: Vec<_> = listed.difference(&stored).collect();
    assert!(gone.is_empty(), "released binaries have stored {gone:?}, so the schema must keep them");
}

/// A value that is not the default, with every field of a message set that `wanted` selects.
fn filled(field: &FieldDescriptor, wanted: &dyn Fn(&FieldDescriptor) -> bool) -> Value {
    let value = match field.kind() {
        Kind::Message(descriptor) => {
            let mut message = DynamicMessage::new(descriptor.clone());
            descriptor.fields().filter(wanted).for_each(|inner| message.set_field(&inner, filled(&inner, wanted)));
            Value::Message(message)
        }
        Kind::Enum(_) => Value::EnumNumber(1),
        Kind::String => Value::String("x".to_owned()),
        Kind::Bytes => Value::Bytes(vec![1].into()),
        Kind::Bool => Value::Bool(true),
        Kind::Sint64 => Value::I64(1),
        Kind::Uint32 => Value::U32(1),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(1),
        other => panic!("teach this test a value of {other:?}"),
    };
    if field.is_list() { Value::List(vec![value]) } else { value }
}

/// One command of each kind, with every field set that `wanted` selects.
fn commands(wanted: &dyn Fn(&FieldDescriptor) -> bool) -> Vec<(String, Command)> {
    let descriptor = schema().get_message_by_name("tidegate.v1.Command").unwrap();
    let (bodies, common): (Vec<_>, Vec<_>) = descriptor.fields().partition(|field| field.containing_oneof().is_some());
    let command = |body: FieldDescriptor| {
        let mut message = DynamicMessage::new(descriptor.clone());
        for field in common.iter().filter(|field| wanted(field)).chain([&body]) {
            message.set_field(field, filled(field, wanted));
        }
        (name_of(&body), Command::decode(message.encode_to_vec().as_slice()).unwrap())
    };
    bodies.into_iter().map(command).collect()
}

#[test]
fn a_command_needs_the_level_of_its_newest_field() {
    let listed = listed();
    for level in (FeatureLevel::OLDEST.get()..=FeatureLevel::NEWEST.get()).map(FeatureLevel) {
        let readable = commands(&|field| listed[&name_of(field)] <= level);
        for ((body, command), (_, readable)) in commands(&|_| true).into_iter().zip(readable) {
            let is_known = listed[&body] <= level;
            assert_eq!(command.required_level() <= level, is_known && command == readable, "{body} with all fields at level {level}");
            assert_eq!(readable.required_level() <= level, is_known, "{body} with the fields of level {level}");
        }
    }
}

#[test]
fn only_a_version_before_the_previous_release_is_too_old() {
    for (version, expected) in
        [("0.1.0", true), ("0.5.12", true), ("0.6.0", false), ("0.10.0", false), ("1.0.0", false), ("", false), ("dev", false)]
    {
        assert_eq!(super::is_too_old(version), expected, "{version}");
    }
}
