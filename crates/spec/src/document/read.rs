//! From text to a typed value, with every structural problem found in one go.
//!
//! Serde stops at the first error. So each error is noted, the value that caused it is taken out of the tree, and the reading is
//! repeated, until it succeeds or nothing is left to take out. The number of rounds is bounded by the number of problems reported.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::path::Path;

use serde::de::DeserializeOwned;
use tidegate_runtime::text_file;

use super::de::Cause;
use super::mapping::Mapping;
use super::problem::{Problem, Report, Source};
use super::tree::{Entry, Node, Span, Value, join};
use super::{mask, spelling};

/// Environment variables as the process found them. Functions take them as an argument, so that tests have their own.
#[derive(Debug, Clone, Default)]
pub struct Environment(pub BTreeMap<String, String>);

impl Environment {
    /// The variables of this process whose names and values are text.
    pub fn of_process() -> Environment {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
        Environment(std::env::vars_os().filter_map(text).collect())
    }

    /// Sets a variable here only, not in the process.
    pub fn set(&mut self, name: &str, value: String) {
        self.0.insert(name.to_owned(), value);
    }

    /// The value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

/// What a reading of a configuration, or of another kind of file, yields.
#[derive(Debug)]
pub struct Reading<T> {
    pub report: Report,
    /// What could be read; without the values that could not.
    pub file: T,
    /// The values of `file`, with their places.
    pub tree: Node,
    /// If some values could not be read: all values, with these. A reference to such a value is not reported as another problem.
    pub whole: Option<Node>,
}

/// Reads a configuration, or another kind of file. `name` is what messages call it. A text of which nothing can be read yields its report
/// only.
pub fn read<T: DeserializeOwned>(name: &str, text: String, environment: &Environment) -> Result<Reading<T>, Report> {
    read_with(name, text, environment, |_, _| {})
}

/// Like [`read`]. `edit` may change the tree after the environment's overrides, and add the sources of its own values to the report.
pub fn read_with<T: DeserializeOwned>(
    name: &str,
    text: String,
    environment: &Environment,
    edit: impl FnOnce(&mut Node, &mut Report),
) -> Result<Reading<T>, Report> {
    let mut report = Report { sources: vec![Source { name: name.to_owned(), text }], problems: Vec::new(), files: Vec::new() };
    let Some(mut tree) = Node::read(&report.sources[0].text, 0, &mut report.problems) else {
        mask::unreadable(&mut report.sources);
        return Err(report);
    };
    apply_environment(&mut tree, environment, &mut report);
    spelling::normalize(&mut tree, &mut report.problems);
    // Before the edit: a secret in a section that it removes may be on a line that a message quotes.
    mask::secrets(&tree, &mut report.sources);
    edit(&mut tree, &mut report);
    finish(tree, report)
}

/// Like [`read`], for a tree that was put together from the sources of `report`. The environment overrides nothing in it.
pub fn read_tree<T: DeserializeOwned>(mut tree: Node, mut report: Report) -> Result<Reading<T>, Report> {
    spelling::normalize(&mut tree, &mut report.problems);
    mask::secrets(&tree, &mut report.sources);
    finish(tree, report)
}

/// Adds a text to the sources of `report`, and parses it for [`read_tree`].
pub fn read_source(name: &str, text: String, report: &mut Report) -> Option<Node> {
    let tree = Node::read(&text, report.sources.len(), &mut report.problems);
    report.sources.push(Source { name: name.to_owned(), text });
    match &tree {
        Some(tree) => mask::secrets(tree, &mut report.sources),
        None => mask::unreadable(&mut report.sources),
    }
    tree
}

fn finish<T: DeserializeOwned>(mut tree: Node, mut report: Report) -> Result<Reading<T>, Report> {
    tree.number_all();
    let mut whole = None;
    let Some(file) = read_structure(&mut tree, &mut whole, &mut report) else {
        report.tidy();
        return Err(report);
    };
    Ok(Reading { report, file, tree, whole })
}

/// The text of a file, or why there is none.
pub fn read_file(path: &Path) -> Result<String, Box<Report>> {
    let name = path.display();
    let report = |text: String, at: Range<usize>, message: String, help: &str| {
        let mut sources = vec![Source { name: name.to_string(), text }];
        mask::unreadable(&mut sources);
        let problem = Problem::error(Span::new(0, at), message).help(help);
        Box::new(Report { sources, problems: vec![problem], files: Vec::new() })
    };
    let unreadable = |reason: String| report(String::new(), 0..0, reason, "check the path, and that this user may read it");
    let length = std::fs::metadata(path).map_err(|error| unreadable(format!("cannot read {name}: {error}")))?.len();
    if length > MAX_FILE_BYTES {
        return Err(unreadable(format!("{name} has {length} bytes; at most {MAX_FILE_BYTES} are read")));
    }
    let bytes = std::fs::read(path).map_err(|error| unreadable(format!("cannot read {name}: {error}")))?;
    text_file::decode(&bytes).map_err(|error| {
        let message = error.to_string();
        let end = error.text[error.at..].chars().next().map_or(error.at, |first| error.at + first.len_utf8());
        report(error.text, error.at..end, message, text_file::EncodingError::HELP)
    })
}

/// Largest file that is read. A mesh of 10 000 endpoints takes about 6 MB.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Variables with this prefix override keys: `TIDEGATE__OPERATIONS__ADDRESS` is `operations.address`.
const PREFIX: &str = "TIDEGATE__";

/// More structural problems than this are not looked for.
const MAX_ROUNDS: usize = 200;

/// Reads a structure out of a tree whose values are numbered. What cannot be read is reported and taken out; `whole` is then the tree as it was
/// before.
pub(crate) fn read_structure<T: DeserializeOwned>(tree: &mut Node, whole: &mut Option<Node>, report: &mut Report) -> Option<T> {
    let mut taken_out: HashSet<String> = HashSet::new();
    for _ in 0..MAX_ROUNDS {
        let failure = match T::deserialize(&*tree) {
            Ok(file) => return Some(file),
            Err(error) => error.into_failure(tree),
        };
        let path = whole.get_or_insert_with(|| tree.clone()).path_to(failure.number);
        // A key that was there but could not be read has been reported already.
        let known = match failure.cause {
            Cause::MissingField(field) => taken_out.contains(&join(&path, field)),
            Cause::Combination => taken_out.iter().any(|inner| inner.strip_prefix(&path).is_some_and(|rest| rest.starts_with('.'))),
            Cause::Value => false,
        };
        if !known {
            let problem = Problem::error(failure.span, failure.message);
            report.problems.push(Problem { path: path.clone(), help: failure.help, ..problem });
        }
        if !tree.take_out(failure.number) {
            return None;
        }
        taken_out.insert(path);
    }
    let more = Problem::error(tree.span, format!("more than {MAX_ROUNDS} problems; there may be others"));
    report.problems.push(more.help("solve these first, then check again"));
    None
}

fn apply_environment(tree: &mut Node, environment: &Environment, report: &mut Report) {
    for (name, text) in &environment.0 {
        let Some(keys) = name.strip_prefix(PREFIX) else { continue };
        let keys: Vec<String> = keys.split("__").map(str::to_lowercase).collect();
        let source = report.sources.len();
        report.sources.push(Source { name: format!("environment variable {name}"), text: text.clone() });
        let Some(value) = Node::read(text, source, &mut report.problems) else { continue };
        let span = Span::new(source, 0..text.len());
        let secure_before = secure_listeners(tree);
        if let Err(message) = set(tree, &keys, value) {
            report.problems.push(Problem::error(span, message).help("keys are joined by `__`, list items are numbered from 0"));
        } else if secure_listeners(tree) < secure_before {
            let problem = Problem::error(span, "this variable removes TLS from a listener of the file").warning();
            report.problems.push(problem.help("to change only the address, set `TIDEGATE__LISTENERS__0__ADDRESS`"));
        }
    }
}

fn secure_listeners(tree: &Node) -> usize {
    let listeners = tree.get("listeners").map_or(&[][..], Node::items);
    listeners.iter().filter(|listener| listener.get("tls").is_some_and(|tls| !tls.is_null())).count()
}

fn set(node: &mut Node, keys: &[String], value: Node) -> Result<(), String> {
    let Some((key, rest)) = keys.split_first() else {
        *node = value;
        return Ok(());
    };
    if key.is_empty() {
        return Err("an empty key in the name of the variable".to_owned());
    }
    if node.is_null() {
        node.value = Value::Mapping(Mapping::default());
    }
    match &mut node.value {
        Value::Scalar { .. } => Err(format!("cannot set `{key}` inside {}", node.kind())),
        Value::Sequence(items) => match key.parse::<usize>().ok().and_then(|index| items.get_mut(index)) {
            Some(item) => set(item, rest, value),
            None => Err(format!("the list has {} items, and none is number `{key}`", items.len())),
        },
        Value::Mapping(entries) => {
            if let Some(entry) = entries.entries_mut().find(|entry| *entry.key == **key) {
                return set(&mut entry.node, rest, value);
            }
            let span = value.span;
            let mut node = Node::new(span, Value::Mapping(Mapping::default()));
            set(&mut node, rest, value)?;
            entries.edit(|entries| entries.push(Entry { key: key.as_str().into(), key_span: span, node }));
            Ok(())
        }
    }
}
