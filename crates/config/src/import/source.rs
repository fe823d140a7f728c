//! A foreign YAML file that notes which settings were read, so that all others can be reported.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashSet};

use super::embedded::{self, Found};
use super::{Finding, ImportOutcome, Text};
use tidegate_spec::document::{Node, Span, Value};
use tidegate_spec::document::{Report, Severity};

/// The settings of a file and of the files that it includes.
pub(super) struct Source {
    pub(super) root: Node,
    /// The name of each file, and where its lines begin.
    files: Vec<(String, Vec<usize>)>,
    /// Numbers of the values that were read.
    taken: RefCell<HashSet<u32>>,
    findings: RefCell<BTreeSet<Finding>>,
}

impl Source {
    /// Reads the configuration that `main` is or contains, then each file of its `include`: a list there extends the list of the same name, and any other section replaces its namesake.
    pub(super) fn read(main: &Text, include: &dyn Fn(&str) -> Result<Text, String>) -> Result<Source, String> {
        let root = Node::new(Span::nowhere(), Value::Sequence(Box::default()));
        let mut source = Source { root, files: Vec::new(), taken: RefCell::default(), findings: RefCell::default() };
        let mut outer = source.parse(&embedded::document(main)?)?;
        if !embedded::is_found(&outer)
            && let Some(values) = source.unwrap(&main.name, &outer, &embedded::find_wrapped(&outer))?
        {
            outer = values;
        }
        let found = embedded::find(&outer);
        let mut root = source.unwrap(&main.name, &outer, &found)?.unwrap_or_else(|| outer.clone());
        if root.get("include").is_some_and(|list| list.text().is_some() && !list.is_null()) {
            return Err(format!("{}: `include` must be a list of files", main.name));
        }
        for path in root.take_items("include") {
            let path = path.text().unwrap_or_default();
            let included = match found.first().and_then(|one| one.parent.get(path.rsplit('/').next().unwrap_or(path))) {
                Some(sibling) => source.parse_value(sibling)?,
                None => source.parse(&include(path)?)?,
            };
            let Value::Mapping(sections) = included.value else { continue };
            for mut section in sections {
                if let Value::Sequence(items) = &mut section.node.value {
                    *items = root.take_items(&section.key).into_iter().chain(std::mem::take(items)).collect();
                }
                if let Value::Mapping(own) = &mut root.value {
                    own.edit(|own| {
                        own.retain(|entry| entry.key != section.key);
                        own.push(section);
                    });
                }
            }
        }
        root.number_all();
        Ok(Source { root, ..source })
    }

    /// The only one of the values that were `found` in `outer`.
    fn unwrap(&mut self, file: &str, outer: &Node, found: &[Found<'_>]) -> Result<Option<Node>, String> {
        let found = match found {
            [] => return Ok(None),
            [one] => one,
            [first, second, ..] => {
                let [first, second] = [first, second].map(|one| outer.path_of(one.node));
                return Err(format!("{file}: `{first}` and `{second}` are both configurations: import one at a time"));
            }
        };
        let message = format!("only `{}` is imported: secrets and settings of the deployment around it are not", found.key);
        self.note(found.node, ImportOutcome::Changed, message);
        self.parse_value(found.node).map(Some)
    }

    /// A value that is a mapping, or has one as text.
    fn parse_value(&mut self, node: &Node) -> Result<Node, String> {
        let Some(text) = node.text() else { return Ok(node.clone()) };
        let (name, line) = self.place(node.span);
        let file = match embedded::decoded(text) {
            Some(text) => Text { name: format!("{name}:{line} (decoded)"), text },
            None => embedded::at_line(name, line.saturating_sub(1), text),
        };
        self.parse(&file)
    }

    fn parse(&mut self, file: &Text) -> Result<Node, String> {
        let starts = std::iter::once(0).chain(file.text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        self.files.push((file.name.clone(), starts));
        let mut report = Report::default();
        let tree = Node::read(&file.text, self.files.len() - 1, &mut report.problems);
        let mut errors = Vec::new();
        for problem in report.problems {
            let (name, line) = self.place(problem.span);
            let message = std::iter::once(problem.message).chain(problem.help).collect::<Vec<_>>().join("; ");
            match problem.severity {
                Severity::Error => errors.push(format!("{name}:{line}: {message}")),
                Severity::Warning => self.note_line(name, line, ImportOutcome::Todo, message),
            }
        }
        match tree {
            Some(tree) if errors.is_empty() && matches!(tree.value, Value::Mapping(_)) => Ok(tree),
            Some(tree) if errors.is_empty() => Err(format!("{} is {}, and should be a mapping of sections", file.name, tree.kind())),
            _ => Err(errors.join("\n")),
        }
    }

    /// The value of a key unless it is null. The caller carries it over, or reports it.
    pub(super) fn take<'n>(&self, node: &'n Node, key: &str) -> Option<&'n Node> {
        let value = node.get(key).filter(|value| !value.is_null())?;
        self.taken.borrow_mut().insert(value.number);
        Some(value)
    }

    /// Reports the keys of `node` that were not taken, if `hint` has advice for them.
    pub(super) fn drop_rest(&self, node: &Node, hint: fn(&str) -> Option<(ImportOutcome, &'static str)>) {
        if node.entries().is_empty() && !is_empty(node) {
            self.note(node, ImportOutcome::Dropped, format!("`{}` is {}, and should be a mapping", self.root.path_of(node), node.kind()));
        }
        for entry in node.entries().iter().filter(|entry| self.is_left(&entry.node)) {
            let Some((outcome, advice)) = hint(&entry.key) else { continue };
            let (file, line) = self.place(entry.key_span);
            self.note_line(file, line, outcome, format!("`{}`: {advice}", entry.key));
        }
    }

    /// The keys of `node` that were not taken, with their values.
    pub(super) fn rest<'n>(&self, node: &'n Node) -> impl Iterator<Item = (&'n str, &'n Node)> {
        node.entries().iter().map(|entry| (&*entry.key, &entry.node)).filter(|(_, value)| self.is_left(value))
    }

    fn is_left(&self, value: &Node) -> bool {
        !self.taken.borrow().contains(&value.number) && !is_empty(value)
    }

    /// The items of the list at a key. Another kind of value is reported.
    pub(super) fn list<'n>(&self, node: &'n Node, key: &str) -> &'n [Node] {
        let Some(value) = self.take(node, key) else { return &[] };
        if !matches!(value.value, Value::Sequence(_)) {
            self.note(value, ImportOutcome::Todo, format!("`{key}` is {}, and should be a list", value.kind()));
        }
        value.items()
    }

    pub(super) fn note(&self, node: &Node, outcome: ImportOutcome, message: impl Into<String>) {
        let (file, line) = self.place(node.span);
        self.note_line(file, line, outcome, message.into());
    }

    pub(super) fn note_line(&self, file: &str, line: usize, outcome: ImportOutcome, message: String) {
        self.findings.borrow_mut().insert(Finding { file: file.to_owned(), line, outcome, message });
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        self.findings.borrow().iter().cloned().collect()
    }

    fn place(&self, span: Span) -> (&str, usize) {
        let Some((name, starts)) = self.files.get(span.source()) else { return ("", 0) };
        (name, starts.partition_point(|start| *start <= span.range().start))
    }
}

fn is_empty(node: &Node) -> bool {
    node.is_null() || (node.text().is_none() && node.entries().is_empty() && node.items().is_empty())
}
