//! `organization` is accepted wherever `organisation` is. It is rewritten on input, so types, stored resources and released edges see one spelling.

use super::problem::Problem;
use super::tree::{Node, Value};

/// A key with two spellings.
#[derive(Debug, Clone, Copy)]
pub struct Spelling {
    /// The one that is rewritten on input.
    pub accepted: &'static str,
    /// The one that it stands for.
    pub stored: &'static str,
}

/// Every key with two spellings.
pub const SPELLINGS: [Spelling; 2] = [SECTION, FIELD];

/// Rewrites the keys of a file. Names that users choose, such as those of headers and claims, stay as they are.
pub(super) fn normalize(tree: &mut Node, problems: &mut Vec<Problem>) {
    rename(tree, SECTION, problems);
    for section in ["workspaces", "keys", "role_bindings"] {
        within(field(tree, section)).for_each(|entry| rename(entry, FIELD, problems));
    }
    within(field(tree, "console").and_then(|console| field(console, "bindings"))).for_each(|binding| rename(binding, FIELD, problems));
}

fn rename(node: &mut Node, spelling: Spelling, problems: &mut Vec<Problem>) {
    let Spelling { accepted, stored } = spelling;
    let has_both = node.get(stored).is_some();
    let Value::Mapping(mapping) = &mut node.value else { return };
    let Some(at) = mapping.iter().position(|entry| *entry.key == *accepted) else { return };
    mapping.edit(|entries| {
        if has_both {
            let message = format!("`{accepted}` and `{stored}` are the same key");
            problems.push(Problem::error(entries.remove(at).key_span, message).help("use one of them"));
        } else {
            entries[at].key = stored.into();
        }
    });
}

fn field<'n>(node: &'n mut Node, key: &str) -> Option<&'n mut Node> {
    let Value::Mapping(mapping) = &mut node.value else { return None };
    mapping.entries_mut().find(|entry| *entry.key == *key).map(|entry| &mut entry.node)
}

/// The values of a mapping, or the items of a list.
fn within(node: Option<&mut Node>) -> impl Iterator<Item = &mut Node> {
    let values: Vec<_> = match node.map(|node| &mut node.value) {
        Some(Value::Mapping(mapping)) => mapping.entries_mut().map(|entry| &mut entry.node).collect(),
        Some(Value::Sequence(items)) => items.iter_mut().collect(),
        Some(Value::Scalar { .. }) | None => Vec::new(),
    };
    values.into_iter()
}

const SECTION: Spelling = Spelling { accepted: "organizations", stored: "organisations" };
const FIELD: Spelling = Spelling { accepted: "organization", stored: "organisation" };

#[cfg(test)]
mod tests {
    use crate::document::json::canonical;
    use crate::document::{Environment, Reading, read};
    use crate::file::File;

    fn reading(text: &str) -> Reading<File> {
        read("f.yaml", text.to_owned(), &Environment::default()).unwrap()
    }

    #[test]
    fn both_spellings_give_the_same_file() {
        let text = "organisations: { organization: {} }\nworkspaces: { w: { organisation: organization } }\n\
                    role_bindings: { b: { role: owner, organisation: o } }\npresets: { p: { organization: x } }";
        let other = reading(&text.replace("organis", "organiz"));
        assert!(!other.report.has_errors());
        assert_eq!(canonical(&other.tree), canonical(&reading(text).tree));
        assert_eq!(canonical(&other.tree)["presets"]["p"]["organization"], "x");
    }

    #[test]
    fn both_spellings_in_one_mapping_are_an_error() {
        let problems = reading("organisations: { a: {} }\norganizations: { b: {} }").report.problems;
        assert_eq!(
            Vec::from_iter(problems.iter().map(|problem| &problem.message)),
            ["`organizations` and `organisations` are the same key"]
        );
    }
}
