//! JSON Schemas in every API, rewritten for every dialect, and used to validate tool calls.
//!
//! The input bytes are not JSON: they steer a generator, so every input is a schema. A few bytes can ask for thousands of chained `$ref`s or
//! repeated alternatives, which mutating text would never reach. libFuzzer's own limits catch stack overflows, slow inputs and memory use.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::{
    arbitrary::{Result, Unstructured},
    fuzz_target,
};
use serde_json::{Map, Value, json};
use tidegate_wire::{Api, ClientApi, Dialect, ModelName, ProviderCatalog, ProviderInfo, Quirks, ReadLimits, Target, ToolVerdict, encode};

fuzz_target!(|bytes: &[u8]| {
    let _ = run(&mut Generator { input: Unstructured::new(bytes), budget: MAX_SCHEMAS });
});

fn run(generator: &mut Generator<'_>) -> Result<()> {
    let api = *generator.input.choose(&[Api::Chat, Api::Responses, Api::Messages, Api::Gemini])?;
    let strict: bool = generator.input.arbitrary()?;
    let arguments = generator.value(4)?;
    let schema = generator.root()?;
    let body = request(api, &schema, strict).to_string();
    let Ok(call) = api.read(body.clone().into(), &ReadLimits::default()) else { return Ok(()) };

    for (dialect, provider, quirks) in UPSTREAMS.iter() {
        let target = Target {
            dialect: *dialect,
            model: "m",
            provider,
            quirks,
            supports: &|_| true,
            context_length: None,
            max_output: None,
            user: None,
            stream: false,
        };
        match encode(&call, &target) {
            Err(error) => assert_eq!(error.status, 400, "{error}"),
            Ok(sent) => {
                assert!(sent.content_length() <= MAX_GROWTH * body.len(), "{} bytes became {}", body.len(), sent.content_length());
                let sent: Value = serde_json::from_slice(&sent.contiguous_body()).expect("the upstream gets JSON");
                // The generator gives `properties` and `required` the right types, so a top-level choice can always be removed.
                let rewritten = sent.pointer("/tools/0/function/parameters").or_else(|| sent.pointer("/tools/0/parameters"));
                if let Some(schema) = rewritten {
                    assert!(CHOICES.iter().all(|keyword| schema.get(keyword).is_none()), "a top-level choice is left: {schema}");
                }
            }
        }
    }

    let tools = json!([{ "type": "function", "function": { "name": "f", "parameters": schema } }]);
    let tool_call = json!({ "id": "c", "function": { "name": "f", "arguments": arguments.to_string() } });
    let response = json!({ "choices": [{ "message": { "tool_calls": [tool_call] } }] });
    let verdict = ToolVerdict::of(&tools.to_string(), &Api::Chat.tool_calls(response.to_string().as_bytes()));
    assert!(matches!(verdict, Some(ToolVerdict::Valid | ToolVerdict::SchemaMismatch)), "{verdict:?}");
    Ok(())
}

/// A request that uses `schema` for a tool and for the response.
fn request(api: Api, schema: &Value, strict: bool) -> Value {
    let messages = json!([{ "role": "user", "content": "x" }]);
    match api {
        Api::Responses => json!({ "model": "m", "input": messages,
            "tools": [{ "type": "function", "name": "f", "parameters": schema, "strict": strict }],
            "text": { "format": { "type": "json_schema", "name": "a", "schema": schema, "strict": strict } } }),
        Api::Messages => json!({ "model": "m", "messages": messages,
            "tools": [{ "name": "f", "input_schema": schema, "strict": strict }],
            "output_config": { "format": { "type": "json_schema", "schema": schema } } }),
        Api::Gemini => json!({ "model": "m", "contents": [{ "parts": [{ "text": "x" }] }],
            "tools": [{ "functionDeclarations": [{ "name": "f", "parameters": schema }] }],
            "generationConfig": { (if strict { "responseSchema" } else { "responseJsonSchema" }): schema } }),
        _ => json!({ "model": "m", "messages": messages,
            "tools": [{ "type": "function", "function": { "name": "f", "parameters": schema, "strict": strict } }],
            "response_format": { "type": "json_schema", "json_schema": { "name": "a", "schema": schema, "strict": strict } } }),
    }
}

struct Generator<'a> {
    input: Unstructured<'a>,
    /// How many more subschemas may be generated or copied.
    budget: usize,
}

impl Generator<'_> {
    /// A schema with definitions `d0`, `d1`, …. It can begin with a chain in which each definition refers to the next.
    fn root(&mut self) -> Result<Value> {
        let links = self.count()? - 1;
        self.budget -= links;
        let mut root = self.schema(MAX_DEPTH)?;
        let mut definitions: Vec<Value> = (1..=links).map(|next| json!({ "$ref": format!("#/$defs/d{next}") })).collect();
        for _ in 0..self.input.int_in_range(1..=4)? {
            definitions.push(self.schema(MAX_DEPTH)?);
        }
        root["$defs"] = definitions.into_iter().enumerate().map(|(index, schema)| (format!("d{index}"), schema)).collect();
        Ok(root)
    }

    fn schema(&mut self, depth: u32) -> Result<Value> {
        let mut schema = Map::new();
        self.budget = self.budget.saturating_sub(1);
        let keywords = if depth == 0 || self.budget == 0 { 0 } else { self.input.int_in_range(0..=4)? };
        for _ in 0..keywords {
            let (keyword, rule) = match self.input.int_in_range(0..=7)? {
                0 => ("$ref", self.reference()?.into()),
                1 => (*self.input.choose(&CHOICES)?, self.schemas(depth - 1)?.into()),
                2 => (
                    "properties",
                    self.schemas(depth - 1)?.into_iter().enumerate().map(|(index, one)| (format!("p{index}"), one)).collect(),
                ),
                3 => {
                    (*self.input.choose(&["required", "propertyOrdering"])?, (0..self.count()?).map(|index| format!("p{index}")).collect())
                }
                4 => (*self.input.choose(&["items", "additionalProperties", "not", "if", "then", "contains"])?, self.schema(depth - 1)?),
                5 => ("description", "x".repeat(self.count()?).into()),
                6 => (*self.input.choose(&OTHER_KEYWORDS)?, self.value(2)?),
                _ => continue,
            };
            schema.insert(keyword.to_owned(), rule);
        }
        if !schema.contains_key("$ref") && self.input.ratio(7, 8)? {
            let kind =
                if schema.contains_key("properties") { "object" } else { self.input.choose(&["string", "array", "OBJECT", "integer"])? };
            schema.entry("type").or_insert(kind.into());
        }
        Ok(schema.into())
    }

    /// A few different schemas, the last of which is repeated.
    fn schemas(&mut self, depth: u32) -> Result<Vec<Value>> {
        let mut schemas = (0..self.input.int_in_range(0..=2)?).map(|_| self.schema(depth)).collect::<Result<Vec<_>>>()?;
        let last = self.schema(depth)?;
        let size = last.to_string().len() / BYTES_PER_SCHEMA + 1;
        let copies = self.count()?.min(self.budget / size + 1);
        self.budget = self.budget.saturating_sub((copies - 1) * size);
        schemas.extend(vec![last; copies]);
        Ok(schemas)
    }

    /// A pointer to the root, to a definition, to a part of one, or to nothing.
    fn reference(&mut self) -> Result<String> {
        let mut pointer = match self.input.int_in_range(0..=7)? {
            0 => return Ok((*self.input.choose(&["#", "#/$defs", "#/#/$defs/d0", "#/~", "https://a.example/b", ""])?).to_owned()),
            1 => "#".to_owned(),
            _ => format!("#/$defs/d{}", self.count()? - 1),
        };
        for _ in 0..self.input.int_in_range(0..=7_u8)?.saturating_sub(4) {
            pointer.push_str(self.input.choose(&["/properties/p0", "/items", "/anyOf/0"])?);
        }
        Ok(pointer)
    }

    /// Any JSON, for arguments and for keywords with values of the wrong type.
    fn value(&mut self, depth: u32) -> Result<Value> {
        Ok(match self.input.int_in_range(0..=if depth == 0 { 3 } else { 5 })? {
            0 => Value::Null,
            1 => self.input.arbitrary::<bool>()?.into(),
            2 => (*self.input.choose(&[0, 1, 2, -1, i64::MIN])?).into(),
            3 => (*self.input.choose(&["", "object", "1", "(?=a)\\", "é\"", "enum"])?).into(),
            4 => (0..self.input.int_in_range(0..=3)?).map(|_| self.value(depth - 1)).collect::<Result<Vec<_>>>()?.into(),
            _ => (0..self.input.int_in_range(0..=3)?)
                .map(|index| Ok((format!("p{index}"), self.value(depth - 1)?)))
                .collect::<Result<Map<_, _>>>()?
                .into(),
        })
    }

    /// Usually 1 to 3, and sometimes up to 4,096.
    fn count(&mut self) -> Result<usize> {
        Ok(match self.input.int_in_range(0..=63_u32)? {
            small @ 0..56 => 1 + small as usize % 3,
            large => 32 << (large - 56),
        })
    }
}

/// One provider of each dialect, with the quirks that make the gateway rewrite schemas.
static UPSTREAMS: LazyLock<[(Dialect, &ProviderInfo, Quirks); 4]> = LazyLock::new(|| {
    let upstreams = [
        (Dialect::OpenaiChat, "openai", "gpt-4o"),
        (Dialect::OpenaiResponses, "openai", "gpt-5.5"),
        (Dialect::AnthropicMessages, "anthropic", "claude-sonnet-4-5"),
        (Dialect::Gemini, "google-ai-studio", "gemini-3.5-flash"),
    ];
    upstreams.map(|(dialect, provider, model)| {
        let provider = ProviderCatalog::shipped().get(provider).expect("a shipped provider");
        let quirks = provider.quirks_of(ModelName { slug: model, upstream: model });
        (dialect, provider, Quirks { schema_choices: false, closed_schemas: true, ..quirks })
    })
});

const CHOICES: [&str; 3] = ["anyOf", "oneOf", "allOf"];

const OTHER_KEYWORDS: [&str; 13] = [
    "type",
    "enum",
    "const",
    "pattern",
    "format",
    "minItems",
    "maxLength",
    "multipleOf",
    "uniqueItems",
    "dependencies",
    "nullable",
    "example",
    "definitions",
];

/// Each level takes up to 2 levels of JSON, and a request may have 64.
const MAX_DEPTH: u32 = 12;

const MAX_SCHEMAS: usize = 8192;

/// A copy is charged to the budget by its size.
const BYTES_PER_SCHEMA: usize = 32;

/// Inlined definitions are at most 4 times the schema. They are written as properties, as required names, and escaped in the description.
const MAX_GROWTH: usize = 24;
