//! What callers ask for, against every endpoint of the shipped catalog, with vendors that are as strict as the real ones.
//!
//! Each cell is a real request through a real edge. It may be served as asked, served by the nearest thing with a header that says so,
//! or refused by the edge with the field's name. A vendor's own refusal is never an answer to a caller, and nothing is left out in silence.

mod cell;
mod feature;
mod fleet;
mod reply;
mod table;

pub use cell::{Cell, Outcome};
pub use feature::{Feature, asks};
pub use fleet::{CatalogEndpoint, Fleet};
pub use table::Table;
