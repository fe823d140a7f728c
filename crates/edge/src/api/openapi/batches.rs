//! The operations on files and batches.

use super::operation::{Media, Operation};

const OWN: Operation = Operation {
    description: "A key finds only its own files and batches, in the region that keeps them.",
    errors: &[400, 401, 403, 404, 408, 413, 415, 429, 503],
    ..Operation::DEFAULT
};

const OF_ANTHROPIC: Operation = Operation { response: "MessageBatch", error: "MessagesError", ..OWN };

pub(crate) const UPLOAD: Operation = Operation {
    id: "createFile",
    summary: "Upload the input of a batch",
    description: "One request on each line, as `custom_id`, `method`, `url` and `body`. The lines are checked when a batch is created.",
    request: Some("FileForm"),
    response: "File",
    ..OWN
};

pub(crate) const LIST_FILES: Operation = Operation {
    id: "listFiles",
    summary: "List files",
    description: "Takes `purpose`, `order`, `limit` and `after` as OpenAI's API does.",
    response: "Page",
    ..OWN
};

pub(crate) const GET_FILE: Operation = Operation { id: "getFile", summary: "Describe a file", response: "File", ..OWN };

pub(crate) const DELETE_FILE: Operation =
    Operation { id: "deleteFile", summary: "Delete a file that no batch still reads", response: "Deleted", ..OWN };

pub(crate) const DOWNLOAD: Operation =
    Operation { id: "getFileContent", summary: "Download a file", response: "Bytes", media: Media::File, ..OWN };

pub(crate) const CREATE_BATCH: Operation = Operation {
    id: "createBatch",
    summary: "Create a batch",
    description: "Each line runs as a request of this key, in the priority class `batch`, with any provider.",
    request: Some("NewBatch"),
    response: "Batch",
    ..OWN
};

pub(crate) const LIST_BATCHES: Operation = Operation {
    id: "listBatches",
    summary: "List batches",
    description: "Newest first. Takes `limit` and `after`.",
    response: "Page",
    ..OWN
};

pub(crate) const GET_BATCH: Operation =
    Operation { id: "getBatch", summary: "Read the progress and cost of a batch", response: "Batch", ..OWN };

pub(crate) const CANCEL_BATCH: Operation =
    Operation { id: "cancelBatch", summary: "Cancel a batch", description: "Lines that are running still get their results.", ..GET_BATCH };

pub(crate) const CREATE_MESSAGE_BATCH: Operation = Operation {
    id: "createMessageBatch",
    summary: "Create a batch of messages",
    description: CREATE_BATCH.description,
    request: Some("NewMessageBatch"),
    ..OF_ANTHROPIC
};

pub(crate) const LIST_MESSAGE_BATCHES: Operation = Operation {
    id: "listMessageBatches",
    summary: "List batches of messages",
    description: "Newest first. Takes `limit`, `after_id` and `before_id`.",
    response: "Page",
    ..OF_ANTHROPIC
};

pub(crate) const GET_MESSAGE_BATCH: Operation =
    Operation { id: "getMessageBatch", summary: "Read the progress and cost of a batch of messages", ..OF_ANTHROPIC };

pub(crate) const CANCEL_MESSAGE_BATCH: Operation =
    Operation { id: "cancelMessageBatch", summary: "Cancel a batch of messages", description: CANCEL_BATCH.description, ..OF_ANTHROPIC };

pub(crate) const DELETE_MESSAGE_BATCH: Operation =
    Operation { id: "deleteMessageBatch", summary: "Delete a batch of messages that has ended", response: "Deleted", ..OF_ANTHROPIC };

pub(crate) const RESULTS: Operation = Operation {
    id: "getMessageBatchResults",
    summary: "Download the results of a batch of messages",
    response: "Bytes",
    media: Media::File,
    ..OF_ANTHROPIC
};
