//! The fee that an organisation pays in addition to the cost of its responses.

use crate::charge::Charge;
use crate::money::Money;

/// The fee in parts per million of a cost; none by default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fee {
    /// Added to the cost of responses from the mesh's own accounts: 50 000 is five per cent.
    pub markup_ppm: u32,
    /// Charged for responses from the client's own account at a provider, as a part of the list price. The provider bills the response itself.
    pub own_key_ppm: u32,
}

/// What the client is charged for one generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClientCharge {
    /// The fee.
    pub fee: Money,
    /// The whole amount: cost and fee, or only the fee if the provider bills the client itself.
    pub charged: Money,
}

impl Fee {
    /// The amount for a generation with this charge. The fee is rounded to the nearest pico-dollar; a free response has none.
    pub fn on(&self, charge: &Charge, own_key: bool) -> ClientCharge {
        if own_key {
            let fee = charge.total.share_ppm(self.own_key_ppm);
            return ClientCharge { fee, charged: fee };
        }
        let fee = charge.total.share_ppm(self.markup_ppm);
        ClientCharge { fee, charged: charge.total + fee }
    }

    /// The highest possible amount for a request with the list price `estimate`, whichever account is used.
    pub fn most(&self, estimate: Money) -> Money {
        let charge = Charge { total: estimate, ..Charge::default() };
        self.on(&charge, false).charged.max(self.on(&charge, true).charged)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cost(picodollars: i128) -> Charge {
        Charge { total: Money::from_picodollars(picodollars), ..Charge::default() }
    }

    #[test]
    fn five_per_cent_on_ours_and_the_fee_alone_on_theirs() {
        let fee = Fee { markup_ppm: 50_000, own_key_ppm: 10_000 };
        let ours = fee.on(&cost(2_000_000), false);
        assert_eq!((ours.fee.picodollars(), ours.charged.picodollars()), (100_000, 2_100_000));
        let theirs = fee.on(&cost(2_000_000), true);
        assert_eq!((theirs.fee.picodollars(), theirs.charged.picodollars()), (20_000, 20_000));
        assert_eq!(fee.on(&cost(0), false), ClientCharge::default());
        assert_eq!(Fee::default().on(&cost(7), false).charged.picodollars(), 7);
    }

    proptest! {
        #[test]
        fn the_bound_holds_for_both_accounts(total in 0i128..1_000_000_000_000_000, markup_ppm in 0u32..3_000_000, own_key_ppm in 0u32..3_000_000) {
            let fee = Fee { markup_ppm, own_key_ppm };
            for own_key in [false, true] {
                let toll = fee.on(&cost(total), own_key);
                prop_assert!(toll.charged <= fee.most(Money::from_picodollars(total)));
                prop_assert!(toll.fee <= toll.charged);
            }
        }
    }
}
