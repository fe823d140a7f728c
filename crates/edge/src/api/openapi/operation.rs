//! What the document says about one route, and how that is written as an OpenAPI operation.

use serde_json::{Value, json};

/// The description of a route. Its method, its path and the parameters in that path are in the route table.
#[derive(Clone, Copy)]
pub(crate) struct Operation {
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) description: &'static str,
    /// Whether an API key is needed.
    pub(super) key: bool,
    /// The names of its query parameters and headers in `parameters.json`.
    pub(super) parameters: &'static [&'static str],
    /// The name of the request body's schema.
    pub(super) request: Option<&'static str>,
    /// The name of the response's schema.
    pub(super) response: &'static str,
    /// The name of the errors' schema: each API has its own.
    pub(super) error: &'static str,
    pub(super) media: Media,
    /// The response may also be a stream of server-sent events.
    pub(super) streams: bool,
    /// The status of a successful response.
    pub(super) success: u16,
    /// The statuses of errors.
    pub(super) errors: &'static [u16],
}

/// The media types of a successful response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Media {
    Json,
    /// Also plain text and subtitles.
    JsonOrText,
    Audio,
    Markdown,
    /// Lines of JSON.
    File,
    /// JSON, server-sent events, or no body.
    Mcp,
    /// JSON, or one JSON object per line.
    JsonLines,
    /// AWS's binary event stream.
    AwsEvents,
    /// Frames, after status 101.
    WebSocket,
    Any,
}

impl Operation {
    pub(super) const DEFAULT: Self = Self {
        id: "",
        summary: "",
        description: "",
        key: true,
        parameters: &[],
        request: None,
        response: "",
        error: "Error",
        media: Media::Json,
        streams: false,
        success: 200,
        errors: &[],
    };

    /// The names of its parameters at `path`.
    pub(super) fn parameters_at<'a>(&self, path: &'a str) -> impl Iterator<Item = &'a str> {
        path.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)).chain(self.parameters.iter().copied())
    }

    /// `suffix` makes the ID unique where several paths have this operation. `known` has all parameters.
    pub(super) fn describe(&self, path: &str, suffix: &str, known: &[Value]) -> Value {
        let parameters: Vec<&Value> =
            self.parameters_at(path).filter_map(|name| known.iter().find(|known| known["name"] == name)).collect();
        let mut responses = json!({});
        responses[self.success.to_string()] =
            json!({ "description": "The response.", "headers": self.headers(), "content": self.content() });
        if self.media == Media::Mcp {
            responses["202"] = json!({ "description": "The message is accepted." });
        }
        for status in self.errors {
            responses[status.to_string()] =
                json!({ "description": reason(*status), "content": { "application/json": schema(self.error) } });
        }
        let mut operation = json!({
            "operationId": format!("{}{suffix}", self.id),
            "summary": self.summary,
            "description": self.description,
            "parameters": parameters,
            "responses": responses,
            "security": self.security(),
        });
        if let Some(request) = self.request {
            let kind = if request.ends_with("Form") { "multipart/form-data" } else { "application/json" };
            operation["requestBody"] = json!({ "required": true, "content": { kind: schema(request) } });
        }
        operation
    }

    /// Google's header is named only for Google's operations: sent to `/models`, it changes the format of the response.
    fn security(&self) -> Value {
        match (self.key, self.error) {
            (false, _) => json!([{}, { "bearer": [] }]),
            (true, "GoogleError") => json!([{ "bearer": [] }, { "header": [] }, { "googlesHeader": [] }]),
            (true, _) => json!([{ "bearer": [] }, { "header": [] }]),
        }
    }

    fn content(&self) -> Value {
        let response = schema(self.response);
        let text = json!({ "schema": { "type": "string" } });
        let mut content = match self.media {
            Media::Json | Media::Mcp => json!({ "application/json": response }),
            Media::JsonOrText => json!({ "application/json": response, "text/plain": text, "text/vtt": text }),
            Media::Audio => json!({ "audio/*": response }),
            Media::File => json!({ "application/octet-stream": response, "application/x-jsonl": response }),
            Media::JsonLines => json!({ "application/json": response, "application/x-ndjson": text }),
            Media::AwsEvents => json!({ "application/vnd.amazon.eventstream": response }),
            Media::WebSocket => json!({}),
            Media::Any => json!({ "*/*": response }),
            Media::Markdown => json!({ "text/markdown": response }),
        };
        if self.streams || self.media == Media::Mcp {
            // One event of the stream.
            content["text/event-stream"] =
                json!({ "schema": { "type": "object", "required": ["data"], "properties": { "data": { "type": "string" } } } });
        }
        content
    }

    fn headers(&self) -> Value {
        if !self.streams {
            return json!({});
        }
        let asked = "With `x-tidegate-ratelimit: enabled`, and on every 429.";
        let limit = |what: &str, kind: &str| json!({ "description": format!("{what} {asked}"), "schema": { "type": kind } });
        json!({
            "x-ratelimit-limit": limit("The tightest limit.", "integer"),
            "x-ratelimit-remaining": limit("What is left of it.", "integer"),
            "x-ratelimit-reset": limit("When all of it is there again, milliseconds of Unix time.", "integer"),
            "x-tidegate-changed": {
                "description": "Fields of the request that were left out or replaced, because the provider that served does not take them.",
                "schema": { "type": "string" },
            },
            "x-tidegate-unknown": { "description": "Unknown fields of the request.", "schema": { "type": "string" } },
            "X-Generation-Id": { "description": "Id of the generation.", "schema": { "type": "string" } },
        })
    }
}

fn schema(name: &str) -> Value {
    json!({ "schema": { "$ref": format!("#/components/schemas/{name}") } })
}

fn reason(status: u16) -> &'static str {
    match status {
        400 => "The request is not valid.",
        401 => "The key is missing, unknown, disabled or expired.",
        402 => "A budget or the credits do not cover this; `error.metadata` says whose, `Retry-After` when it is filled again.",
        403 => "The key may not do this.",
        404 => "Nothing serves this, or nothing is known by this id.",
        405 => "The method is not supported here.",
        408 => "The request body came too slowly.",
        413 => "The request body is too large.",
        415 => "The request body is compressed with something other than `gzip` or `zstd`.",
        422 => "The provider understood the request and cannot process it.",
        426 => "This path needs a WebSocket.",
        429 => "Too many requests; see `Retry-After`.",
        502 => "The provider returned an invalid response or is down.",
        503 => "Nobody can serve this now; see `Retry-After`.",
        504 => "Time was up.",
        _ => "Something went wrong inside.",
    }
}
