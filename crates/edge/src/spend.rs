//! What requests may use, what they used and what it cost: limits, bills, the ledger and its sums.

pub(crate) mod alerts;
pub(crate) mod bill;
pub(crate) mod invoice;
pub(crate) mod ledger;
pub(crate) mod mesh_totals;
pub(crate) mod money;
pub(crate) mod quota;
pub(crate) mod share_link;
pub(crate) mod thread_number;
pub(crate) mod totals;
pub(crate) mod users;
