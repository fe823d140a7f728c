//! The totals and line items of one day, with only the figures that FOCUS needs.

use tidegate_admin::Result;
use tidegate_ledger::{Facet, Facets, Money, Period, Row, UsageTotals};

use crate::context::Context;
use crate::data::Slice;
use crate::tally::{NameId, Names, Tally};

pub(super) struct Day {
    names: Names,
    /// Sorted by their names, so the totals of a group come before its line items.
    sums: Vec<([NameId; 9], Figures)>,
}

#[derive(Default)]
struct Figures {
    quantity: u64,
    /// The cost of a line item, or the charge of the totals.
    amount: Money,
    fee: Money,
    own_key_cost: Money,
}

impl Day {
    pub(super) async fn load(cx: &Context<'_>, day: u32) -> Result<Self> {
        let days = day..day + 1;
        let mut tally = Tally::<9, Figures>::default();
        // Items first: what arrives between the two reads is then a charge without line items, and never a negative one.
        let mut add_item = |Row { facets, totals, .. }: &Row| {
            if !facets.item.is_empty() {
                let sum = tally.entry(BY.map(|facet| &**facets.get(facet)));
                sum.quantity += totals.quantity;
                sum.amount += totals.cost;
                sum.own_key_cost += totals.own_key_cost;
            }
        };
        cx.data.scan(&Slice::days(&BY).day_by_day(), &days, &mut add_item).await?;
        let mut add_totals = |Row { facets, totals, .. }: &Row| {
            let sum = tally.entry(BY.map(|facet| if facet == Facet::Item { "" } else { &**facets.get(facet) }));
            sum.amount += totals.charged;
            sum.fee += totals.fee;
            sum.own_key_cost += totals.own_key_cost;
        };
        cx.data.scan(&Slice::days(&BY[..ITEM]).day_by_day(), &days, &mut add_totals).await?;

        let (names, mut sums) = tally.finish();
        sums.sort_unstable_by(|(a, _), (b, _)| names.compare(a, b));
        Ok(Self { names, sums })
    }

    /// The totals of each group, with its line items.
    pub(super) fn groups(&self) -> Box<dyn Iterator<Item = (Row, Vec<Row>)> + Send + '_> {
        let groups = self.sums.chunk_by(|(a, _), (b, _)| a[..ITEM] == b[..ITEM]);
        Box::new(groups.filter_map(|group| self.rows_of(group)))
    }

    /// `None` for line items without totals.
    fn rows_of(&self, group: &[([NameId; 9], Figures)]) -> Option<(Row, Vec<Row>)> {
        let ((names, sum), items) = group.split_first()?;
        let [model, provider, key, organisation, workspace, region, tags, month, item] = names.map(|name| self.names.shared(name));
        if !item.is_empty() {
            return None;
        }
        let facets = Facets { model, provider, key, organisation, workspace, region, tags, month, ..Facets::default() };
        let totals = UsageTotals { charged: sum.amount, fee: sum.fee, own_key_cost: sum.own_key_cost, ..UsageTotals::default() };
        let item = |(names, sum): &([NameId; 9], Figures)| Row {
            period: Period::Total,
            facets: Facets { item: self.names.shared(names[ITEM]), ..Facets::default() },
            totals: UsageTotals { quantity: sum.quantity, cost: sum.amount, own_key_cost: sum.own_key_cost, ..UsageTotals::default() },
        };
        Some((Row { period: Period::Total, facets, totals }, items.iter().map(item).collect()))
    }
}

/// In the order of the file.
const BY: [Facet; 9] = [
    Facet::Model,
    Facet::Provider,
    Facet::Key,
    Facet::Organisation,
    Facet::Workspace,
    Facet::Region,
    Facet::Tags,
    Facet::Month,
    Facet::Item,
];
const ITEM: usize = 8;
