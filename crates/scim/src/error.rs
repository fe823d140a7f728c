//! The errors of RFC 7644, section 3.12.

use serde_json::{Value, json};

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The HTTP status.
    pub status: u16,
    /// `scimType`, which only some statuses have.
    pub error_type: Option<ErrorType>,
    /// For the administrator who reads the directory's log.
    pub detail: String,
}

/// The values of `scimType` that are in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorType {
    /// A filter cannot be read, or is not supported.
    InvalidFilter,
    /// The path of an operation cannot be read.
    InvalidPath,
    /// The body is not the expected message.
    InvalidSyntax,
    /// A value is missing, has the wrong type, or exceeds a limit.
    InvalidValue,
    /// A required attribute would be removed.
    Mutability,
    /// An operation has nothing to apply to.
    NoTarget,
    /// Another resource has this name.
    Uniqueness,
}

impl Error {
    /// An error with the status that its type has.
    pub fn of(error_type: ErrorType, detail: impl Into<String>) -> Self {
        let status = if error_type == ErrorType::Uniqueness { 409 } else { 400 };
        Self { status, error_type: Some(error_type), detail: detail.into() }
    }

    /// An error without a type.
    pub fn with_status(status: u16, detail: impl Into<String>) -> Self {
        Self { status, error_type: None, detail: detail.into() }
    }

    /// The body of the response.
    pub fn to_json(&self) -> Value {
        let mut body = json!({ "schemas": [SCHEMA], "status": self.status.to_string(), "detail": self.detail });
        if let Some(error_type) = self.error_type {
            body["scimType"] = error_type.as_str().into();
        }
        body
    }
}

impl ErrorType {
    fn as_str(self) -> &'static str {
        match self {
            Self::InvalidFilter => "invalidFilter",
            Self::InvalidPath => "invalidPath",
            Self::InvalidSyntax => "invalidSyntax",
            Self::InvalidValue => "invalidValue",
            Self::Mutability => "mutability",
            Self::NoTarget => "noTarget",
            Self::Uniqueness => "uniqueness",
        }
    }
}

const SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:Error";
