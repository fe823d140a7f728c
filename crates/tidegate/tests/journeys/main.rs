//! What a user does with the real binary, once of each kind. `bash .ci/test` runs these, so they need no other program and no root.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client_apis;
mod machine;
mod mesh;
mod one_server;
