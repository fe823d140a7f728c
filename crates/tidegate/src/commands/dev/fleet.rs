//! The simulated providers of `tidegate dev`, and the mesh that routes over them.
//!
//! Five vendors host the same models at different prices, speeds and reliabilities. One of them goes down and comes back like the
//! tide, so that failing over can be watched without breaking anything.

mod config_file;
mod models;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidegate_edge::config::{CredentialConfig, EndpointConfig, ModelConfig, ProviderConfig, ProxyChoice};
use tidegate_ledger::{PriceTable, Rate};
use tidegate_provider_sim::{Fault, FaultRule, PromptCacheSpec, Schedule, Sim, SimHandle, SimSpec, Timing};
use tidegate_routing::{DataPolicy, ModalitySet, Quantization};
use tidegate_wire::{AuthScheme, Dialect, ProviderInfo, Quirks, RateLimitScheme};

pub(super) use config_file::{CREDENTIAL, declared};
use models::{MODELS, Model};

/// A running simulated provider.
pub(super) struct Simulated {
    pub(super) vendor: &'static Vendor,
    pub(super) handle: Arc<SimHandle>,
}

/// What a simulated vendor is like.
pub(super) struct Vendor {
    pub(super) slug: &'static str,
    pub(super) name: &'static str,
    pub(super) dialect: Dialect,
    /// One line for the person at the terminal.
    pub(super) about: &'static str,
    first_token: Duration,
    tokens_per_second: f64,
    /// Share of requests that fail by themselves.
    flaky: f64,
    /// Goes down on a schedule.
    tidal: bool,
    quantization: Quantization,
    trains: bool,
    /// Price relative to the model's list price, in percent.
    price_percent: u64,
}

pub(super) static VENDORS: [Vendor; 5] = [
    Vendor {
        slug: "brightwater",
        name: "Brightwater",
        dialect: Dialect::OpenaiChat,
        about: "steady and quick, list price",
        first_token: Duration::from_millis(180),
        tokens_per_second: 140.0,
        flaky: 0.0,
        tidal: false,
        quantization: Quantization::Bf16,
        trains: false,
        price_percent: 100,
    },
    Vendor {
        slug: "kelpforge",
        name: "Kelpforge",
        dialect: Dialect::OpenaiChat,
        about: "the cheapest, and down for 8 s every 30 s",
        first_token: Duration::from_millis(250),
        tokens_per_second: 90.0,
        flaky: 0.02,
        tidal: true,
        quantization: Quantization::Fp8,
        trains: true,
        price_percent: 50,
    },
    Vendor {
        slug: "saltmarsh",
        name: "Saltmarsh",
        dialect: Dialect::AnthropicMessages,
        about: "fast and dear, speaks Anthropic Messages",
        first_token: Duration::from_millis(120),
        tokens_per_second: 220.0,
        flaky: 0.0,
        tidal: false,
        quantization: Quantization::Unknown,
        trains: false,
        price_percent: 140,
    },
    Vendor {
        slug: "gulfstream",
        name: "Gulfstream",
        dialect: Dialect::Gemini,
        about: "a little cheaper, speaks Gemini",
        first_token: Duration::from_millis(220),
        tokens_per_second: 170.0,
        flaky: 0.01,
        tidal: false,
        quantization: Quantization::Unknown,
        trains: false,
        price_percent: 90,
    },
    Vendor {
        slug: "driftwood",
        name: "Driftwood",
        dialect: Dialect::OpenaiChat,
        about: "cheap and slow, fails one request in twenty",
        first_token: Duration::from_millis(900),
        tokens_per_second: 35.0,
        flaky: 0.05,
        tidal: false,
        quantization: Quantization::Int4,
        trains: true,
        price_percent: 60,
    },
];

/// Starts every vendor, at the port of `first` and the ports after it; port 0 takes free ones. `reliable` leaves their faults out, for test suites.
pub(super) fn start(reliable: bool, first: SocketAddr) -> io::Result<Vec<Simulated>> {
    let mut running = Vec::with_capacity(VENDORS.len());
    for (number, vendor) in (0u16..).zip(&VENDORS) {
        let port = if first.port() == 0 { 0 } else { first.port() + number };
        let spec = SimSpec {
            address: SocketAddr::new(first.ip(), port),
            name: vendor.name.to_owned(),
            seed: u64::from(number) + 1,
            models: vendor.models().map(|model| upstream_name(model.slug).to_owned()).collect(),
            keys: vec![SIM_KEY.to_owned()],
            timing: if reliable {
                Timing { first_token: Duration::from_millis(5), spread: 0.0, tokens_per_second: 2_000.0, tokens_per_chunk: 2 }
            } else {
                Timing { first_token: vendor.first_token, spread: 0.3, tokens_per_second: vendor.tokens_per_second, tokens_per_chunk: 2 }
            },
            faults: if reliable { Vec::new() } else { vendor.faults() },
            prompt_cache: Some(PromptCacheSpec::default()),
            ..SimSpec::default()
        };
        running.push(Simulated { vendor, handle: Arc::new(Sim::start(spec)?) });
    }
    Ok(running)
}

/// The configuration that routes over the fleet.
pub(super) struct FleetMesh {
    pub(super) providers: Vec<ProviderConfig>,
    pub(super) models: Vec<ModelConfig>,
    pub(super) endpoints: Vec<EndpointConfig>,
}

/// Providers, models and endpoints over the running fleet.
pub(super) fn mesh(fleet: &[Simulated]) -> FleetMesh {
    let providers = fleet.iter().map(|simulated| simulated.vendor.provider(simulated.handle.addr())).collect();
    let models = MODELS.iter().map(Model::config).collect();
    let mut endpoints = Vec::new();
    for vendor in &VENDORS {
        for model in vendor.models() {
            endpoints.push(vendor.endpoint(model));
        }
    }
    FleetMesh { providers, models, endpoints }
}

/// Slugs of the simulated models that converse. The first three are for test suites.
pub(super) fn slugs() -> impl Iterator<Item = &'static str> {
    MODELS.iter().filter(|model| model.gives == "text").map(|model| model.slug)
}

impl Vendor {
    fn models(&self) -> impl Iterator<Item = &'static Model> {
        MODELS.iter().filter(|model| model.hosts.contains(&self.slug[..1]))
    }

    fn faults(&self) -> Vec<FaultRule> {
        let mut faults = Vec::new();
        if self.tidal {
            let schedule =
                Schedule::Every { period: Duration::from_secs(30), down: Duration::from_secs(8), phase: Duration::from_secs(12) };
            faults.push(FaultRule::always(Fault::Status { status: 503, retry_after: None }).with_schedule(schedule));
        }
        if self.flaky > 0.0 {
            faults.push(FaultRule::always(Fault::Status { status: 500, retry_after: None }).with_ratio(self.flaky));
        }
        faults
    }

    fn provider(&self, address: SocketAddr) -> ProviderConfig {
        let base_url = match self.dialect {
            Dialect::OpenaiChat | Dialect::OpenaiResponses => format!("http://{address}/v1"),
            Dialect::AnthropicMessages => format!("http://{address}"),
            Dialect::Gemini => format!("http://{address}/v1beta"),
        };
        ProviderConfig {
            info: ProviderInfo {
                auth: match self.dialect {
                    Dialect::OpenaiChat | Dialect::OpenaiResponses => AuthScheme::Bearer,
                    Dialect::AnthropicMessages => AuthScheme::Header("x-api-key".to_owned()),
                    Dialect::Gemini => AuthScheme::Header("x-goog-api-key".to_owned()),
                },
                rate_limits: match self.dialect {
                    Dialect::OpenaiChat | Dialect::OpenaiResponses => RateLimitScheme::Openai,
                    Dialect::AnthropicMessages => RateLimitScheme::Anthropic,
                    Dialect::Gemini => RateLimitScheme::None,
                },
                cancels_billing: true,
                quirks: Quirks { developer_role: true, ..Quirks::default() },
                ..ProviderInfo::new(self.slug, self.name, base_url, self.dialect)
            },
            credentials: vec![CredentialConfig::new("simulated", Some(SIM_KEY.into()))],
            proxy: ProxyChoice::Direct,
            allow_plain_http: true,
            allow_private_addresses: true,
            connect_timeout: Duration::from_secs(2),
            idle_connections: 64,
            idle_timeout: Duration::from_secs(30),
            propagate_trace: true,
            ..ProviderConfig::default()
        }
    }

    /// The vendor's price for a list price in cents per million tokens.
    fn price(&self, cents: u64) -> Rate {
        Rate::from_picodollars(cents * self.price_percent * 100)
    }

    fn endpoint(&self, model: &Model) -> EndpointConfig {
        let mut inputs = ModalitySet::TEXT | ModalitySet::FILE;
        if model.images {
            inputs = inputs | ModalitySet::IMAGE;
        }
        EndpointConfig {
            name: format!("{}/{}", self.slug, upstream_name(model.slug)),
            upstream_model: upstream_name(model.slug).to_owned(),
            max_output: Some(model.output),
            quantization: self.quantization,
            region: Some("local".to_owned()),
            data: DataPolicy { trains: self.trains, retains: self.trains },
            parameters: model.parameters(),
            inputs,
            implicit_caching: true,
            ..EndpointConfig::new(
                self.slug,
                model.slug,
                PriceTable {
                    prompt: self.price(model.prompt),
                    completion: self.price(model.completion),
                    cache_read: Some(self.price(model.prompt).times_ppm(100_000)),
                    units: model.unit.iter().map(|(unit, list)| ((*unit).into(), self.price(list * 100))).collect(),
                    ..PriceTable::default()
                },
                model.context,
            )
        }
    }
}

impl Model {
    fn config(&self) -> ModelConfig {
        ModelConfig {
            fallbacks: Vec::new(),
            slug: self.slug.to_owned(),
            name: self.name.to_owned(),
            aliases: Vec::new(),
            description: self.description.to_owned(),
            created: 1_790_000_000,
            distillable: true,
            output_modalities: vec![self.gives.to_owned()],
            tokenizer: None,
            successor: None,
            retires: None,
        }
    }
}

fn upstream_name(slug: &'static str) -> &'static str {
    slug.rsplit('/').next().unwrap_or(slug)
}

/// Simulated providers want a key like real ones do. It opens nothing else.
const SIM_KEY: &str = "simulated-provider-key";
