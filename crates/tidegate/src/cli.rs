//! The command line.

mod days;
pub(crate) mod help;
mod list_item;

use std::path::PathBuf;

use clap::builder::{EnumValueParser, PossibleValuesParser, StringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum, ValueHint};
use secrecy::SecretString;
use tidegate_runtime::logging::LogFormat;

pub(crate) use self::days::Days;
pub(crate) use self::list_item::ListItem;
use crate::admin_client::{ControlPlane, LocalGateway};
use crate::commands::apply::{ApplyArgs, DiffArgs, EdgesArgs, HistoryArgs, RollbackArgs};
use crate::commands::ask::AskArgs;
use crate::commands::batches::BatchesArgs;
use crate::commands::capacity::CapacityArgs;
use crate::commands::certs::CertsCommand;
use crate::commands::console::ConsoleCommand;
use crate::commands::control::ControlArgs;
use crate::commands::credits::CreditsCommand;
use crate::commands::dev::{DemoMember, DevArgs};
use crate::commands::experiments::ExperimentsArgs;
use crate::commands::export::ExportArgs;
use crate::commands::files::FilesArgs;
use crate::commands::health::HealthArgs;
use crate::commands::import::ImportCommand;
use crate::commands::kek::KekCommand;
use crate::commands::keys::KeysCommand;
use crate::commands::kubernetes::KubernetesCommand;
use crate::commands::login::{LoginArgs, SessionArgs};
use crate::commands::overrides::{DrainArgs, PinArgs};
use crate::commands::people::PeopleCommand;
use crate::commands::providers::ProvidersCommand;
use crate::commands::rankings::RankingsArgs;
use crate::commands::requests::RequestsArgs;
use crate::commands::serve::ServeArgs;
use crate::commands::top::TopArgs;
use crate::commands::version;
use crate::commands::whoami::WhoamiArgs;
use crate::key::KeyEnvName;

/// Tidegate is a self-hosted LLM gateway: one API and one key for many models and providers.
#[derive(Debug, Parser)]
#[command(name = "tidegate", version = version::with_commit(), propagate_version = true, arg_required_else_help = true)]
#[command(after_help = "\
Examples:
  tidegate dev mesh                       try a mesh of three regions, with a live map
  tidegate dev                            try one server with simulated providers
  tidegate serve                          run it for real, on one machine
  tidegate check tidegate.yaml            validate a configuration file
  tidegate apply -f tidegate.yaml         apply it
  tidegate explain gen-01JD…              explain a routing decision

Run `tidegate help COMMAND` for the options of a command.")]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of every command.
#[derive(Debug, Args)]
pub(crate) struct Global {
    /// Log format; `auto` is text on a terminal and JSON elsewhere. Overrides the configuration file.
    #[arg(long, global = true, value_parser = log_format(), env = "TIDEGATE_LOG_FORMAT", help_heading = "Logging")]
    pub(crate) log_format: Option<LogFormat>,
    /// Log level, or levels by target such as `info,tidegate_edge=debug`. Overrides the configuration file.
    #[arg(long, global = true, env = "TIDEGATE_LOG_LEVEL", help_heading = "Logging")]
    pub(crate) log_level: Option<String>,
    /// Disable colors. By default they are used on terminals unless NO_COLOR is set.
    #[arg(long, global = true)]
    pub(crate) no_color: bool,
    /// Set by `tidegate dev mesh` for its processes.
    #[arg(long, global = true, hide = true)]
    pub(crate) demo_member: Option<DemoMember>,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the gateway, its control plane and the console in one process.
    Serve(ServeArgs),
    /// Run a local gateway with simulated providers, without configuration.
    Dev(DevArgs),
    /// Send a prompt to a model and show which provider responded.
    Ask(AskArgs),
    /// Run an edge, the gateway process that serves API requests.
    Edge(EdgeArgs),
    /// Run a control node, or manage its cluster.
    Control(ControlArgs),
    /// Apply a configuration file to all edges.
    Apply(ApplyArgs),
    /// Compare a file with the applied configuration.
    Diff(DiffArgs),
    /// Write the applied configuration as a file, without secrets.
    Export(ExportArgs),
    /// List configuration revisions with their time, author and reason.
    History(HistoryArgs),
    /// Roll the configuration back to an earlier revision.
    Rollback(RollbackArgs),
    /// Add built-in providers and manage their credentials, without a file.
    #[command(subcommand)]
    Providers(ProvidersCommand),
    /// Manage API keys in the control plane.
    #[command(subcommand)]
    Keys(KeysCommand),
    /// List the people who sign in, and disable one with their sessions, tokens and keys.
    #[command(subcommand)]
    People(PeopleCommand),
    /// Top up prepaid credits, and show their balances.
    #[command(subcommand)]
    Credits(CreditsCommand),
    /// Take a provider or endpoint out of service, or return it.
    Drain(DrainArgs),
    /// Keep a provider or endpoint in service regardless of health, or unpin it.
    Pin(PinArgs),
    /// Show provider health by region.
    Health(HealthArgs),
    /// List live edges and their configuration revisions.
    Edges(EdgesArgs),
    /// Convert the configuration and keys of another gateway, or import usage from Redis.
    #[command(subcommand)]
    Import(ImportCommand),
    /// Sign in to a gateway with your company account.
    Login(LoginArgs),
    /// Print a short-lived token for the gateway that you signed in to.
    Token(SessionArgs),
    /// Sign out of a gateway, and revoke the refresh token.
    Logout(SessionArgs),
    /// Show your team, spend, limits, models and last rejected request.
    Whoami(WhoamiArgs),
    /// Validate a configuration file.
    Check(CheckArgs),
    /// Print the JSON Schema of configuration files.
    #[command(after_help = "\
Editors use it through the first line of a file:
  # yaml-language-server: $schema=tidegate.schema.json

Example:
  tidegate schema > tidegate.schema.json
  tidegate schema control > control.schema.json")]
    Schema {
        /// Type of configuration file.
        #[arg(value_enum, default_value = "config")]
        of: SchemaOf,
    },
    /// List the built-in model catalog, update its prices, or import a public price list.
    #[command(subcommand)]
    Catalog(CatalogCommand),
    /// List served, failed and rejected requests.
    Requests(RequestsArgs),
    /// Explain the routing decision for a request.
    Explain(ExplainArgs),
    /// Generate API keys for a configuration file (without a control plane).
    #[command(subcommand)]
    Key(KeyCommand),
    /// Create a CA and mTLS certificates for the mesh.
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Manage the keys that encrypt provider credentials.
    #[command(subcommand)]
    Kek(KekCommand),
    /// Check the health of edges and their dependencies.
    Status(StatusArgs),
    /// Create the certificates, keys and configuration of a Kubernetes release.
    #[command(subcommand)]
    Kubernetes(KubernetesCommand),
    /// Report usage and cost.
    Usage(UsageArgs),
    /// Rank models, authors, countries or apps by tokens, spend or requests.
    Rankings(RankingsArgs),
    /// Compare the models of splits and shadow traffic.
    Experiments(ExperimentsArgs),
    /// Show who uses each capacity pool, and who waits for it.
    Capacity(CapacityArgs),
    /// Show the progress and cost of batches, or cancel one.
    Batches(BatchesArgs),
    /// Show what each workspace has stored for batches, or delete a file.
    Files(FilesArgs),
    /// Watch provider health and traffic live.
    Top(TopArgs),
    /// Sign in to the web console.
    #[command(subcommand)]
    Console(ConsoleCommand),
    /// Inspect rate limits and budgets.
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Print a shell completion script.
    #[command(after_help = "\
Examples:
  tidegate completions bash > /etc/bash_completion.d/tidegate
  tidegate completions zsh > \"${fpath[1]}/_tidegate\"")]
    Completions {
        /// Target shell.
        shell: clap_complete::Shell,
    },
    /// Print the version.
    Version,
}

/// Kind of configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum SchemaOf {
    /// An edge's file, or a file for `tidegate apply`.
    Config,
    /// A control node's file.
    Control,
}

/// `tidegate edge`.
#[derive(Debug, Args)]
#[command(after_help = "\
The edge checks the file every second and on SIGHUP, and follows the symlinks of Kubernetes volumes. A valid change hot-reloads
providers, models, endpoints, keys, presets, defaults and routing without dropping a stream. An invalid file is rejected as a whole,
logged, and counted in `tidegate_config_reloads_total`.

Examples:
  tidegate edge --config tidegate.yaml
  TIDEGATE__OPERATIONS__ADDRESS=0.0.0.0:9090 tidegate edge --config tidegate.yaml
  tidegate edge --config edge.yaml --control https://control-1.example:7202,https://control-2.example:7202")]
pub(crate) struct EdgeArgs {
    /// Configuration file.
    #[arg(long, short, value_name = "FILE", env = "TIDEGATE_CONFIG", value_hint = ValueHint::FilePath)]
    pub(crate) config: PathBuf,
    /// Control nodes to use instead of `control.endpoints`. They supply providers, models, endpoints and keys.
    #[arg(long, value_name = "URL", value_parser = ListItem(StringValueParser::new()), value_delimiter = ',')]
    pub(crate) control: Vec<String>,
    /// Write the usage totals of a stopped standalone edge in the format of 0.6.0, and exit.
    #[arg(long)]
    pub(crate) prepare_rollback: bool,
}

/// `tidegate check`.
#[derive(Debug, Args)]
#[command(after_help = "\
Exit codes: 0 valid, 1 a probe failed, 2 invalid. Missing secrets and certificates are warnings, because files are usually checked on another machine.
`--strict` makes them errors, as `tidegate edge` does.

Examples:
  tidegate check tidegate.yaml
  tidegate check tidegate.yaml --probe
  tidegate check one-region.yaml mesh.yaml
  tidegate check tidegate.yaml --json | jq '.problems[].path'")]
pub(crate) struct CheckArgs {
    /// Configuration file, or the files of the Helm chart's values in the order of Helm's `-f`.
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    pub(crate) json: bool,
    /// Treat missing secrets and files as errors, as an edge does.
    #[arg(long)]
    pub(crate) strict: bool,
    /// Ask each provider for its models, which is free, and report DNS, proxy, TLS, credential and model name problems. Implies `--strict`.
    #[arg(long)]
    pub(crate) probe: bool,
}

/// `tidegate catalog …`.
#[derive(Debug, Subcommand)]
pub(crate) enum CatalogCommand {
    /// Convert a public price list into models and endpoints for review.
    Import(ImportArgs),
    /// List the catalog's models with their providers and prices.
    List(CatalogListArgs),
    /// Print the reviewed part of the catalog as configuration, to copy entries from.
    Show,
    /// Update the catalog from a newer LiteLLM price list, without a new binary.
    Update(CatalogUpdateArgs),
}

/// `tidegate catalog list`.
#[derive(Debug, Args)]
#[command(after_help = "\
Prices are USD per million tokens. The scope is the region, inference profile or data zone in which a cloud charges them.

Example:
  tidegate catalog list --models '*/claude-sonnet-*' --providers amazon-bedrock,google-vertex")]
pub(crate) struct CatalogListArgs {
    /// Only these providers, separated by commas.
    #[arg(long, value_parser = ListItem(StringValueParser::new()), value_delimiter = ',', value_name = "A,B")]
    pub(crate) providers: Vec<String>,
    /// Only models whose slug matches, with `*` for anything.
    #[arg(long, value_name = "GLOB")]
    pub(crate) models: Option<String>,
    /// Include the changes in this file of `catalog update`.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: Option<PathBuf>,
}

/// `tidegate catalog update`.
#[derive(Debug, Args)]
#[command(after_help = "\
Prints the plan and writes the differences from the built-in catalog to a file. Name that file as `catalog_file` in the configuration.
Prices of 0, and prices that more than double or halve, are held back until you accept them.

Examples:
  tidegate catalog update model_prices_and_context_window.json --file catalog.jsonl --dry-run
  tidegate catalog update https://example.com/prices.json --file catalog.jsonl --accept 'openai/gpt-6-sol@*'")]
pub(crate) struct CatalogUpdateArgs {
    /// File or URL of LiteLLM's `model_prices_and_context_window.json`.
    #[arg(value_name = "LIST")]
    pub(crate) list: String,
    /// The file to create or update.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,
    /// Take the prices that would be held back for `MODEL@PROVIDER`, with `*` for anything. Can be repeated.
    #[arg(long, value_name = "GLOB")]
    pub(crate) accept: Vec<String>,
    /// Print the plan and write nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// The file is a whole catalog, as in the source tree, and not the differences from the built-in one.
    #[arg(long)]
    pub(crate) whole: bool,
    /// Also write the reasoning efforts of the catalog's models to this file of the source tree.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "whole")]
    pub(crate) reasoning: Option<PathBuf>,
}

/// `tidegate catalog import`.
#[derive(Debug, Args)]
#[command(after_help = "\
Reads a file that you downloaded and makes no network requests. Prices are converted exactly, without rounding. Entries that cannot
be priced exactly or routed become comments that give the reason.

Examples:
  tidegate catalog import --from models.dev api.json --providers openai,groq -o catalog.yaml
  tidegate catalog import --from litellm model_prices_and_context_window.json --models '*/claude-*'
  tidegate catalog import --from openrouter models.json")]
pub(crate) struct ImportArgs {
    /// Format of the price list.
    #[arg(long, value_enum)]
    pub(crate) from: ImportSource,
    /// Price list file.
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,
    /// Only these providers (slugs of the list or of Tidegate), separated by commas.
    #[arg(long, value_parser = ListItem(StringValueParser::new()), value_delimiter = ',', value_name = "A,B")]
    pub(crate) providers: Vec<String>,
    /// Only models whose slug matches, with `*` for anything.
    #[arg(long, value_name = "GLOB")]
    pub(crate) models: Option<String>,
    /// Output file. Default: standard output.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
}

/// A public list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ImportSource {
    /// `api.json` of models.dev.
    #[value(name = "models.dev")]
    ModelsDev,
    /// `model_prices_and_context_window.json` of LiteLLM.
    Litellm,
    /// `/models` or `/models/{id}/endpoints` of the OpenRouter API.
    Openrouter,
}

/// `tidegate explain`.
#[derive(Debug, Args)]
#[command(after_help = "\
Asks the edge on this machine, or else the control plane, which asks every edge. After `generations.ttl` or a restart, the record comes from the
list of requests, without the routing decision.

Examples:
  tidegate explain gen-01JD…
  tidegate explain gen-01JD… --json > decision.json
  tidegate explain --file decision.json
  tidegate explain --replay decision.json")]
pub(crate) struct ExplainArgs {
    /// Generation ID, from the `x-generation-id` header or the response's `id`.
    #[arg(value_name = "GENERATION", required_unless_present_any = ["file", "replay"])]
    pub(crate) id: Option<String>,
    /// Ask only the edge with this operations port, such as `http://127.0.0.1:9090`.
    #[arg(id = "edge_url", long = "url", value_name = "URL", value_hint = ValueHint::Url)]
    pub(crate) url: Option<String>,
    /// Read a saved explanation instead of querying an edge.
    #[arg(long, value_name = "FILE", conflicts_with = "id", value_hint = ValueHint::FilePath)]
    pub(crate) file: Option<PathBuf>,
    /// Replay a saved routing decision offline, with its recorded settings, health and seed, and compare the results.
    /// Exits with 1 if they differ.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["id", "file", "json"], value_hint = ValueHint::FilePath)]
    pub(crate) replay: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) plane: ControlPlane,
}

/// `tidegate key …`.
#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Generate an API key. It is printed once, with its configuration entry.
    New(KeyNewArgs),
    /// Print the digest of a key read from standard input.
    Digest(PepperArgs),
}

/// `tidegate key new`.
#[derive(Debug, Args)]
#[command(after_help = "\
The key goes to standard output, everything else to standard error, so that it can be piped into a secret store.

Examples:
  tidegate key new --name team-search
  tidegate key new --name ci --env test --pepper env:TIDEGATE_PEPPER")]
pub(crate) struct KeyNewArgs {
    /// Environment of the key, shown in its prefix.
    #[arg(long, value_enum, default_value = "live")]
    pub(crate) env: KeyEnvName,
    /// Name of the key in the configuration.
    #[arg(long, default_value = "new-key")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) pepper: PepperArgs,
}

/// `tidegate usage`.
#[derive(Debug, Args)]
#[command(after_help = "\
Queries a control node for the usage totals of the mesh. With `--url`, queries edges for their regional totals and adds them up.
Without a control node, queries the local edge. Totals are exact.
Days and hours are in UTC. By default it covers the last 30 days, or yesterday and today with `--period hour`.

Examples:
  tidegate usage                                        by model, the last 30 days
  tidegate usage --by key,model --month 2026-11 --csv > november.csv
  tidegate usage --by region --key team-search
  tidegate usage --by app --period hour --since 2026-11-28
  tidegate usage --url http://edge-1:9090 --url http://edge-2:9090 --by organisation --period all --json")]
pub(crate) struct UsageArgs {
    /// Dimensions to group by, separated by commas.
    #[arg(long, value_parser = ListItem(EnumValueParser::<UsageFacet>::new()), value_delimiter = ',', default_value = "model")]
    pub(crate) by: Vec<UsageFacet>,
    /// Length of a row's period.
    #[arg(long, value_enum, default_value = "day")]
    pub(crate) period: UsagePeriod,
    #[command(flatten)]
    pub(crate) days: Days,
    /// Only the key with this id, or the keys with this name.
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Only this organisation.
    #[arg(long, alias = "organization")]
    pub(crate) organisation: Option<String>,
    /// Only this workspace.
    #[arg(long, visible_alias = "team")]
    pub(crate) workspace: Option<String>,
    /// Print CSV with a header row.
    #[arg(long, conflicts_with = "json")]
    pub(crate) csv: bool,
    /// Only usage that the queried edges served themselves, even if their region has a shared ledger.
    #[arg(long)]
    pub(crate) edge: bool,
    /// Operations port of an edge. Repeat it once per region with a ledger in Redis, otherwise once per edge.
    #[arg(id = "edge_url", long = "url", value_name = "URL", value_hint = ValueHint::Url)]
    pub(crate) url: Vec<String>,
    #[command(flatten)]
    pub(crate) plane: ControlPlane,
}

/// Something that use can be shown by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum UsageFacet {
    /// Model that served.
    Model,
    /// Provider that served.
    Provider,
    /// Endpoint that served.
    Endpoint,
    /// Id of the key; for the mesh also its name.
    Key,
    /// The person of a personal key or token, with their e-mail address or name.
    Person,
    /// Organisation of the key.
    #[value(alias = "organization")]
    Organisation,
    /// Workspace of the key.
    #[value(alias = "team")]
    Workspace,
    /// Application, by its attribution headers.
    App,
    /// Region of the edge.
    Region,
    /// Cost tags, all of a request together.
    Tags,
    /// End user, where edges have `ledger.end_users`.
    User,
    /// Credential of the provider. Its rows have only what the vendor has served.
    Credential,
    /// Name or class that was asked for; empty for the model itself.
    Requested,
}

/// Length of a row's period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum UsagePeriod {
    /// One hour of UTC.
    Hour,
    /// One day of UTC.
    Day,
    /// Everything in one row.
    All,
}

/// `tidegate status`.
#[derive(Debug, Args)]
#[command(after_help = "\
Exits with 1 if an edge is unreachable or unhealthy.

Examples:
  tidegate status
  tidegate status --url http://edge-1:9090 --url http://edge-2:9090 --json")]
pub(crate) struct StatusArgs {
    /// Operations port of an edge; may be given several times. Default: that of the gateway on this machine, else `http://127.0.0.1:9090`.
    #[arg(long, value_hint = ValueHint::Url)]
    pub(crate) url: Vec<String>,
    #[command(flatten)]
    pub(crate) local: LocalGateway,
    /// One of the edge's `admin.tokens`, to see the names of API keys and owners that have faults. Prefer the environment variable to the flag.
    #[arg(long, value_name = "TOKEN", env = "TIDEGATE_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<SecretString>,
    /// Print one JSON array.
    #[arg(long)]
    pub(crate) json: bool,
    /// Only check that the edge accepts traffic, as the health check of a container does.
    #[arg(long, conflicts_with_all = ["json", "replicas", "timeout"])]
    pub(crate) ready: bool,
    /// Check every address of the host in `--url`, such as the pods of a headless Service, and require at least this many.
    #[arg(long, value_name = "COUNT")]
    pub(crate) replicas: Option<usize>,
    /// Seconds to wait for every edge to be healthy.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub(crate) timeout: u64,
}

/// `tidegate quota …`.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// Show how each limit of a key is enforced, and its worst-case error.
    Explain(QuotaExplainArgs),
}

/// `tidegate quota explain`.
#[derive(Debug, Args)]
#[command(after_help = "\
Bounds are computed offline from the configuration. `--edges` and `--regions` describe the deployment.

Examples:
  tidegate quota explain team-search --config tidegate.yaml
  tidegate quota explain team-search --config tidegate.yaml --edges 8 --max-edges 20 --regions 3 --json")]
pub(crate) struct QuotaExplainArgs {
    /// Name of the key in the configuration file, or its ID in the control plane.
    #[arg(value_name = "KEY")]
    pub(crate) key: String,
    /// Configuration file that defines the key. If omitted, only what the edge at `--url` has is shown.
    #[arg(long, short, value_name = "FILE", env = "TIDEGATE_CONFIG", value_hint = ValueHint::FilePath)]
    pub(crate) config: Option<PathBuf>,
    /// Edges per region that know of each other. Default: the number that the edge at `--url` reports, or 1.
    #[arg(long)]
    pub(crate) edges: Option<u32>,
    /// Maximum number of edges per region, such as the autoscaler's limit. Default: `--edges`.
    #[arg(long)]
    pub(crate) max_edges: Option<u32>,
    /// Number of regions that serve the key. Default: those in `defaults.quota_regions`, at least 1.
    #[arg(long)]
    pub(crate) regions: Option<u32>,
    /// Operations port of an edge, such as `http://127.0.0.1:9090`: shows its region's shares of the key's limits as they are now.
    /// Without `--config`, the default is that of the gateway on this machine.
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<String>,
    #[command(flatten)]
    pub(crate) local: LocalGateway,
    /// One of the edge's `admin.tokens`. Prefer the environment variable to the flag.
    #[arg(long, value_name = "TOKEN", env = "TIDEGATE_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<SecretString>,
    /// Print one JSON array.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The secret of the digest function.
#[derive(Debug, Args)]
pub(crate) struct PepperArgs {
    /// The configuration's `keys_pepper`, as `env:NAME` or `file:PATH`. Default: none.
    #[arg(long, value_name = "REFERENCE")]
    pub(crate) pepper: Option<String>,
}

fn log_format() -> impl TypedValueParser<Value = LogFormat> {
    PossibleValuesParser::new(["auto", "json", "human"]).try_map(|name| serde_json::from_value(name.into()))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn reports_also_take_their_days_as_from_and_to() {
        let parse = |flags| format!("{:?}", Cli::try_parse_from(format!("tidegate health {flags}").split(' ')).unwrap());
        assert_eq!(parse("--from=2026-11-01 --to=2026-11-02"), parse("--since=2026-11-01 --until=2026-11-02"));
    }

    #[test]
    fn a_list_may_have_spaces_after_its_commas() {
        for (command, list) in [
            ("usage --by", "model, key"),
            ("catalog list --providers", "openai, groq "),
            ("keys create --name app --allowed-addresses", "10.0.0.0/8, 203.0.113.7"),
        ] {
            let parse = |list: &str| {
                format!("{:?}", Cli::try_parse_from(["tidegate"].into_iter().chain(command.split(' ')).chain([list])).unwrap())
            };
            assert_eq!(parse(list), parse(&list.replace(' ', "")));
        }
    }
}
