//! Enforces the workspace's structure: allowed dependencies between crates, what the pure crates may import, file names, and the contents
//! of the repository root.
//!
//! `crates/README.md` is the source of truth for the crate map; this file only compares against it.

#[path = "architecture/imports.rs"]
mod imports;
#[path = "architecture/settings.rs"]
mod settings;
#[path = "architecture/threat_model.rs"]
mod threat_model;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use self::imports::Imports;

type TestResult = Result<(), Box<dyn std::error::Error>>;

/// Packages that bring an async runtime, sockets, a TLS stack, a clock service or system randomness.
const IMPURE: &[&str] = &[
    "async-io",
    "async-std",
    "getrandom",
    "h2",
    "hyper",
    "hyper-util",
    "mio",
    "quinn",
    "rand",
    "reqwest",
    "rustls",
    "smol",
    "socket2",
    "tokio",
    "tokio-util",
];

/// Names that say nothing about what a file is about: things end up there because they have no home.
const NAMELESS: &[&str] = &["common", "helper", "helpers", "manager", "misc", "util", "utils"];

/// What may lie at the top of the repository.
const TOP_LEVEL: &[&str] = &[
    ".cargo",
    ".ci",
    ".clippy.toml",
    ".config",
    ".deny.toml",
    ".dockerignore",
    ".gitattributes",
    ".github",
    ".gitignore",
    ".rustfmt.toml",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "Dockerfile",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "crates",
    "docs",
    "helm",
    "k8s",
    "loadtest",
    "proto",
];

#[test]
fn every_dependency_between_crates_is_allowed_by_the_map() -> TestResult {
    let map = crate_map()?;
    let mut wrong = Vec::new();
    for (name, edges) in internal_edges()? {
        let Some(rule) = map.get(&name) else {
            wrong.push(format!("`{name}` has no row in crates/README.md"));
            continue;
        };
        for target in edges.iter().filter(|target| !rule.permits(target)) {
            wrong.push(format!("`{name}` depends on `{target}`, which its row does not allow"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

#[test]
fn only_one_crate_replaces_files() -> TestResult {
    let is_exempt = |path: &Path| path.iter().any(|part| ["durable", "testkit", "tests", "tests.rs"].iter().any(|name| part == *name));
    for path in rust_files()?.into_iter().filter(|path| !is_exempt(path)) {
        let text = fs::read_to_string(&path)?;
        let source = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        assert!(!source.contains("fs::rename(") && !source.contains(".persist("), "{}: use `tidegate_durable`", path.display());
    }
    Ok(())
}

#[test]
fn every_row_of_the_map_is_a_crate() -> TestResult {
    let crates = internal_edges()?;
    let map = crate_map()?;
    let stale: Vec<_> = map.keys().filter(|name| !crates.contains_key(*name)).collect();
    assert!(stale.is_empty(), "rows of crates/README.md without a crate: {stale:?}");
    for (name, rule) in &map {
        let unknown: Vec<_> = rule.names().filter(|target| !crates.contains_key(*target)).collect();
        assert!(unknown.is_empty(), "the row of `{name}` names unknown crates: {unknown:?}");
    }
    Ok(())
}

#[test]
fn pure_crates_pull_in_no_runtime_and_no_sockets() -> TestResult {
    let map = crate_map()?;
    for (name, row) in map.iter().filter(|(_, row)| row.pure) {
        let is_pure = |name: &String| map.get(name).is_some_and(|row| row.pure);
        assert!(
            matches!(&row.allowed, Allowed::Only(names) if names.iter().all(is_pure)),
            "`{name}` is pure and may use what is pure only"
        );
        let tree = cargo(&["tree", "--offline", "--edges=normal", "--prefix=none", "--format={p}", "--package", &package_name(name)])?;
        let packages: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
        let found: Vec<_> = IMPURE.iter().filter(|package| packages.contains(**package)).collect();
        assert!(found.is_empty(), "`{name}` is pure but its dependencies hold {found:?}");
    }
    Ok(())
}

/// A module in a small cycle can still be read, tested and moved with little else. This holds at every level of every crate.
#[test]
fn no_import_cycle_has_more_than_three_modules() -> TestResult {
    let mut large = Vec::new();
    for name in internal_edges()?.keys() {
        for cycle in imports_of(name)?.cycles().iter().filter(|cycle| cycle.len() > 3) {
            large.push(format!("{name}: {}", cycle.iter().map(|module| module.join("::")).collect::<Vec<_>>().join(", ")));
        }
    }
    assert!(
        large.is_empty(),
        "these modules import each other; move the shared type to a module of its own:
{}",
        large.join(
            "
"
        )
    );
    Ok(())
}

#[test]
fn the_top_level_modules_of_the_edge_form_no_cycle() -> TestResult {
    let cycles: Vec<_> = imports_of("edge")?.cycles().into_iter().filter(|cycle| cycle[0].len() == 1).collect();
    assert!(cycles.is_empty(), "these modules import each other: {cycles:?}");
    Ok(())
}

#[test]
fn wire_has_three_layers_and_no_protocol_imports_another() -> TestResult {
    let imports = imports_of("wire")?.between_siblings();
    let layer = |module: &[String]| ["model", "protocols", "translate"].iter().position(|layer| *layer == module[0]);
    let mut wrong = Vec::new();
    for (from, to) in &imports {
        let allowed = match from.as_slice() {
            [_] => layer(to).is_some() && layer(to) < layer(from),
            [parent, _] => parent != "protocols",
            _ => true,
        };
        if !allowed {
            wrong.push(format!("`{}` imports `{}`", from.join("::"), to.join("::")));
        }
    }
    assert!(imports.contains(&(vec!["translate".to_owned()], vec!["protocols".to_owned()])), "the layers were not found");
    assert!(
        wrong.is_empty(),
        "move what is shared to `model`, and matches over protocols to `translate`:
{}",
        wrong.join(
            "
"
        )
    );
    Ok(())
}

/// So that an edit of a dialect does not rebuild them.
#[test]
fn the_control_plane_and_the_console_do_not_depend_on_wire() -> TestResult {
    let edges = internal_edges()?;
    let mut reached = BTreeSet::new();
    let mut open = vec!["control", "console", "config"];
    while let Some(name) = open.pop() {
        open.extend(edges[name].iter().map(String::as_str).filter(|target| reached.insert(*target)));
    }
    assert!(reached.contains("wire-core") && !reached.contains("wire"), "{reached:?}");
    Ok(())
}

/// The import graph of the crate in the directory `name`.
fn imports_of(name: &str) -> Result<Imports, Box<dyn std::error::Error>> {
    let sources = if name == "loadtest" { root().join(name) } else { root().join("crates").join(name) }.join("src");
    let mut files = Vec::new();
    for path in rust_files()? {
        if let Ok(file) = path.strip_prefix(&sources) {
            files.push((file.to_string_lossy().into_owned(), fs::read_to_string(&path)?));
        }
    }
    assert!(!files.is_empty(), "`{name}` has no sources in {}", sources.display());
    Ok(Imports::of(files.iter().map(|(file, text)| (file.as_str(), text.as_str()))))
}

#[test]
fn the_clippy_lists_of_the_pure_crates_are_the_same() -> TestResult {
    let lists: BTreeSet<String> = crate_map()?
        .iter()
        .filter(|(_, row)| row.pure)
        .map(|(name, _)| fs::read_to_string(root().join("crates").join(name).join("clippy.toml")))
        // The crates of the data path also forbid the readers of JSON that have no limit.
        .map(|list| list.map(|list| list.lines().filter(|line| !line.contains("serde_json")).collect()))
        .collect::<Result<_, _>>()?;
    assert_eq!(lists.len(), 1, "the clippy.toml files of the pure crates differ");
    Ok(())
}

#[test]
fn no_file_has_a_name_that_says_nothing() -> TestResult {
    let nameless: Vec<_> = rust_files()?
        .into_iter()
        .filter(|path| {
            let named = path.strip_prefix(root()).unwrap_or(path);
            named
                .iter()
                .map(|part| Path::new(part).file_stem().unwrap_or(part).to_string_lossy().into_owned())
                .any(|part| NAMELESS.contains(&part.as_str()))
        })
        .collect();
    assert!(nameless.is_empty(), "name these for what they are about: {nameless:?}");
    Ok(())
}

#[test]
fn every_crate_root_opens_with_what_it_is() -> TestResult {
    let metadata: Value = serde_json::from_str(&metadata()?)?;
    let mut silent = Vec::new();
    for target in
        metadata["packages"].as_array().into_iter().flatten().flat_map(|package| package["targets"].as_array().into_iter().flatten())
    {
        let path = target["src_path"].as_str().unwrap_or_default();
        if !fs::read_to_string(path)?.starts_with("//! ") {
            silent.push(path.to_owned());
        }
    }
    assert!(silent.is_empty(), "these crate roots do not open with a `//!` comment: {silent:?}");
    Ok(())
}

#[test]
fn nothing_unexpected_lies_at_the_top() -> TestResult {
    let strangers: Vec<_> = tracked_top_level()?.into_iter().filter(|name| !TOP_LEVEL.contains(&name.as_str())).collect();
    assert!(strangers.is_empty(), "these belong into a folder: {strangers:?}");
    Ok(())
}

#[test]
fn every_test_suite_is_run_by_ci_and_its_workflow_or_is_a_long_one() -> TestResult {
    let words_after = |file: &str, starts: &[&str]| -> std::io::Result<BTreeSet<String>> {
        let text = fs::read_to_string(root().join(file))?;
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let lists = lines.filter_map(|line| starts.iter().find_map(|start| line.rsplit_once(start)));
        Ok(lists.flat_map(|(_, list)| list.trim_end_matches(')').split(' ')).map(str::to_owned).collect())
    };
    let mut local = words_after(".ci/run", &["main=(", "others=("])?;
    local.insert("fuzz".to_owned());
    assert_eq!(local, words_after(".github/workflows/ci.yml", &["bash .ci/test "])?, "`.ci/run --whole` and the workflow differ");

    let long = words_after(".github/workflows/long.yml", &["bash .ci/test "])?;
    let help = fs::read_to_string(root().join(".ci/test"))?;
    let suites: Vec<&str> = help.lines().filter_map(|line| Some(line.strip_prefix("#   ")?.split_once("  ")?.0)).collect();
    assert!(suites.contains(&"soak"), "the suites were not found: {suites:?}");
    // `screenshots` writes files and tests nothing.
    let is_run = |suite: &str| ["", "screenshots"].contains(&suite) || local.contains(suite) || long.contains(suite);
    let never_run: Vec<_> = suites.into_iter().filter(|suite| !is_run(suite)).collect();
    assert!(never_run.is_empty(), "add these to .ci/run and .github/workflows/ci.yml: {never_run:?}");
    Ok(())
}

/// Otherwise Cargo compiles the dependency twice, and every crate above it.
#[test]
fn the_tests_use_every_dependency_with_the_features_of_cargo_run() -> TestResult {
    let packages = |selection: &[&str]| {
        let tree = cargo(&[&["tree", "--offline", "--prefix=none", "--format={p} [{f}]"], selection].concat());
        tree.map(|tree| tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect::<BTreeSet<_>>())
    };
    // A package can be compiled for the program and for macros, with other features for each.
    for (of_run, of_tests) in [("normal,no-proc-macro", "normal,dev,no-proc-macro"), ("normal,build", "normal,build,dev")] {
        let of_tests = packages(&["--workspace", "--edges", of_tests])?;
        for package in packages(&["--edges", of_run])?.difference(&of_tests) {
            let name = package.split_inclusive('[').next().unwrap_or_default();
            let wanted: Vec<_> = of_tests.iter().filter(|other| other.starts_with(name)).collect();
            assert!(wanted.is_empty(), "`cargo run` has {package}, the tests {wanted:?}: add the features to crates/dev-features");
        }
    }
    Ok(())
}

#[test]
fn no_script_needs_a_command_that_managed_redis_forbids_there() -> Result<(), Box<dyn std::error::Error>> {
    for folder in ["quota/redis", "journal/src", "journal/src/region", "edge/src/storage"] {
        for entry in fs::read_dir(root().join("crates").join(folder))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "lua") {
                let text = fs::read_to_string(&path)?;
                assert!(!text.contains("'INFO'") && !text.contains("redis.call('TIME')"), "{}", path.display());
            }
        }
    }
    Ok(())
}

/// One row of the crate map.
struct Row {
    /// The sentence ends in "Pure.": no clock, no randomness, no environment, no I/O.
    pure: bool,
    allowed: Allowed,
}

#[derive(Debug, PartialEq, Eq)]
enum Allowed {
    /// `all`, or `all but` some.
    AllBut(BTreeSet<String>),
    /// A list, or `–` for none.
    Only(BTreeSet<String>),
}

impl Row {
    fn permits(&self, name: &str) -> bool {
        match &self.allowed {
            Allowed::AllBut(except) => !except.contains(name),
            Allowed::Only(names) => names.contains(name),
        }
    }

    fn names(&self) -> impl Iterator<Item = &String> {
        match &self.allowed {
            Allowed::AllBut(names) | Allowed::Only(names) => names.iter(),
        }
    }
}

/// The table of `crates/README.md` whose header starts with `| crate |`, by directory name.
fn crate_map() -> Result<BTreeMap<String, Row>, Box<dyn std::error::Error>> {
    let text = fs::read_to_string(root().join("crates/README.md"))?;
    let rows: BTreeMap<String, Row> = text
        .lines()
        .skip_while(|line| !line.starts_with("| crate |"))
        .skip(2)
        .take_while(|line| line.starts_with('|'))
        .filter_map(|line| {
            let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
            let [name, sentence, allowed] = cells.as_slice() else {
                return None;
            };
            let name = quoted(name).pop_first()?;
            let names = quoted(allowed);
            let allowed = if allowed.starts_with("all") { Allowed::AllBut(names) } else { Allowed::Only(names) };
            Some((name.trim_start_matches("../").to_owned(), Row { pure: sentence.ends_with("Pure."), allowed }))
        })
        .collect();
    if rows.is_empty() {
        return Err("crates/README.md has no table that starts with `| crate |`".into());
    }
    Ok(rows)
}

/// The words between backticks.
fn quoted(cell: &str) -> BTreeSet<String> {
    cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Normal and build dependencies between members, by directory name. Dev-dependencies are free: a test may use whatever
/// it needs.
fn internal_edges() -> Result<BTreeMap<String, BTreeSet<String>>, Box<dyn std::error::Error>> {
    let metadata: Value = serde_json::from_str(&metadata()?)?;
    let packages = metadata["packages"].as_array().ok_or("cargo metadata lists no packages")?;
    let edges = packages
        .iter()
        .map(|package| {
            let targets = package["dependencies"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|dependency| dependency["path"].is_string() && dependency["kind"] != "dev")
                .filter_map(|dependency| dependency["name"].as_str())
                .map(directory_name)
                .collect();
            (directory_name(package["name"].as_str().unwrap_or_default()), targets)
        })
        .collect();
    Ok(edges)
}

/// `tidegate-wire` lives in `wire`; the binary package is called `tidegate` like its directory.
fn directory_name(package: &str) -> String {
    package.strip_prefix("tidegate-").unwrap_or(package).to_owned()
}

fn package_name(directory: &str) -> String {
    if directory == "tidegate" { directory.to_owned() } else { format!("tidegate-{directory}") }
}

fn metadata() -> Result<String, Box<dyn std::error::Error>> {
    cargo(&["metadata", "--no-deps", "--offline", "--format-version", "1"])
}

fn cargo(arguments: &[&str]) -> Result<String, Box<dyn std::error::Error>> {
    let mut command = Command::new(env!("CARGO"));
    // Where it is set, the tree of one package is that of all.
    command.env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION");
    let output = command.args(arguments).current_dir(root()).output()?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(format!("cargo {} failed: {said}", arguments.join(" ")).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// What git tracks at the top; without git (a source archive) everything that is not a build product.
fn tracked_top_level() -> Result<BTreeSet<String>, Box<dyn std::error::Error>> {
    let git = Command::new("git").args(["ls-files", "-z"]).current_dir(root()).output();
    if let Some(output) = git.ok().filter(|output| output.status.success() && !output.stdout.is_empty()) {
        let listed = String::from_utf8(output.stdout)?;
        return Ok(listed
            .split('\0')
            .filter(|path| !path.is_empty())
            .filter_map(|path| path.split('/').next())
            .map(str::to_owned)
            .collect());
    }
    let ignored = fs::read_to_string(root().join(".gitignore"))?;
    let ignored: BTreeSet<&str> = ignored.lines().map(|line| line.trim_matches('/')).collect();
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(root())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !ignored.contains(name.as_str()) {
            names.insert(name);
        }
    }
    Ok(names)
}

/// Every Rust file of the workspace, build products and installed packages left out.
fn rust_files() -> Result<Vec<PathBuf>, Box<dyn std::error::Error>> {
    let mut found = Vec::new();
    let mut open = vec![root().join("crates"), root().join("loadtest")];
    while let Some(directory) = open.pop() {
        for entry in fs::read_dir(&directory)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir() {
                if !name.starts_with('.') && name != "target" && name != "node_modules" {
                    open.push(path);
                }
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.push(path);
            }
        }
    }
    Ok(found)
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
