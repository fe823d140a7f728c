//! The places of values in a file. A problem with an absent key is reported at the nearest value above it.

use super::problem::Problem;
use super::tree::{Node, Span};

/// A value of the file, or the nearest one above it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    node: &'a Node,
    /// All values, also those that could not be read: key paths are made from this tree.
    whole: &'a Node,
    /// Section and position of `whole`, if it was taken out of a list.
    item: Option<(&'static str, usize)>,
}

impl<'a> Place<'a> {
    /// The top of a tree from which nothing was taken out.
    pub(crate) fn of(tree: &'a Node) -> Place<'a> {
        Place { node: tree, whole: tree, item: None }
    }

    /// The top of a tree, with the tree as it was before values were taken out, if any were.
    pub(crate) fn within(tree: &'a Node, whole: Option<&'a Node>) -> Place<'a> {
        Place { node: tree, whole: whole.unwrap_or(tree), item: None }
    }

    /// An item that was taken out of the list of this section; `whole` as above.
    pub(crate) fn of_item(item: &'a Node, section: &'static str, index: usize, whole: Option<&'a Node>) -> Place<'a> {
        match whole {
            Some(whole) => Place { node: item, whole, item: None },
            None => Place { node: item, whole: item, item: Some((section, index)) },
        }
    }

    fn at(self, node: &'a Node) -> Place<'a> {
        Place { node, ..self }
    }

    /// The value of a key of a mapping.
    pub(crate) fn get(self, key: &str) -> Place<'a> {
        self.node.get(key).map_or(self, |node| self.at(node))
    }

    /// An item of a list.
    pub(crate) fn item(self, index: usize) -> Place<'a> {
        self.node.items().get(index).map_or(self, |node| self.at(node))
    }

    /// The key is there.
    pub(crate) fn has(self, key: &str) -> bool {
        self.node.get(key).is_some()
    }

    /// The key is there, and has a value.
    pub(crate) fn is_set(self, key: &str) -> bool {
        self.node.get(key).is_some_and(|value| !value.is_null())
    }

    /// The text at a key as it was written, with its place.
    pub(crate) fn text(self, key: &str) -> Option<(&'a str, Place<'a>)> {
        let value = self.node.get(key).filter(|value| !value.is_null())?;
        Some((value.text()?, self.at(value)))
    }

    /// The same for each item of the list at a key.
    pub(crate) fn texts(self, key: &str) -> impl Iterator<Item = (&'a str, Place<'a>)> + use<'a> {
        self.node.get(key).map(Node::items).unwrap_or_default().iter().filter_map(move |item| Some((item.text()?, self.at(item))))
    }

    /// Where the key itself stands.
    pub(crate) fn key_span(self, key: &str) -> Option<Span> {
        self.node.entries().iter().find(|entry| *entry.key == *key).map(|entry| entry.key_span)
    }

    pub(crate) fn node(self) -> &'a Node {
        self.node
    }

    /// An error about this value.
    pub(crate) fn problem(self, message: impl Into<String>) -> Problem {
        let mut problem = Problem::at(self.whole, self.node, message);
        if let Some((section, index)) = self.item {
            let dot = if problem.path.is_empty() || problem.path.starts_with('[') { "" } else { "." };
            problem.path = format!("{section}[{index}]{dot}{}", problem.path);
        }
        problem
    }
}
