//! Resources of the control plane, validated by the rules of the file.
//!
//! The body of a declared resource is the JSON of its section's entry, so the resources of a set together make a file. This file is put together here
//! and goes through the same steps as any other. The place of a problem is then a resource and a key path inside it.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::PathBuf;

use secrecy::SecretString;
use tidegate_proto::v1::{Override, OverrideAction, Resource, ResourceId};
use tidegate_proto::{Kind, Problem, header_secret};
use tidegate_quota::{Limit, Scope, TimeZone};

use crate::document::{Entry, Environment, Node, Place, Report, Severity, Source, Span, Value, read_structure};
use crate::file::File;
use crate::mesh::{Check, MeshConfig};
use crate::resource::provider::{exposure, tls};
use crate::resource::{
    CredentialConfig, Defaults, EndpointConfig, ExperimentConfig, KeyPolicy, NameConfig, OrganisationConfig, ProviderConfig,
    WorkspaceConfig, section_of,
};
use crate::validator::{Disabled, Files, OpenSealed, Sealed, Secrets, Validator, placeholder, validate_body};

/// A configuration that edges would get.
#[derive(Debug, Clone, Default)]
pub struct Proposal {
    /// All resources but keys.
    pub resources: Vec<Resource>,
    /// The secrets that the change is about to seal, by `provider/credential`.
    pub secrets: BTreeMap<String, SecretString>,
    /// The resources that edges have now; `None` if no edge is connected.
    pub serving: Option<Vec<Resource>>,
    /// The regions of the connected edges.
    pub regions: BTreeSet<String>,
}

/// What a resource declares about limits.
#[derive(Debug, Clone, Default)]
pub struct SharedLimits {
    /// Limits of a key, a workspace or an organisation.
    pub limits: Vec<Limit>,
    /// Of the mesh's defaults: the regions that share limits.
    pub regions: Vec<String>,
    /// Of the mesh's defaults: the time zone of the limits that have none.
    pub time_zone: Option<TimeZone>,
}

/// The body of a resource of [`Kind::TopUps`], as JSON.
#[derive(Debug, Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
pub struct TopUps {
    /// The sum of its top-ups and refunds.
    pub micro_dollars: i64,
    /// What it was charged while it was not prepaid, which its credits do not pay for. While `has_ended`, less all that it had been charged by then.
    #[serde(default, skip_serializing_if = "is_default")]
    pub invoiced_micro_dollars: i64,
    /// It has gone back to invoices.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_ended: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl TopUps {
    /// A body that cannot be read counts as nothing.
    #[must_use]
    pub fn read(body: &[u8]) -> Self {
        serde_json::from_slice(body).unwrap_or_default()
    }

    /// The most that the organization may ever be charged, with the `credits` of the configuration. `None` if it is not prepaid.
    #[must_use]
    pub fn beside(self, configured: Option<u64>) -> Option<u64> {
        if self.has_ended {
            return configured;
        }
        Some(configured.unwrap_or(0).saturating_add_signed(self.micro_dollars.saturating_add(self.invoiced_micro_dollars)))
    }
}

/// The rest of an edge's checks of a revision: its resources, their compiled form, and what edges serve now.
pub type CheckRevision = fn(&[Resource], MeshConfig, &dyn Fn() -> Option<MeshConfig>) -> Result<(), Problem>;

/// What a compilation needs besides the resources.
pub struct CompileOptions<'a> {
    /// Revision that the compiled configuration gets.
    pub revision: u64,
    /// Region of the edge: overrides for other regions are left out. `None` leaves out every override.
    pub region: Option<&'a str>,
    /// Opens sealed secrets; `None` where only the rules are to be checked.
    pub open: Option<OpenSealed<'a>>,
    /// Secret of the digest function.
    pub pepper: Option<SecretString>,
    /// `None` where the result serves no requests: no file is read then.
    pub edge: Option<EdgeOptions<'a>>,
}

/// What only an edge brings to a compilation.
#[derive(Clone, Copy)]
pub struct EdgeOptions<'a> {
    /// `control.allowed_files`.
    pub allowed_files: Option<&'a [PathBuf]>,
    /// A sealed credential that cannot be opened is disabled, and the rest is used. For an edge that has no previous revision to keep, and no peers.
    pub skips_undecryptable: bool,
    /// A client certificate need not be in `allowed_files`. For one server, which has neither that setting nor a certificate of a mesh.
    pub allows_any_certificate: bool,
    /// Called for each credential that the edge goes without.
    pub warn: &'a dyn Fn(String),
}

/// Compiles a set of resources. Keys are not part of it: an edge holds them in a table of its own.
///
/// # Errors
/// Everything that is wrong with it.
pub fn compile_resources<'r>(
    resources: impl Iterator<Item = &'r Resource>,
    options: CompileOptions<'_>,
    check: Check,
) -> Result<MeshConfig, Vec<Problem>> {
    let mut assembly = Assembly::default();
    let mut overrides = Vec::new();
    let mut credentials = Vec::new();
    let mut top_ups = HashMap::new();
    for resource in resources {
        let Some(id) = &resource.id else { continue };
        match id.kind.parse() {
            Ok(Kind::Override) => overrides.extend(prost::Message::decode(resource.body.clone()).ok()),
            Ok(Kind::Credential) => credentials.extend(prost::Message::decode(resource.body.clone()).ok()),
            Ok(Kind::TopUps) => top_ups.extend([(id.name.as_str(), TopUps::read(&resource.body))]),
            // Kinds that only a newer version knows are skipped.
            Ok(Kind::Person | Kind::Key | Kind::DirectoryEntry | Kind::FinalRecord) | Err(_) => {}
            Ok(kind) => assembly.add(kind, id, &resource.body),
        }
    }
    let Assembly { mut sections, sources, mut report } = assembly;
    let mut tree = sections.root();
    tree.number_all();
    let bases = sources.iter().map(|id| base_of(&tree, id)).collect::<Vec<_>>();
    let mut whole = None;
    let file: Option<File> = read_structure(&mut tree, &mut whole, &mut report);
    let Some(mut file) = file else { return Err(located(errors(&report), &sources, &bases)) };
    for (name, organisation) in &mut file.organisations.0 {
        if let Some(top_ups) = top_ups.get(name.as_str()) {
            organisation.credits = top_ups.beside(organisation.credits);
        }
    }
    let endpoints = tree.take_items("endpoints");
    let environment = Environment::default();
    let sealed = options.open.map_or(Sealed::Unopened, Sealed::Open);
    let mut validator = Validator::new(&environment, Secrets::Optional, sealed, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    let root = Place::within(&tree, whole.as_ref());
    if let Some(edge) = options.edge {
        validator.files = Files::Allowed(edge.allowed_files);
        validator.skips_undecryptable = edge.skips_undecryptable;
        validator.allows_any_certificate = edge.allows_any_certificate;
    }
    crate::permissive::warn(&tree, whole.as_ref(), &mut validator.report);
    let mut mesh = validator.mesh(&file, endpoints, root, whole.as_ref());
    if let Some(edge) = options.edge {
        exposure::unread_variables(&file.providers).for_each(edge.warn);
        for disabled in validator.disabled.drain(..).chain(exposure::misdirected(&file.providers, &credentials)) {
            (edge.warn)(format!("provider `{}`: credential `{}` is disabled: {}", disabled.provider, disabled.credential, disabled.reason));
            disable(&mut mesh, &disabled);
        }
    }
    if mesh.defaults.anonymous {
        let help = "anonymous access cannot be applied to a mesh: create API keys, or run a standalone edge on a loopback address";
        validator.error(root.get("defaults").get("anonymous"), "requests without a key", help);
    }
    mesh.revision = options.revision;
    mesh.keys_pepper = options.pepper;
    mesh.faults = located(validator.report.problems.iter().filter(|problem| problem.is_fault), &sources, &bases);
    let mut problems = located(errors(&validator.report), &sources, &bases);
    if problems.is_empty()
        && let Err(found) = check(&mesh)
    {
        problems.extend(found.into_iter().map(|problem| Problem {
            resource: kind_of_section(problem.section).map(|kind| ResourceId { kind: kind.to_string(), name: problem.entry.clone() }),
            path: String::new(),
            message: problem.message,
            help: Vec::new(),
        }));
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    if let Some(region) = options.region {
        force(&mut mesh, overrides, region);
        mesh.localize(region);
    }
    Ok(mesh)
}

/// Checks a set of resources as edges do, for a control node. That cannot open a sealed secret, so it is enough that the set has it. The content
/// of a secret is checked when the change brings it.
///
/// # Errors
/// Everything that is wrong with it.
pub fn check_resources(
    Proposal { resources, secrets, serving, regions }: &Proposal,
    check: Check,
    check_revision: CheckRevision,
) -> Result<(), Vec<Problem>> {
    let of_kind = |kind: Kind| resources.iter().filter(move |resource| resource.id.as_ref().is_some_and(|id| id.kind == kind.as_str()));
    let sealed: HashSet<&str> = of_kind(Kind::Credential).filter_map(|resource| Some(resource.id.as_ref()?.name.as_str())).collect();
    let open = |provider: &str, credential: &str| {
        let name = format!("{provider}/{credential}");
        let stored = || sealed.contains(&*name).then(placeholder);
        secrets.get(&name).cloned().or_else(stored).ok_or_else(|| format!("there is no sealed credential `{name}`"))
    };
    // Regions differ only in their overrides. The empty name stands for those that have none of their own.
    let overrides = of_kind(Kind::Override).filter_map(|resource| <Override as prost::Message>::decode(resource.body.clone()).ok());
    let named: HashSet<String> = overrides.map(|forced| forced.region).collect();
    let mut distinct: BTreeSet<&str> = regions.iter().map(|region| if named.contains(region) { region.as_str() } else { "" }).collect();
    if distinct.is_empty() {
        distinct.insert("");
    }
    distinct.into_iter().map(Some).try_for_each(|region| {
        let config = compile_resources(
            resources.iter(),
            CompileOptions { revision: 1, region, open: Some(&open), pepper: None, edge: None },
            check,
        )?;
        let before = || {
            compile_resources(serving.as_ref()?.iter(), CompileOptions { revision: 1, region, open: None, pepper: None, edge: None }, check)
                .ok()
        };
        check_revision(resources, config, &before).map_err(|problem| vec![problem])
    })
}

/// Compiles the policy of a key: `body` is the JSON that its resource holds; an empty one is the default policy.
///
/// # Errors
/// Everything that is wrong with it. Names are not looked up.
pub fn key_policy(body: &[u8]) -> Result<KeyPolicy, Vec<Problem>> {
    if body.is_empty() {
        return Ok(KeyPolicy::default());
    }
    let whole = |message: &str| Problem { resource: None, path: String::new(), message: message.to_owned(), help: Vec::new() };
    let text = str::from_utf8(body).map_err(|_| vec![whole("the policy is not text")])?;
    let mut report = Report::default();
    report.sources.push(Source { name: "policy".to_owned(), text: text.to_owned() });
    let Some(mut tree) = Node::read(text, 0, &mut report.problems) else { return Err(plain(&report)) };
    let mut whole = None;
    let raw: Option<KeyPolicy> = read_structure(&mut tree, &mut whole, &mut report);
    let Some(raw) = raw else { return Err(plain(&report)) };
    let environment = Environment::default();
    let mut validator = Validator::new(&environment, Secrets::Optional, Sealed::Unopened, report, Place::of(&tree));
    let root = Place::within(&tree, whole.as_ref());
    let policy = validator.key_policy(raw, None, root);
    let problems = plain(&validator.report);
    if problems.is_empty() { Ok(policy) } else { Err(problems) }
}

/// What the leader needs to know of a resource: the limits that it declares, or, for the mesh's defaults, the regions that share
/// limits. A resource that cannot be read declares none; edges reject it as well.
pub fn shared_limits(kind: Kind, body: &[u8]) -> SharedLimits {
    let limits = |limits| SharedLimits { limits, ..SharedLimits::default() };
    match kind {
        Kind::Key => {
            let key = <tidegate_proto::v1::Key as prost::Message>::decode(body).ok();
            limits(key.and_then(|key| key_policy(&key.policy).ok()).map_or_else(Vec::new, |policy| policy.limits))
        }
        Kind::Organisation => limits(
            validate_body(body, |validator, raw: &OrganisationConfig, place| validator.organisation_limits(raw, None, place))
                .unwrap_or_default(),
        ),
        Kind::Workspace => limits(
            validate_body(body, |validator, raw: &WorkspaceConfig, place| validator.limits(&raw.limits, Scope::Workspace, None, place))
                .unwrap_or_default(),
        ),
        Kind::Defaults => {
            let read = |raw: &Defaults| SharedLimits { limits: Vec::new(), regions: raw.quota_regions.clone(), time_zone: raw.time_zone };
            validate_body(body, |_, raw, _| read(raw)).unwrap_or_default()
        }
        Kind::Routing
        | Kind::Provider
        | Kind::Credential
        | Kind::Model
        | Kind::Endpoint
        | Kind::Preset
        | Kind::Class
        | Kind::Name
        | Kind::ExchangeRate
        | Kind::Experiment
        | Kind::Pool
        | Kind::Guardrail
        | Kind::Issuer
        | Kind::RoleBinding
        | Kind::Person
        | Kind::Override
        | Kind::TopUps
        | Kind::DirectoryEntry
        | Kind::FinalRecord => SharedLimits::default(),
    }
}

/// `max_key_lifetime` in the body of the defaults.
pub fn max_key_lifetime(body: &[u8]) -> Option<std::time::Duration> {
    validate_body(body, |_, defaults: &crate::resource::Defaults, _| defaults.max_key_lifetime)?
}

/// Reads the body of the routing settings. `None` if it cannot be read; edges reject it as well.
#[must_use]
pub fn routing_settings(body: &[u8]) -> Option<tidegate_routing::Settings> {
    validate_body(body, |_, settings: &tidegate_routing::Settings, _| settings.clone())
}

/// Reads the body of a name. `None` if it cannot be read; edges reject it as well.
#[must_use]
pub fn name(body: &[u8]) -> Option<NameConfig> {
    validate_body(body, |_, raw: &NameConfig, _| raw.clone())
}

/// Reads the body of an experiment. `None` if it cannot be read; edges reject it as well.
#[must_use]
pub fn experiment(name: &str, body: &[u8]) -> Option<tidegate_quality::Experiment> {
    validate_body(body, |_, raw: &ExperimentConfig, _| raw.named(name))
}

/// Takes a credential from its provider, or all of them for the secret of a header or the client certificate.
/// Without any that has a weight, its endpoints are drained: to remove them could reject the revision.
fn disable(mesh: &mut MeshConfig, disabled: &Disabled) {
    let services = mesh.policies.services.iter_mut().map(|service| &mut service.provider);
    let Some(provider) = mesh.providers.iter_mut().chain(services).find(|provider| provider.info.slug == disabled.provider) else { return };
    if provider.credentials.iter().any(|credential| credential.name == disabled.credential) {
        provider.credentials.retain(|credential| credential.name != disabled.credential);
    } else if let Some(header) = header_secret::header(&disabled.credential) {
        provider.resolved_headers.secret.retain(|(name, _)| name != header);
        provider.credentials.clear();
    } else if disabled.credential == tls::CERTIFICATE {
        provider.credentials.clear();
    }
    if provider.credentials.iter().all(|credential| credential.weight == 0) {
        provider.credentials = vec![CredentialConfig::new("none", None)];
        provider.identity = None;
        provider.token_endpoint = None;
        mesh.endpoints.iter_mut().filter(|endpoint| endpoint.provider == disabled.provider).for_each(|endpoint| endpoint.drained = true);
    }
}

/// Applies operators' overrides, which win over what is declared.
fn force(mesh: &mut MeshConfig, mut overrides: Vec<Override>, region: &str) {
    overrides.retain(|forced| forced.region.is_empty() || forced.region == region);
    for forced in &overrides {
        let Some(target) = &forced.target else { continue };
        let provider = |endpoint: &EndpointConfig| target.kind == Kind::Provider.as_str() && endpoint.provider == target.name;
        let meant =
            |endpoint: &EndpointConfig| provider(endpoint) || target.kind == Kind::Endpoint.as_str() && endpoint.name == target.name;
        match forced.action() {
            OverrideAction::Drain => {
                for endpoint in mesh.endpoints.iter_mut().filter(|endpoint| meant(endpoint)) {
                    endpoint.drained = true;
                }
            }
            OverrideAction::Disable => {
                mesh.endpoints.retain(|endpoint| !meant(endpoint));
                let named = |config: &ProviderConfig| target.kind == Kind::Provider.as_str() && config.info.slug == target.name;
                mesh.providers.retain(|config| !named(config));
            }
            OverrideAction::Pin => {
                for endpoint in mesh.endpoints.iter_mut().filter(|endpoint| meant(endpoint)) {
                    endpoint.pinned = true;
                }
            }
            OverrideAction::Unspecified => {}
        }
    }
    mesh.overrides = overrides;
}

/// The sections of the file that is being put together.
#[derive(Default)]
struct Sections {
    mappings: HashMap<&'static str, Vec<Entry>>,
    endpoints: Vec<Node>,
    singles: Vec<Entry>,
}

#[derive(Default)]
struct Assembly {
    sections: Sections,
    /// For each source, the resource whose body it is.
    sources: Vec<ResourceId>,
    report: Report,
}

impl Assembly {
    fn add(&mut self, kind: Kind, id: &ResourceId, body: &[u8]) {
        let source = self.sources.len();
        self.sources.push(id.clone());
        let text = String::from_utf8_lossy(body).into_owned();
        let mut node = Node::read(&text, source, &mut self.report.problems);
        self.report.sources.push(Source { name: format!("{} `{}`", id.kind, id.name), text });
        let Some(node) = node.take() else { return };
        let entry = |key: &str, node: Node| Entry { key: key.into(), key_span: node.span, node };
        match (kind, section_of(kind)) {
            (Kind::Endpoint, _) => self.sections.endpoints.push(node),
            (Kind::Defaults | Kind::Routing, section) => self.sections.singles.push(entry(section, node)),
            (_, section) => self.sections.mappings.entry(section).or_default().push(entry(&id.name, node)),
        }
    }
}

impl Sections {
    fn root(&mut self) -> Node {
        let node = |value| Node::new(Span::nowhere(), value);
        let entry = |key: &str, node: Node| Entry { key: key.into(), key_span: Span::nowhere(), node };
        let mut entries = std::mem::take(&mut self.singles);
        entries.extend(self.mappings.drain().map(|(section, below)| entry(section, node(Value::Mapping(below.into())))));
        entries.push(entry("endpoints", node(Value::Sequence(std::mem::take(&mut self.endpoints).into()))));
        node(Value::Mapping(entries.into()))
    }
}

fn kind_of_section(section: &str) -> Option<Kind> {
    Kind::ALL.into_iter().find(|kind| section_of(*kind) == section)
}

/// Key path of a resource in the file that is put together from the set.
fn base_of(tree: &Node, id: &ResourceId) -> String {
    let Ok(kind) = id.kind.parse::<Kind>() else { return String::new() };
    match kind {
        Kind::Defaults | Kind::Routing => section_of(kind).to_owned(),
        // Positions shift when an endpoint cannot be read. So the source tells which endpoint it is, and the path begins after the bracket.
        Kind::Endpoint => String::new(),
        _ => tree.get(section_of(kind)).and_then(|section| section.get(&id.name)).map(|node| tree.path_of(node)).unwrap_or_default(),
    }
}

/// Warnings are left out: they are for people who write files.
fn errors(report: &Report) -> impl Iterator<Item = &crate::document::Problem> {
    report.problems.iter().filter(|problem| problem.severity == Severity::Error)
}

/// Each problem with the resource that it is about.
fn located<'a>(problems: impl Iterator<Item = &'a crate::document::Problem>, sources: &[ResourceId], bases: &[String]) -> Vec<Problem> {
    problems
        .map(|problem| {
            let resource = sources.get(problem.span.source()).cloned();
            let path = match bases.get(problem.span.source()) {
                Some(base) if !base.is_empty() => problem.path.strip_prefix(base.as_str()).unwrap_or(&problem.path),
                // `endpoints[3].prices.prompt`
                Some(_) => problem.path.split_once(']').map_or("", |(_, below)| below),
                None => &problem.path,
            };
            Problem {
                resource,
                path: path.trim_start_matches('.').to_owned(),
                message: problem.message.clone(),
                help: problem.help.clone(),
            }
        })
        .collect()
}

fn plain(report: &Report) -> Vec<Problem> {
    errors(report)
        .map(|problem| Problem { resource: None, path: problem.path.clone(), message: problem.message.clone(), help: problem.help.clone() })
        .collect()
}
