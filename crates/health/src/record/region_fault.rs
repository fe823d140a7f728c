//! What the diagnoses of a region have in common.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::v1::Diagnosis;
use tidegate_routing::OutageCause;

/// One fault that keeps a region from providers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RegionFault {
    /// `our_network` or `unknown`.
    #[schemars(with = "String")]
    pub cause: OutageCause,
    /// A sentence that says why.
    pub evidence: String,
    /// The slugs of those that were found unreachable.
    pub providers: Vec<String>,
}

impl RegionFault {
    /// The one that a region's diagnoses have in common.
    pub fn of(diagnoses: &[Diagnosis]) -> Option<Self> {
        let regional = || diagnoses.iter().filter(|one| one.regional);
        let clearest = regional().max_by_key(|one| one.cause)?;
        let providers = regional().map(|one| one.provider.clone()).collect();
        Some(Self { cause: clearest.cause().into(), evidence: clearest.evidence.clone(), providers })
    }
}
