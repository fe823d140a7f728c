//! OpenID Connect and claim matching, for the edge, the console and `tidegate login`.
//!
//! It builds requests and reads responses, and sends nothing: each of the three has its own HTTP client, caching and retries. Time and
//! randomness are arguments.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod claims;
mod client;
mod directory;
mod discovery;
mod person;
mod token;

pub use claims::{Claims, Undecided};
pub use client::{Authorization, Client, Pkce, SecretIn};
pub use directory::{DirectoryName, directory_of};
pub use discovery::{Metadata, is_confidential};
pub use jsonwebtoken::Algorithm;
pub use person::PersonId;
pub use token::{KeySet, TokenError, Unverified};
