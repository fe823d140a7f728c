//! How prices have changed: a chained Fisher index of list prices, and an index of the price that was paid per token.

use serde::Serialize;
use tidegate_ledger::{Money, UsageTotals};

use super::{MarketTotals, Measure, ratio};
use crate::catalog::Prices;

/// What was used of each endpoint in one week.
pub(crate) type Basket<'a> = Vec<(&'a str, &'a UsageTotals)>;

/// Both are 100 in the first week that has use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub(crate) struct Point {
    /// What the same tokens would cost.
    pub(crate) price: Option<f64>,
    /// Spend per token.
    pub(crate) paid: Option<f64>,
    /// Paid divided by price: what the choice of models and caching did.
    pub(crate) mix: Option<f64>,
}

/// One point per week. `prices` gives an endpoint's rates on the last day of the week with this position.
pub(crate) fn chain(weeks: &[Basket<'_>], prices: impl Fn(&str, usize) -> Option<Prices>) -> Vec<Point> {
    let per_token = |basket: &Basket<'_>| {
        let mut totals = MarketTotals::default();
        basket.iter().for_each(|(_, used)| totals += MarketTotals::from(*used));
        ratio(Measure::Spend.of(&totals), Measure::Tokens.of(&totals))
    };
    // The cost of a basket at the prices of `week`, divided by its cost at those of the week before.
    let relative = |basket: &Basket<'_>, week: usize| {
        let mut before = Money::ZERO;
        let mut after = Money::ZERO;
        for (endpoint, used) in basket {
            if let Some((old, new)) = prices(endpoint, week - 1).zip(prices(endpoint, week)) {
                before += old.cost(used);
                after += new.cost(used);
            }
        }
        ratio(after.picodollars() as f64, before.picodollars() as f64)
    };
    let mut points = vec![Point::default(); weeks.len()];
    let Some((first, base)) = weeks.iter().enumerate().find_map(|(week, basket)| Some((week, per_token(basket)?))) else { return points };
    let mut price = 100.0;
    for week in first..weeks.len() {
        if week > first {
            let links = relative(&weeks[week - 1], week).zip(relative(&weeks[week], week));
            price *= links.map_or(1.0, |(laspeyres, paasche)| (laspeyres * paasche).sqrt());
        }
        let paid = per_token(&weeks[week]).and_then(|paid| ratio(100.0 * paid, base));
        points[week] = Point { price: Some(price), paid, mix: paid.and_then(|paid| ratio(100.0 * paid, price)) };
    }
    points
}

/// The change of the price index per year, from 12 weeks on.
pub(crate) fn yearly_change(points: &[Point]) -> Option<f64> {
    let weeks = points.iter().filter(|point| point.price.is_some()).count().checked_sub(1).filter(|weeks| *weeks >= 12)?;
    Some((points.last()?.price? / 100.0).powf(52.0 / weeks as f64) - 1.0)
}

#[cfg(test)]
mod tests {
    use tidegate_ledger::{PriceTable, Rate};

    use super::*;

    fn prices(dollars: u64) -> Prices {
        Prices::of(&PriceTable { prompt: Rate::from_picodollars(dollars * 1_000_000), ..PriceTable::default() })
    }

    fn used(millions: u64, dollars: u64) -> UsageTotals {
        let tokens = UsageTotals { prompt_tokens: millions * 1_000_000, ..UsageTotals::default() };
        UsageTotals { cost: prices(dollars).cost(&tokens), ..tokens }
    }

    fn shown(point: Point) -> [String; 3] {
        [point.price, point.paid, point.mix].map(|value| value.map_or("-".to_owned(), |value| format!("{value:.1}")))
    }

    #[test]
    fn the_worked_example() {
        let totals = [used(100, 1), used(100, 10), used(300, 1), used(100, 8)];
        let weeks = [vec![("a", &totals[0]), ("b", &totals[1])], vec![("a", &totals[2]), ("b", &totals[3])]];
        let points = chain(&weeks, |endpoint, week| Some(prices(if endpoint == "a" { 1 } else { [10, 8][week] })));
        assert_eq!(shown(points[0]), ["100.0"; 3]);
        assert_eq!(shown(points[1]), ["83.2", "50.0", "60.1"]);
    }

    #[test]
    fn empty_weeks_and_new_endpoints_do_not_move_the_price_index() {
        let totals = [used(1, 4), used(1, 1)];
        let weeks = [vec![], vec![("a", &totals[0])], vec![("a", &totals[0]), ("new", &totals[1])], vec![]];
        let points = chain(&weeks, |endpoint, week| if endpoint == "a" { Some(prices(4)) } else { (week >= 2).then(|| prices(1)) });
        let points: Vec<_> = points.into_iter().map(shown).collect();
        assert_eq!(points, [["-"; 3], ["100.0"; 3], ["100.0", "62.5", "62.5"], ["100.0", "-", "-"]]);
    }

    #[test]
    fn ten_percent_less_in_26_weeks_is_19_percent_a_year() {
        let mut points = vec![Point { price: Some(90.0), ..Point::default() }; 27];
        assert!((yearly_change(&points).unwrap() + 0.19).abs() < 1e-12);
        points.truncate(12);
        assert_eq!(yearly_change(&points), None);
    }
}
