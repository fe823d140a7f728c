//! Resolves the relative paths of a server's file against its directory.

use std::path::{Path, PathBuf};

use tidegate_spec::document::{Node, Problem, Value};

use super::SETTINGS;

pub(super) fn resolve(tree: &mut Node, file: &Path, problems: &mut Vec<Problem>) {
    let Some(directory) = std::path::absolute(file).ok().and_then(|file| file.parent().map(Path::to_owned)) else { return };
    if directory.canonicalize().ok() == Path::new(".").canonicalize().ok() {
        return;
    }
    let mut resolver = Resolver { directory, problems };
    let Value::Mapping(sections) = &mut tree.value else { return };
    for section in sections.entries_mut() {
        if SETTINGS.contains(&&*section.key) || ["providers", "issuers", "catalog_file"].contains(&&*section.key) {
            resolver.visit(&section.key, &mut section.node);
        }
    }
}

struct Resolver<'a> {
    directory: PathBuf,
    problems: &'a mut Vec<Problem>,
}

impl Resolver<'_> {
    /// The reader limits the depth of the tree.
    fn visit(&mut self, key: &str, node: &mut Node) {
        match &mut node.value {
            // Only the secret of a header is a path, even if the header is named like a setting.
            Value::Mapping(entries) if key == "headers" => {
                for entry in entries.entries_mut() {
                    self.visit("", &mut entry.node);
                }
            }
            Value::Mapping(_) if FREE_TEXT.contains(&key) => {}
            Value::Mapping(entries) => entries.entries_mut().for_each(|entry| self.visit(&entry.key, &mut entry.node)),
            Value::Sequence(items) => items.iter_mut().for_each(|item| self.visit(key, item)),
            Value::Scalar { .. } => self.scalar(key, node),
        }
    }

    fn scalar(&mut self, key: &str, node: &mut Node) {
        // A variable's path is relative to where it was set.
        let Some(text) = node.text().filter(|_| node.span.source() == 0 && !node.is_null()) else { return };
        let (prefix, path) = match text.strip_prefix("file:") {
            Some(path) => ("file:", Path::new(path)),
            None if PATHS.contains(&key) && !text.starts_with("env:") => ("", Path::new(text)),
            None => return,
        };
        if path.is_absolute() || path.as_os_str().is_empty() {
            return;
        }
        let beside = self.directory.join(path);
        // Otherwise a server would silently start with an empty directory in place of the one that has its data.
        if !beside.exists() && path.exists() {
            let message = format!("`{}` is in the working directory, but paths are relative to this file", path.display());
            let help = format!("write its absolute path, or move it to {}", beside.display());
            self.problems.push(Problem::error(node.span, message).help(help));
            return;
        }
        node.value = Value::Scalar { text: format!("{prefix}{}", beside.display()).into(), plain: false };
    }
}

/// The settings whose values are paths. A secret's path begins with `file:`.
const PATHS: [&str; 8] = ["security_file", "cert", "key", "ca", "client_ca", "directory", "extra_roots", "catalog_file"];
/// Mappings whose names and values the operator chooses.
const FREE_TEXT: [&str; 5] = ["models", "mappings", "deployments", "author_countries", "attributes"];
