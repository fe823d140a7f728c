//! The operations on API keys and their usage.

use super::operation::Operation;

pub(crate) const GENERATION: Operation = Operation {
    id: "getGeneration",
    summary: "Look up a generation",
    description: "What one generation was, where it went and what it cost. A key sees its own generations only.",
    parameters: &["id"],
    response: "GenerationAnswer",
    errors: &[400, 401, 404, 429],
    ..Operation::DEFAULT
};

pub(crate) const FEEDBACK: Operation = Operation {
    id: "submitGenerationFeedback",
    summary: "Give feedback on a generation",
    description: "A complaint, a named score, or both, from the key that made the generation. It counts in the report of the generation's split. \
        A repeat replaces the earlier value.",
    request: Some("Feedback"),
    response: "FeedbackAnswer",
    errors: &[400, 401, 403, 404, 413, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const KEY: Operation = Operation {
    id: "getCurrentKey",
    summary: "Describe the calling key",
    description: "Name, limits and restrictions of the key that is sent.",
    parameters: &["last_rejection"],
    response: "KeyAnswer",
    errors: &[401, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const LIST_KEYS: Operation = Operation {
    id: "listKeys",
    summary: "List keys",
    description: "Keys that the calling management key reaches, newest first, 100 at a time.",
    parameters: &["offset", "include_disabled", "workspace_id"],
    response: "ManagedKeyList",
    errors: &[400, 401, 403, 404, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const CREATE_KEY: Operation = Operation {
    id: "createKey",
    summary: "Make a key",
    description: "A key for calling models. Its secret appears only in this response.",
    parameters: &["Idempotency-Key"],
    request: Some("NewKey"),
    response: "CreatedKey",
    success: 201,
    errors: &[400, 401, 403, 404, 413, 422, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const GET_KEY: Operation = Operation {
    id: "getKey",
    summary: "One key",
    description: "What a key may do and has used.",
    response: "ManagedKeyAnswer",
    errors: &[401, 403, 404, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const EDIT_KEY: Operation = Operation {
    id: "editKey",
    summary: "Change a key",
    description: "What is absent stays as it is. A disabled key is rejected, and can be enabled again.",
    parameters: &["Idempotency-Key"],
    request: Some("EditedKey"),
    response: "ManagedKeyAnswer",
    errors: &[400, 401, 403, 404, 413, 422, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const DELETE_KEY: Operation = Operation {
    id: "deleteKey",
    summary: "Revoke a key for good",
    description: "Running requests finish; new ones are rejected.",
    parameters: &["Idempotency-Key"],
    response: "DeletedKey",
    errors: &[401, 403, 404, 422, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const CREDITS: Operation = Operation {
    id: "getCredits",
    summary: "Credits of the organisation",
    description: "What the organisation of the calling key has bought and used; without an organisation, what the key has used. US dollars.",
    response: "CreditsAnswer",
    errors: &[401, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const ACTIVITY: Operation = Operation {
    id: "getActivity",
    summary: "Use by day, model and endpoint",
    description: "Sums of the calling key over the last 30 whole days of UTC, or over the one day that `date` names, today included. Newest \
                  first. Equal to the sum of the records to the pico-dollar.",
    parameters: &["date", "api_key_hash"],
    response: "ActivityAnswer",
    errors: &[400, 401, 429, 503],
    ..Operation::DEFAULT
};
