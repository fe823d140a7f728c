//! `tidegate check`: validates a configuration, and prints all its problems or a summary.

mod chart;
mod probe;
mod upgrade;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;
use tidegate_config::{Config, Environment, Report, Secrets, server};
use tidegate_edge::config::{EndpointConfig, MeshConfig, ServiceKind};
use tidegate_ledger::UnixMillis;
use tidegate_pattern::matches_pattern;
use tidegate_spec::Scope;
use tidegate_spec::document::Finding;
use tidegate_spec::fault::{self, EdgeFacts, Fault, FaultEffect};
use tidegate_wire::ModelName;

use super::{BAD_CONFIG, show_problems};
use crate::cli::CheckArgs;
use crate::output::Output;
use probe::Probe;

pub(super) fn run(args: &CheckArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let secrets = if args.strict || args.probe { Secrets::Required } else { Secrets::Optional };
    let kind = FileKind::of(&args.files);
    let name = args.files.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(", ");
    let Checked { config, report, faults, keys } = match kind {
        FileKind::Control => {
            anyhow::ensure!(!args.probe, "a control node has no providers: probe the file that you give to `tidegate apply`");
            return control(&args.files[0], args, secrets, output);
        }
        FileKind::Values => chart::check(&args.files, secrets),
        FileKind::Server | FileKind::Mesh | FileKind::Edge => file(&args.files[0], kind, secrets),
    };
    let is_good = !report.has_errors();
    let config = if is_good { config } else { None };
    let probes = config.as_ref().filter(|_| args.probe).map(|config| probe::all(&config.mesh)).transpose()?.unwrap_or_default();
    let upgrade_notes = config.as_ref().map(|config| upgrade::notes(config, &faults, kind != FileKind::Edge)).unwrap_or_default();
    let counts = config.as_ref().map(|config| Counts { keys: config.mesh.keys.len() + keys, ..Counts::of(config) });
    if args.json {
        let result = CheckResult { probes: &probes, upgrade_notes, good: is_good, counts, ..CheckResult::of(config.as_ref(), &report) };
        output.line(serde_json::to_string_pretty(&result)?);
    } else {
        show_problems(&report, output);
        let reader = match kind {
            FileKind::Server | FileKind::Mesh => "for `tidegate serve` or `tidegate apply`, ",
            FileKind::Values => "for the Helm chart, ",
            FileKind::Control | FileKind::Edge => "",
        };
        if is_good && config.is_none() {
            output.good(&name, format_args!("{reader}if the server has what it refers to"));
        }
        if let Some((config, counts)) = config.as_ref().zip(counts) {
            output.good(&name, format_args!("{reader}{counts}"));
            for warning in [outdated(config), ungranted(&config.mesh)].concat() {
                output.line(format_args!("warning: {warning}"));
            }
            let unknown = not_looked_up(config);
            if !unknown.is_empty() {
                let more = if unknown.len() > SHOWN { ", …" } else { "" };
                let some = unknown[..unknown.len().min(SHOWN)].join(", ");
                output.line(format_args!(
                    "{} endpoints have no known parameter restrictions, and get requests unchanged: {some}{more}",
                    unknown.len()
                ));
            }
            for note in &upgrade_notes {
                output.line(format_args!("changed since {}: {note}", upgrade::PREVIOUS));
            }
        }
        for Probe { provider, credential, good, message } in &probes {
            if *good {
                output.good(format_args!("{provider} ({credential})"), message);
            } else {
                output.bad("failed", format_args!("{provider} ({credential}): {message}"));
            }
        }
    }
    if probes.iter().any(|probe| !probe.good) {
        return Ok(ExitCode::FAILURE);
    }
    Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::from(BAD_CONFIG) })
}

/// Who reads a file. Its sections tell.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileKind {
    Control,
    Values,
    Server,
    Mesh,
    Edge,
}

impl FileKind {
    fn of(files: &[PathBuf]) -> Self {
        match files {
            _ if tidegate_config::chart::are_values(files) => Self::Values,
            [file] if tidegate_config::is_control(file) => Self::Control,
            [file] if server::is_for_server(file) => Self::Server,
            [file] if tidegate_config::is_for_mesh(file) => Self::Mesh,
            _ => Self::Edge,
        }
    }
}

#[derive(Default)]
struct Checked {
    config: Option<Config>,
    report: Report,
    faults: Vec<Fault>,
    /// The number of API keys that are declared outside of `config`.
    keys: usize,
}

fn file(path: &Path, kind: FileKind, secrets: Secrets) -> Checked {
    let load = match kind {
        FileKind::Server => server::check,
        FileKind::Mesh => tidegate_config::load_for_mesh,
        FileKind::Control | FileKind::Values | FileKind::Edge => tidegate_config::load,
    };
    let (config, mut report) = load(path, &Environment::of_process(), secrets, tidegate_edge::check);
    let mut faults = Vec::new();
    if let Some(config) = &config {
        faults = tidegate_edge::auth::find_faults(&config.mesh, &EdgeFacts::default()).faults;
        // The variables that add providers may be set only where the edge runs.
        faults.retain(|fault| fault.effect != FaultEffect::LacksProvider || secrets == Secrets::Required);
        fault::add_to_report(&faults, &mut report);
    }
    // What a server's file refers to may have been made in the console.
    report.deny_faults(if kind == FileKind::Server && secrets == Secrets::Optional { Scope::Part } else { Scope::Whole });
    Checked { config, report, faults, keys: 0 }
}

/// The file of a control node.
fn control(path: &Path, args: &CheckArgs, secrets: Secrets, output: &mut Output) -> anyhow::Result<ExitCode> {
    let (control, mut report) = crate::config_file::load_control(path, &Environment::of_process(), secrets);
    report.deny_faults(Scope::Whole);
    let control = if report.has_errors() { None } else { control };
    let upgrade_notes = control.as_ref().map(upgrade::notes_of_control).unwrap_or_default();
    if args.json {
        let response = CheckResult { good: control.is_some(), upgrade_notes, ..CheckResult::of(None, &report) };
        output.line(serde_json::to_string_pretty(&response)?);
    } else {
        show_problems(&report, output);
        if let Some(control) = &control {
            let name = &control.node.consensus.name;
            output.good(path.display(), format_args!("control node `{name}` at {}", control.node.consensus.address));
        }
        for note in &upgrade_notes {
            output.line(format_args!("changed since {}: {note}", upgrade::PREVIOUS));
        }
    }
    Ok(if control.is_some() { ExitCode::SUCCESS } else { ExitCode::from(BAD_CONFIG) })
}

/// The result as JSON.
#[derive(Serialize)]
struct CheckResult<'a> {
    good: bool,
    errors: usize,
    warnings: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    counts: Option<Counts>,
    /// Endpoints for which nobody has looked up what the provider rejects.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_looked_up: Vec<&'a str>,
    /// Old prices, and models that retire soon.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outdated: Vec<String>,
    /// What this release changes for the file.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    upgrade_notes: Vec<String>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    probes: &'a [Probe<'a>],
    problems: Vec<Finding<'a>>,
}

/// Most names of endpoints that are shown; the rest is left out.
const SHOWN: usize = 5;

/// Endpoints of which neither the shipped table nor the configuration says what the provider does with the model.
fn not_looked_up(config: &Config) -> Vec<&str> {
    let is_unknown = |endpoint: &&EndpointConfig| {
        let provider = config.mesh.providers.iter().find(|provider| provider.info.slug == endpoint.provider);
        let model = ModelName { slug: &endpoint.model, upstream: &endpoint.upstream_model };
        provider.is_some_and(|provider| !provider.info.knows(model))
    };
    config.mesh.endpoints.iter().filter(is_unknown).map(|endpoint| endpoint.name.as_str()).collect()
}

/// Warnings about prices older than 90 days and models that retire within 30, as the alerts have them.
fn outdated(config: &Config) -> Vec<String> {
    const DAY: u64 = 86_400;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let date = |seconds: u64| UnixMillis(seconds.saturating_mul(1_000)).date();
    let oldest =
        config.mesh.providers.iter().filter_map(|provider| provider.prices_updated).min().filter(|updated| updated + 90 * DAY < now);
    let prices = oldest.map(|updated| format!("prices date from {}; run `tidegate catalog update`", date(updated)));
    let retiring =
        config.mesh.models.iter().filter_map(|model| Some((&model.slug, model.retires.filter(|day| (now..now + 30 * DAY).contains(day))?)));
    prices.into_iter().chain(retiring.map(|(slug, day)| format!("{slug} retires on {}", date(day)))).collect()
}

/// Warnings about MCP servers that nothing in the file grants. A key of the control plane may have a grant.
fn ungranted(mesh: &MeshConfig) -> Vec<String> {
    let rules = std::iter::once(&mesh.defaults.rules)
        .chain(mesh.organisations.iter().map(|organisation| &organisation.rules))
        .chain(mesh.workspaces.iter().map(|workspace| &workspace.rules))
        .chain(mesh.issuers.iter().flat_map(|issuer| &issuer.mappings).map(|mapping| &mapping.policy.rules))
        .chain(mesh.keys.iter().map(|key| &key.rules));
    let granted: BTreeSet<&str> =
        rules.flat_map(|rules| rules.mcp_tools.iter().flatten()).filter_map(|tool| tool.split('/').next()).collect();
    let servers = mesh.providers.iter().filter(|provider| provider.service == Some(ServiceKind::Mcp)).map(|server| &server.info.slug);
    let closed = servers.filter(|server| !granted.iter().any(|pattern| matches_pattern(pattern, server)));
    closed.map(|server| format!("this file grants the MCP server `{server}` to nobody; add `{server}/*` to `rules.mcp_tools`")).collect()
}

/// How much there is of everything.
#[derive(Serialize)]
struct Counts {
    listeners: usize,
    providers: usize,
    models: usize,
    endpoints: usize,
    keys: usize,
    presets: usize,
}

impl<'a> CheckResult<'a> {
    fn of(config: Option<&'a Config>, report: &'a Report) -> CheckResult<'a> {
        CheckResult {
            good: config.is_some(),
            errors: report.errors(),
            warnings: report.warnings(),
            not_looked_up: config.map(not_looked_up).unwrap_or_default(),
            outdated: config.map(outdated).unwrap_or_default(),
            upgrade_notes: Vec::new(),
            probes: &[],
            counts: None,
            problems: report.findings().collect(),
        }
    }
}

impl Counts {
    fn of(config: &Config) -> Counts {
        Counts {
            listeners: config.edge.listeners.len(),
            providers: config.mesh.providers.len(),
            models: config.mesh.models.len(),
            endpoints: config.mesh.endpoints.len(),
            keys: config.mesh.keys.len(),
            presets: config.mesh.presets.len(),
        }
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counts = [
            (self.listeners, "listener"),
            (self.providers, "provider"),
            (self.models, "model"),
            (self.endpoints, "endpoint"),
            (self.keys, "key"),
            (self.presets, "preset"),
        ];
        for (index, (number, what)) in counts.into_iter().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            let plural = if number == 1 { "" } else { "s" };
            write!(f, "{separator}{number} {what}{plural}")?;
        }
        Ok(())
    }
}
