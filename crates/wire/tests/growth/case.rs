//! One input, and the steps of the gateway that it goes through.

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tidegate_wire::{
    Api, Call, CallIds, ClientApi, Closing, Dialect, Failure, InPath, ModelName, ProviderCatalog, ProviderInfo, Quirks, ReadLimits,
    ReasoningField, RequestError, ResponseForm, ResultMedia, Stamp, StreamReader, Target, ToolVerdict, UpstreamRequest, encode,
    read_completion,
};

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Case {
    pub(crate) shape: String,
    /// The position in [`Api::ALL`].
    api: usize,
    kind: Kind,
    #[serde(skip)]
    pub(crate) request: Bytes,
    #[serde(skip)]
    pub(crate) response: Bytes,
}

/// What is measured.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// Reading the request, and encoding it for each upstream.
    Request,
    Whole(#[serde(serialize_with = "by_name")] Dialect),
    Stream(#[serde(serialize_with = "by_name")] Dialect),
    /// Validating the tool calls of a chat completion.
    Validation,
}

fn by_name<S: serde::Serializer>(dialect: &Dialect, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(dialect.as_str())
}

/// Runs one step and records its cost under a name.
pub(crate) type Meter<'m> = dyn FnMut(&str, &mut dyn FnMut()) + 'm;

impl Case {
    pub(crate) fn new(shape: &str, api: Api, kind: Kind, request: impl ToString, response: impl ToString) -> Self {
        let api = Api::ALL.iter().position(|known| *known == api).unwrap();
        // Bodies under 4 KiB are read by other code, which would make the two sizes incomparable.
        let request = format!("{:4096}", request.to_string()).into();
        Self { shape: shape.to_owned(), api, kind, request, response: response.to_string().into() }
    }

    /// Every step must succeed: an early error would look like linear work.
    pub(crate) fn run(&self, upstreams: &[Upstream], meter: &mut Meter<'_>) {
        let api = Api::ALL[self.api];
        let name = |step: &str| format!("{}: {}, {step}", self.shape, api.as_str());
        let mut step = |step: &str, work: &dyn Fn() -> Result<(), String>| {
            let name = name(step);
            meter(&name, &mut || work().unwrap_or_else(|error| panic!("{name}: {error}")));
        };
        let call = || read(api, self.request.clone()).unwrap_or_else(|error| panic!("{}: {error}", name("read")));
        match self.kind {
            Kind::Request => {
                let read = std::cell::OnceCell::new();
                step("read", &|| read.set(call()).map_err(|_| "read twice".to_owned()));
                for upstream in upstreams.iter().filter(|upstream| upstream.serves(api)) {
                    step(upstream.name, &|| upstream.encode(read.get().unwrap()).map(drop).map_err(|error| error.message));
                }
            }
            Kind::Whole(dialect) => {
                let call = call();
                step(dialect.as_str(), &|| whole(&call, dialect, self.response.clone()).map(drop).map_err(|failure| failure.message));
            }
            Kind::Stream(dialect) => {
                let call = call();
                step(&format!("{} stream", dialect.as_str()), &|| {
                    stream(&call, dialect, &self.response).map(drop).map_err(|failure| failure.message)
                });
            }
            Kind::Validation => {
                let call = call();
                let calls = api.tool_calls(&self.response);
                let tools = call.tools().unwrap();
                step("validation", &|| ToolVerdict::of(&tools.as_chat().unwrap(), &calls).map(drop).ok_or_else(|| "no verdict".to_owned()));
            }
        }
    }
}

pub(crate) fn read(api: Api, body: impl Into<Bytes>) -> Result<Call, RequestError> {
    api.read_at(&InPath { model: "m".to_owned(), ..InPath::default() }, body.into(), &ReadLimits::default())
}

pub(crate) fn whole(call: &Call, dialect: Dialect, response: Bytes) -> Result<Bytes, Failure> {
    Ok(read_completion(form(call, dialect), response, Some(call), &stamp())?.write(&CLOSING).0)
}

/// Relays a stream that arrives in small chunks. Returns the number of bytes that the client gets.
pub(crate) fn stream(call: &Call, dialect: Dialect, response: &Bytes) -> Result<usize, Failure> {
    let mut reader = StreamReader::for_call(call, form(call, dialect), stamp());
    let mut out = BytesMut::new();
    let mut sent = 0;
    for chunk in response.chunks(256) {
        reader.push(response.slice_ref(chunk), &mut out)?;
        sent += out.len();
        out.clear();
    }
    reader.end_into(&mut out)?;
    reader.close(&CLOSING, &mut out);
    Ok(sent + out.len())
}

/// A response is forwarded as it is, unless the request has custom tools that were sent as functions.
fn form(call: &Call, dialect: Dialect) -> ResponseForm {
    ResponseForm { fits: !call.has_tools(), ..dialect.into() }
}

pub(crate) fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Vendor".into(), created: 1_700_000_000 }
}

const CLOSING: Closing<'static> = Closing { cost: None, metadata: None, metadata_field: "", now: 1_800_000_000 };

/// A provider with the quirks that make the gateway rewrite the most.
pub(crate) struct Upstream {
    name: &'static str,
    dialect: Dialect,
    provider: &'static ProviderInfo,
    quirks: Quirks,
}

impl Upstream {
    pub(crate) fn all() -> Vec<Self> {
        Dialect::ALL.map(Self::of).into()
    }

    pub(crate) fn of(dialect: Dialect) -> Self {
        let (provider, model) = match dialect {
            Dialect::OpenaiChat => ("mistral", "mistral-large"),
            Dialect::OpenaiResponses => ("openai", "gpt-5.5"),
            Dialect::AnthropicMessages => ("anthropic", "claude-sonnet-4-5"),
            Dialect::BedrockConverse => ("amazon-bedrock", "us.amazon.nova-2-lite-v1:0"),
            Dialect::Gemini => ("google-ai-studio", "gemini-3.5-flash"),
        };
        let provider = ProviderCatalog::shipped().get(provider).unwrap();
        let mut quirks = provider.quirks_of(ModelName { slug: model, upstream: model });
        quirks.schema_choices = false;
        quirks.closed_schemas = true;
        if dialect == Dialect::OpenaiChat {
            quirks.alternates = true;
            quirks.reads_arguments = true;
            quirks.needs_parameters = true;
            quirks.call_ids = CallIds::ExactlyNine;
            quirks.result_media = ResultMedia::None;
            quirks.thoughts = ReasoningField::ReasoningContentAlways;
        }
        Self { name: dialect.as_str(), dialect, provider, quirks }
    }

    fn serves(&self, api: Api) -> bool {
        match api {
            Api::Embeddings => self.dialect != Dialect::AnthropicMessages,
            Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime | Api::Media(_) => self.dialect == Dialect::OpenaiChat,
            Api::Chat | Api::Responses | Api::Messages | Api::Gemini | Api::Completions => true,
        }
    }

    pub(crate) fn encode(&self, call: &Call) -> Result<UpstreamRequest, RequestError> {
        let Self { dialect, provider, quirks, .. } = self;
        let context_length = None;
        let max_output = None;
        let user = None;
        let stream = false;
        encode(
            call,
            &Target { dialect: *dialect, model: "m", provider, quirks, supports: &|_| true, context_length, max_output, user, stream },
        )
    }
}
