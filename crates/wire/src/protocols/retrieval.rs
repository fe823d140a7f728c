//! Embeddings and reranking. They have no deltas or choices: each module reads the request, encodes it for any provider, and rewrites the response.

pub(crate) mod embeddings;
pub(crate) mod rerank;
pub(crate) mod texts;
