//! YAML and JSON with the position of every value, and reports that point at those positions.
//!
//! Files, resources of the control plane and the catalog are all read here, so they follow the same rules and get the same messages.

mod de;
pub(crate) mod duration;
pub mod emit;
mod escape;
pub mod json;
mod mapping;
mod mask;
mod place;
mod problem;
mod read;
mod spelling;
pub mod suggest;
mod tree;
mod yaml;

pub use de::ReadError;
pub(crate) use de::TEXT_OR_MAPPING;
pub use escape::visible;
pub(crate) use place::Place;
pub use problem::{Finding, Problem, Report, Scope, Severity, Source};
pub(crate) use read::read_structure;
pub use read::{Environment, Reading, read, read_file, read_source, read_tree, read_with};
pub use spelling::{SPELLINGS, Spelling};
pub use tree::{Entry, Node, SourceId, Span, Value};
