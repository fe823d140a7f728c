//! The simulated providers of `tidegate dev`, and the resources that describe them.
//!
//! Five vendors host the same models at different prices, speeds and reliabilities. One of them goes down and comes back like the
//! tide, so that failing over can be watched without breaking anything. For a while, it also responds with broken tool calls.

mod models;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tidegate_ledger::Rate;
use tidegate_provider_sim::{BadCall, Fault, FaultRule, PromptCacheSpec, Schedule, Sim, SimHandle, SimSpec, Timing};
use tidegate_routing::{ParameterSet, Quantization};
use tidegate_wire::Dialect;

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
    /// Where it is, in `tidegate dev mesh`.
    pub(super) region: &'static str,
    first_token: Duration,
    tokens_per_second: f64,
    /// Share of requests that fail by themselves.
    flaky: f64,
    /// Goes down on a schedule, and breaks tool calls on another.
    tidal: bool,
    quantization: Quantization,
    /// None trains on prompts, because it would get no traffic beside the others.
    retains: bool,
    /// Price relative to the model's list price, in percent.
    price_percent: u64,
}

pub(super) static VENDORS: [Vendor; 5] = [
    Vendor {
        slug: "brightwater",
        name: "Brightwater",
        dialect: Dialect::OpenaiChat,
        about: "steady and quick, list price",
        region: "eu",
        first_token: Duration::from_millis(180),
        tokens_per_second: 140.0,
        flaky: 0.0,
        tidal: false,
        quantization: Quantization::Bf16,
        retains: false,
        price_percent: 100,
    },
    Vendor {
        slug: "kelpforge",
        name: "Kelpforge",
        dialect: Dialect::OpenaiChat,
        about: "the cheapest, down for 8 s every 30 s, and at times breaks tool calls",
        region: "us",
        first_token: Duration::from_millis(250),
        tokens_per_second: 90.0,
        flaky: 0.02,
        tidal: true,
        quantization: Quantization::Fp8,
        retains: true,
        price_percent: 50,
    },
    Vendor {
        slug: "saltmarsh",
        name: "Saltmarsh",
        dialect: Dialect::AnthropicMessages,
        about: "fast and dear, speaks Anthropic Messages",
        region: "us",
        first_token: Duration::from_millis(120),
        tokens_per_second: 220.0,
        flaky: 0.0,
        tidal: false,
        quantization: Quantization::Unknown,
        retains: false,
        price_percent: 140,
    },
    Vendor {
        slug: "gulfstream",
        name: "Gulfstream",
        dialect: Dialect::Gemini,
        about: "a little cheaper, speaks Gemini",
        region: "ap",
        first_token: Duration::from_millis(220),
        tokens_per_second: 170.0,
        flaky: 0.01,
        tidal: false,
        quantization: Quantization::Unknown,
        retains: false,
        price_percent: 90,
    },
    Vendor {
        slug: "driftwood",
        name: "Driftwood",
        dialect: Dialect::OpenaiChat,
        about: "cheap and slow, fails one request in twenty",
        region: "eu",
        first_token: Duration::from_millis(900),
        tokens_per_second: 35.0,
        flaky: 0.05,
        tidal: false,
        quantization: Quantization::Int4,
        retains: true,
        price_percent: 60,
    },
];

/// How the vendors behave.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Behavior {
    /// Each has its own speed and its own faults.
    Varied,
    /// Each has its own speed, and fails only when it is told to.
    Steady,
    /// They respond at once, for test suites.
    Instant,
}

impl Behavior {
    /// That of the flag `--reliable`.
    pub(super) fn of_flag(reliable: bool) -> Self {
        if reliable { Self::Instant } else { Self::Varied }
    }
}

/// Starts every vendor, at the port of `first` and the ports after it; port 0 takes free ones.
pub(super) fn start(behavior: Behavior, first: SocketAddr) -> io::Result<Vec<Simulated>> {
    let mut running = Vec::with_capacity(VENDORS.len());
    for (number, vendor) in (0u16..).zip(&VENDORS) {
        let port = if first.port() == 0 { 0 } else { first.port() + number };
        let spec = SimSpec {
            address: SocketAddr::new(first.ip(), port),
            name: vendor.name.to_owned(),
            seed: u64::from(number) + 1,
            models: vendor.models().map(|model| upstream_name(model.slug).to_owned()).collect(),
            keys: vec![SIM_KEY.to_owned()],
            timing: if behavior == Behavior::Instant {
                Timing { first_token: Duration::from_millis(5), spread: 0.0, tokens_per_second: 2_000.0, tokens_per_chunk: 2 }
            } else {
                Timing { first_token: vendor.first_token, spread: 0.3, tokens_per_second: vendor.tokens_per_second, tokens_per_chunk: 6 }
            },
            faults: if behavior == Behavior::Varied { vendor.faults() } else { Vec::new() },
            prompt_cache: Some(PromptCacheSpec::default()),
            ..SimSpec::default()
        };
        running.push(Simulated { vendor, handle: Arc::new(Sim::start(spec)?) });
    }
    Ok(running)
}

/// The sections `providers`, `models` and `endpoints` of a configuration file.
pub(super) fn resources(fleet: &[Simulated]) -> [(&'static str, Value); 3] {
    let providers = fleet.iter().map(|Simulated { vendor, handle }| (vendor.slug, vendor.provider(handle.addr()))).collect();
    let models = MODELS.iter().map(|model| (model.slug, model.resource())).collect();
    let endpoints = VENDORS.iter().flat_map(|vendor| vendor.models().map(|model| vendor.endpoint(model))).collect();
    [("providers", providers), ("models", models), ("endpoints", endpoints)]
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
        if self.tidal {
            let schedule =
                Schedule::Every { period: Duration::from_secs(1_200), down: Duration::from_secs(240), phase: Duration::from_secs(60) };
            faults.push(FaultRule::always(Fault::BadCalls(BadCall::SchemaMismatch)).with_schedule(schedule));
        }
        faults
    }

    fn provider(&self, address: SocketAddr) -> Value {
        let (path, auth, rate_limits) = match self.dialect {
            Dialect::OpenaiChat | Dialect::OpenaiResponses | Dialect::BedrockConverse => ("/v1", "bearer", "openai"),
            Dialect::AnthropicMessages => ("", "header:x-api-key", "anthropic"),
            Dialect::Gemini => ("/v1beta", "header:x-goog-api-key", "none"),
        };
        json!({
            "name": self.name,
            "dialect": self.dialect.as_str(),
            "base_url": format!("http://{address}{path}"),
            "auth": auth,
            "credentials": [format!("env:{}", CREDENTIAL.0)],
            "rate_limits": rate_limits,
            "cancels_billing": true,
            "quirks": { "developer_role": true },
            "propagate_trace": true,
        })
    }

    fn endpoint(&self, model: &Model) -> Value {
        let unit = |(unit, list): &(&str, u64)| ((*unit).to_owned(), self.price(list * 100).usd_per_unit().into());
        let parameters = Some(model.parameters()).filter(|some| *some != ParameterSet::all());
        let mut endpoint = json!({
            "provider": self.slug,
            "model": model.slug,
            "prices": {
                "prompt": self.price(model.prompt).usd_per_million(),
                "completion": self.price(model.completion).usd_per_million(),
                "cache_read": self.price(model.prompt).times_ppm(100_000).usd_per_million(),
                "units": model.unit.iter().map(unit).collect::<Map<_, _>>(),
            },
            "context_length": model.context,
            "max_output": model.output.min(model.context),
            "inputs": if model.images { &["text", "file", "image"][..] } else { &["text", "file"] },
            "quantization": self.quantization,
            "region": "local",
            "data_policy": { "trains": false, "retains": self.retains },
            "implicit_caching": true,
        });
        if let Some(parameters) = parameters {
            endpoint["parameters"] = parameters.names().collect();
        }
        endpoint
    }

    /// The vendor's price for a list price in cents per million tokens.
    fn price(&self, cents: u64) -> Rate {
        Rate::from_picodollars(cents * self.price_percent * 100)
    }
}

impl Model {
    fn resource(&self) -> Value {
        json!({ "name": self.name, "description": self.description, "created": "2026-09-21", "distillable": true, "output_modalities": [self.gives] })
    }
}

fn upstream_name(slug: &'static str) -> &'static str {
    slug.rsplit('/').next().unwrap_or(slug)
}

/// Simulated providers want a key like real ones do. It opens nothing else.
const SIM_KEY: &str = "simulated-provider-key";
/// The variable in which the resources expect that key, and the key.
pub(super) const CREDENTIAL: (&str, &str) = ("SIMULATED_KEY", SIM_KEY);
