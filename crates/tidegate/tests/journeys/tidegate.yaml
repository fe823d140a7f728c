providers:
  first: { base_url: "http://FIRST/v1", credentials: [env:PROVIDER_KEY] }
  second: { base_url: "http://SECOND/v1", dialect: anthropic-messages, credentials: [env:PROVIDER_KEY] }
models:
  acme/one: {}
  acme/embed: { output_modalities: [embeddings] }
  acme/rerank: { output_modalities: [rerank] }
  acme/image: { output_modalities: [image] }
  acme/speech: { output_modalities: [speech] }
endpoints:
  - { provider: first, model: acme/one, prices: { prompt: 100, completion: 100 }, context_length: 100000 }
  - { provider: second, model: acme/one, prices: { prompt: 100, completion: 100 }, context_length: 100000 }
  - { provider: first, model: acme/embed, prices: { prompt: 1, completion: 0 }, context_length: 8000 }
  - { provider: first, model: acme/rerank, prices: { prompt: 1, completion: 0 }, context_length: 8000 }
  - { provider: first, model: acme/image, prices: { prompt: 0, completion: 0, units: { output_images: 0.04 } }, context_length: 8000 }
  - { provider: first, model: acme/speech, prices: { prompt: 0, completion: 0, units: { input_characters: 0.0001 } }, context_length: 8000 }
