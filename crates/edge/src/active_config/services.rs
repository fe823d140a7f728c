//! The servers that guardrails and alerts call. They get the connections, address checks and credentials of providers.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use secrecy::ExposeSecret;
use tidegate_runtime::cache::{Cache, Eviction};

use super::state::Provider;
use crate::config::ServiceConfig;

/// One service.
pub(crate) struct Service {
    pub(crate) config: ServiceConfig,
    pub(crate) provider: Provider,
    /// What Presidio has found in a text, by a hash of the text. Agents send their whole conversation with each turn.
    pub(crate) spans: Cache<[u8; 32], Spans>,
}

/// Byte ranges of a text, each with the kind of value in it.
pub(crate) type Spans = Arc<[(Range<usize>, Arc<str>)]>;

/// By slug.
pub(crate) type Services = HashMap<String, Service>;

impl Service {
    pub(crate) fn new(config: &ServiceConfig, provider: Provider) -> Self {
        let spans = Cache::new(Eviction::above(REMEMBERED_SPANS).or_after(Duration::from_secs(3_600)));
        Self { config: config.clone(), provider, spans }
    }

    /// That of its first credential.
    pub(crate) fn secret(&self) -> Option<&str> {
        Some(self.config.provider.credentials.first()?.secret.as_ref()?.expose_secret())
    }
}

/// About 20 MB.
const REMEMBERED_SPANS: u64 = 200_000;
