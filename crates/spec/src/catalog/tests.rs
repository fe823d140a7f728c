use tidegate_proto::Kind;
use tidegate_wire_core::ProviderCatalog;

use super::*;
use crate::resource::EndpointConfig;
use crate::tests::parse;
use crate::{Environment, MeshConfig, Report, Secrets};

fn parsed(text: &str, variables: &[&str]) -> (Option<MeshConfig>, Report) {
    let environment = Environment(variables.iter().map(|name| ((*name).to_owned(), "key".to_owned())).collect());
    let (config, report) = parse("test.yaml", format!("catalog: shipped\n{text}"), &environment, Secrets::Required);
    (config.map(|config| config.mesh), report)
}

fn mesh(text: &str, variables: &[&str]) -> MeshConfig {
    let (mesh, report) = parsed(text, variables);
    mesh.unwrap_or_else(|| panic!("{}", report.render(false)))
}

fn endpoint<'a>(mesh: &'a MeshConfig, name: &str) -> &'a EndpointConfig {
    mesh.endpoints.iter().find(|endpoint| endpoint.name == name).unwrap_or_else(|| panic!("no {name}"))
}

#[test]
fn every_listing_obeys_the_rules_and_has_a_short_name_of_its_own() {
    let listings = Listings::shipped();
    let mut all = Selection::of(&File::default(), &[], &[], None, true);
    assert!(listings.lines.iter().all(|line| all.models.contains_key(&line.model)));
    assert_eq!(all.models.keys().map(|slug| short_name(slug)).collect::<HashSet<_>>().len(), all.models.len());
    for (number, line) in listings.lines.iter().enumerate() {
        all.endpoints.push(line.endpoint(&line.provider));
        all.endpoints[number]["name"] = number.to_string().into();
    }
    assert_eq!(validate(&all.document()), Ok(()));
}

#[test]
fn a_patch_changes_one_field_and_a_model_is_added_like_another() {
    let text = "
providers:
  anthropic:
    discount: 0.15
    catalog:
      anthropic/claude-opus-5.5: {prices: {prompt: 3.5, discount: 0}}
      anthropic/claude-opus-9.1:
        like: anthropic/claude-opus-5
        price_changes: [{from: 2020-01-01, prices: {prompt: 6, completion: 7}}, {from: 2200-01-01, prices: {prompt: 8, completion: 9}}]
";
    let mesh = mesh(text, &["ANTHROPIC_API_KEY"]);
    let [patched, mut added] = ["5.5", "9.1"].map(|version| endpoint(&mesh, &format!("anthropic/claude-opus-{version}@anthropic")).clone());
    let price = |one: &EndpointConfig| (one.prices.prompt.usd_per_million(), one.prices.discount_ppm);
    assert_eq!([price(&patched), price(&added)], [("3.5".to_owned(), 0), ("6".to_owned(), 150_000)]);
    assert!(patched.prices.cache_read.is_some() && patched.prices.has_unit("web_fetch"));
    assert_eq!((&*added.upstream_model, added.inputs), ("claude-opus-9-1", patched.inputs));
    let day = added.advance_prices(0).unwrap();
    assert_eq!((added.advance_prices(day - 1), added.advance_prices(day), price(&added)), (Some(day), None, ("8".to_owned(), 150_000)));
    for (wrong, right, advice) in [("promt", "prompt", "`prompt`"), ("opsu-5.5:", "opus-5.5:", "like: anthropic/claude-opus-5.5")] {
        let (mesh, report) = parsed(&text.replacen(right, wrong, 1), &["ANTHROPIC_API_KEY"]);
        assert!(mesh.is_none() && report.render(false).contains(advice), "{}", report.render(false));
    }
}

#[test]
fn inherited_cache_prices_follow_the_prompts_and_stated_ones_stay() {
    let prices = |entry: &str| {
        let text =
            format!("providers:\n  anthropic:\n    catalog:\n      anthropic/claude-opus-9: {{like: anthropic/claude-opus-5, {entry}}}");
        let prices = endpoint(&mesh(&text, &["ANTHROPIC_API_KEY"]), "anthropic/claude-opus-9@anthropic").prices.clone();
        [prices.cache_read, prices.cache_write, prices.cache_write_1h].map(|rate| rate.unwrap().usd_per_million())
    };
    assert_eq!(prices("prices: {prompt: 10}"), ["1", "12.5", "20"]);
    assert_eq!(prices("prices: {prompt: 10, cache_read: 0.3}"), ["0.3", "12.5", "20"]);
    assert_eq!(prices("prices: {cache_read: 0.3}, price_changes: [{from: 2020-01-01, prices: {prompt: 10}}]"), ["0.3", "12.5", "20"]);
    assert_eq!(prices("prices: {completion: 1}"), ["0.5", "6.25", "10"]);
    let free = mesh("providers: {alibaba: {catalog: {qwen/qwen-plus: {prices: {completion: 0}}}}}", &["DASHSCOPE_API_KEY"]);
    assert_eq!(endpoint(&free, "qwen/qwen-plus@alibaba").prices.reasoning.unwrap().usd_per_million(), "0");
}

#[test]
fn the_model_of_an_own_endpoint_is_supplied() {
    use tidegate_proto::Kind;
    let model = "anthropic/claude-opus-5.5";
    let own = json!({ "provider": "anthropic", "model": model, "context_length": 9, "prices": { "prompt": 1, "completion": 1 } });
    let supplied = Supplied::of_resources([(Kind::Provider, "anthropic", json!({})), (Kind::Endpoint, "", own)]);
    assert_eq!(supplied.entries.iter().filter(|entry| entry.1.starts_with(model)).map(|entry| entry.0).collect::<Vec<_>>(), [Kind::Model]);
}

#[test]
fn a_key_in_the_environment_switches_on_only_the_providers_of_earlier_releases() {
    let variables: Vec<&str> = ProviderCatalog::shipped().iter().flat_map(|provider| &provider.key_env).map(String::as_str).collect();
    let mesh = mesh("", &variables);
    let expected: HashSet<&str> = tidegate_catalog::reviewed().map(|(provider, _)| provider).chain(["openrouter"]).collect();
    assert_eq!(mesh.providers.iter().map(|provider| provider.info.slug.as_str()).collect::<HashSet<_>>(), expected);
    assert_eq!(expected.len(), 19);
    for (name, tokens, prompt) in [
        ("anthropic/claude-haiku-5.5@anthropic", 100_000, "0.1"),
        ("anthropic/claude-haiku-5.5@anthropic", 100_001, "0.5"),
        ("minimax/minimax-m3@openrouter", 512_001, "0.6"),
    ] {
        assert_eq!(endpoint(&mesh, name).prices.effective(tokens, 0).prompt.usd_per_million(), prompt, "{name}");
    }
}

#[test]
fn claude_has_four_providers_with_a_few_lines_each() {
    let text = "
providers:
  bedrock: {inherits: amazon-bedrock, region: eu-central-1, identity: {type: aws-web-identity}}
  google-vertex: {project: p, region: eu, identity: {type: google-metadata}}
  azure-foundry: {resource: r, identity: {type: azure-workload}, deployments: {sonnet: {model: anthropic/claude-sonnet-5.5}}}
";
    let mesh = mesh(text, &["ANTHROPIC_API_KEY"]);
    let claude = mesh.endpoints.iter().filter(|endpoint| endpoint.model == "anthropic/claude-sonnet-5.5");
    assert_eq!(
        claude.map(|endpoint| endpoint.tag.as_str()).collect::<Vec<_>>(),
        ["bedrock", "google-vertex", "azure-foundry/sonnet", "anthropic"]
    );

    let (_, report) = parsed(&text.replace("5.5}", "5.5, data_zone: mars}"), &[]);
    assert!(report.render(false).contains("the catalog has no price for this deployment"));
}

#[test]
fn the_models_and_short_names_of_a_file_stay_its_own() {
    let text = "
providers: {own: {base_url: 'https://own.test/v1', credentials: [none]}}
models: {qwen/qwen3-32b: {}, house/phi-4: {}}
endpoints: [{provider: own, model: qwen/qwen3-32b, context_length: 9, prices: {prompt: 0, completion: 0}}]
";
    let count = |text: &str, model: &str| {
        mesh(text, &["DEEPINFRA_API_KEY"]).endpoints.iter().filter(|one| one.model == model && one.provider != "own").count()
    };
    assert_eq!(["qwen/qwen3-32b", "microsoft/phi-4"].map(|model| (count("", model), count(text, model))), [(1, 0); 2]);
}

#[test]
fn a_redirected_endpoint_serves_only_where_its_model_has_no_other() {
    for (variables, provider, is_warned) in
        [(&["DEEPSEEK_API_KEY"][..], "deepseek", true), (&["DEEPSEEK_API_KEY", "DEEPINFRA_API_KEY"], "deepinfra", false)]
    {
        let (mesh, report) = parsed("", variables);
        let endpoints = mesh.unwrap().endpoints.into_iter().filter(|endpoint| endpoint.model == "deepseek/deepseek-v4-flash");
        assert_eq!(endpoints.map(|endpoint| endpoint.provider).collect::<Vec<_>>(), [provider]);
        assert_eq!(report.render(false).contains("serves and bills `deepseek/deepseek-flash`"), is_warned);
    }
}

#[test]
fn openrouters_slug_is_an_alias_unless_the_file_uses_it() {
    let aliases = |text: &str| {
        let models = mesh(&format!("providers: {{novita: {{credentials: [none]}}}}\n{text}"), &[]).models;
        models.into_iter().find(|model| model.slug == "qwen/qwen3-coder-480b-a35b-instruct").unwrap().aliases
    };
    assert_eq!(aliases(""), ["qwen/qwen3-coder"]);
    assert!(aliases("models: {a/b: {aliases: [qwen/qwen3-coder]}}").is_empty());
    let mesh = mesh("", &["OPENROUTER_API_KEY"]);
    assert_eq!(endpoint(&mesh, "mistralai/mistral-medium-3.5@openrouter").upstream_model, "mistralai/mistral-medium-3-5");
}

#[test]
fn an_entry_of_models_inherits_what_it_leaves_out_in_a_file_and_in_a_mesh() {
    use tidegate_proto::v1::{Resource, ResourceId};

    use crate::replicated::{CompileOptions, compile_resources};

    let stored = |slug: &str, entry: Value| {
        let own =
            [(Kind::Provider, "openai", json!({ "credentials": ["none"], "prices_updated": "2027-01-01" })), (Kind::Model, slug, entry)];
        let supplied = Supplied::of_resources(own.clone()).entries;
        let all = own.into_iter().map(|(kind, name, spec)| (kind, name.to_owned(), spec)).chain(supplied);
        let resources: Vec<Resource> = all
            .map(|(kind, name, spec)| Resource {
                id: Some(ResourceId { kind: kind.to_string(), name }),
                body: spec.to_string().into(),
                revision: 0,
            })
            .collect();
        let options = CompileOptions { revision: 1, region: None, open: None, pepper: None, edge: None };
        compile_resources(resources.iter(), options, |_| Ok(())).unwrap()
    };
    let in_file = |slug: &str, entry: Value| mesh(&format!("models: {}", json!({ slug: entry })), &["OPENAI_API_KEY"]);
    let plain = mesh("", &["OPENAI_API_KEY"]);
    let model = |mesh: &MeshConfig, slug: &str| mesh.models.iter().find(|model| model.slug == slug).unwrap().clone();
    let endpoints = |mesh: &MeshConfig, slug: &str| mesh.endpoints.iter().filter(|endpoint| endpoint.model == slug).count();
    let unreviewed = plain.endpoints.iter().map(|one| &*one.model).find(|slug| reviewed().all(|(_, other)| other != *slug)).unwrap();

    for configured in [&stored as &dyn Fn(&str, Value) -> MeshConfig, &in_file] {
        for slug in ["openai/text-embedding-3-small", "openai/gpt-5", unreviewed] {
            let mesh = configured(slug, json!({ "aliases": ["company/one"], "description": "Ours" }));
            let listed = model(&plain, slug);
            let merged = model(&mesh, slug);
            assert_eq!(merged.output_modalities, listed.output_modalities, "{slug}");
            assert_eq!(merged.name, listed.name, "{slug}");
            assert_eq!(merged.retires, listed.retires, "{slug}");
            assert_eq!(merged.description, "Ours", "its own fields win");
            assert_eq!(endpoints(&mesh, slug), endpoints(&plain, slug), "{slug} keeps its endpoints");
        }
    }
}

#[test]
fn a_model_retires_with_its_last_provider() {
    let retires = |text: &str| {
        mesh(text, &["OPENAI_API_KEY"]).models.into_iter().find(|model| model.slug == "openai/gpt-5").unwrap().retires.unwrap()
    };
    assert!(retires("") < retires("providers: {azure: {resource: r, credentials: [none], deployments: {d: {model: openai/gpt-5}}}}"));
}

#[test]
fn a_catalog_file_changes_reviewed_and_generated_prices_until_the_binary_is_newer() {
    let names = ["anthropic/claude-sonnet-5.5", "anthropic/claude-opus-4.7"];
    let mut changes = Listings::shipped().clone();
    changes.lines.retain(|line| line.provider == "anthropic" && names.contains(&line.model.as_str()));
    let file = tempfile::NamedTempFile::new().unwrap();
    let configured = |changes: &Listings| {
        std::fs::write(file.path(), changes.render().replace(r#""prices":{"prompt":""#, r#""prices":{"prompt":"1"#)).unwrap();
        let mesh = mesh(&format!("catalog_file: {}", file.path().display()), &["ANTHROPIC_API_KEY"]);
        names.map(|model| endpoint(&mesh, &format!("{model}@anthropic")).prices.prompt.usd_per_million())
    };
    assert_eq!(configured(&changes), ["12", "15"]);
    changes.header.updated = "2026-01-01".to_owned();
    assert_eq!(configured(&changes), ["2", "5"]);
}

#[test]
fn openrouter_does_not_have_the_data_policy_of_the_cheapest_host() {
    let mesh = mesh("", &["OPENROUTER_API_KEY", "OPENAI_API_KEY"]);
    assert!(!endpoint(&mesh, "openai/gpt-5.5@openai").data.trains);
    assert!(endpoint(&mesh, "openai/gpt-5.5@openrouter").data.trains);
}

#[test]
fn an_own_endpoint_inherits_what_it_does_not_state_of_its_data_policy() {
    let elsewhere = "base_url: 'https://llm.test/v1'";
    let private = "base_url: 'https://10.0.0.1/v1', allow_private_addresses: true";
    for (slug, provider, stated, trains, retains) in [
        ("openai", "name: OpenAI".to_owned(), "{}", false, true),
        ("openai", "name: OpenAI".to_owned(), "{retains: false}", false, false),
        ("openai", "name: OpenAI".to_owned(), "{trains: true}", true, true),
        ("deepseek", "name: DeepSeek".to_owned(), "{}", true, true),
        ("second", "inherits: openai".to_owned(), "{}", false, true),
        ("copy", format!("inherits: openai, {elsewhere}"), "{}", true, true),
        ("unknown", private.to_owned(), "{}", true, true),
        ("gpu", format!("server: {{}}, {elsewhere}"), "{}", false, false),
        ("gpu", format!("server: {{}}, {elsewhere}"), "{retains: true}", false, true),
        ("gpu", format!("inherits: vllm, {private}"), "{}", false, true),
        ("hosted", format!("inherits: vllm, {elsewhere}"), "{}", true, true),
    ] {
        let text = format!(
            "providers: {{ {slug}: {{ credentials: [env:KEY], {provider} }} }}
models: {{ own/model: {{}} }}
endpoints:
  - {{ name: own, provider: {slug}, model: own/model, context_length: 9, prices: {{ prompt: 1, completion: 1 }}, data_policy: {stated} }}"
        );
        let data = endpoint(&mesh(&text, &["KEY"]), "own").data;
        assert_eq!((data.trains, data.retains), (trains, retains), "{slug}: {provider}, {stated}");
    }
}
