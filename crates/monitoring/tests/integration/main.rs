//! Tests of the generated monitoring files.
//!
//! They are one binary, because each further one is compiled and linked on its own.

mod files;
mod promtool;
