//! Identities at AWS, Google Cloud and Azure: gets their short-lived credentials, renews them, and signs requests.
//!
//! Only the identity that the configuration names is used; there is no chain of defaults. The files and addresses of a workload identity come
//! from the variables of this process and never from the configuration, so whoever can change that cannot make an edge send a file elsewhere.
//!
//! | module | job |
//! |---|---|
//! | `config`, `bucket` | what the configuration says |
//! | `identity` | the current token, and when it is renewed |
//! | `aws`, `google`, `azure` | one token request per kind of identity |
//! | `issuer` | the HTTP client, variables and files of those requests |
//! | `sigv4` | AWS Signature Version 4. Pure |

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod aws;
mod azure;
mod bucket;
mod config;
mod google;
mod identity;
mod issuer;
mod sigv4;
mod token;

pub use bucket::{ObjectsConfig, ObjectsCredentials};
pub use config::{AssumeRole, AwsSource, IdentityConfig, Secret};
pub use identity::Identity;
pub use sigv4::{AwsKeys, Unsigned};
pub use token::{Credential, Token};
