//! The parts that whole responses and streams have in common.

use bytes::BytesMut;
use tidegate_json::{Json, JsonStr, scan::Checked};

use crate::model::{
    content::{Annotation, Fragment, Media, Source, write_input},
    facts::Stamp,
};

/// Writes texts as one part.
pub(super) fn text(chunks: &[Fragment<'_>], json: &mut Json<'_>) {
    json.open_object();
    json.key("text");
    Fragment::write_all(chunks, json);
    json.close_object();
}

/// A chunk of reasoning.
pub(super) fn write_reasoning(text: JsonStr<'_>, json: &mut Json<'_>) {
    json.open_object();
    json.literal_at("text", text);
    json.key("thought");
    json.boolean(true);
    json.close_object();
}

/// Writes a part without text, to carry a seal, a reason or sources. It has an empty `text`, because SDKs ignore a part without any field.
pub(super) fn empty(of_reasoning: bool, signature: Option<&[u8]>, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("text", "");
    if of_reasoning {
        json.key("thought");
        json.boolean(true);
    }
    if let Some(signature) = signature {
        json.raw_at("thoughtSignature", signature);
    }
    json.close_object();
}

/// A call; `name` is a JSON string.
pub(super) fn call(id: &str, name: &str, arguments: Fragment<'_>, signature: Option<&[u8]>, json: &mut Json<'_>) {
    let mut object = BytesMut::new();
    write_input(arguments, &mut Json::new(&mut object));
    // The call is written within one line; in JSON a line break can only be white space.
    object.iter_mut().filter(|byte| matches!(byte, b'\n' | b'\r')).for_each(|byte| *byte = b' ');
    json.open_object();
    json.object_at("functionCall");
    json.string_at("id", id);
    json.key("name");
    json.raw(name);
    json.raw_at("args", &object);
    json.close_object();
    if let Some(signature) = signature {
        json.raw_at("thoughtSignature", signature);
    }
    json.close_object();
}

/// An image or sound.
pub(super) fn media(media: &Media<'_>, json: &mut Json<'_>) {
    json.open_object();
    json.object_at("inlineData");
    json.plain_at("mimeType", media.media_type);
    json.plain_at("data", media.data);
    json.close_object();
    json.close_object();
}

/// Writes `groundingMetadata`. It counts positions in bytes, so `text` is needed to calculate them.
pub(super) fn grounding(annotations: &[Annotation<'_>], text: &str, json: &mut Json<'_>) {
    // This API cannot refer to documents of the request.
    let pages = || {
        annotations.iter().filter_map(|annotation| if let Source::Url(url) = annotation.source { Some((url, annotation)) } else { None })
    };
    json.object_at("groundingMetadata");
    json.array_at("groundingChunks");
    for (url, page) in pages() {
        json.open_object();
        json.object_at("web");
        json.literal_at("uri", url);
        if let Some(title) = page.title {
            json.literal_at("title", title);
        }
        json.close_object();
        json.close_object();
    }
    json.close_array();
    json.array_at("groundingSupports");
    let starts: Vec<usize> = text.char_indices().map(|(at, _)| at).collect();
    for (index, (_, page)) in pages().enumerate() {
        json.open_object();
        json.object_at("segment");
        let byte = |character: u64| starts.get(usize::try_from(character).ok()?).copied().or(Some(text.len()));
        if let (true, Some(start), Some(end)) = (page.range.1 > 0 && !text.is_empty(), byte(page.range.0), byte(page.range.1)) {
            json.key("startIndex");
            json.integer(start);
            json.key("endIndex");
            json.integer(end);
        }
        if let Some(quote) = page.quote {
            json.literal_at("text", quote);
        }
        json.close_object();
        json.array_at("groundingChunkIndices");
        json.integer(index);
        json.close_array();
        json.close_object();
    }
    json.close_array();
    json.close_object();
}

/// Writes `logprobsResult`, from the form of chat completions.
pub(super) fn logprobs(chat: &BytesMut, json: &mut Json<'_>) {
    fn write(token: Checked<'_>, json: &mut Json<'_>) {
        let [token, logprob] = token.pick(["token", "logprob"]);
        let (Some(token), Ok(logprob)) = (JsonStr::of(token.get()), logprob.parse()) else { return };
        json.open_object();
        json.literal_at("token", token);
        json.key("logProbability");
        json.float(logprob);
        json.close_object();
    }

    let [tokens] = Checked::alone(str::from_utf8(chat).unwrap_or_default()).pick(["content"]);
    if !tokens.starts_with('[') || !tokens.items().all(|token| token.pick(["token"])[0].starts_with('"')) {
        return;
    }
    json.object_at("logprobsResult");
    json.array_at("chosenCandidates");
    tokens.items().for_each(|token| write(token, json));
    json.close_array();
    json.array_at("topCandidates");
    for token in tokens.items() {
        json.open_object();
        json.array_at("candidates");
        token.pick(["top_logprobs"])[0].items().for_each(|token| write(token, json));
        json.close_array();
        json.close_object();
    }
    json.close_array();
    json.close_object();
}

/// Ends the `candidates`, and writes the fields that identify the responder.
pub(super) fn identity(stamp: &Stamp, json: &mut Json<'_>) {
    json.string_at("modelVersion", &stamp.model);
    json.string_at("responseId", &stamp.generation_id);
    json.string_at("provider", &stamp.provider);
}
