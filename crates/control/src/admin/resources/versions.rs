//! Optimistic concurrency for one resource: its revision as `ETag`, and the `If-Match` and `If-None-Match` of a write (RFC 9110).

use aide::generate::GenContext;
use aide::openapi::{Operation, StatusCode as DocumentedStatus};
use aide::{OperationInput, OperationOutput};
use axum::extract::FromRequestParts;
use axum::response::{AppendHeaders, IntoResponse, Response};
use http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use http::request::Parts;
use http::{HeaderName, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use tidegate_admin::{AdminError, Json, Result, openapi};

use crate::log::state::{Id, State};

/// A JSON response with the revision of its resource.
pub(super) struct Versioned<T>(pub(super) Option<u64>, pub(super) T);

/// The revisions that a write expects. A resource that does not exist has revision 0.
pub(super) struct Precondition(Vec<Condition>);

enum Condition {
    OneOf(Tags),
    NoneOf(Tags),
}

enum Tags {
    /// `*`: any revision of a resource that exists.
    Any,
    Listed(Vec<u64>),
}

impl Precondition {
    pub(super) fn and_revision(mut self, revision: Option<u64>) -> Self {
        self.0.extend(revision.map(|revision| Condition::OneOf(Tags::Listed(vec![revision]))));
        self
    }

    pub(super) fn check(&self, state: &State, id: &Id) -> Result<()> {
        let revision = state.newest().get(id).map_or(0, |resource| resource.revision);
        let holds = |condition: &Condition| match condition {
            Condition::OneOf(tags) => tags.contain(revision),
            Condition::NoneOf(tags) => !tags.contain(revision),
        };
        if self.0.iter().all(holds) {
            return Ok(());
        }
        let found = if revision == 0 { "does not exist".to_owned() } else { format!("is at revision {revision}") };
        let message = format!("{id} {found}, which the request did not expect: read it again and retry");
        Err(AdminError { revision: Some(revision), ..AdminError::new(StatusCode::PRECONDITION_FAILED, "precondition_failed", message) })
    }
}

impl Tags {
    fn of(parts: &Parts, header: &HeaderName) -> Result<Option<Tags>> {
        let values = parts.headers.get_all(header).iter().map(|value| value.to_str().unwrap_or_default());
        let tags: Vec<&str> = values.flat_map(|value| value.split(',')).map(str::trim).collect();
        // A proxy that compresses responses makes their ETags weak, and a shell drops quotes.
        let revisions: Option<Vec<u64>> = tags.iter().map(|tag| tag.trim_start_matches("W/").trim_matches('"').parse().ok()).collect();
        match (tags.as_slice(), revisions) {
            ([], _) => Ok(None),
            (["*"], _) => Ok(Some(Tags::Any)),
            (_, Some(revisions)) => Ok(Some(Tags::Listed(revisions))),
            (_, None) => Err(AdminError::bad_request(format!("`{header}` is `*` or the ETag of the resource, such as `\"12\"`"))),
        }
    }

    fn contain(&self, revision: u64) -> bool {
        match self {
            Tags::Any => revision != 0,
            Tags::Listed(revisions) => revisions.contains(&revision),
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Precondition {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self> {
        let one_of = Tags::of(parts, &IF_MATCH)?;
        let none_of = Tags::of(parts, &IF_NONE_MATCH)?;
        Ok(Precondition(one_of.map(Condition::OneOf).into_iter().chain(none_of.map(Condition::NoneOf)).collect()))
    }
}

impl OperationInput for Precondition {
    fn operation_input(context: &mut GenContext, operation: &mut Operation) {
        openapi::add_header(
            context,
            operation,
            "if-match",
            "The ETag that was read. The response is 412 if the resource has changed since.",
        );
        openapi::add_header(context, operation, "if-none-match", "With `*`, the response is 412 if the resource exists.");
    }
}

impl<T: Serialize> IntoResponse for Versioned<T> {
    fn into_response(self) -> Response {
        (AppendHeaders(self.0.map(|revision| (ETAG, format!("\"{revision}\"")))), Json(self.1)).into_response()
    }
}

impl<T: JsonSchema> OperationOutput for Versioned<T> {
    type Inner = T;

    fn inferred_responses(context: &mut GenContext, operation: &mut Operation) -> Vec<(Option<DocumentedStatus>, aide::openapi::Response)> {
        let mut responses = Json::<T>::inferred_responses(context, operation);
        responses.iter_mut().for_each(|(_, response)| response.description.push_str(" The header `ETag` has the resource's revision."));
        responses
    }
}
