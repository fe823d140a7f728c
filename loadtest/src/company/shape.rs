//! The company: its sizes, the limits for each size, its names and its configuration.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::issuer::AUDIENCE;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub(super) enum Size {
    /// For the smoke test.
    Tiny,
    /// 2,000 people, 5,000 API keys and a year of usage.
    Large,
    /// 10 times the people and keys, with 31 days in detail and a year of months.
    Huge,
}

/// What must hold at a size, for a release build. Times are CPU time, and memory is in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) ready: Duration,
    pub(super) memory_at_rest: u64,
    pub(super) written_per_second: u64,
    pub(super) new_edge: Duration,
    pub(super) change: Duration,
    pub(super) page: Duration,
    pub(super) page_memory: Option<u64>,
    pub(super) file_memory: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Shape {
    pub(super) size: Size,
    pub(super) seed: u64,
    pub(super) people: usize,
    pub(super) keys: usize,
    pub(super) workspaces: usize,
    pub(super) providers: usize,
    /// Those in use, each with 2 endpoints. The providers also have their models of the shipped catalog.
    pub(super) models: usize,
    /// Of a working day. A row is a key or person with one endpoint.
    pub(super) rows: usize,
    /// Rows of end users for every 10 rows.
    pub(super) end_user_rows: usize,
    /// How many end users a key or person can have.
    pub(super) end_users: usize,
    /// Days of history, with today.
    pub(super) days: u32,
    /// The last days, which have rows of their own. Before them, one day stands for each month.
    pub(super) detailed_days: u32,
}

impl Size {
    pub(super) fn limits(self) -> Limits {
        let large = Limits {
            ready: Duration::from_secs(1),
            memory_at_rest: 150 << 20,
            written_per_second: 200_000,
            new_edge: Duration::from_millis(500),
            change: Duration::from_millis(5),
            page: Duration::from_millis(200),
            page_memory: None,
            file_memory: 50 << 20,
        };
        match self {
            Self::Tiny | Self::Large => large,
            Self::Huge => Limits {
                ready: Duration::from_secs(5),
                memory_at_rest: 400 << 20,
                new_edge: Duration::from_secs(5),
                change: Duration::from_millis(20),
                page: Duration::from_millis(500),
                page_memory: Some(50 << 20),
                ..large
            },
        }
    }

    /// How often a small piece of work is repeated. The smoke test needs no steady figures.
    pub(super) fn repeats(self, full: u32) -> u32 {
        match self {
            Self::Tiny => 1,
            Self::Large | Self::Huge => full,
        }
    }
}

impl Shape {
    pub(super) fn new(size: Size, seed: u64) -> Self {
        let large = Self {
            size,
            seed,
            people: 2_000,
            keys: 5_000,
            workspaces: 200,
            providers: PROVIDERS.len(),
            models: 50,
            rows: 5_000,
            end_user_rows: 4,
            end_users: 20,
            days: 365,
            detailed_days: 365,
        };
        let mut shape = match size {
            Size::Tiny => Self { people: 8, keys: 20, workspaces: 4, providers: 2, models: 4, rows: 20, detailed_days: 31, ..large },
            Size::Large => large,
            Size::Huge => Self { people: 20_000, keys: 50_000, rows: 50_000, detailed_days: 31, ..large },
        };
        if seed == 0 {
            return shape;
        }
        let factor = fastrand::Rng::with_seed(seed).usize(5..=15);
        match seed % 3 {
            1 => {
                shape.end_user_rows *= factor;
                shape.end_users *= factor;
            }
            2 => shape.workspaces *= factor,
            _ => shape.models *= factor,
        }
        shape
    }

    /// The workspace of the key or person with this number.
    pub(super) fn workspace_of(&self, number: usize) -> String {
        workspace(number % self.workspaces)
    }

    /// The model and provider of an endpoint.
    pub(super) fn endpoint(&self, number: usize) -> (String, &'static str) {
        (format!("maker/model-{}", number / 2), PROVIDERS[number % self.providers])
    }

    /// The claims of a person's token.
    pub(super) fn claims(&self, person: usize) -> Value {
        json!({"sub": subject(person), "email": email(person), "groups": [self.workspace_of(person)]})
    }

    /// The file for `tidegate apply`, with the budgets of `docs/start/company-setup.md`.
    pub(super) fn configuration(&self, provider: SocketAddr, issuer: SocketAddr) -> Value {
        let mut providers = Map::new();
        for name in &PROVIDERS[..self.providers] {
            providers.insert((*name).to_owned(), json!({"base_url": format!("http://{provider}/v1"), "credentials": ["none"]}));
        }

        let mut models = Map::new();
        let mut endpoints = Vec::new();
        for number in 0..2 * self.models {
            let (model, provider) = self.endpoint(number);
            let prices = json!({"prompt": 0.2, "completion": 0.8, "cache_read": 0.02});
            let name = format!("{model}@{provider}");
            endpoints.push(json!({"name": name, "provider": provider, "model": model, "prices": prices, "context_length": 200_000}));
            models.insert(model, json!({}));
        }

        let mut workspaces = Map::new();
        let mut role_bindings = Map::new();
        let mut mappings = Vec::new();
        for name in (0..self.workspaces).map(workspace) {
            let limits = json!([{"spend_per_month": 30_000}, {"spend_per_day": 30, "per_user": true, "max_grant": 100}]);
            let tags = json!({"cost_center": format!("cc-{name}"), "project": name});
            workspaces.insert(name.clone(), json!({"organisation": ORGANISATION, "limits": limits, "rules": {"tags": tags}}));
            mappings.push(json!({"claims": {"groups": name}, "workspace": name}));
            role_bindings.insert(name.clone(), json!({"role": "member", "groups": [name], "workspace": name}));
        }

        let issuer = format!("http://{issuer}");
        json!({
            "catalog": "shipped",
            "providers": providers,
            "models": models,
            "endpoints": endpoints,
            "organisations": {ORGANISATION: {"limits": [{"spend_per_month": 5_000_000}]}},
            "workspaces": workspaces,
            "role_bindings": role_bindings,
            "issuers": {"company": {"issuer": issuer, "jwks": format!("{issuer}/keys"), "audiences": [AUDIENCE], "mappings": mappings}},
        })
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { size, seed, people, keys, workspaces, models, rows, days, detailed_days, .. } = self;
        let end_user_rows = rows * self.end_user_rows / 10;
        write!(f, "{size:?}, seed {seed}: {people} people, {keys} API keys, {workspaces} workspaces, {models} models in use; ")?;
        write!(f, "{rows} usage rows and {end_user_rows} of end users per working day; {days} days, {detailed_days} of them in detail")
    }
}

/// The body of a request that creates a key with a monthly budget.
pub(super) fn new_key(name: &str, budget_usd: f64) -> Value {
    json!({"name": name, "organisation": ORGANISATION, "workspace": workspace(0), "policy": {"limits": [{"spend_per_month": budget_usd}]}})
}

pub(super) fn workspace(number: usize) -> String {
    format!("team-{number:04}")
}

pub(super) fn key_id(number: usize) -> String {
    format!("K{}", &blake3::hash(format!("key {number}").as_bytes()).to_hex()[..9])
}

pub(super) fn subject(person: usize) -> String {
    format!("00u{}", &blake3::hash(format!("person {person}").as_bytes()).to_hex()[..17])
}

/// What usage has in place of a key for a person's tokens.
pub(super) fn usage_id(person: usize) -> String {
    format!("jwt:company:{}", subject(person))
}

pub(super) fn email(person: usize) -> String {
    format!("person-{person}@example.org")
}

pub(super) const ORGANISATION: &str = "acme";
/// That of `tidegate serve`, so that all usage counts for its budgets.
pub(super) const REGION: &str = "local";
pub(super) const KEY_BUDGET_USD: f64 = 500.0;
/// The model of the requests that are really sent.
pub(super) const MODEL: &str = "maker/model-0";
const PROVIDERS: [&str; 10] = ["groq", "together", "openai", "anthropic", "xai", "mistral", "fireworks", "deepinfra", "nebius", "novita"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_seed_enlarges_one_dimension() {
        let usual = Shape::new(Size::Large, 0);
        let enlarged = |seed| {
            let shape = Shape::new(Size::Large, seed);
            (shape.end_users > usual.end_users, shape.workspaces > usual.workspaces, shape.models > usual.models)
        };
        assert_eq!(enlarged(1), (true, false, false));
        assert_eq!(enlarged(2), (false, true, false));
        assert_eq!(enlarged(3), (false, false, true));
    }
}
