//! The cluster as a whole: which nodes respond, the tasks of the leader, upgrades, and the move to a successor.

pub mod leader;
pub(crate) mod record_file;
pub(crate) mod standing;
pub(crate) mod transition;
pub mod upgrade;
