//! The operations that list models, endpoints and providers.

use super::operation::Operation;

pub(crate) const MODELS: Operation = Operation {
    id: "listModels",
    summary: "List models",
    description: "Every model of this gateway, with filters. Paging happens when `offset` or `limit` is given. The SDKs of Anthropic and Google, \
                  known by their headers, get a list of their own shape, by the page. An operator may publish the lists of models, \
                  endpoints and providers, which then need no key.",
    parameters: MODEL_FILTERS,
    response: "ModelList",
    errors: &[401, 429],
    ..Operation::DEFAULT
};

pub(crate) const EMBEDDING_MODELS: Operation = Operation {
    id: "listEmbeddingModels",
    summary: "List models that make vectors",
    description: "The same as the list of models with `output_modalities=embeddings`.",
    ..MODELS
};

pub(crate) const COUNT_MODELS: Operation = Operation {
    id: "countModels",
    summary: "Count models",
    description: "How many models the same filters leave.",
    parameters: MODEL_FILTERS,
    response: "ModelCount",
    errors: &[401, 429],
    ..Operation::DEFAULT
};

pub(crate) const CLIENTS_MODELS: Operation = Operation {
    id: "listCallersModels",
    summary: "List the models of the calling key",
    description: "Models that the key may use and that have an endpoint which its policies admit.",
    parameters: MODEL_FILTERS,
    response: "ModelList",
    errors: &[401, 403, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const MODEL: Operation = Operation {
    id: "retrieveModel",
    summary: "Describe a model",
    description: "By slug or alias, with its slash encoded: `author%2Fslug`.",
    response: "Model",
    errors: &[401, 404, 429],
    ..Operation::DEFAULT
};

pub(crate) const MODEL_OF_AUTHOR: Operation =
    Operation { id: "retrieveModelOfAuthor", summary: "Describe a model", description: "The same with a plain slash.", ..MODEL };

pub(crate) const MODEL_DATA: Operation =
    Operation { id: "getModel", summary: "Describe a model", description: "The same in `data`.", response: "ModelAnswer", ..MODEL };

pub(crate) const ZDR_ENDPOINTS: Operation = Operation {
    id: "listZdrEndpoints",
    summary: "List endpoints that retain nothing",
    description: "Every endpoint, of all models, that keeps no prompts: what `provider.zdr` leaves.",
    response: "ZdrEndpointList",
    errors: &[401, 429],
    ..Operation::DEFAULT
};

pub(crate) const ENDPOINTS: Operation = Operation {
    id: "listEndpoints",
    summary: "List the endpoints of a model",
    description: "Who serves a model, for how much and how well. Latency and throughput are shown when a valid key is sent.",
    response: "EndpointList",
    errors: &[400, 401, 429],
    ..Operation::DEFAULT
};

pub(crate) const PROVIDERS: Operation = Operation {
    id: "listProviders",
    summary: "List providers",
    description: "The providers that are configured here.",
    response: "ProviderList",
    errors: &[401, 429],
    ..Operation::DEFAULT
};

/// What filters, orders and pages a list of models.
const MODEL_FILTERS: &[&str] = &[
    "q",
    "supported_parameters",
    "input_modalities",
    "output_modalities",
    "providers",
    "model_authors",
    "context",
    "min_price",
    "max_price",
    "zdr",
    "region",
    "distillable",
    "sort",
    "offset",
    "limit",
];
