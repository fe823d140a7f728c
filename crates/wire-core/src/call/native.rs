//! The body of a request whose API is not chat completions, and the parts of it that chat completions cannot express.

use std::borrow::Cow;

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_json::scan::{Checked, Cursor, Kind};

use super::{Body, JsonField, ReadLimits, not_json, reject_duplicates};
use crate::{
    change::Change,
    error::{ErrorType, RequestError},
    field::Field,
    paid::{PaidOptions, ServerTool},
};

/// The parts of a request that only an upstream of the request's own API receives.
#[derive(Debug, Clone, Default)]
pub struct Untranslatable {
    /// Fields that are left out for other upstreams. The response is still useful without them, and the client is told.
    pub fields: SmallVec<&'static str, 2>,
    /// What other upstreams are asked for in another way.
    pub changed: SmallVec<Change, 1>,
    /// Whether it has tools of kinds that only OpenAI's newer models know, and not every upstream of the same API.
    pub for_openai: bool,
    /// An error if the request needs something that no other upstream can do.
    pub needed: Option<Box<RequestError>>,
    /// The options with a price that chat completions have no field for.
    pub paid: Option<Box<PaidOptions>>,
}

impl Untranslatable {
    /// Notes a field that other upstreams will not receive.
    pub fn note(&mut self, name: &'static str) {
        if !self.fields.contains(&name) {
            self.fields.push(name);
        }
    }

    /// Notes a field that is replaced by something similar for other upstreams.
    pub fn change(&mut self, field: &'static str, instead: &'static str) {
        if !self.changed.iter().any(|change| change.field == field) {
            self.changed.push(Change { field, instead });
        }
    }

    /// Notes something that other upstreams cannot do, and without which the request cannot be served.
    pub fn need(&mut self, param: impl Into<String>, message: &str) {
        self.needed.get_or_insert_with(|| Box::new(RequestError::invalid(param, message)));
    }

    /// Notes a part that cannot be translated because of `error`. A provider of the client's API may know its form, and gets it as it is.
    pub fn pass_on(&mut self, error: RequestError) {
        self.needed.get_or_insert_with(|| Box::new(error));
    }

    pub fn paid(&mut self) -> &mut PaidOptions {
        self.paid.get_or_insert_default()
    }

    /// Notes the tool of this type, if the provider runs it.
    pub fn server_tool(&mut self, kind: &str, json: &str) {
        if let Some(tool) = ServerTool::read(kind, json)
            // One more than the limit is enough to reject the request.
            && self.paid().tools.len() <= ServerTool::MAX
        {
            self.paid().tools.push(tool);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.changed.is_empty() && self.needed.is_none()
    }
}

/// A body and the spans of its top-level fields.
#[derive(Debug, Clone)]
pub struct Source {
    pub body: Body,
    pub fields: Vec<JsonField>,
}

impl Source {
    /// Checks all of a body as JSON, as [`super::ChatCall::read`] does.
    pub fn read(body: Bytes, limits: &ReadLimits) -> Result<Self, RequestError> {
        if body.len() > limits.max_body {
            let message = format!("the request body is larger than {} bytes", limits.max_body);
            return Err(RequestError::of(ErrorType::PayloadTooLarge, message));
        }
        let mut cursor = Cursor::open(&body).map_err(not_json)?.bounded(limits.max_depth);
        cursor.begin_outline();
        if cursor.kind().map_err(not_json)? != Kind::Object {
            let no_object = RequestError::of(ErrorType::InvalidRequest, "the request body must be a JSON object");
            return Err(cursor.wrong_text().map_or(no_object, not_json));
        }
        let mut fields = Vec::with_capacity(super::USUAL_FIELDS);
        let mut object = cursor.enter_object().map_err(not_json)?;
        while let Some(key) = cursor.next_key(&mut object).map_err(not_json)? {
            super::check_field(key, fields.len(), &body)?;
            let field = Field::from_name(key.decode(&body).as_bytes());
            let kind = cursor.kind().map_err(not_json)?;
            fields.push(JsonField { key, value: cursor.skip().map_err(not_json)?, kind, field });
        }
        limits.check_count(cursor.count())?;
        let body = Body { outline: cursor.finish_outline().map_err(not_json)?, bytes: body };
        reject_duplicates(&fields, &body)?;
        Ok(Self { body, fields })
    }

    /// The fields that are not null: name, kind and raw JSON.
    pub fn given(&self) -> impl Iterator<Item = (Cow<'_, str>, Kind, Checked<'_>)> {
        let all = self.body.checked();
        let given = self.fields.iter().filter(|field| field.kind != Kind::Null);
        given.map(move |field| (field.key.decode(&self.body), field.kind, all.at(field.value)))
    }

    /// The same, with the values that `placeholder` returns for some names. The bytes of those fields are not read.
    pub fn given_with<'a>(
        &'a self,
        placeholder: impl Fn(&str) -> Option<&'a str>,
    ) -> impl Iterator<Item = (Cow<'a, str>, Kind, Checked<'a>)> {
        self.fields.iter().filter(|field| field.kind != Kind::Null).map(move |field| {
            let name = field.key.decode(&self.body);
            let value = placeholder(&name).unwrap_or_else(|| field.value.text(&self.body));
            (name, field.kind, Checked::alone(value))
        })
    }

    /// Whether this field is given, and not null.
    pub fn has(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.kind != Kind::Null && field.key.is(&self.body, name))
    }
}
