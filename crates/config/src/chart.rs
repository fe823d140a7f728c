//! Reads what the values of the Helm chart declare: `mesh`, `keys` and the workspaces of `teamKeys`.
//!
//! Files are merged and rewritten as Helm does it, so the result is what the release would apply, with the positions of the files. The values of
//! the deployment are left to the chart's schema.

mod helm;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value as Json;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Key, ResourceId};
use tidegate_spec::document::json::as_written;
use tidegate_spec::document::suggest::{advice, nearest};
use tidegate_spec::document::{self, Entry, Node, Problem, Reading, Span, Value, read_file};
use tidegate_spec::fault::{self, Fault, FaultEffect, Findings};
use tidegate_spec::replicated::key_policy;
use tidegate_spec::resource::provider::inspect;
use tidegate_spec::resource::{KeyPolicy, NO_ORGANISATION};
use tidegate_spec::value::Named;
use tidegate_spec::{Check, Config, Environment, File, MeshConfig, Report, Scope, Secrets};

use crate::resources::{self, ResourceFile};

/// The merged values of a release.
#[derive(Debug)]
pub struct ChartValues {
    /// Each entry of `keys`, as the reconciler gets it.
    pub keys: BTreeMap<String, Json>,
    pub declare: Declare,
    /// The demo adds simulated providers to `mesh`, which only the chart knows.
    pub is_demo: bool,
    tree: Node,
    /// Numbered by itself, as the file that it becomes.
    mesh: Node,
    /// The sources, without problems.
    sources: Report,
}

/// How `mesh` and `keys` are applied.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Declare {
    pub prune: bool,
    pub force_conflicts: bool,
    /// Empty for the default one.
    pub manager: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Declared {
    keys: Named<Option<DeclaredKey>>,
    declare: Declare,
    demo: Demo,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Demo {
    enabled: bool,
}

/// Read only for the positions of its errors. The reconciler reads the same fields from JSON.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct DeclaredKey {
    organisation: Option<String>,
    workspace: Option<String>,
    policy: Option<KeyPolicy>,
    rotation: Option<IgnoredAny>,
    overlap_seconds: Option<u64>,
}

/// What resources and keys record as the source of the release whose objects have this name prefix.
pub fn source(fullname: &str) -> String {
    format!("{SOURCE_PREFIX}{fullname}")
}

/// What the keys of `ApiKey` resources record as their source. It has what the names of control nodes begin with, which are unique in a mesh.
pub fn source_of_team_keys(region: &str, fullname: &str) -> String {
    format!("ApiKey resources of {region}-{fullname}")
}

/// The name prefix of the release with this source.
pub fn fullname_of(source: &str) -> &str {
    source.strip_prefix(SOURCE_PREFIX).unwrap_or(source)
}

/// Whether a recorded source is a release.
pub fn is_source(source: &str) -> bool {
    source.starts_with(SOURCE_PREFIX)
}

/// Turns the paths of problems within `mesh` into paths within the values.
pub fn add_prefix_of_mesh(report: &mut Report) {
    for problem in &mut report.problems {
        problem.path = if problem.path.is_empty() { "mesh".to_owned() } else { format!("mesh.{}", problem.path) };
    }
}

/// Whether these files are values of the chart. Only values come as several files.
pub fn are_values(paths: &[PathBuf]) -> bool {
    let [path] = paths else { return true };
    let Some(tree) = read_file(path).ok().and_then(|text| Node::read(&text, 0, &mut Vec::new())) else { return false };
    let keys = tree.get("keys").map_or(&[][..], Node::entries);
    // The keys of an edge's file have digests.
    let has_only_keys = !keys.is_empty()
        && keys.iter().all(|key| key.node.get("digest").is_none())
        && tree.entries().iter().all(|entry| TOP_LEVEL.contains(&&*entry.key));
    let configures_control_nodes = tree.get("control").is_some_and(|control| control.get("config").is_some());
    has_only_keys || configures_control_nodes || ["mesh", "declare", "teamKeys", "edge", "demo"].iter().any(|name| tree.get(name).is_some())
}

/// Reads files of values, of which later ones win. The report has the problems that show without a look at `mesh`.
pub fn read(paths: &[PathBuf]) -> Result<(ChartValues, Report), Box<Report>> {
    let mut report = Report::default();
    let mut tree = Node::new(Span::nowhere(), Value::Mapping(Vec::new().into()));
    for path in paths {
        match read_one(path, &mut report)? {
            layer if layer.is_null() => {}
            layer => helm::merge(&mut tree, layer),
        }
    }
    helm::rewrite(&mut tree);
    // An empty value stands for the chart's default.
    if let Value::Mapping(values) = &mut tree.value {
        values.edit(|values| values.retain(|value| !value.node.is_null()));
    }
    tree.number_all();
    let Reading { mut report, file, tree: readable, .. } = document::read_tree::<Declared>(declared_part(&tree), report)?;

    let mut mesh = tree.get("mesh").cloned().unwrap_or_else(|| Node::new(tree.span, Value::Mapping(Vec::new().into())));
    report.problems.extend(misplaced(&tree, &mesh));
    mesh.number_all();
    let entries = readable.get("keys").map_or(&[][..], Node::entries);
    let mut keys: BTreeMap<String, Json> = entries.iter().map(|entry| (entry.key.to_string(), as_written(&entry.node))).collect();
    if file.demo.enabled {
        keys.entry("demo".to_owned()).or_default();
    }
    let sources = Report { sources: report.sources.clone(), ..Report::default() };
    let values = ChartValues { keys, declare: file.declare, is_demo: file.demo.enabled, tree, mesh, sources };
    values.add_faults(&values.faults_of_policies(), &mut report);
    report.deny_faults(Scope::Whole);
    Ok((values, report))
}

/// The values that [`Declared`] has fields for, because the reader rejects all others.
fn declared_part(tree: &Node) -> Node {
    let only = |node: &Node, names: &[&str]| -> Vec<Entry> {
        node.entries().iter().filter(|entry| names.contains(&&*entry.key)).cloned().collect()
    };
    let mut sections = only(tree, &["keys", "declare", "demo"]);
    for section in &mut sections {
        let names: &[&str] = match &*section.key {
            "declare" => &["prune", "forceConflicts", "manager"],
            "demo" => &["enabled"],
            _ => continue,
        };
        section.node.value = Value::Mapping(only(&section.node, names).into());
    }
    Node::new(tree.span, Value::Mapping(sections.into()))
}

fn read_one(path: &Path, report: &mut Report) -> Result<Node, Box<Report>> {
    let tree = document::read_source(&path.display().to_string(), read_file(path)?, report);
    tree.ok_or_else(|| Box::new(std::mem::take(report)))
}

/// Names that the chart would reject.
fn misplaced(tree: &Node, mesh: &Node) -> Vec<Problem> {
    let mut problems = Vec::new();
    for entry in tree.entries().iter().filter(|entry| !TOP_LEVEL.contains(&&*entry.key)) {
        let help =
            if resources::is_declarable(&entry.key) { Some("move it into `mesh`".to_owned()) } else { advice(&entry.key, &TOP_LEVEL) };
        let problem = Problem::at(tree, &entry.node, format!("the chart has no value `{}`", entry.key));
        problems.push(Problem { span: entry.key_span, ..problem }.maybe_help(help));
    }
    for entry in mesh.entries().iter().filter(|entry| &*entry.key == "keys" || crate::server::SETTINGS.contains(&&*entry.key)) {
        let help = if &*entry.key == "keys" { "move it beside `mesh`" } else { "move it into `edge.config`" };
        let problem = Problem::at(tree, &entry.node, format!("`{}` cannot be in `mesh`", entry.key));
        problems.push(Problem { span: entry.key_span, ..problem }.help(help));
    }
    for entry in tree.get("keys").map_or(&[][..], Node::entries) {
        let is_valid = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
        if entry.key.is_empty() || !entry.key.chars().all(is_valid) || entry.key.starts_with('-') || entry.key.ends_with('-') {
            let problem = Problem::at(tree, &entry.node, format!("`{}` cannot be part of the name of a Secret", entry.key));
            problems.push(Problem { span: entry.key_span, ..problem }.help("use lowercase letters and digits, with `-` between them"));
        }
    }
    problems
}

impl ChartValues {
    /// Whether `mesh` has anything.
    pub fn has_mesh(&self) -> bool {
        !self.mesh.entries().is_empty()
    }

    pub fn region(&self) -> Option<&str> {
        self.tree.get("region")?.text()
    }

    /// The workspace of each namespace of `teamKeys`. `None` unless that is enabled.
    pub fn bindings(&self) -> Option<BTreeMap<&str, &str>> {
        let team_keys = self.tree.get("teamKeys")?;
        let bindings = team_keys.get("namespaces").map_or(&[][..], Node::entries);
        let is_enabled = team_keys.get("enabled").is_some_and(|enabled| as_written(enabled) == true);
        is_enabled.then(|| bindings.iter().filter_map(|binding| Some((&*binding.key, binding.node.text()?))).collect())
    }

    /// Validates `mesh` as the file that it becomes.
    pub fn config(&self, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
        match self.reading() {
            Ok(reading) => tidegate_spec::validate(reading, environment, secrets, Scope::Part, check),
            Err(report) => (None, *report),
        }
    }

    /// Takes `mesh` apart, as the reconciler does.
    pub fn resources(&self, environment: &Environment, check: Check) -> (Option<ResourceFile>, Report) {
        match self.reading() {
            Ok(reading) => resources::of_reading(reading, environment, check),
            Err(report) => (None, *report),
        }
    }

    fn reading(&self) -> Result<Reading<File>, Box<Report>> {
        Ok(document::read_tree(self.mesh.clone(), self.sources.clone())?)
    }

    /// Adds the faults of resources to the report of [`Self::config`].
    pub fn add_faults_of_mesh(&self, faults: &[Fault], report: &mut Report) {
        fault::add_at(faults, &self.mesh, report);
    }

    /// What the control plane would reject of the keys with these names and of `teamKeys`, once it has `mesh`. `is_new` says whether a key is
    /// created, which needs an owner.
    pub fn check_references(&self, names: &[&str], is_new: &dyn Fn(&str) -> bool, mesh: &MeshConfig, findings: &Findings) -> Report {
        let mut faults = Vec::new();
        for name in names {
            let Some(spec) = self.keys.get(*name) else { continue };
            let owner = |field: &str| spec[field].as_str().unwrap_or_default().to_owned();
            let mut key =
                Key { name: (*name).to_owned(), organisation: owner("organisation"), workspace: owner("workspace"), ..Key::default() };
            faults.extend(fault_of_owner(&key, is_new(name), mesh));
            if key.organisation == NO_ORGANISATION {
                key.organisation.clear();
            }
            key.policy = policy_of(spec).unwrap_or_default().into();
            faults.extend((findings.of_key)(&key).into_iter().map(in_policy));
        }
        let mut report = self.sources.clone();
        self.add_faults(&faults, &mut report);

        let workspaces: Vec<&str> = mesh.workspaces.iter().map(|workspace| workspace.name.as_str()).collect();
        let bindings = self.tree.get("teamKeys").and_then(|team_keys| team_keys.get("namespaces")).map_or(&[][..], Node::entries);
        for binding in bindings.iter().filter(|binding| !binding.node.is_null()) {
            if let Some(name) = binding.node.text().filter(|name| !workspaces.contains(name)) {
                let problem = Problem::at(&self.tree, &binding.node, format!("no workspace `{name}`"));
                report.problems.push(Problem { is_unknown_name: true, ..problem.maybe_help(advice(name, &workspaces)) });
            }
        }
        report.deny_faults(Scope::Whole);
        report
    }

    /// Those that need no knowledge of `mesh`. What cannot be read has been reported, and is no longer in `keys`.
    fn faults_of_policies(&self) -> Vec<Fault> {
        let mut faults = Vec::new();
        for (name, spec) in &self.keys {
            let Some(policy) = policy_of(spec) else { continue };
            let invalid = key_policy(&policy).err().unwrap_or_default();
            for problem in invalid.into_iter().chain(inspect(Kind::Key, &policy).permissive) {
                let problem = tidegate_proto::Problem { resource: Some(id_of(name)), ..problem };
                faults.push(in_policy(Fault { problem, effect: FaultEffect::RejectsKeys }));
            }
        }
        faults
    }

    fn add_faults(&self, faults: &[Fault], report: &mut Report) {
        fault::add_at(faults, &self.tree, report);
    }
}

/// As the reconciler sends it, which leaves out the fields without a value.
fn policy_of(spec: &Json) -> Option<Vec<u8>> {
    let mut policy = spec["policy"].as_object()?.clone();
    policy.retain(|_, value| !value.is_null());
    Some(Json::Object(policy).to_string().into_bytes())
}

fn in_policy(mut fault: Fault) -> Fault {
    fault.problem.path.insert_str(0, "policy.");
    fault
}

fn id_of(key: &str) -> ResourceId {
    ResourceId { kind: Kind::Key.as_str().to_owned(), name: key.to_owned() }
}

fn fault_of_owner(key: &Key, is_new: bool, mesh: &MeshConfig) -> Option<Fault> {
    let fault = |path: &str, message: String, help: Option<String>| {
        let problem =
            tidegate_proto::Problem { resource: Some(id_of(&key.name)), path: path.to_owned(), message, help: Vec::from_iter(help) };
        Some(Fault { problem, effect: FaultEffect::LacksOwner })
    };
    let meant = |name: &str, known: &mut dyn Iterator<Item = &str>| nearest(name, known).map(|near| format!("did you mean `{near}`?"));
    let Key { organisation, workspace, .. } = key;
    let mut organisations = mesh.organisations.iter().map(|known| known.name.as_str());
    let names_organisation = !organisation.is_empty() && organisation != NO_ORGANISATION;
    if names_organisation && !organisations.clone().any(|known| known == organisation) {
        return fault("organisation", format!("no organisation `{organisation}`"), meant(organisation, &mut organisations));
    }
    if workspace.is_empty() {
        if is_new && organisation.is_empty() && mesh.organisations.len() > 1 {
            let help = format!("name its `organisation` or `workspace`, or the organisation `{NO_ORGANISATION}`");
            return fault("", "the key needs an owner, as there are several organisations".to_owned(), Some(help));
        }
        return None;
    }
    match mesh.workspaces.iter().find(|known| known.name == *workspace) {
        None => {
            let help = meant(workspace, &mut mesh.workspaces.iter().map(|known| known.name.as_str()));
            fault("workspace", format!("no workspace `{workspace}`"), help)
        }
        Some(known) if names_organisation && known.organisation != *organisation => {
            fault("organisation", format!("workspace `{workspace}` is part of `{}`, not of `{organisation}`", known.organisation), None)
        }
        Some(_) => None,
    }
}

const SOURCE_PREFIX: &str = "Helm values of ";

/// The top-level values of the chart.
const TOP_LEVEL: [&str; 29] = [
    "region",
    "enabled",
    "image",
    "global",
    "nameOverride",
    "fullnameOverride",
    "namespaceOverride",
    "listen",
    "clusterDomain",
    "commonLabels",
    "commonAnnotations",
    "gatewayController",
    "openshift",
    "pods",
    "edge",
    "control",
    "console",
    "identity",
    "mesh",
    "declare",
    "keys",
    "teamKeys",
    "jobs",
    "redis",
    "storage",
    "demo",
    "monitoring",
    "networkPolicy",
    "extraObjects",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_top_level_values_are_those_of_the_chart() {
        let text = read_file(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../helm/tidegate/values.yaml")).unwrap();
        let tree = Node::read(&text, 0, &mut Vec::new()).unwrap();
        assert_eq!(Vec::from_iter(tree.entries().iter().map(|entry| &*entry.key)), TOP_LEVEL);
    }
}
