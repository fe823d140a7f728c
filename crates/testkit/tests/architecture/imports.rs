//! The import graph of one crate, read from its source text.
//!
//! Every path that starts with `crate`, `super` or `self` counts, in a `use` declaration or in code. A name that a parent module imports from a
//! child counts as the child's. Comments and test modules are skipped. A method call is no import, and is not seen.

use std::collections::{BTreeMap, BTreeSet};

/// A path below the crate root, such as `["model", "call"]`.
pub(crate) type Module = Vec<String>;

/// The modules of a crate, each with the absolute paths that it names.
pub(crate) struct Imports(BTreeMap<Module, Vec<Module>>);

impl Imports {
    /// Reads pairs of a file's path below `src` and its text.
    pub(crate) fn of<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut named: BTreeMap<Module, Vec<Module>> = BTreeMap::new();
        let mut aliases: BTreeMap<Module, Module> = BTreeMap::new();
        for (file, text) in files {
            let mut module: Module = file.trim_end_matches(".rs").split('/').map(str::to_owned).collect();
            if module.iter().any(|name| name.ends_with("tests")) {
                continue;
            }
            module.pop_if(|name| ["lib", "main", "mod"].contains(&name.as_str()));
            let paths = named.entry(module.clone()).or_default();
            let tokens = tokens(text);
            let mut rest = tokens.as_slice();
            while let Some((first, tail)) = rest.split_first() {
                let is_use = *first == "use";
                let is_path = ["crate", "super", "self"].contains(first) && tail.first() == Some(&"::");
                if !is_path {
                    rest = tail;
                }
                if is_use || is_path {
                    for (path, name) in use_tree(&mut rest, module.clone()) {
                        if is_use {
                            aliases.insert([module.as_slice(), &[name]].concat(), path.clone());
                        }
                        paths.push(path);
                    }
                }
            }
        }
        let modules: BTreeSet<Module> = named.keys().cloned().collect();
        for path in named.values_mut().flatten() {
            let item = (1..=path.len()).map(|length| &path[..length]).find(|prefix| !modules.contains(*prefix));
            if let Some(item) = item
                && let Some(origin) = aliases.get(item).filter(|origin| origin.starts_with(&item[..item.len() - 1]))
            {
                *path = origin.clone();
            }
        }
        Self(named)
    }

    /// Which modules import which of their siblings. A module includes its submodules.
    pub(crate) fn between_siblings(&self) -> BTreeSet<(Module, Module)> {
        let imports = self.0.iter().flat_map(|(module, paths)| paths.iter().map(move |path| (module, path)));
        let siblings = imports.filter_map(|(module, path)| {
            let fork = module.iter().zip(path).position(|(from, to)| from != to)?;
            Some((module[..=fork].to_vec(), path[..=fork].to_vec()))
        });
        siblings.filter(|(_, to)| self.0.contains_key(to)).collect()
    }

    /// The groups of siblings that import each other, directly or indirectly.
    pub(crate) fn cycles(&self) -> BTreeSet<Vec<Module>> {
        let edges = self.between_siblings();
        let reached: BTreeMap<&Module, BTreeSet<&Module>> = self.0.keys().map(|module| (module, reachable(module, &edges))).collect();
        let cycle_of =
            |module: &Module| reached[module].iter().copied().filter(|other| reached[*other].contains(module)).cloned().collect();
        self.0.keys().map(cycle_of).filter(|cycle: &Vec<Module>| !cycle.is_empty()).collect()
    }
}

fn reachable<'a>(start: &'a Module, edges: &'a BTreeSet<(Module, Module)>) -> BTreeSet<&'a Module> {
    let mut reached = BTreeSet::new();
    let mut open = vec![start];
    while let Some(next) = open.pop() {
        open.extend(edges.iter().filter(|(from, to)| from == next && reached.insert(to)).map(|(_, to)| to));
    }
    reached
}

/// Consumes a path or a tree of paths relative to `path`. Returns each absolute path with the name under which it is imported.
fn use_tree(rest: &mut &[&str], mut path: Module) -> Vec<(Module, String)> {
    while let Some(token) = rest.split_off_first() {
        match *token {
            "{" => {
                let mut paths = Vec::new();
                while rest.first().is_some_and(|token| *token != "}") {
                    paths.extend(use_tree(rest, path.clone()));
                }
                rest.split_off_first();
                return paths;
            }
            "," => return Vec::new(),
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            name => path.push(name.to_owned()),
        }
        match **rest {
            ["::", ..] => *rest = &rest[1..],
            ["as", name, ..] => {
                *rest = &rest[2..];
                return vec![(path, name.to_owned())];
            }
            _ => break,
        }
    }
    let name = path.last().cloned().unwrap_or_default();
    vec![(path, name)]
}

/// The words and punctuation of a file, without comments and without its inline test module.
pub(crate) fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    for line in text.lines().take_while(|line| !line.ends_with("mod tests {")) {
        let mut rest = line.split("//").next().unwrap_or_default().trim_start();
        while let Some(first) = rest.chars().next() {
            let length = match rest.find(|c: char| !c.is_alphanumeric() && c != '_') {
                Some(0) if rest.starts_with("::") => 2,
                Some(0) => first.len_utf8(),
                word => word.unwrap_or(rest.len()),
            };
            tokens.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

#[test]
fn a_cycle_is_found_through_every_form_of_import() {
    let imports = Imports::of([
        ("lib.rs", "pub use d::Hidden as Exported;"),
        ("a.rs", "use crate::{\n    leaf::X,\n    b::{self, inner::Y},\n};"),
        ("b.rs", ""),
        ("b/inner.rs", "fn f() { super::super::c::g::<u8>() }"),
        ("c.rs", "use crate::Exported;"),
        ("d.rs", "use super::a::*;"),
        ("leaf.rs", "// crate::a\n#[cfg(test)]\nmod tests {\n    use crate::a;\n}"),
    ]);
    let cycles: Vec<String> = imports.cycles().iter().map(|cycle| cycle.concat().join(" ")).collect();
    assert_eq!(cycles, ["a b c d"]);
}
