//! Converts an upstream's function calls back into calls of custom tools, which take plain text.

use std::collections::BTreeMap;

use bytes::{BufMut, BytesMut};
use tidegate_json::{Json, JsonStr};

use super::stream::{StreamWriter, UNFINISHED, close_call, open_call};
use crate::model::{
    content::{Call, Fragment},
    custom::{InputReader, is_in},
    delta::Delta,
    facts::Stamp,
};

/// The custom tools of a request, and their calls in one stream.
#[derive(Debug)]
pub(super) struct CustomCalls {
    /// The names as they are written in JSON.
    names: Box<[Box<str>]>,
    /// The unfinished calls, by choice and index.
    open: BTreeMap<(u32, u32), InputReader>,
}

impl CustomCalls {
    pub(super) fn of(names: &[Box<str>]) -> Self {
        Self { names: names.into(), open: BTreeMap::new() }
    }

    pub(super) fn are_offered(&self) -> bool {
        !self.names.is_empty()
    }
}

/// Writes the fields of a whole call into an open object.
pub(super) fn call(call: &Call<'_>, json: &mut Json<'_>) {
    json.string_at("id", &call.id);
    json.string_at("type", "custom");
    json.object_at("custom");
    json.literal_at("name", call.name);
    json.key("input");
    json.open_string();
    let mut input = InputReader::default();
    input.push(call.arguments, json.buffer());
    input.finish(json.buffer());
    json.close_string();
    json.close_object();
}

impl StreamWriter {
    /// Writes a delta if it belongs to the call of a custom tool. Returns whether it did.
    pub(super) fn write_custom(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut) -> bool {
        match delta {
            Delta::CallBegins { index, id, name } if is_in(&self.custom.names, *name) => {
                self.begin_custom(stamp, choice, *index, id, *name, out);
                true
            }
            Delta::Call { index, call } if is_in(&self.custom.names, call.name) => {
                self.begin_custom(stamp, choice, *index, &call.id, call.name, out);
                self.continue_custom(stamp, choice, *index, call.arguments, out)
            }
            Delta::CallArguments { index, arguments } => self.continue_custom(stamp, choice, *index, *arguments, out),
            Delta::Finish { .. } => {
                let ended: Vec<_> = self.custom.open.extract_if((choice, 0)..=(choice, u32::MAX), |_, _| true).collect();
                for ((_, index), mut input) in ended {
                    let mut rest = BytesMut::new();
                    input.finish(&mut rest);
                    self.write_input(stamp, choice, index, &rest, out);
                }
                false
            }
            _ => false,
        }
    }

    fn begin_custom(&mut self, stamp: &Stamp, choice: u32, index: u32, id: &str, name: JsonStr<'_>, out: &mut BytesMut) {
        self.custom.open.insert((choice, index), InputReader::default());
        self.open(stamp, choice, out);
        let mut json = Json::new(out);
        open_call(index, &mut json);
        json.string_at("id", id);
        json.string_at("type", "custom");
        json.object_at("custom");
        json.literal_at("name", name);
        json.string_at("input", "");
        json.close_object();
        close_call(&mut json);
        out.put_u8(b'}');
        out.extend_from_slice(UNFINISHED);
    }

    fn continue_custom(&mut self, stamp: &Stamp, choice: u32, index: u32, arguments: Fragment<'_>, out: &mut BytesMut) -> bool {
        let Some(input) = self.custom.open.get_mut(&(choice, index)) else { return false };
        let mut text = BytesMut::new();
        input.push(arguments, &mut text);
        self.write_input(stamp, choice, index, &text, out);
        true
    }

    fn write_input(&mut self, stamp: &Stamp, choice: u32, index: u32, text: &[u8], out: &mut BytesMut) {
        if text.is_empty() {
            return;
        }
        self.open(stamp, choice, out);
        let mut json = Json::new(out);
        open_call(index, &mut json);
        json.object_at("custom");
        json.inner_at("input", text);
        json.close_object();
        close_call(&mut json);
        out.put_u8(b'}');
        out.extend_from_slice(UNFINISHED);
    }
}
