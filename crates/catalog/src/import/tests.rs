use tidegate_spec::catalog::parse;
use tidegate_spec::catalog::{Catalog, validate};

use super::write::{Origin, document};
use super::*;

const ORIGIN: Origin<'_> = Origin { source: "a list", licence: "MIT", file: "list.json", date: "2026-11-23" };

/// The shape of LiteLLM's list, with one entry per case.
const LITELLM: &str = r#"{
  "sample_spec": {"mode": "one of: chat, embedding"},
  "gpt-test": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 272000, "max_output_tokens": 128000,
    "input_cost_per_token": 2.5e-07, "output_cost_per_token": 0.000002, "cache_read_input_token_cost": 2.5e-08,
    "input_cost_per_token_above_272k_tokens": 5e-07, "output_cost_per_token_above_272k_tokens": 3e-06,
    "supports_function_calling": true, "supports_vision": true, "supports_reasoning": true, "supports_sampling_params": false,
    "supports_response_schema": false},
  "claude-steps": {"litellm_provider": "anthropic", "mode": "chat", "max_input_tokens": 1000000, "input_cost_per_token": 1e-07,
    "output_cost_per_token": 5e-07, "cache_creation_input_token_cost_above_1hr": 2e-07, "input_cost_per_token_above_100k_tokens": 5e-07,
    "cache_creation_input_token_cost_above_1hr_above_100k_tokens": 1e-06, "input_cost_per_token_above_512k_tokens": 1e-06,
    "output_cost_per_token_above_1m_tokens": 4e-06, "input_cost_per_token_above_100k_tokens_batches": 1e-09,
    "input_cost_per_character_above_128k_tokens": 1e-09},
  "groq/openai/gpt-oss-test": {"litellm_provider": "groq", "mode": "chat", "max_input_tokens": "131072",
    "input_cost_per_token": 1.5e-07, "output_cost_per_token": 6e-07, "deprecation_date": "2027-01-01"},
  "claude-test": {"litellm_provider": "anthropic", "mode": "chat", "max_input_tokens": 200000, "max_output_tokens": 64000,
    "input_cost_per_token": 3e-06, "output_cost_per_token": 1.5e-05, "cache_read_input_token_cost": 3e-07,
    "cache_creation_input_token_cost": 3.75e-06, "cache_creation_input_token_cost_above_1hr": 6e-06},
  "gpt-rounded": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 1000,
    "input_cost_per_token": 1.0416666666e-08, "output_cost_per_token": 1e-06},
  "gpt-free-of-price": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 1000},
  "gpt-responses-only": {"litellm_provider": "openai", "mode": "responses", "max_input_tokens": 1000, "input_cost_per_token": 1e-06,
    "output_cost_per_token": 1e-06, "supported_endpoints": ["/v1/responses"]},
  "text-embedding-test": {"litellm_provider": "openai", "mode": "embedding", "input_cost_per_token": 1e-08},
  "groq/house-blend": {"litellm_provider": "groq", "mode": "chat", "max_input_tokens": 1000, "input_cost_per_token": 1e-06,
    "output_cost_per_token": 1e-06},
  "azure/eu/gpt-test": {"litellm_provider": "azure", "mode": "chat", "max_input_tokens": 1000, "input_cost_per_token": 1e-06,
    "output_cost_per_token": 1e-06},
  "nobody/gpt-test": {"litellm_provider": "nobody", "mode": "chat", "max_input_tokens": 1000, "input_cost_per_token": 1e-06,
    "output_cost_per_token": 1e-06}
}"#;

/// The shape of models.dev's `api.json`.
const MODELS_DEV: &str = r#"{
  "openai": {"id": "openai", "env": ["OPENAI_API_KEY"], "name": "OpenAI", "models": {
    "gpt-test": {"id": "gpt-test", "name": "GPT Test", "attachment": true, "reasoning": true, "temperature": false, "tool_call": true,
      "release_date": "2026-03-05", "modalities": {"input": ["text", "image", "pdf"], "output": ["text"]},
      "cost": {"input": 1.25, "output": 10, "cache_read": 0.125, "context_over_200k": {"input": 2.5, "output": 15}},
      "limit": {"context": 400000, "output": 128000}},
    "gpt-image-test": {"id": "gpt-image-test", "modalities": {"input": ["text"], "output": ["image"]}, "limit": {"context": 1, "output": 0}},
    "gpt-unpriced": {"id": "gpt-unpriced", "limit": {"context": 1000, "output": 100}}}},
  "nobody": {"id": "nobody", "models": {"a": {}, "b": {}}}
}"#;

const OPENROUTER_MODELS: &str = r#"{"data": [
  {"id": "openai/gpt-test", "name": "OpenAI: GPT Test", "created": 1795410218, "context_length": 400000,
    "architecture": {"input_modalities": ["text", "image"], "output_modalities": ["text"]},
    "pricing": {"prompt": "0.00000125", "completion": "0.00001", "request": "0", "image": "0.001", "input_cache_read": "0.000000125",
      "input_cache_write": "0.00000008333333333333334", "overrides": [{"min_prompt_tokens": 200000, "prompt": "0.0000025"}, {"utc_start": 1630, "utc_end": 30, "completion": "0.000005"}]},
    "top_provider": {"context_length": 400000, "max_completion_tokens": 128000}, "supported_parameters": ["tools", "seed", "made_up"]},
  {"id": "openrouter/auto", "context_length": 2000000, "pricing": {"prompt": "-1", "completion": "-1"}},
  {"id": "google/painter", "context_length": 1000, "architecture": {"output_modalities": ["image"]},
    "pricing": {"prompt": "0", "completion": "0"}}
]}"#;

const OPENROUTER_ENDPOINTS: &str = r#"{"data": {"id": "openai/gpt-oss-test", "name": "gpt-oss test", "created": 1795410218,
  "architecture": {"input_modalities": ["text"], "output_modalities": ["text"]},
  "endpoints": [
    {"name": "Groq | gpt-oss", "provider_name": "Groq", "tag": "groq", "quantization": "unknown", "context_length": 131072,
      "max_completion_tokens": 65536, "pricing": {"prompt": "0.00000015", "completion": "0.0000006", "discount": 0.25}},
    {"name": "DeepInfra | gpt-oss", "provider_name": "DeepInfra", "tag": "deepinfra/fp4", "quantization": "fp4", "context_length": 131072,
      "pricing": {"prompt": "0.00000004", "completion": "0.00000018"}, "supported_parameters": ["tools"]},
    {"name": "Nobody | gpt-oss", "provider_name": "Nobody", "tag": "nobody", "context_length": 1000,
      "pricing": {"prompt": "0", "completion": "0"}}
  ]}}"#;

/// The document is a configuration that obeys the rules, and says where it comes from.
fn accepted(imported: &Imported) -> (String, Catalog) {
    let text = document(imported, &ORIGIN);
    assert!(
        text.starts_with(
            "# Models and endpoints imported from a list.\n# File: list.json. Imported: 2026-11-23. Licence of the list: MIT.\n"
        )
    );
    match parse("imported.yaml", &text, &[]) {
        Ok(catalog) => {
            assert_eq!(catalog.endpoints.len(), imported.offers.len(), "{text}");
            (text, catalog)
        }
        Err(report) => panic!("{}\n{text}", report.render(false)),
    }
}

#[test]
fn litellm_entries_become_endpoints_with_exact_prices() {
    let imported = litellm::read(LITELLM, &Selection::default(), validate).unwrap();
    let (text, catalog) = accepted(&imported);
    let gpt = catalog.endpoints.iter().find(|endpoint| endpoint.model == "openai/gpt-test").unwrap();
    assert_eq!(gpt.prices.prompt.usd_per_million(), "0.25");
    assert_eq!(gpt.prices.completion.usd_per_million(), "2");
    assert_eq!(gpt.prices.effective(272_001, 0).prompt.usd_per_million(), "0.5");
    assert_eq!(gpt.context_length, 272_000);
    let takes = |name: &str| gpt.parameters.names().any(|known| known == name);
    assert!(!takes("temperature") && !takes("response_format"), "the list denies them");
    assert!(takes("tools") && takes("seed"), "it has the one, and no word for the other");
    let claude = catalog.endpoints.iter().find(|endpoint| endpoint.model == "anthropic/claude-test").unwrap();
    assert_eq!(claude.prices.cache_write_1h.unwrap().usd_per_million(), "6");
    let oss = catalog.endpoints.iter().find(|endpoint| endpoint.provider == "groq").unwrap();
    assert_eq!((oss.model.as_str(), oss.upstream_model.as_str()), ("openai/gpt-oss-test", "openai/gpt-oss-test"));
    assert!(text.contains("# the provider announced its end for 2027-01-01"));
}

#[test]
fn bedrocks_entries_get_the_catalogs_slugs_and_a_tag_for_each_profile() {
    let entry = |id: &str| {
        let facts = r#""mode": "chat", "max_input_tokens": 9, "input_cost_per_token": 1e-06, "output_cost_per_token": 1e-06"#;
        format!(r#""{id}": {{"litellm_provider": "bedrock_converse", {facts}}}"#)
    };
    let ids = ["eu.anthropic.claude-haiku-4-5-20251001-v1:0", "us.anthropic.claude-haiku-4-5-20251001-v1:0", "amazon.nova-new-v1:0"];
    let (_, catalog) = accepted(&litellm::read(&format!("{{{}}}", ids.map(entry).join(",")), &Selection::default(), validate).unwrap());
    let names: Vec<&str> = catalog.endpoints.iter().map(|endpoint| endpoint.name.as_str()).collect();
    let expected =
        ["amazon/nova-new@amazon-bedrock", "anthropic/claude-haiku-4.5@amazon-bedrock/eu", "anthropic/claude-haiku-4.5@amazon-bedrock/us"];
    assert_eq!(names, expected);
    assert!(catalog.endpoints.iter().all(|endpoint| endpoint.parameters.has_tools()), "the list does not deny tools");
}

#[test]
fn every_price_step_of_a_list_arrives() {
    let imported = litellm::read(LITELLM, &Selection::default(), validate).unwrap();
    let (text, catalog) = accepted(&imported);
    let steps = &catalog.endpoints.iter().find(|endpoint| endpoint.model == "anthropic/claude-steps").unwrap().prices;
    for (tokens, prompt, completion, written) in
        [(100_000, "0.1", "0.5", "0.2"), (100_001, "0.5", "0.5", "1"), (512_001, "1", "0.5", "1"), (1_000_001, "1", "4", "1")]
    {
        let prices = steps.effective(tokens, 0);
        assert_eq!(prices.prompt.usd_per_million(), prompt, "{tokens}");
        assert_eq!(prices.completion.usd_per_million(), completion, "{tokens}");
        assert_eq!(prices.cache_write_1h.unwrap().usd_per_million(), written, "{tokens}");
    }
    assert!(text.contains("# left out: `input_cost_per_character_above_128k_tokens`, which has no counterpart here"), "{text}");

    let exact = MODELS_DEV.replace(
        "\"context_over_200k\"",
        "\"tiers\": [{\"tier\": {\"type\": \"context\", \"size\": 272000}, \"input\": 2.5, \"output\": 15}], \"context_over_200k\"",
    );
    let (text, catalog) = accepted(&models_dev::read(&exact, &Selection::default(), validate).unwrap());
    let prices = &catalog.endpoints[0].prices;
    assert_eq!(prices.effective(272_000, 0).completion.usd_per_million(), "10");
    assert_eq!(prices.effective(272_001, 0).completion.usd_per_million(), "15");
    assert!(!text.contains("does not say where"), "{text}");
    let unknown = exact.replace("\"type\": \"context\"", "\"type\": \"weekday\"");
    let skipped = models_dev::read(&unknown, &Selection::default(), validate).unwrap().skipped;
    assert!(skipped.iter().any(|one| one.reason == "a price step that cannot be expressed"), "{skipped:?}");
}

#[test]
fn what_a_list_has_otherwise_gives_a_good_configuration_or_a_reason() {
    let list = |id: &str, name: &str, created: &str, more: &str| {
        format!(
            r#"{{"data": [{{"id": "{id}", "name": "{name}", "created": {created}, "context_length": 1000,
              "pricing": {{"prompt": "0.000001", "completion": "0.000001"{more}}}}}]}}"#
        )
    };
    for (name, created) in [
        (r"a\u007fb", "1773705600"),
        (r"a\u0085\u2028\u009b\ufeffb\ufffe", "1773705600000"),
        ("Größe: 東京 # 1", "1773705600.5"),
        ("n", "\"1773705600\""),
    ] {
        let (_, catalog) = accepted(&openrouter::read(&list("acme/one", name, created, ""), &Selection::default(), validate).unwrap());
        let model = &catalog.models[0];
        assert_eq!(model.name, serde_json::from_str::<String>(&format!("\"{name}\"")).unwrap());
        assert_eq!(model.created, 1_773_705_600, "the day");
    }
    assert_eq!(
        accepted(&openrouter::read(&list("acme/one", "n", "-1", ""), &Selection::default(), validate).unwrap()).1.models[0].created,
        0
    );
    for (id, more) in [("acme/one@two", ""), ("acme/one two", ""), ("acme/one", r#", "discount": "0.12345678""#)] {
        let imported = openrouter::read(&list(id, "n", "0", more), &Selection::default(), validate).unwrap();
        accepted(&imported);
        assert_eq!((imported.offers.len(), imported.skipped.len()), (0, 1), "{id} {more}");
    }
}

#[test]
fn litellm_entries_that_cannot_be_used_are_listed_with_reasons() {
    let imported = litellm::read(LITELLM, &Selection::default(), validate).unwrap();
    let text = document(&imported, &ORIGIN);
    for reason in [
        "#   gpt-rounded: price `prompt` 1.0416666666e-08: finer than a pico-dollar per unit; it would have to be rounded",
        "#   gpt-free-of-price: no token price",
        "#   gpt-responses-only: not served as chat completions",
        "#   text-embedding-test: not a chat model (embedding)",
        "#   groq/house-blend: the author of the model cannot be told from its name",
        "#   azure/eu/gpt-test: a price of one region",
        "#   nobody/gpt-test: no provider `nobody` ships with Tidegate",
    ] {
        assert!(text.contains(reason), "{reason}\n{text}");
    }
    assert_eq!(imported.skipped.len(), 7);
}

#[test]
fn a_selection_narrows_an_import() {
    let providers = Selection { providers: vec!["groq".to_owned()], ..Selection::default() };
    let imported = litellm::read(LITELLM, &providers, validate).unwrap();
    assert_eq!((imported.offers.len(), imported.skipped.len()), (1, 1));
    let models = Selection { models: Some("*/claude-*".to_owned()), ..Selection::default() };
    assert_eq!(litellm::read(LITELLM, &models, validate).unwrap().offers.len(), 2);
}

#[test]
fn models_dev_entries_become_endpoints() {
    let imported = models_dev::read(MODELS_DEV, &Selection::default(), validate).unwrap();
    let (text, catalog) = accepted(&imported);
    let gpt = &catalog.endpoints[0];
    assert_eq!(gpt.prices.cache_read.unwrap().usd_per_million(), "0.125");
    assert_eq!(gpt.prices.effective(200_001, 0).completion.usd_per_million(), "15");
    assert_eq!(gpt.max_output, Some(128_000));
    assert!(text.contains("# the list does not say where the price of long prompts begins"), "{text}");
    let model = &catalog.models[0];
    assert_eq!((model.name.as_str(), model.created), ("GPT Test", 1_772_668_800));
    for reason in [
        "#   nobody: no such provider ships with Tidegate (2 models)",
        "#   openai: gpt-image-test: gives no text",
        "#   openai: gpt-unpriced: no price",
    ] {
        assert!(text.contains(reason), "{reason}\n{text}");
    }
}

#[test]
fn openrouter_models_are_served_through_openrouter() {
    let imported = openrouter::read(OPENROUTER_MODELS, &Selection::default(), validate).unwrap();
    let (text, catalog) = accepted(&imported);
    let gpt = &catalog.endpoints[0];
    assert_eq!((gpt.provider.as_str(), gpt.upstream_model.as_str()), ("openrouter", "openai/gpt-test"));
    assert_eq!(gpt.prices.image.usd_per_unit(), "0.001");
    assert_eq!(gpt.prices.effective(200_001, 1200).prompt.usd_per_million(), "2.5");
    assert_eq!(gpt.prices.effective(1, 0).completion.usd_per_million(), "5");
    assert_eq!(gpt.parameters.names().collect::<Vec<_>>(), ["tools", "seed"]);
    assert!(
        text.contains("#   openrouter/auto: price `prompt` -1: negative") || text.contains("openrouter/auto: no context length"),
        "{text}"
    );
    assert!(text.contains("#   google/painter: gives no text"));
    assert!(text.contains("    # left out: price `cache_write`"), "{text}");
    assert!(text.contains("providers:\n  openrouter: {}\n"), "{text}");
    let list = OPENROUTER_MODELS.trim_start_matches("{\"data\": ").trim_end_matches('}');
    assert_eq!(openrouter::read(list, &Selection::default(), validate).unwrap().offers.len(), imported.offers.len(), "the list alone");
}

#[test]
fn openrouter_endpoints_go_to_their_own_providers() {
    let imported = openrouter::read(OPENROUTER_ENDPOINTS, &Selection::default(), validate).unwrap();
    let (text, catalog) = accepted(&imported);
    let tags: Vec<&str> = catalog.endpoints.iter().map(|endpoint| endpoint.tag.as_str()).collect();
    assert_eq!(tags, ["deepinfra/fp4", "groq"]);
    assert_eq!(catalog.endpoints[1].prices.discount_ppm, 250_000);
    assert_eq!(catalog.endpoints[0].quantization, tidegate_routing::Quantization::Fp4);
    assert!(text.contains("#   openai/gpt-oss-test at Nobody: no provider `nobody` ships with Tidegate"));
    assert!(text.contains("check `upstream_model`"));
}

#[test]
fn another_file_is_rejected_by_name() {
    for error in [
        litellm::read("[]", &Selection::default(), validate).unwrap_err(),
        models_dev::read("{\"a\": 1}", &Selection::default(), validate).unwrap_err(),
        openrouter::read("{}", &Selection::default(), validate).unwrap_err(),
    ] {
        assert!(error.to_string().starts_with("not the JSON of"), "{error}");
    }
}
