//! Formats exact amounts of money as decimal text for responses.

use tidegate_ledger::DecimalText;
use tidegate_wire::Cost;

use crate::spend::bill::Bill;

/// The amounts of one response, as JSON number texts.
pub(crate) struct CostText {
    total: DecimalText,
    upstream: DecimalText,
    prompt: DecimalText,
    completion: DecimalText,
    own_key: bool,
}

impl CostText {
    pub(crate) fn of(bill: &Bill) -> Self {
        let charge = &bill.charge;
        let total = bill.toll.charged.text();
        Self {
            total,
            // As a rule nothing is added to what the provider asks.
            upstream: if bill.upstream == bill.toll.charged { total } else { bill.upstream.text() },
            prompt: charge.prompt.text(),
            completion: charge.completion.text(),
            own_key: bill.own_key,
        }
    }

    pub(crate) fn as_cost(&self) -> Cost<'_> {
        Cost {
            total: self.total.as_str(),
            upstream: self.upstream.as_str(),
            upstream_prompt: self.prompt.as_str(),
            upstream_completion: self.completion.as_str(),
            is_byok: self.own_key,
        }
    }
}
