//! From the text of an edge's file to its configuration.

use std::net::SocketAddr;

use tidegate_guardrails::Action;
use tidegate_runtime::logging::LogConfig;
use tidegate_runtime::telemetry::TelemetryConfig;

use crate::document::{self, Environment, Place, Problem, Reading, Report, Scope};
use crate::file::{File, Removable};
use crate::mesh::{Check, MeshConfig};
use crate::process::console::{ConsoleConfig, PublicUrl};
use crate::process::{BackupsConfig, ControlFiles, EdgeConfig, same_port};
use crate::validator::{Files, SAME_SECRET_HELP, Sealed, Secrets, Validator};

/// A configuration that an edge can use.
#[derive(Debug)]
pub struct Config {
    pub process: ProcessConfig,
    pub edge: EdgeConfig,
    pub mesh: MeshConfig,
}

/// What the process needs besides the edge.
#[derive(Debug, Clone)]
pub struct ProcessConfig {
    pub log: LogConfig,
    /// `None` sends no traces.
    pub telemetry: Option<TelemetryConfig>,
    /// `None` for an edge that is configured by its file alone.
    pub control: Option<ControlFiles>,
    /// What a reload may take away at once.
    pub may_remove: Vec<Removable>,
    /// `None` while the console is off.
    pub console: Option<ConsoleConfig>,
    /// Only `tidegate serve` uses them.
    pub backups: BackupsConfig,
}

/// Reads and validates a text. `name` is what messages call it.
pub fn parse(name: &str, text: impl Into<String>, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
    match document::read::<File>(name, text.into(), environment) {
        // Neither the file nor an environment variable says anything: an editor or an unfinished copy may have emptied the file.
        Ok(mut reading) if reading.tree.entries().is_empty() && !reading.report.has_errors() => {
            let problem = Problem::at(&reading.tree, &reading.tree, "the file is empty: an edge would reject every request");
            reading
                .report
                .problems
                .push(problem.help("`docs/reference/configuration.md` has an example; was the file being written just now?"));
            (None, reading.report)
        }
        Ok(reading) => validate(reading, environment, secrets, Scope::Whole, check),
        Err(report) => (None, report),
    }
}

/// Validates a file that was read. The report has every problem, and the configuration is there when none of them is an error.
pub fn validate(
    reading: Reading<File>,
    environment: &Environment,
    secrets: Secrets,
    scope: Scope,
    check: Check,
) -> (Option<Config>, Report) {
    let Reading { report, file, mut tree, whole } = reading;
    let endpoints = tree.take_items("endpoints");
    let sealed = if scope == Scope::Part { Sealed::Unopened } else { Sealed::Nowhere };
    let mut validator = Validator::new(environment, secrets, sealed, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    validator.is_part = scope == Scope::Part;
    validator.files = Files::Any;
    crate::permissive::warn(&tree, whole.as_ref(), &mut validator.report);
    let root = Place::within(&tree, whole.as_ref());

    let (process, edge) = validator.process(&file, root);
    if file.catalog.is_none() {
        validator.without_shipped(&file, root);
    }
    let mut mesh = validator.mesh(&file, endpoints, root, whole.as_ref());
    if let Some(region) = process.telemetry.as_ref().and_then(|telemetry| telemetry.receiver_region.as_deref()) {
        validator.receiver_region(region, &mesh, root.get("telemetry").get("receiver_region"));
    }
    if let Some(key) = mesh.keys.iter().find(|key| key.expires_at.is_none()).filter(|_| mesh.defaults.max_key_lifetime.is_some()) {
        let message = "this key never expires: `max_key_lifetime` cannot know when a key of a file was made";
        validator.warning(root.get("keys").get(&key.name), message, "give it an `expires_at`");
    }
    let Validator { mut report, .. } = validator;
    let faults = report.problems.iter().filter(|problem| problem.is_fault);
    mesh.faults = faults
        .map(|fault| tidegate_proto::Problem {
            resource: None,
            path: fault.path.clone(),
            message: fault.message.clone(),
            help: fault.help.clone(),
        })
        .collect();
    // For a large mesh, these take most of the memory.
    drop((file, whole));
    let tree = tree.without_values();
    if !report.has_errors()
        && let Err(problems) = check(&mesh)
    {
        for problem in problems {
            let place = Place::of(&tree).get(problem.section).get(&problem.entry);
            report.problems.push(place.problem(problem.message));
        }
    }
    report.tidy();
    let config = (!report.has_errors()).then_some(Config { process, edge, mesh });
    (config, report)
}

impl Validator<'_> {
    fn process(&mut self, file: &File, root: Place<'_>) -> (ProcessConfig, EdgeConfig) {
        let region = file.region.clone();
        if region.is_empty() || region.len() > 64 || region.chars().any(|c| c.is_control() || c.is_whitespace()) {
            self.error(root.get("region"), "not a name for a region", "use a short word such as `eu-west-1`");
        }
        let clients = self.client_addresses(&file.trusted_proxies, &file.log, root);
        let listeners = self.listeners(&file.listeners, &clients, root.get("listeners"));
        let operations = file.operations.bound();
        if let Some(address) = operations
            && listeners.iter().any(|listener| same_port(listener.address, address))
        {
            self.error(root.get("operations"), format!("{address} is a listener's address too"), "give one of them another port");
        }
        let (control, control_files) = file.control.as_ref().map(|control| self.control(control, root)).unzip();
        let telemetry = self.telemetry(&file.telemetry, &region, root.get("telemetry"));
        if file.console.is_some() && file.control.is_some() {
            self.error(
                root.get("console"),
                "an edge that follows control nodes serves no console",
                "move `console` to the files of the control nodes",
            );
        }
        let taken: Vec<SocketAddr> = listeners.iter().map(|listener| listener.address).chain(operations).collect();
        let console = file.console.as_ref().map(|raw| self.console(raw, &taken, &clients, root.get("console")));
        if let Some(oidc) = file.console.as_ref().and_then(|console| console.oidc.as_ref()) {
            self.console_issuer(&oidc.issuer, &file.issuers, root.get("console").get("oidc").get("issuer"));
        }
        if !self.is_part && file.control.is_none() {
            self.standalone_sign_in(file, root);
        }
        file.backups.iter().for_each(|backups| self.backups(backups, root.get("backups")));
        let backups = file.backups.clone().unwrap_or_default();
        let mut process = ProcessConfig {
            log: file.log.config(),
            telemetry,
            control: control_files,
            may_remove: file.may_remove.clone(),
            console,
            backups,
        };
        self.request_limits(&file.limits, root.get("limits"));
        let storage = self.storage(&file.storage, file.keys_pepper.as_ref(), &file.quota, root);
        let masking = file.guardrails.0.iter().find(|(_, guardrail)| guardrail.action == Action::Mask);
        if let Some((name, _)) = masking.filter(|_| storage.secret.is_none() && !self.is_part) {
            let message = "placeholders will differ between edges and restarts, which defeats prompt caches";
            self.warning(root.get("guardrails").get(name), message, SAME_SECRET_HELP);
        }
        let of_console = file.console.as_ref().and_then(|console| Some(console.edge_url.as_ref()?.to_string()));
        let public_url = file.public_url.as_deref().map(|url| self.api_url(url, root.get("public_url"))).or(of_console);
        if let Some(console) = process.console.as_mut().filter(|console| console.edge_url.is_none()) {
            console.edge_url = public_url.as_deref().and_then(|url| PublicUrl::parse(url).ok());
        }
        let edge = EdgeConfig {
            public_url,
            clients,
            listeners,
            operations: file.operations.resolve(root.get("operations")),
            admin_tokens: self.admin_tokens(&file.admin.tokens, root.get("admin")),
            workers: file.runtime,
            limits: file.limits.clone(),
            access_log: file.access_log.clone(),
            region,
            generations_kept: file.generations.kept,
            generations_ttl: file.generations.ttl,
            control,
            ledger: self.ledger(&file.ledger, root.get("ledger")),
            quota: self.quota(&file.quota, root.get("quota")),
            files: self.file_store(&file.files, &storage, root.get("files")),
            storage,
        };
        (process, edge)
    }

    /// Without a slash at the end.
    fn api_url(&mut self, text: &str, place: Place<'_>) -> String {
        let text = text.trim_end_matches('/');
        let is_origin =
            |uri: http::Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.path_and_query().is_none_or(|path| path == "/");
        match PublicUrl::parse(text) {
            _ if text.parse().is_ok_and(is_origin) => {}
            Ok(url) if url.prefix().ends_with("/v1") => self.error(place, "clients add `/v1` themselves", "remove `/v1`"),
            Ok(_) => {}
            Err(problem) => self.error(place, problem, "write `https://llm.example.com`, or `https://example.com/llm`"),
        }
        text.to_owned()
    }
}
