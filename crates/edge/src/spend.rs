//! Limits, billing and the ledger with its usage totals.

pub(crate) mod alerts;
pub(crate) mod bill;
pub(crate) mod containers;
pub(crate) mod invoice;
pub(crate) mod ledger;
pub(crate) mod mesh_totals;
pub(crate) mod money;
pub(crate) mod quota;
pub(crate) mod share_link;
pub(crate) mod thread_number;
pub(crate) mod totals;
pub(crate) mod unusual_spend;
pub(crate) mod users;
