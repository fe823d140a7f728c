//! The part of `GET /admin/v1/health` that is about whole regions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_health::record::RegionFault;
use tidegate_routing::OutageCause;

use super::in_region;
use crate::words::list;

/// Whether a region can serve.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RegionRow {
    /// Its name.
    pub region: String,
    /// What its clients find.
    pub state: RegionState,
    /// Null while it reaches its providers, or they alone are at fault.
    pub fault: Option<RegionFault>,
}

/// What the clients of a region find.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RegionState {
    /// It takes clients.
    #[default]
    Serving,
    /// It reaches no provider and another region does, so `GET /health/region` fails.
    Withdrawn,
    /// An operator has drained it.
    Drained,
    /// None of its edges is heard.
    Silent,
}

impl RegionState {
    /// The name in JSON.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Withdrawn => "withdrawn",
            Self::Drained => "drained",
            Self::Silent => "silent",
        }
    }
}

/// What is wrong in a region, for people. The fault's evidence follows.
pub fn fault_sentence(fault: &RegionFault, region: &str) -> String {
    let place = in_region(region);
    let providers = list(&fault.providers, 3);
    match fault.cause {
        OutageCause::OurNetwork => format!("Our network fails{place}: {providers} cannot be reached."),
        OutageCause::Unknown | OutageCause::Provider => format!("{providers} cannot be reached{place}, for an unknown cause."),
    }
}
