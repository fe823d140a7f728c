//! One provider's deployment of one model, and how clients name it.

use std::mem::offset_of;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::{EndpointId, ModelIndex, ProviderIndex, stable_hash};
use crate::{ModalitySet, ParameterSet, Price, Provider, Quantization, residency};

/// The highest level of a standby. It has 5 bits of a rank.
pub const MAX_STANDBY: u8 = 31;

/// What configuration says about an endpoint. The fields lie in memory in this order: first those that every request reads of every endpoint
/// of its model. Strings can be shared, because there are tens of thousands of endpoints and few providers.
#[derive(Clone, Debug)]
#[repr(C)]
pub struct EndpointSpec {
    /// Longest prompt plus response, tokens.
    pub context_length: u32,
    /// Longest response, tokens; `None` when only the context bounds it.
    pub max_output: Option<u32>,
    /// Most requests at once, as agreed with the provider; never exceeded.
    pub max_concurrency: Option<u32>,
    /// Expected output speed before anything was measured.
    pub prior_tokens_per_second: Option<f32>,
    /// Expected time to first token before anything was measured.
    pub prior_first_token: Option<Duration>,
    /// Request parameters it honours.
    pub parameters: ParameterSet,
    /// Inputs it accepts.
    pub inputs: ModalitySet,
    /// Precision it serves.
    pub quantization: Quantization,
    /// What the provider does with prompts.
    pub data: DataPolicy,
    /// Service tier; endpoints outside [`Tier::Default`] are used only on demand.
    pub tier: Tier,
    /// Taken out by an operator: gets no new request.
    pub drained: bool,
    /// Whether an operator keeps it in use: no breaker and no verdict takes it out or lowers its weight. Rate limits still hold.
    pub pinned: bool,
    /// Capacity that is already paid for: used before the other endpoints of its model.
    pub provisioned: bool,
    /// What it charges.
    pub price: Price,
    /// How long the provider keeps a prompt cache. Zero: unknown.
    pub cache_lifetime: Duration,
    /// How clients name it: `provider`, `provider/variant`, `provider/region`.
    pub tag: Arc<str>,
    /// Where the data is processed, such as `eu` or `us-east-1`.
    pub region: Option<Arc<str>>,
    /// The operator's own jurisdictions that its region is in.
    pub jurisdictions: Vec<Arc<str>>,
    /// Unique and stable: when the snapshot changes, health is carried over by this name.
    pub name: Arc<str>,
    /// Slug of the provider.
    pub provider: Arc<str>,
    /// Slug of the model.
    pub model: Arc<str>,
    /// The provider is an aggregator, which passes requests on to other providers.
    pub is_aggregated: bool,
    /// The provider has made the model, and so has all of its features.
    pub is_of_author: bool,
    /// It is an inference server with few slots, at which a request may wait for others.
    pub has_queue: bool,
    /// Whether a request of a few tokens can show that it works. An image is too expensive, and audio needs a voice or a recording.
    pub can_be_probed: bool,
    /// This edge's region prefers its provider.
    pub is_preferred: bool,
    /// Up to [`MAX_STANDBY`]. It ranks behind the endpoints of its model with a lower number.
    pub standby: u8,
    /// The only organization that it serves.
    pub organisation: Option<Arc<str>>,
}

impl EndpointSpec {
    /// An endpoint with everything allowed: all parameters, text input, the default tier, a 128 k context, no price.
    pub fn new(name: impl Into<Arc<str>>, provider: impl Into<Arc<str>>, model: impl Into<Arc<str>>) -> EndpointSpec {
        let provider = provider.into();
        EndpointSpec {
            name: name.into(),
            tag: Arc::clone(&provider),
            provider,
            model: model.into(),
            price: Price::default(),
            context_length: DEFAULT_CONTEXT_LENGTH,
            max_output: None,
            quantization: Quantization::Unknown,
            region: None,
            data: DataPolicy::default(),
            parameters: ParameterSet::all(),
            inputs: ModalitySet::TEXT,
            tier: Tier::Default,
            is_aggregated: false,
            is_of_author: false,
            has_queue: false,
            can_be_probed: true,
            drained: false,
            pinned: false,
            is_preferred: false,
            organisation: None,
            provisioned: false,
            standby: 0,
            jurisdictions: Vec::new(),
            max_concurrency: None,
            cache_lifetime: Duration::ZERO,
            prior_first_token: None,
            prior_tokens_per_second: None,
        }
    }
}

impl Endpoint {
    /// Whether a silent canary would say anything. At a server with a queue, it may wait behind a long request.
    pub fn takes_canaries(&self) -> bool {
        self.can_be_probed && !self.has_queue && !self.drained && self.tier != Tier::Flex
    }
}

/// What a provider does with the prompts it sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataPolicy {
    /// Uses them to train models.
    pub trains: bool,
    /// Keeps them after the response.
    pub retains: bool,
}

/// Service tier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Tier {
    /// The standard tier.
    #[default]
    Default,
    /// Cheaper and slower.
    Flex,
    /// More expensive and faster.
    Priority,
}

/// An endpoint inside a snapshot.
#[derive(Debug)]
#[repr(C, align(64))]
pub struct Endpoint {
    pub(crate) provider: ProviderIndex,
    pub(crate) model: ModelIndex,
    pub(crate) spec: EndpointSpec,
    /// Hash of the name, for rendezvous hashing.
    pub(crate) hash: u64,
}

/// The fields that every request reads lie within two cache lines, because a plan reads them for every endpoint of its model.
const _: () = assert!(offset_of!(Endpoint, spec) + offset_of!(EndpointSpec, price) + offset_of!(Price, request) + size_of::<u64>() <= 128);

impl Endpoint {
    pub(crate) fn new(spec: EndpointSpec, provider: ProviderIndex, model: ModelIndex) -> Endpoint {
        let hash = stable_hash(&[&spec.name]);
        Endpoint { spec, provider, model, hash }
    }

    /// What the mesh calls it; see [`EndpointId`].
    pub fn id(&self) -> EndpointId {
        EndpointId(self.hash)
    }

    /// Its provider.
    pub fn provider(&self) -> ProviderIndex {
        self.provider
    }

    /// Its model.
    pub fn model(&self) -> ModelIndex {
        self.model
    }

    /// Whether a client's slug means this endpoint: a base slug means every variant and region of a provider except service tiers; a full tag
    /// means exactly one endpoint. Case does not matter, and the provider's display name can be used instead of its slug.
    pub fn matches(&self, slug: &str, provider: &Provider) -> bool {
        if self.spec.tag.eq_ignore_ascii_case(slug) {
            return true;
        }
        if self.spec.tier != Tier::Default {
            return false;
        }
        let base = self.spec.tag.split('/').next().unwrap_or_default();
        base.eq_ignore_ascii_case(slug) || provider.slug().eq_ignore_ascii_case(slug) || provider.name().eq_ignore_ascii_case(slug)
    }

    /// Whether its data stays in `region`. An unknown region is never inside.
    pub fn stays_in(&self, region: &str) -> bool {
        self.spec.jurisdictions.iter().any(|own| own.eq_ignore_ascii_case(region))
            || residency::is_within(self.spec.region.as_deref().unwrap_or_default(), region)
    }
}

impl std::ops::Deref for Endpoint {
    type Target = EndpointSpec;

    fn deref(&self) -> &EndpointSpec {
        &self.spec
    }
}

/// The most common context length of current models.
const DEFAULT_CONTEXT_LENGTH: u32 = 131_072;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CredentialSpec, ProviderSpec};

    fn endpoint(tag: &str, tier: Tier) -> (Endpoint, Provider) {
        let mut spec = EndpointSpec::new("e", "deepinfra", "m");
        spec.tag = tag.into();
        spec.tier = tier;
        let provider = Provider::new(
            ProviderSpec {
                slug: "deepinfra".into(),
                name: "Deep Infra".into(),
                credentials: vec![CredentialSpec { name: "main".into(), weight: 1 }],
            },
            0,
        );
        (Endpoint::new(spec, ProviderIndex(0), ModelIndex(0)), provider)
    }

    #[test]
    fn base_slug_means_all_variants_but_no_tier_and_a_tag_means_one() {
        for (tag, tier, slug, expected) in [
            ("deepinfra", Tier::Default, "deepinfra", true),
            ("deepinfra/turbo", Tier::Default, "deepinfra", true),
            ("deepinfra/turbo", Tier::Default, "Deep Infra", true),
            ("deepinfra/turbo", Tier::Default, "DeepInfra/Turbo", true),
            ("deepinfra/turbo", Tier::Default, "deepinfra/fast", false),
            ("deepinfra", Tier::Default, "deepinfra/turbo", false),
            ("deepinfra/priority", Tier::Priority, "deepinfra", false),
            ("deepinfra/priority", Tier::Priority, "deepinfra/priority", true),
            ("deepinfra/flex", Tier::Flex, "Deep Infra", false),
            ("deepinfra2", Tier::Default, "deepinfra2", true),
        ] {
            let (endpoint, provider) = endpoint(tag, tier);
            assert_eq!(endpoint.matches(slug, &provider), expected, "{tag} by {slug}");
        }
    }

    #[test]
    fn a_region_covers_its_parts_only() {
        let (mut endpoint, _) = endpoint("deepinfra", Tier::Default);
        assert!(!endpoint.stays_in("eu"), "unknown is not inside");
        endpoint.spec.region = Some("eu-west-1".into());
        assert!(endpoint.stays_in("eu") && endpoint.stays_in("EU-West-1"));
        assert!(!endpoint.stays_in("us") && !endpoint.stays_in("e") && !endpoint.stays_in("eu-west-1-a"));
        assert!(endpoint.stays_in("europe") && !endpoint.stays_in("europe-west1"));
        endpoint.spec.region = Some("europe-west4".into());
        assert!(endpoint.stays_in("eu") && endpoint.stays_in("europe-west4") && !endpoint.stays_in("euro"));
    }
}
