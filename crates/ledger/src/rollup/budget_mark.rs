//! What the budgets of end users have counted. It is kept among the totals of end users, under a name that does not tell who they are.

use std::sync::Arc;

use super::{Facets, Period, Row, UsageTotals};

/// One period of one end user's budget that has counted a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BudgetMark {
    /// From [`BudgetMark::name_of`].
    pub name: Arc<str>,
    /// The UTC day on which the period begins, so that its total is one row in any time zone. For a lifetime budget, that of the request.
    pub day: u32,
}

impl BudgetMark {
    /// The name for a keyed hash of the budget's counter, in hexadecimal.
    pub fn name_of(hash: &str) -> Arc<str> {
        format!("{PREFIX}{hash}").into()
    }

    /// Whether this name of an end user is that of a budget. Reports leave such rows out.
    pub fn is_name(user: &str) -> bool {
        user.starts_with(PREFIX)
    }

    /// The row for a request with these totals.
    pub fn row(&self, region: &Arc<str>, request: &UsageTotals) -> Row {
        Row {
            period: Period::Day(self.day),
            facets: Facets { user: Arc::clone(&self.name), region: Arc::clone(region), ..Facets::default() },
            totals: UsageTotals { requests: request.requests, charged: request.charged, ..UsageTotals::default() },
        }
    }
}

/// The unit separator. An end user whose name begins with it counts as `(other)`.
const PREFIX: char = '\u{1f}';
