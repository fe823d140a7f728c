//! Totals of line items: what a bill with quantities and unit prices is made of.

use std::borrow::Cow;
use std::fmt;

use super::UsageTotals;
use crate::generation::Generation;
use crate::money::{Money, Rate};

/// What line items must have in common to be added up. As text, it is `UNIT@PICODOLLARS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemName<'a> {
    /// Such as `prompt_tokens`.
    pub unit: Cow<'a, str>,
    /// `None` for a discount, an adjustment, or a unit without a price.
    pub rate: Option<Rate>,
}

/// The line items of one row of usage.
#[derive(Debug, Default)]
pub(super) struct Items(Vec<(ItemName<'static>, Counts)>);

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    quantity: u64,
    amount: Money,
    /// The part of `amount` that a provider has billed to the client's own account.
    own_key_amount: Money,
}

impl<'a> ItemName<'a> {
    /// Reads the text form.
    pub fn parse(text: &'a str) -> Self {
        let (unit, rate) = text.rsplit_once('@').unwrap_or((text, ""));
        Self { unit: unit.into(), rate: rate.parse().ok().map(Rate::from_picodollars) }
    }
}

impl fmt::Display for ItemName<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}@", self.unit)?;
        self.rate.map_or(Ok(()), |rate| write!(out, "{}", rate.picodollars()))
    }
}

impl Items {
    /// Items beyond the bounds are left out. Readers see that as a difference to the row's cost.
    pub(super) fn add(&mut self, record: &Generation) {
        for item in &record.itemization.items {
            let at = match self.0.iter().position(|(name, _)| name.rate == item.rate && name.unit == item.unit) {
                Some(at) => at,
                None if self.0.len() >= MOST_ITEMS || item.unit.len() > LONGEST_UNIT => continue,
                None => {
                    self.0.push((ItemName { unit: item.unit.clone(), rate: item.rate }, Counts::default()));
                    self.0.len() - 1
                }
            };
            let counts = &mut self.0[at].1;
            counts.quantity = counts.quantity.saturating_add(item.quantity);
            counts.amount += item.amount;
            counts.own_key_amount += if record.is_byok { item.amount } else { Money::ZERO };
        }
    }

    pub(super) fn totals(&self) -> impl Iterator<Item = (&ItemName<'static>, UsageTotals)> {
        self.0.iter().map(|(name, Counts { quantity, amount, own_key_amount })| {
            (name, UsageTotals { quantity: *quantity, cost: *amount, own_key_cost: *own_key_amount, ..UsageTotals::default() })
        })
    }
}

/// In one row and report. Providers name some units.
const MOST_ITEMS: usize = 64;
const LONGEST_UNIT: usize = 100;
