//! The orders in which requests are listed, and the cursors of their pages.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RequestSummary;
use crate::{AdminError, Result};

/// What requests are sorted by.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RequestSort {
    /// Their arrival.
    #[default]
    Time,
    /// How long they took.
    Duration,
    /// The id of the API key, or of a person's tokens.
    Key,
    /// The workspace.
    #[serde(alias = "team")]
    Workspace,
    /// The model.
    Model,
    /// The provider of the last attempt.
    Provider,
    /// Their `ending`.
    Outcome,
    /// The client's address, as text.
    ClientAddress,
}

/// The direction of a sort.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SortOrder {
    /// The smallest first.
    Asc,
    /// The largest first.
    #[default]
    Desc,
}

/// What one request is sorted by, before its id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SortValue {
    /// Milliseconds.
    Number(u64),
    /// Compared byte by byte.
    Text(String),
}

impl RequestSort {
    /// Every order, with its name in a query.
    pub const ALL: [(RequestSort, &'static str); 8] = [
        (Self::Time, "time"),
        (Self::Duration, "duration"),
        (Self::Key, "key"),
        (Self::Workspace, "workspace"),
        (Self::Model, "model"),
        (Self::Provider, "provider"),
        (Self::Outcome, "outcome"),
        (Self::ClientAddress, "client_address"),
    ];

    /// The value by which this order places a request.
    pub fn value_of(self, request: &RequestSummary) -> SortValue {
        match self {
            Self::Time => SortValue::Number(RequestSummary::arrival_ms(&request.id).unwrap_or_default()),
            Self::Duration => SortValue::Number(request.duration_ms.unwrap_or_default()),
            Self::Key => SortValue::Text(request.key.clone()),
            Self::Workspace => SortValue::Text(request.workspace.clone().unwrap_or_default()),
            Self::Model => SortValue::Text(request.model.clone()),
            Self::Provider => SortValue::Text(request.providers.last().cloned().unwrap_or_default()),
            Self::Outcome => SortValue::Text(request.ending.clone()),
            Self::ClientAddress => SortValue::Text(request.client_address.map(|address| address.to_string()).unwrap_or_default()),
        }
    }

    /// The cursor of the page that follows a request.
    pub fn cursor_after(self, request: &RequestSummary) -> String {
        match self.value_of(request) {
            _ if self == Self::Time => request.id.clone(),
            SortValue::Number(number) => format!("{}:{number}", request.id),
            SortValue::Text(text) => format!("{}:{text}", request.id),
        }
    }

    /// The value and the id of the request that a cursor names.
    pub fn parse_cursor(self, cursor: &str) -> Result<(SortValue, &str)> {
        let invalid = || AdminError::bad_request("`cursor` is not the `next_cursor` of a page with this `sort`. Start without it");
        let (id, value) = match self {
            Self::Time => (cursor, ""),
            _ => cursor.split_once(':').ok_or_else(invalid)?,
        };
        let arrival_ms = RequestSummary::arrival_ms(id).ok_or_else(invalid)?;
        let value = match self {
            Self::Time => SortValue::Number(arrival_ms),
            Self::Duration => SortValue::Number(value.parse().map_err(|_| invalid())?),
            _ => SortValue::Text(value.to_owned()),
        };
        Ok((value, id))
    }
}
