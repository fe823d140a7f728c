//! Ollama's responses. A stream is one JSON object per line, and has each tool call whole.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidegate_json::scan::Checked;
use tidegate_ledger::UnixMillis;

use super::{MAX_CALLS, error};
use crate::model::call::Body;
use crate::translate::adapter::{Responder, Rewritten, Writer, copy, count, given, null, object, vectors, word};

/// Of `/api/chat` and `/api/generate`.
pub(super) struct Generation {
    model: String,
    created_at: String,
    is_chat: bool,
    calls: BTreeMap<u64, Call>,
    reason: &'static str,
    /// Of the prompt and of the response.
    tokens: (u64, u64),
    /// When the first event came.
    began: Option<Duration>,
    has_failed: bool,
}

#[derive(Default)]
struct Call {
    id: String,
    name: String,
    arguments: String,
}

/// What a line or a whole response says.
#[derive(Clone, Copy)]
struct Output<'a> {
    text: Checked<'a>,
    thinking: Checked<'a>,
    logprobs: Checked<'a>,
    /// As a chat completion has them.
    images: Checked<'a>,
    /// A list, or nothing.
    calls: &'a [u8],
}

const NOTHING: fn() -> Output<'static> = || Output { text: null(), thinking: null(), logprobs: null(), images: null(), calls: &[] };

impl Generation {
    pub(super) fn new(model: String, created_ms: u64, is_chat: bool) -> Self {
        let created_at = UnixMillis(created_ms).to_string();
        Self { model, created_at, is_chat, calls: BTreeMap::new(), reason: "stop", tokens: (0, 0), began: None, has_failed: false }
    }

    /// The last line, which has no content.
    pub(super) fn last(&self, reason: &str, elapsed: Duration) -> Vec<u8> {
        self.write(NOTHING(), Some((reason, elapsed)))
    }

    /// Notes what a completion or a chunk says for the end, and returns the rest.
    fn read<'a>(&mut self, completion: Checked<'a>, part: &str) -> Output<'a> {
        let [choices, usage, model] = completion.pick(["choices", "usage", "model"]);
        // The client's own spelling stays, unless another model has served.
        if let Some(served) = model.text().filter(|served| served != self.model.trim_end_matches(":latest")) {
            self.model = served.into_owned();
        }
        if let Some(usage) = given(usage) {
            self.tokens = usage.pick(["prompt_tokens", "completion_tokens"]).map(count).into();
        }
        let [message, reason, logprobs] = choices.items().next().unwrap_or(null()).pick([part, "finish_reason", "logprobs"]);
        match &*word(reason) {
            "length" => self.reason = "length",
            "content_filter" => self.reason = "content_filter",
            _ => {}
        }
        let [text, refusal, thinking, images, calls] = message.pick(["content", "refusal", "reasoning", "images", "tool_calls"]);
        for (position, call) in (0..).zip(calls.items().take(MAX_CALLS)) {
            let [index, id, function] = call.pick(["index", "id", "function"]);
            let [name, arguments] = function.pick(["name", "arguments"]).map(word);
            let call = self.calls.entry(given(index).map_or(position, count).min(MAX_CALLS as u64)).or_default();
            for (known, given) in [(&mut call.id, word(id)), (&mut call.name, name)].into_iter().filter(|(known, _)| known.is_empty()) {
                *known = given.into_owned();
            }
            call.arguments.push_str(&arguments);
        }
        Output { text: given(refusal).unwrap_or(text), thinking, logprobs: logprobs.pick(["content"])[0], images, calls: &[] }
    }

    fn take_calls(&mut self) -> Result<Vec<u8>, &'static str> {
        let mut list = Vec::new();
        for (index, Call { id, name, arguments }) in (0..).zip(std::mem::take(&mut self.calls).into_values()) {
            let arguments = Body::check(if arguments.trim().is_empty() { Bytes::from_static(b"{}") } else { arguments.into() }).ok();
            let arguments = arguments.filter(|json| json.trim_ascii_start().starts_with(b"{"));
            let arguments =
                arguments.ok_or("the model wrote a tool call whose arguments are not a JSON object. Raise `num_predict`, or try again")?;
            list.push(if index == 0 { b'[' } else { b',' });
            list.extend(object(|json| {
                json.string_at("id", &id);
                json.object_at("function");
                json.integer_at("index", index);
                json.string_at("name", &name);
                json.raw_at("arguments", &tidegate_json::on_one_line(&arguments));
                json.close_object();
            }));
        }
        list.extend((!list.is_empty()).then_some(b']'));
        Ok(list)
    }

    fn write(&self, output: Output<'_>, end: Option<(&str, Duration)>) -> Vec<u8> {
        object(|json| {
            json.string_at("model", &self.model);
            json.string_at("created_at", &self.created_at);
            if self.is_chat {
                json.object_at("message");
                json.string_at("role", "assistant");
            }
            let text = if output.text.starts_with('"') { output.text.get() } else { "\"\"" };
            json.copy(if self.is_chat { "content" } else { "response" }, text);
            copy(json, "thinking", output.thinking);
            if output.images.starts_with('[') {
                json.array_at("images");
                for url in output.images.items().map(|image| word(image.pick(["image_url"])[0].pick(["url"])[0])) {
                    json.string(url.split_once(";base64,").map_or(&*url, |(_, data)| data));
                }
                json.close_array();
            }
            if !output.calls.is_empty() {
                json.raw_at("tool_calls", output.calls);
            }
            if self.is_chat {
                json.close_object();
            }
            copy(json, "logprobs", output.logprobs);
            json.key("done");
            json.boolean(end.is_some());
            if let Some((reason, elapsed)) = end {
                let began = self.began.unwrap_or_default();
                json.string_at("done_reason", reason);
                write_durations(elapsed, json);
                json.integer_at("prompt_eval_count", self.tokens.0);
                json.integer_at("prompt_eval_duration", nanoseconds(began));
                json.integer_at("eval_count", self.tokens.1);
                json.integer_at("eval_duration", nanoseconds(elapsed.saturating_sub(began)));
            }
        })
    }
}

impl Responder for Generation {
    fn whole(&mut self, response: Checked<'_>, elapsed: Duration) -> Result<Rewritten, &'static str> {
        let output = self.read(response, "message");
        let calls = self.take_calls()?;
        if word(response.pick(["choices"])[0].items().next().unwrap_or(null()).pick(["finish_reason"])[0]) == "error" {
            return Err("the model failed while it wrote the response");
        }
        Ok(self.write(Output { calls: &calls, ..output }, Some((self.reason, elapsed))).into())
    }

    fn stream_type(&self) -> &'static str {
        "application/x-ndjson"
    }

    fn event(&mut self, data: Option<Checked<'_>>, elapsed: Duration, out: &mut Vec<u8>) {
        let mut line = |json: Vec<u8>| out.extend(json.into_iter().chain(*b"\n"));
        self.began.get_or_insert(elapsed);
        match data {
            _ if self.has_failed => {}
            Some(chunk) if let Some(failure) = given(chunk.pick(["error"])[0]) => {
                self.has_failed = true;
                line(error(&word(failure.pick(["message"])[0]), false));
            }
            Some(chunk) => {
                let output = self.read(chunk, "delta");
                if [output.text, output.thinking].iter().any(|text| text.starts_with('"') && text.len() > 2)
                    || output.images.starts_with('[')
                {
                    line(self.write(output, None));
                }
            }
            None => match self.take_calls() {
                Err(problem) => line(error(problem, false)),
                Ok(calls) => {
                    if !calls.is_empty() {
                        line(self.write(Output { calls: &calls, ..NOTHING() }, None));
                    }
                    line(self.last(self.reason, elapsed));
                }
            },
        }
    }

    fn keep_alive(&mut self, out: &mut Vec<u8>) {
        out.extend(self.write(NOTHING(), None).into_iter().chain(*b"\n"));
    }
}

/// Of `/api/embed` and `/api/embeddings`.
pub(super) struct Embeddings {
    pub(super) model: String,
    pub(super) is_list: bool,
}

impl Responder for Embeddings {
    fn whole(&mut self, response: Checked<'_>, elapsed: Duration) -> Result<Rewritten, &'static str> {
        let (vectors, tokens) = vectors(response);
        let body = object(|json| {
            if !self.is_list {
                return vectors.take(1).for_each(|vector| json.copy("embedding", &vector));
            }
            json.string_at("model", &self.model);
            json.array_at("embeddings");
            vectors.for_each(|vector| json.raw(&vector));
            json.close_array();
            write_durations(elapsed, json);
            json.integer_at("prompt_eval_count", tokens);
        });
        Ok(body.into())
    }
}

fn write_durations(elapsed: Duration, json: &mut Writer<'_>) {
    json.integer_at("total_duration", nanoseconds(elapsed));
    json.integer_at("load_duration", 0);
}

/// Never 0, because clients divide by it.
fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX).max(1)
}
