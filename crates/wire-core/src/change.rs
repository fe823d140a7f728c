//! How a request was adapted for a provider.

/// A part of the request that is replaced by something similar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// The client's field.
    pub field: &'static str,
    /// What was done instead, as a sentence for the client.
    pub instead: &'static str,
}

impl Change {
    /// The output limit, named `field` in the client's API, was lowered.
    pub fn output_limit(field: &'static str) -> Self {
        Self { field, instead: "lowered to the model's limit, to the room left in its context, or to what credits pay for" }
    }
}

/// For a system message between turns, at a model that has no such role.
pub const SYSTEM_AS_USER: &str = "system messages between turns are sent as user messages";

/// For stop sequences, at a model that has none.
pub const STOP_BY_GATEWAY: &str = "the gateway ends the text at a stop sequence. The model writes on, and those tokens are billed";

/// A turn that an API demands and the conversation lacks, such as the user's before a first message of the assistant.
pub const CONTINUED: &str = "(continued)";

/// Sent to a model that does not by itself continue a response that the client has begun.
pub const GO_ON: &str = "Go on with your last message exactly where it ends. Do not repeat any of it.";
