//! What the other strings of a JSON value say about a string. A whole document and a stream read them in the same way, from first to last.

use super::{assignment, aws};

/// What the place of a text in its document says about it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Field {
    /// The value of a JSON field such as `client_secret`.
    Secret,
    /// It follows the ID of an AWS key closely.
    NearKeyId,
    /// A URL that the provider fetches, and so needs with its signature.
    MediaUrl,
    #[default]
    Other,
}

/// What the names and values so far say about the next ones.
#[derive(Clone, Copy, Default)]
pub(crate) struct Siblings {
    last: Last,
    /// The last field such as `name` had the name of a secret as its value, and no field such as `value` has followed.
    is_secret_entry: bool,
    /// How many more names and values count as near the ID of an AWS key.
    near_key_id: u8,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Last {
    SecretName,
    /// A name such as `name` or `ParameterKey`.
    Label,
    #[default]
    Other,
}

impl Siblings {
    pub(crate) fn field(self, is_name: bool) -> Field {
        if self.last == Last::SecretName && !is_name {
            Field::Secret
        } else if self.near_key_id > 0 {
            Field::NearKeyId
        } else {
            Field::Other
        }
    }

    pub(crate) fn after_name(mut self, name: &str) -> Self {
        let name = name.as_bytes();
        let ends_with = |end: &[u8]| name.len().checked_sub(end.len()).is_some_and(|at| name[at..].eq_ignore_ascii_case(end));
        // `{"name": "API_KEY", "value": …}` and `{"secret": {"value": …}}`
        let is_secret_value = ends_with(b"value") && (std::mem::take(&mut self.is_secret_entry) || self.last == Last::SecretName);
        let last = if is_secret_value || assignment::is_secret_name(name) {
            Last::SecretName
        } else if ends_with(b"name") || ends_with(b"key") {
            Last::Label
        } else {
            Last::Other
        };
        Self { last, near_key_id: self.near_key_id.saturating_sub(1), ..self }
    }

    /// For a string or a number.
    pub(crate) fn after_value(self, value: &str) -> Self {
        let value = value.as_bytes();
        Self {
            last: Last::Other,
            is_secret_entry: if self.last == Last::Label { assignment::is_secret_name(value) } else { self.is_secret_entry },
            near_key_id: if aws::is_key_id(value) { NEAR } else { self.near_key_id.saturating_sub(1) },
        }
    }
}

/// Four fields.
const NEAR: u8 = 8;
