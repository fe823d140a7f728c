//! The gRPC services that a control node offers to other processes.

pub mod sync;
