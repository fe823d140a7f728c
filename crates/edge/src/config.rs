//! The configuration of an edge. Its types are defined in [`tidegate_spec`].
//!
//! [`EdgeConfig`] is fixed for the life of the process, and [`MeshConfig`] is what a reload replaces. A `MeshConfig` is proven good only by compiling
//! it ([`crate::check`]), which is also what `tidegate check` runs.

#[cfg(test)]
pub(crate) mod testing;

pub use tidegate_spec::process::*;
pub use tidegate_spec::resource::*;
pub use tidegate_spec::{MeshConfig, Policies};
