//! What an edge learns from its traffic, besides health: kinds of failure, quirks, conversations and their caches, and the quality of responses.

pub(crate) mod affinity;
pub(crate) mod conversations;
pub(crate) mod failure;
pub(crate) mod learned_quirks;
pub(crate) mod quality;
pub(crate) mod sampler;
pub(crate) mod shadow_pacing;
