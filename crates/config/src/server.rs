//! The file of `tidegate serve`, which has both the settings of a process and the resources of `tidegate apply`.
//!
//! The two parts are checked separately and by their usual rules. The settings are layered: the server's defaults, then the file, then
//! `TIDEGATE__` variables, then the command line.

mod paths;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value as Json, json};
use tidegate_spec::document::json::canonical;
use tidegate_spec::document::{self, Node, Problem, Reading, Source, Value, read_file};
use tidegate_spec::{Check, Config, Environment, File, Report, Scope, Secrets};

use crate::resources::{self, ResourceFile};

/// Settings below and above those of the file, in the file's format.
#[derive(Debug, Clone)]
pub struct Layers {
    pub defaults: Json,
    pub flags: Json,
}

/// The settings of the process.
#[derive(Debug)]
pub struct Settings {
    /// It has no resources.
    pub config: Config,
    /// The sections as they are written, to find those that a reload changes.
    pub sections: BTreeMap<&'static str, Json>,
}

/// Reads the settings of the process. Without a file, they are those of the layers.
pub fn settings(path: Option<&Path>, layers: &Layers, environment: &Environment) -> (Option<Settings>, Report) {
    let reading = match layered(path, layers, environment, |section| SETTINGS.contains(&section)) {
        Ok(reading) => reading,
        Err(report) => return (None, *report),
    };
    let sections = SETTINGS.into_iter().filter_map(|name| Some((name, canonical(reading.tree.get(name)?)))).collect();
    let (config, report) = tidegate_spec::validate(reading, environment, Secrets::Required, Scope::Part, |_| Ok(()));
    (config.map(|config| Settings { config, sections }), report)
}

/// Whether a file is for `tidegate serve`, or was written by `tidegate export`. An edge could not run with it.
pub fn is_for_server(path: &Path) -> bool {
    let Ok(text) = read_file(path) else { return false };
    let Some(tree) = Node::read(&text, 0, &mut Vec::new()) else { return false };
    let has = |section: &str| tree.get(section).is_some();
    let is_sealed = |credential: &Node| credential.text().or_else(|| credential.get("secret")?.text()) == Some("sealed");
    let providers = tree.get("providers").map_or(&[][..], Node::entries);
    let is_exported = text.starts_with(EXPORTED)
        || providers.iter().filter_map(|provider| provider.node.get("credentials")).flat_map(Node::items).any(is_sealed)
        || providers
            .iter()
            .filter_map(|provider| provider.node.get("headers"))
            .flat_map(Node::entries)
            .any(|header| header.node.get("secret").is_some_and(is_sealed));
    let has_clients = has("issuers") || tree.get("defaults").is_some_and(|defaults| defaults.get("anonymous").is_some());
    let has_own_console = tree.get("console").is_some_and(|console| console.get("session_key").is_none());
    !has("keys")
        && !has("control")
        && (is_exported || has("backups") || has("role_bindings") || has_own_console || (has("listeners") && !has_clients))
}

/// Validates the whole file without a data directory. What it refers to may have been made in the console, so an unknown name is an error only if
/// `secrets` are required.
pub fn check(path: &Path, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
    let mut environment = environment.clone();
    environment.set(GENERATED, "generated at the first start of the server".to_owned());
    let secret = format!("env:{GENERATED}");
    let defaults = json!({ "console": { "url": DERIVED_URL, "session_key": secret }, "storage": { "secret": secret } });
    let reading = match layered(Some(path), &Layers { defaults, flags: json!({}) }, &environment, |_| true) {
        Ok(reading) => reading,
        Err(report) => return (None, *report),
    };
    let (config, mut report) = tidegate_spec::validate(reading, &environment, secrets, Scope::Part, check);
    if secrets == Secrets::Optional {
        let soften = |problem: Problem| if problem.is_unknown_name { problem.warning().help("or make it in the console") } else { problem };
        report.problems = report.problems.into_iter().map(soften).collect();
    }
    (config, report)
}

/// The sections that `is_kept` accepts, between the defaults and the flags.
fn layered(
    path: Option<&Path>,
    layers: &Layers,
    environment: &Environment,
    is_kept: fn(&str) -> bool,
) -> Result<Reading<File>, Box<Report>> {
    let mut reading = read_part(path, environment, is_kept, |tree, report| {
        let mut defaults = layers.defaults.clone();
        // Responses are in one place only.
        if tree.get("storage").and_then(|storage| storage.get("redis")).is_some_and(|redis| !redis.is_null()) {
            defaults["storage"].as_object_mut().map(|storage| storage.remove("directory"));
        }
        if tree.get("files").and_then(|files| files.get("objects")).is_some_and(|objects| !objects.is_null()) {
            defaults.as_object_mut().map(|all| all.remove("files"));
        }
        if let Some(mut all) = layer("the defaults of `tidegate serve`", &defaults, report) {
            all.span = tree.span;
            merge(&mut all, tree.clone());
            *tree = all;
        }
        if let Some(mut flags) = layer("the command line", &layers.flags, report) {
            keep_tls(tree, &mut flags);
            merge(tree, flags);
        }
    })?;
    if let Some(control) = reading.tree.get("control") {
        let problem = Problem::at(&reading.tree, control, "`tidegate serve` has its own control node");
        reading.report.problems.push(problem.help("remove `control`, or run this file with `tidegate edge`"));
        return Err(Box::new(reading.report));
    }
    let session_key = reading.tree.get("console").and_then(|console| console.get("session_key"));
    if let Some(own) = session_key.filter(|own| own.text() != layers.defaults["console"]["session_key"].as_str()) {
        let problem = Problem::at(&reading.tree, own, "`tidegate serve` has its session key in its data directory");
        reading.report.problems.push(problem.help("remove `session_key`; to use yours, put it into `secrets/session-key` there"));
    }
    Ok(reading)
}

/// Reads the resources, as `tidegate apply` does.
pub fn resources(path: &Path, environment: &Environment, check: Check) -> (Option<ResourceFile>, Report) {
    let mut is_empty = false;
    let reading = read_part(
        Some(path),
        environment,
        |section| !SETTINGS.contains(&section),
        |_, report| {
            // The tree cannot tell: it is a mapping in any case, and has the overrides of the environment.
            is_empty = report.sources[0]
                .text
                .split(['\n', '\r'])
                .map(str::trim)
                .all(|line| line.is_empty() || line == "---" || line.starts_with('#'));
        },
    );
    match reading {
        // An editor or an unfinished copy may have emptied it.
        Ok(Reading { mut report, tree, .. }) if is_empty => {
            let problem = Problem::at(&tree, &tree, "the file is empty: everything that it declared would be deleted");
            report.problems.push(problem.help("write `{}` if that is what you want"));
            (None, report)
        }
        Ok(reading) => resources::of_reading(reading, environment, check),
        Err(report) => (None, *report),
    }
}

fn read_part(
    path: Option<&Path>,
    environment: &Environment,
    is_kept: fn(&str) -> bool,
    edit: impl FnOnce(&mut Node, &mut Report),
) -> Result<Reading<File>, Box<Report>> {
    let (name, text) = match path {
        Some(path) => (path.display().to_string(), read_file(path)?),
        None => ("the configuration".to_owned(), "{}".to_owned()),
    };
    let edit = |tree: &mut Node, report: &mut Report| {
        keep_sections(tree, is_kept);
        path.into_iter().for_each(|path| paths::resolve(tree, path, &mut report.problems));
        edit(tree, report);
    };
    document::read_with(&name, text, environment, edit).map_err(Box::new)
}

/// Gives the listener of the flags the other settings of the file's first listener with TLS. An address must not turn TLS off, nor a certificate mTLS.
fn keep_tls(file: &Node, flags: &mut Node) {
    let listeners = file.get("listeners").map_or(&[][..], Node::items);
    let Some(secure) = listeners.iter().find(|listener| listener.get("tls").is_some_and(|tls| !tls.is_null())) else { return };
    let Value::Mapping(sections) = &mut flags.value else { return };
    for section in sections.entries_mut().filter(|section| &*section.key == "listeners") {
        if let Value::Sequence(listeners) = &mut section.node.value {
            for listener in listeners {
                let own = std::mem::replace(listener, secure.clone());
                merge(listener, own);
            }
        }
    }
}

fn keep_sections(tree: &mut Node, is_kept: impl Fn(&str) -> bool) {
    if let Value::Mapping(sections) = &mut tree.value {
        sections.edit(|sections| sections.retain(|section| is_kept(&section.key)));
    }
}

fn layer(name: &str, values: &Json, report: &mut Report) -> Option<Node> {
    let text = format!("{values:#}");
    let node = Node::read(&text, report.sources.len(), &mut report.problems);
    report.sources.push(Source { name: name.to_owned(), text });
    node
}

/// Mappings are merged key by key. Any other value of `above` replaces the one below it, except null.
fn merge(below: &mut Node, above: Node) {
    let (Value::Mapping(entries), Value::Mapping(new)) = (&mut below.value, &above.value) else {
        if !above.is_null() {
            *below = above;
        }
        return;
    };
    entries.edit(|entries| {
        for entry in new.iter().cloned() {
            match entries.iter_mut().find(|known| known.key == entry.key) {
                Some(known) => merge(&mut known.node, entry.node),
                None => entries.push(entry),
            }
        }
    });
}

/// The default of `console.url`, which stands for a URL that follows from the listeners.
pub const DERIVED_URL: &str = "https://derived.invalid";
/// How the output of `tidegate export` begins.
pub const EXPORTED: &str = "# Exported at revision";
/// Stands for the secrets of the data directory in [`check`].
const GENERATED: &str = "TIDEGATE_GENERATED_SECRET";

/// The sections that configure the process. All others are resources.
pub(crate) const SETTINGS: [&str; 20] = [
    "region",
    "public_url",
    "trusted_proxies",
    "listeners",
    "operations",
    "admin",
    "console",
    "runtime",
    "limits",
    "access_log",
    "log",
    "telemetry",
    "generations",
    "control",
    "quota",
    "ledger",
    "storage",
    "files",
    "backups",
    "keys_pepper",
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn file(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }

    fn resources(path: &Path, environment: &Environment) -> (Option<ResourceFile>, Report) {
        super::resources(path, environment, |_| Ok(()))
    }

    fn layers() -> Layers {
        Layers {
            defaults: json!({ "region": "default", "ledger": { "directory": "d", "required": true } }),
            flags: json!({ "region": "flag" }),
        }
    }

    #[test]
    fn flags_win_over_the_file_and_the_file_over_defaults_key_by_key() {
        let file = file("region: file\nledger: { required: false }\norganisations: { acme: {} }\n");
        let (settings, report) = settings(Some(file.path()), &layers(), &Environment::default());
        assert_eq!(report.render(false), "");
        let sections = settings.unwrap().sections;
        assert_eq!(json!(sections), json!({ "region": "flag", "ledger": { "directory": "d", "required": false } }));
        let (resources, report) = resources(file.path(), &Environment::default());
        assert_eq!(report.render(false), "");
        assert_eq!(resources.unwrap().resources.iter().map(|resource| &*resource.name).collect::<Vec<_>>(), ["acme"]);
    }

    #[test]
    fn a_redis_for_responses_replaces_the_default_directory() {
        let layers = Layers { defaults: json!({ "storage": { "directory": "d", "secret": "env:SECRET" } }), flags: json!({}) };
        let mut environment = Environment::default();
        environment.set("SECRET", "0123456789abcdef0123456789abcdef".to_owned());
        for (text, is_on_disk) in [("{}", true), ("storage: { redis: { address: '127.0.0.1:6380' } }", false)] {
            let (settings, report) = settings(Some(file(text).path()), &layers, &environment);
            assert_eq!(report.first_error(), None);
            assert_eq!(settings.unwrap().config.edge.storage.directory.is_some(), is_on_disk, "{text}");
        }
    }

    #[test]
    fn paths_are_relative_to_the_file_and_never_to_the_working_directory() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("server.yaml");
        // Tests run in the crate's directory, which has `src`.
        std::fs::write(&path, "ledger: { directory: src }").unwrap();
        let (rejected, report) = settings(Some(&path), &layers(), &Environment::default());
        assert!(rejected.is_none());
        assert!(report.first_error().unwrap().contains("`src` is in the working directory"));

        std::fs::create_dir(folder.path().join("src")).unwrap();
        let (accepted, _) = settings(Some(&path), &layers(), &Environment::default());
        assert_eq!(accepted.unwrap().sections["ledger"]["directory"], json!(folder.path().join("src")));
    }

    #[test]
    fn each_problem_is_reported_by_one_part_with_its_line() {
        let file = file("organisatons: {}\nledger:\n  requird: true\n");
        let lines = |report: Report| report.findings().map(|finding| (finding.line, finding.message.to_owned())).collect::<Vec<_>>();
        assert_eq!(lines(settings(Some(file.path()), &layers(), &Environment::default()).1), [(3, "unknown key `requird`".to_owned())]);
        assert_eq!(lines(resources(file.path(), &Environment::default()).1), [(1, "unknown key `organisatons`".to_owned())]);
    }

    #[test]
    fn an_emptied_file_and_the_file_of_a_following_edge_are_rejected() {
        assert!(resources(file("# nothing\n").path(), &Environment::default()).1.first_error().unwrap().contains("is empty"));
        assert!(resources(file("{}").path(), &Environment::default()).0.is_some());
        let edge = file("control: { endpoints: ['http://127.0.0.1:7202'] }");
        assert!(settings(Some(edge.path()), &layers(), &Environment::default()).1.first_error().unwrap().contains("own control node"));
    }
}
