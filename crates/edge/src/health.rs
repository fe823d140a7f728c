//! Provider health at the edge: failure classification, learned quirks, prompt cache affinity, the quality of responses, and the region's verdicts.

pub(crate) mod affinity;
pub(crate) mod conversations;
pub(crate) mod failure;
pub(crate) mod learned_quirks;
mod missed_minutes;
pub(crate) mod quality;
pub(crate) mod region_health;
pub(crate) mod sampler;
pub(crate) mod shadow_pacing;
pub(crate) mod uptime;
