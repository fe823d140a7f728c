//! The edge's HTTP APIs for clients and operators: routes, their descriptions, status and gauges.

pub(crate) mod alert_gauges;
pub(crate) mod gauges;
pub(crate) mod handler;
mod health_figures;
pub(crate) mod openapi;
pub(crate) mod operations;
pub(crate) mod pools;
pub(crate) mod problem_times;

pub use handler::routes;
