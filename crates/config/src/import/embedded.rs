//! Finds a LiteLLM configuration inside the file in which it is deployed: Helm values, also as text in another manifest, a ConfigMap, a Secret,
//! or several manifests.

use std::borrow::Cow;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::Text;
use tidegate_spec::document::{Entry, Node};

const MODELS: &str = "model_list";

/// A value that is a configuration.
pub(super) struct Found<'n> {
    pub(super) key: &'n str,
    /// A mapping, or the text of a file.
    pub(super) node: &'n Node,
    /// The mapping that has it. In a ConfigMap, its other values are the files next to it.
    pub(super) parent: &'n Node,
}

/// The YAML document of `file` that has the models, with its lines where they were. A file with one document stays as it is.
pub(super) fn document(file: &Text) -> Result<Text, String> {
    let mut documents = vec![(0, String::new())];
    for (number, line) in file.text.split_inclusive('\n').enumerate() {
        if line.split('#').next().unwrap_or_default().trim_end() == "---" {
            documents.push((number + 1, String::new()));
        } else if let Some((_, text)) = documents.last_mut() {
            text.push_str(line);
        }
    }
    let count = documents.len();
    documents.retain(|(_, text)| text.lines().any(names_models));
    match &documents[..] {
        [(line, text)] if count > 1 => Ok(at_line(&file.name, *line, text)),
        [(first, _), (second, _), ..] => Err(format!(
            "{}: the documents at lines {} and {} both have a `{MODELS}`: import one at a time",
            file.name,
            first + 1,
            second + 1
        )),
        _ => Ok(file.clone()),
    }
}

fn names_models(line: &str) -> bool {
    let value = line.split_whitespace().next_back().unwrap_or_default().trim_matches(['"', '\'']);
    !line.trim_start().starts_with('#') && (line.contains(MODELS) || decoded(value).is_some_and(|text| text.contains(MODELS)))
}

/// The file that a value of a Secret holds. No configuration is itself valid Base64, because each has a colon.
pub(super) fn decoded(text: &str) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>()).ok()?;
    String::from_utf8(bytes).ok().filter(|text| text.contains(':'))
}

fn content(node: &Node) -> Option<Cow<'_, str>> {
    node.text().map(|text| decoded(text).map_or(Cow::Borrowed(text), Cow::Owned))
}

/// The texts below `root` that have a configuration further inside, as the `values` of an application of Argo CD do.
pub(super) fn find_wrapped(root: &Node) -> Vec<Found<'_>> {
    let is_key = |line: &str| line.trim_start().starts_with(&format!("{MODELS}:")) || line.contains(&format!("\"{MODELS}\":"));
    let mut found: Vec<Found<'_>> = root.items().iter().flat_map(find_wrapped).collect();
    for entry in root.entries() {
        if content(&entry.node).is_some_and(|text| text.lines().any(is_key)) {
            found.push(Found { key: &entry.key, node: &entry.node, parent: root });
        } else {
            found.extend(find_wrapped(&entry.node));
        }
    }
    found
}

/// Whether `root` is a configuration, or has one as a value.
pub(super) fn is_found(root: &Node) -> bool {
    root.get(MODELS).is_some() || root.get("include").is_some() || !find(root).is_empty()
}

/// `text` after so many empty lines, so that findings name the lines of the outer file.
pub(super) fn at_line(name: &str, lines: usize, text: &str) -> Text {
    Text { name: name.to_owned(), text: "\n".repeat(lines) + text }
}

/// The configurations below `root`. There are none if it is one itself.
pub(super) fn find(root: &Node) -> Vec<Found<'_>> {
    if root.get(MODELS).is_some() {
        return Vec::new();
    }
    let includes_models = |entry: &&Entry| {
        let names = |other: &Entry| entry.key != other.key && content(&entry.node).is_some_and(|text| text.contains(&*other.key));
        has_section(&entry.node, "include") && root.entries().iter().any(|other| names(other) && has_section(&other.node, MODELS))
    };
    if let Some(main) = root.entries().iter().find(includes_models) {
        return vec![Found { key: &main.key, node: &main.node, parent: root }];
    }
    let mut found: Vec<Found<'_>> = root.items().iter().flat_map(find).collect();
    for entry in root.entries() {
        if has_section(&entry.node, MODELS) || entry.node.get(MODELS).is_some() {
            found.push(Found { key: &entry.key, node: &entry.node, parent: root });
        } else {
            found.extend(find(&entry.node));
        }
    }
    found
}

/// Whether `node` is the text of a file with this key at its top level.
fn has_section(node: &Node, key: &str) -> bool {
    content(node).is_some_and(|text| text.lines().any(|line| line.starts_with(key)))
}
