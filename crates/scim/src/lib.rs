//! SCIM 2.0 (RFC 7643 and 7644) for users and groups, with the spellings of Microsoft Entra ID and Okta. Pure.
//!
//! It reads requests into a [`Change`] or a [`Query`], and writes resources and errors. It stores nothing, and knows nothing of access.
//!
//! A directory stops provisioning when too many of its calls fail, and its leavers then keep their access. So whatever has one meaning is
//! accepted, and attributes that the schema does not have are dropped without an error. Passwords are among those.

mod change;
pub mod discovery;
mod error;
mod filter;
mod operation;
mod path;
mod query;
mod schema;
mod value;

pub use change::{Active, Change, MemberChange};
pub use error::{Error, ErrorType};
pub use filter::{Filter, Lookup};
pub use operation::Operations;
pub use query::{Query, Selection, list_response};
pub use schema::ResourceType;

/// The attributes of a resource under their canonical names. Those of the enterprise extension stand beside the others.
pub type Attributes = serde_json::Map<String, serde_json::Value>;
