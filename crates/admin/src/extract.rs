//! Extractors that reject with an [`AdminError`]. Those of `axum` reject with plain text.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::extract::path::ErrorKind;
use axum::extract::rejection::PathRejection;
use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use tidegate_runtime::BoxFuture;

use crate::error::AdminError;

/// The `{…}` segments of the path, as the fields of a struct.
#[derive(Debug)]
pub struct Path<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Path<T> {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, AdminError> {
        let rejection = match axum::extract::Path::from_request_parts(parts, state).await {
            Ok(axum::extract::Path(segments)) => return Ok(Path(segments)),
            Err(rejection) => rejection,
        };
        if let PathRejection::FailedToDeserializePathParams(failure) = &rejection
            && let ErrorKind::ParseErrorAtKey { key, expected_type: "u64", .. } = failure.kind()
        {
            return Err(AdminError::bad_request(format!("a {key} is a whole number")));
        }
        Err(AdminError::bad_request(rejection.body_text()))
    }
}

/// The query parameters, as the fields of a struct. Unknown parameters are ignored, and the first of repeated ones is used.
#[derive(Debug)]
pub struct Query<T>(pub T);

impl<T: DeserializeOwned> Query<T> {
    /// Parses the text after the question mark.
    pub fn parse(query: &str) -> Result<T, AdminError> {
        let mut first = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            first.entry(name).or_insert(value);
        }
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(&first).finish();
        serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(form_urlencoded::parse(query.as_bytes()))).map_err(|error| {
            let name = error.path().to_string();
            let reason = error.inner().to_string();
            AdminError::bad_request(match first.get(name.as_str()) {
                // The standard library's own words are "invalid digit found in string".
                Some(value) if value.parse::<u64>().is_err_and(|error| error.to_string() == reason) => {
                    format!("`{name}: {value}` is not a whole number")
                }
                Some(value) => format!("`{name}={value}`: {reason}"),
                None => reason,
            })
        })
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Query<T> {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, AdminError> {
        Query::parse(parts.uri.query().unwrap_or_default()).map(Query)
    }
}

/// Deserializes a boolean query parameter: `?stale`, `?stale=1` and `?stale=true` are all true.
pub fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "false" | "0" => Ok(false),
        "true" | "1" | "" => Ok(true),
        _ => Err(D::Error::custom("use `true` or `false`")),
    }
}

/// Reads a whole request body of at most `limit` bytes.
pub fn read_body(body: Body, limit: usize) -> BoxFuture<'static, Result<Bytes, AdminError>> {
    Box::pin(async move {
        match tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
            Ok(Ok(collected)) => Ok(collected.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                let message = format!("the body is larger than {limit} bytes: send it in parts");
                Err(AdminError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message))
            }
            Ok(Err(error)) => Err(AdminError::bad_request(format!("the body could not be read: {error}"))),
            Err(_elapsed) => Err(AdminError::new(StatusCode::REQUEST_TIMEOUT, "too_slow", "the body took too long")),
        }
    })
}

/// Long enough to upload a backup.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Page {
        limit: Option<u64>,
        #[serde(default, deserialize_with = "flag")]
        stale: bool,
    }

    #[test]
    fn the_first_of_repeated_parameters_is_used() {
        assert_eq!(Query::<Page>::parse("limit=3&other=1&limit=x&stale").unwrap(), Page { limit: Some(3), stale: true });
        assert_eq!(Query::<Page>::parse("").unwrap(), Page { limit: None, stale: false });
    }

    #[test]
    fn an_invalid_parameter_is_named_with_its_value() {
        let message = |query| Query::<Page>::parse(query).unwrap_err().message;
        assert_eq!(message("limit=-1"), "`limit: -1` is not a whole number");
        assert_eq!(message("stale=yes"), "`stale=yes`: use `true` or `false`");
    }

    #[tokio::test]
    async fn a_body_over_the_limit_is_rejected() {
        assert_eq!(read_body(Body::from("1234"), 4).await.unwrap(), "1234");
        assert_eq!(read_body(Body::from("12345"), 4).await.unwrap_err().status, StatusCode::PAYLOAD_TOO_LARGE);
    }
}
