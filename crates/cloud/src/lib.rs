//! Identities at AWS, Google Cloud, Azure, OpenAI, Anthropic and OAuth servers: gets their short-lived credentials, renews them, and signs requests.
//!
//! Only the identity that the configuration names is used; there is no chain of defaults. The files, addresses and audiences of a workload
//! identity come from the variables of this process or are fixed, and never from the configuration. So whoever can change that cannot make an
//! edge send a file elsewhere.
//!
//! | module | job |
//! |---|---|
//! | `config`, `bucket` | what the configuration says |
//! | `identity` | the current token, and when it is renewed |
//! | `aws`, `google`, `azure`, `oauth`, `federation` | one token request per kind of identity |
//! | `kubernetes` | new tokens of this pod's service account |
//! | `issuer` | the HTTP client, variables and files of those requests |
//! | `sigv4` | AWS Signature Version 4. Pure |

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod aws;
mod azure;
mod bucket;
mod config;
mod federation;
mod google;
mod identity;
mod issuer;
mod kubernetes;
mod oauth;
mod sigv4;
mod token;

pub use bucket::{ObjectsConfig, ObjectsCredentials};
pub use config::{AssumeRole, AwsSource, IdentityConfig, Secret};
pub use federation::Federation;
pub use identity::Identity;
pub use issuer::TokenEndpoint;
pub use oauth::{ClientAuth, OauthClient};
pub use sigv4::{AwsKeys, Unsigned};
pub use token::{Credential, Token};
