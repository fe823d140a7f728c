//! Makes `cargo run` and the tests share one build. This crate has no code.
//!
//! Cargo compiles a dependency once for each set of features, and with it every crate above. Tests need a few features that the program does not, such as
//! tokio's virtual time. As a default member of the workspace, this crate turns those on for `cargo run` too. Nothing depends on it, so `cargo install`
//! and builds with `--package tidegate` leave them off.
