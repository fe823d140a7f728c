//! Images, speech, transcripts and moderation, in OpenAI's API, and images in Gemini's.
//!
//! Speech is a WAV file that holds its text, so a transcript of it gives the text back. What a model reports follows from its rates, as at the
//! vendors: a model that is billed by tokens reports them, and the others do not.

mod form;
mod output;

use serde_json::Value;

use crate::dialect::ApiError;
use crate::invoice::Invoice;
use crate::rates::{Decimal, MediaRates};
use crate::recorded::RecordedRequest;

pub(crate) use output::Output;

/// What a path asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    Generation,
    Edit,
    Speech,
    Transcription,
    Translation,
    Moderation,
    /// `generateContent` of an image model.
    Gemini,
}

/// A request, whatever its encoding.
pub(crate) struct MediaRequest {
    service: Service,
    pub(crate) model: String,
    fields: Value,
    files: Vec<form::File>,
}

impl Service {
    /// The service at a path, and the model if the path names it.
    pub(crate) fn of(path: &str) -> Option<(Self, Option<String>)> {
        let of_google = path.split_once("/models/").and_then(|(_, rest)| rest.strip_suffix(":generateContent"));
        if let Some(model) = of_google.filter(|model| model.contains("-image")) {
            return Some((Self::Gemini, Some(model.to_owned())));
        }
        let routes = [
            ("/images/generations", Self::Generation),
            ("/images/edits", Self::Edit),
            ("/audio/speech", Self::Speech),
            ("/audio/transcriptions", Self::Transcription),
            ("/audio/translations", Self::Translation),
            ("/moderations", Self::Moderation),
        ];
        let (before, service) = routes.into_iter().find_map(|(route, service)| Some((path.strip_suffix(route)?, service)))?;
        Some((service, before.split_once("/openai/deployments/").map(|(_, deployment)| deployment.to_owned())))
    }

    /// Reads a request, and rejects what the vendor rejects.
    pub(crate) fn read(self, arrived: &RecordedRequest, path_model: Option<String>) -> Result<MediaRequest, ApiError> {
        if self != Self::Gemini && path_model.is_some() && !arrived.query.contains("api-version=") {
            return Err(ApiError::of_status(404));
        }
        let (fields, files) = match self {
            Self::Edit | Self::Transcription | Self::Translation => {
                form::read(arrived).ok_or_else(|| invalid("Invalid multipart form.", "file"))?
            }
            Self::Generation | Self::Speech | Self::Moderation | Self::Gemini => (arrived.json(), Vec::new()),
        };
        let (required, optional) = match self {
            Self::Generation | Self::Edit => {
                ("prompt", "background input_fidelity moderation n output_format partial_images quality response_format size stream user")
            }
            Self::Speech => ("input voice", "instructions response_format speed stream_format"),
            Self::Transcription => ("", "include[] language prompt response_format stream temperature timestamp_granularities[]"),
            Self::Translation => ("", "prompt response_format temperature"),
            Self::Moderation => ("input", ""),
            Self::Gemini => ("contents", "generationConfig"),
        };
        if let Some(name) = required.split_whitespace().find(|name| fields[*name].is_null()) {
            return Err(invalid(format!("Missing required parameter: '{name}'."), name));
        }
        let is_known = |name: &str| name == "model" || required.split(' ').chain(optional.split(' ')).any(|known| known == name);
        if let Some(name) = fields.as_object().and_then(|fields| fields.keys().find(|name| !is_known(name))) {
            return Err(ApiError::invalid(format!("Unknown parameter: '{name}'."), None));
        }
        if matches!(self, Self::Transcription | Self::Translation) && files.iter().all(|file| !file.name.contains('.')) {
            return Err(invalid("Unrecognized file format.", "file"));
        }
        let model = path_model.or_else(|| Some(fields["model"].as_str()?.to_owned())).ok_or_else(|| invalid("Missing model.", "model"))?;
        Ok(MediaRequest { service: self, model, fields, files })
    }
}

impl MediaRates {
    /// Bills the quantities that have a rate.
    fn bill(&self, used: &output::Used) -> Invoice {
        let mut invoice = Invoice::default();
        let lines = [
            ("input", used.text_input, self.text_input),
            ("image_input", used.image_input, self.image_input),
            ("input_audio", used.audio_input, self.audio_input),
            ("output", used.text_output, self.text_output),
            ("image_output", used.image_output, self.image_output),
            ("audio_output", used.audio_output, self.audio_output),
            ("character", used.characters, self.characters),
        ];
        for (unit, quantity, rate) in lines.into_iter().filter(|(.., rate)| rate.is_some()) {
            invoice.add(unit, quantity, rate.map(Decimal::per_token));
        }
        if let Some(rate) = self.second {
            invoice.add("second", used.seconds, Some(rate.fee()));
        }
        invoice
    }

    fn counts_tokens(&self) -> bool {
        self.text_input.is_some()
    }
}

fn invalid(message: impl Into<String>, param: &'static str) -> ApiError {
    ApiError::invalid(message.into(), Some(param))
}
