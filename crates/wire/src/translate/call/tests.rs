//! Differential tests: a request that is scanned behaves exactly like the same request when it is translated at once.
//!
//! The inputs are the golden requests, and the requests of real clients if `TIDEGATE_RECORDED_REQUESTS` names their folder. Each is also
//! changed in every place: values are replaced, and fields are removed, repeated, reordered and respelled.

#![expect(clippy::disallowed_methods, reason = "the inputs are files")]

use std::{fs, path::Path, sync::LazyLock};

use serde_json::{Value, json};

use super::*;
use crate::{Change, ClientApi, ModelName, ProviderCatalog, ProviderInfo, Quirks, RequiredFeatures, Stamp, StreamReader, Target, encode};

const APIS: [Api; 3] = [Api::Messages, Api::Responses, Api::Gemini];

/// The golden requests that the scan leaves to the translation, although they are valid.
const TRANSLATED_AT_ONCE: [&str; 7] = [
    "gemini/media",            // a text file in base64
    "gemini/served_by_others", // another vendor's signature
    "gemini/several_allowed",  // filtered tools
    "messages/agent",          // another vendor's signature
    "messages/media",          // a document given as text
    "responses/agent",         // another vendor's signature
    "responses/custom_tools",  // two lists of tools
];

/// An agent that stays with one vendor. The golden request of an agent has another vendor's signature, so it is not scanned.
const CLAUDE_AGENT: &str = r#"{"model":"m","max_tokens":64,"system":[{"type":"text","text":"Be brief.","cache_control":{"type":"ephemeral"}}],
    "tools":[{"name":"read","description":"Reads a file","input_schema":{"type":"object"}}],
    "messages":[{"role":"user","content":"Open a.rs"},
        {"role":"assistant","content":[{"type":"thinking","thinking":"Use read.","signature":"c2ln"},
            {"type":"tool_use","id":"toolu_1","name":"read","input":{"path":"a.rs"}}]},
        {"role":"user","content":[{"type":"tool_result","tool_use_id":"toolu_1","content":[{"type":"text","text":"fn a() {}"}]}]}]}"#;

fn golden() -> Vec<(Api, String, String)> {
    let mut requests = vec![(Api::Messages, "messages/claude_agent".to_owned(), CLAUDE_AGENT.to_owned())];
    for api in APIS {
        for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/apis").join(api.as_str())).unwrap() {
            let path = file.unwrap().path();
            if let Some(name) = path.file_name().unwrap().to_str().unwrap().strip_suffix(".request.json") {
                requests.push((api, format!("{}/{name}", api.as_str()), fs::read_to_string(&path).unwrap()));
            }
        }
    }
    requests.sort_by(|one, other| one.1.cmp(&other.1));
    requests
}

fn recorded() -> Vec<(Api, String, String)> {
    let files = std::env::var_os("TIDEGATE_RECORDED_REQUESTS").into_iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let read = |path: &Path| {
        let text = fs::read_to_string(path).ok()?;
        let (head, body) = text.split_once("\n\n")?;
        let line = head.lines().next().filter(|line| line.starts_with("POST"))?;
        let apis = [("/messages", Api::Messages), ("/responses", Api::Responses), ("enerateContent", Api::Gemini)];
        let (_, api) = apis.into_iter().find(|(path, _)| line.contains(path))?;
        // Long lists are shortened with a note in place of their last elements.
        let mut body = tidegate_json::from_str(body).ok()?;
        remove_notes(&mut body);
        Some((api, path.display().to_string(), body.to_string()))
    };
    files.filter_map(|file| read(&file.unwrap().path())).collect()
}

fn remove_notes(value: &mut Value) {
    match value {
        Value::Array(list) => {
            list.retain(|element| !element.as_str().is_some_and(|text| text.starts_with('…')));
            list.iter_mut().for_each(remove_notes);
        }
        Value::Object(fields) => fields.values_mut().for_each(remove_notes),
        _ => {}
    }
}

/// A model at its vendor.
struct Model {
    api: Api,
    name: &'static str,
    provider: &'static ProviderInfo,
    quirks: Quirks,
}

/// For each API, a model that accepts nearly all of it, then one that accepts little.
static MODELS: LazyLock<Vec<Model>> = LazyLock::new(|| {
    let mut models = Vec::new();
    for (api, provider, names) in [
        (Api::Messages, "anthropic", ["claude-opus-5-5", "claude-3-haiku"]),
        (Api::Responses, "openai", ["gpt-5.5", "gpt-4o"]),
        (Api::Gemini, "google-ai-studio", ["gemini-3-flash", "gemini-2.0-flash"]),
        (Api::Chat, "openai", ["gpt-5.5", "gpt-4o"]),
    ] {
        let provider = ProviderCatalog::shipped().get(provider).unwrap();
        models.extend(names.map(|name| Model {
            api,
            name,
            provider,
            quirks: provider.quirks_of(ModelName { slug: name, upstream: name }),
        }));
    }
    models
});

impl Model {
    fn of(api: Api) -> impl Iterator<Item = &'static Self> {
        MODELS.iter().filter(move |model| model.api == api)
    }

    /// The body that the model receives, and what the client is told about it.
    fn receives(&self, call: &Call) -> Result<(Bytes, Vec<Change>), RequestError> {
        let target = Target {
            dialect: self.api.dialect().unwrap(),
            model: self.name,
            provider: self.provider,
            quirks: &self.quirks,
            supports: &|_| true,
            context_length: None,
            max_output: None,
            user: None,
            stream: true,
        };
        encode(call, &target).map(|request| (request.contiguous_body(), request.changes().unwrap_or_default().into()))
    }
}

/// Everything that the edge reads from a call, apart from sizes.
fn facts(call: &Call) -> String {
    let fields = call.json_fields().iter().filter_map(|json_field| json_field.field);
    let settings: Vec<_> =
        fields.map(|field| (field, call.raw(field).filter(|_| !matches!(field, Field::Messages | Field::Tools)))).collect();
    let names = (call.api(), call.model(), call.models(), call.user(), call.metadata_user_id(), call.unknown(), call.for_routers());
    let needs = (call.parameters().collect::<Vec<_>>(), call.inputs(), call.max_output(), call.has_tools(), RequiredFeatures::of(call));
    let rest = (
        call.conversation_hash(),
        call.first_input_hash(),
        call.turn(),
        call.hides_reasoning(),
        call.is_for_openai(),
        call.prompt().media_in_results,
    );
    let tools = call.tools().filter(|_| call.has_tools()).and_then(|tools| tools.as_chat().map(Cow::into_owned));
    format!("{settings:?}\n{names:?}\n{needs:?}\n{rest:?}\n{tools:?}")
}

/// Compares both ways to read `body`. Returns whether it was scanned, or `None` if it is invalid.
fn compare(api: Api, body: &str, limits: &ReadLimits) -> Option<bool> {
    let bytes = Bytes::copy_from_slice(body.as_bytes());
    // Every error comes from the translation, so only an accepted scan can differ from it.
    let call = api.read(bytes.clone(), limits).ok()?;
    if is_translated(&call) {
        return Some(false);
    }
    let expected = NativeCall::read_translated(api, bytes, limits).unwrap_or_else(|error| panic!("only the scan accepts {body}: {error}"));
    assert_eq!(facts(&call), facts(&expected), "{body}");
    assert_eq!(call.prompt().text_bytes(), expected.prompt().text_bytes(), "{body}");
    // A schema in Google's own form counts as it is written.
    if api != Api::Gemini || !body.contains("\"parameters\"") {
        let sizes = |call: &Call| (call.tools_bytes(), call.prompt_tokens_estimate(), call.longest_read_estimate());
        assert_eq!(sizes(&call), sizes(&expected), "{body}");
    }
    for model in Model::of(api) {
        assert_eq!(model.receives(&call), model.receives(&expected), "{body}");
    }
    Some(true)
}

fn is_translated(call: &Call) -> bool {
    matches!(call, Call::Native(call) if call.is_translated())
}

#[test]
fn scanned_facts_equal_those_of_the_translation() {
    let mut translated = Vec::new();
    for (api, name, body) in golden().into_iter().chain(recorded()) {
        // A long body has an outline.
        compare(api, &format!("{body}{}", " ".repeat(5000)), &ReadLimits::default());
        if compare(api, &body, &ReadLimits::default()) == Some(false) {
            translated.push(name);
        }
    }
    assert_eq!(translated, TRANSLATED_AT_ONCE);
}

#[test]
fn limits_are_those_of_the_translation() {
    for (api, _, body) in golden() {
        for limit in 0..12 {
            compare(api, &body, &ReadLimits { max_values: limit * 10, ..ReadLimits::default() });
            compare(api, &body, &ReadLimits { max_containers: limit * 4, ..ReadLimits::default() });
            compare(api, &body, &ReadLimits { max_messages: limit, ..ReadLimits::default() });
            compare(api, &body, &ReadLimits { max_depth: limit as u32, ..ReadLimits::default() });
        }
        assert_eq!(compare(api, &body, &ReadLimits { max_body: body.len() - 1, ..ReadLimits::default() }), None);
    }
    for depth in 40..66 {
        let schema = format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        let body = format!(r#"{{"messages":[{{"role":"user","content":"a"}}],"tools":[{{"name":"f","input_schema":{schema}}}]}}"#);
        compare(Api::Messages, &body, &ReadLimits::default());
    }
}

/// The JSON of `value` with one change each.
fn variants(value: &Value) -> Vec<String> {
    let mut all: Vec<String> = ["null", "7", "true", "\"\"", "\"data:\\n\"", "[]", "{}"].map(String::from).into();
    let (open, close, parts): (_, _, Vec<(String, &Value)>) = match value {
        Value::Object(fields) => ('{', '}', fields.iter().map(|(name, value)| (format!("{}:", json!(name)), value)).collect()),
        Value::Array(list) => ('[', ']', list.iter().map(|element| (String::new(), element)).collect()),
        Value::String(text) => {
            all.push(json!(text.repeat(1200 / text.len().max(1))).to_string());
            return all;
        }
        _ => return all,
    };
    let written: Vec<String> = parts.iter().map(|(name, value)| format!("{name}{value}")).collect();
    let join = |parts: &[String]| format!("{open}{}{close}", parts.join(","));
    all.push(join(&written.iter().rev().cloned().collect::<Vec<_>>()));
    for (at, (name, value)) in parts.iter().enumerate() {
        let mut changed: Vec<Vec<String>> = variants(value).into_iter().map(|variant| vec![format!("{name}{variant}")]).collect();
        changed.extend([vec![], vec![written[at].clone(); 2], vec![format!("{name}null"), written[at].clone()]]);
        if parts.len() > 1 && name.is_empty() {
            // Each message also opens the conversation once, so that it is hashed.
            all.push(join(&written[at..]));
        }
        if !name.is_empty() {
            changed.push(vec![written[at].replacen("\":", "_\":", 1)]);
            changed.push(vec![format!("\"\\u{:04x}{}", name.as_bytes()[1], written[at].chars().skip(2).collect::<String>())]);
        }
        all.extend(changed.iter().map(|changed| join(&[&written[..at], changed, &written[at + 1..]].concat())));
    }
    all
}

fn check_variants(of: Api) {
    let mut scanned = 0;
    let mut invalid = 0;
    for (api, _, body) in golden()
        .into_iter()
        .chain(recorded())
        .filter(|(api, _, body)| *api == of && compare(of, body, &ReadLimits::default()) == Some(true))
    {
        for variant in variants(&tidegate_json::from_str(&body).unwrap()) {
            match compare(api, &variant, &ReadLimits::default()) {
                Some(was_scanned) => scanned += usize::from(was_scanned),
                None => invalid += 1,
            }
        }
    }
    println!("{of:?}: {scanned} variants were scanned, {invalid} were invalid");
    assert!(scanned > 500 && invalid > 500);
}

#[test]
fn changed_messages_requests_have_the_same_facts_and_errors() {
    check_variants(Api::Messages);
}

#[test]
fn changed_responses_requests_have_the_same_facts_and_errors() {
    check_variants(Api::Responses);
}

#[test]
fn changed_gemini_requests_have_the_same_facts_and_errors() {
    check_variants(Api::Gemini);
}

#[test]
fn a_request_is_translated_only_for_another_dialect_and_only_once() {
    for (api, name, body) in golden().into_iter().filter(|(_, name, _)| name.ends_with("/history")) {
        let call = api.read(body.into(), &ReadLimits::default()).unwrap();
        Model::of(api).next().unwrap().receives(&call).unwrap();
        let stamp = Stamp { generation_id: "gen-1".into(), model: "a/b".into(), provider: "P".into(), created: 0 };
        StreamReader::for_call(&call, api.dialect().unwrap(), stamp);
        assert!(call.tools().unwrap().as_chat().is_some());
        assert!(!is_translated(&call), "{name}");
        let mut others = Model::of(Api::Chat);
        others.next().unwrap().receives(&call).unwrap();
        assert!(is_translated(&call), "{name}");
        let first = call.body().as_ptr();
        others.next().unwrap().receives(&call).unwrap();
        assert_eq!(call.body().as_ptr(), first, "{name}");
    }
}
