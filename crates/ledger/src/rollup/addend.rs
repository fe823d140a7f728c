//! One generation's contribution to the usage totals, from any form of its record.

use std::sync::Arc;

use crate::charge::{Charge, Ending};
use crate::generation::Generation;
use crate::money::Money;
use crate::usage::Usage;

/// What one generation adds to totals, and the names that say to which totals.
#[derive(Debug, Clone, Copy)]
pub struct Addend<'a> {
    /// When the request arrived, milliseconds of Unix time.
    pub created_ms: u64,
    /// Model that served.
    pub model: &'a Arc<str>,
    /// Display name of the provider that served.
    pub provider: &'a Arc<str>,
    /// Endpoint that served.
    pub endpoint: &'a Arc<str>,
    /// Name of the key.
    pub key: &'a Arc<str>,
    /// Organisation of the key.
    pub organisation: Option<&'a Arc<str>>,
    /// Workspace of the key.
    pub workspace: Option<&'a Arc<str>>,
    /// Application, by its attribution headers; empty when there is none.
    pub app: &'a str,
    /// Cost tags.
    pub tags: &'a str,
    /// See [`Facets::credential`](super::Facets::credential).
    pub credential: Option<&'a Arc<str>>,
    /// See [`Facets::requested`](super::Facets::requested).
    pub requested: &'a str,
    /// See [`Facets::month`](super::Facets::month).
    pub month: &'a str,
    /// Region of the edge.
    pub region: &'a Arc<str>,
    /// How it ended.
    pub ending: Ending,
    /// Empty if the client got no error.
    pub error_type: &'a str,
    /// Tokens by the provider's count.
    pub usage: &'a Usage,
    /// What the response costs, by list prices.
    pub charge: &'a Charge,
    /// The fee that the organisation pays in addition.
    pub fee: Money,
    /// What the client is charged.
    pub charged: Money,
    /// What the provider charges.
    pub upstream_cost: Money,
    /// Served with the client's own credential.
    pub is_byok: bool,
    /// Time to the first token of a stream, µs. `None` for other responses, which arrive whole.
    pub first_token_us: Option<u64>,
    /// See [`Addend::has_failed_over`].
    pub failed_over: bool,
    /// See [`Addend::is_providers_rejection`].
    pub is_rejected_by_provider: bool,
    /// The provider has not reported all of `usage`.
    pub is_estimated: bool,
}

impl Addend<'_> {
    /// Whether the outcome of a request's last attempt fails it with a 4xx status through no fault of its client.
    pub fn is_providers_rejection(outcome: &str) -> bool {
        matches!(outcome, "rate_limited" | "model_not_found" | "forbidden")
    }

    /// Whether attempts with these numbers and outcomes include a failure and another attempt, or a second one that overtook the first. A second
    /// attempt that lost, or that a limit of the client prevented, is no failure.
    pub fn has_failed_over<'a>(mut attempts: impl ExactSizeIterator<Item = (u8, &'a str)>) -> bool {
        let has_failed =
            |(number, outcome)| !matches!(outcome, "success" | "cancelled" | "over_limit") || (number == 1 && outcome == "cancelled");
        attempts.len() > 1 && attempts.any(has_failed)
    }
}

impl<'a> From<&'a Generation> for Addend<'a> {
    fn from(record: &'a Generation) -> Self {
        Self {
            created_ms: record.created_ms,
            model: &record.model,
            provider: &record.provider_name,
            endpoint: &record.endpoint,
            key: &record.key,
            organisation: record.organisation.as_ref(),
            workspace: record.workspace.as_ref(),
            app: record.app(),
            tags: &record.tags,
            credential: Some(&record.credential).filter(|credential| !credential.is_empty()),
            requested: &record.requested,
            month: &record.month,
            error_type: &record.error_type,
            region: &record.region,
            ending: record.ending,
            usage: &record.usage,
            charge: &record.charge,
            fee: record.fee,
            charged: record.charged,
            upstream_cost: record.upstream_cost,
            is_byok: record.is_byok,
            first_token_us: record.first_token_us.filter(|_| record.streamed),
            is_estimated: record.usage_estimated,
            is_rejected_by_provider: record.attempts.last().is_some_and(|last| Addend::is_providers_rejection(&last.outcome)),
            failed_over: Addend::has_failed_over(record.attempts.iter().map(|attempt| (attempt.number, &*attempt.outcome))),
        }
    }
}
