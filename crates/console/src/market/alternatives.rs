//! Finds the cheapest healthy endpoint of the same model that is no worse in any respect.

use tidegate_ledger::{Money, UsageTotals};
use tidegate_routing::{Endpoint, Preferences, Quantization};

use crate::catalog::{Catalog, Offer};

/// What the same tokens would cost elsewhere, at today's rates.
pub(crate) struct Alternative<'a> {
    pub(crate) offer: Offer<'a>,
    pub(crate) saving: Money,
}

/// `None` unless an alternative saves at least 5%. `is_healthy` judges an endpoint in the region where the tokens were used.
pub(crate) fn cheapest<'a>(
    catalog: &'a Catalog,
    used_at: Offer<'a>,
    used: &UsageTotals,
    preferences: &Preferences,
    is_healthy: impl Fn(&str) -> bool,
) -> Option<Alternative<'a>> {
    let candidates = catalog.offers_of(&used_at.endpoint.model).filter(|offer| {
        is_no_worse(offer.endpoint, used_at.endpoint)
            && is_healthy(&offer.endpoint.name)
            && catalog.snapshot.exclusion(offer.endpoint, preferences).is_none()
    });
    let offer = candidates.min_by_key(|offer| offer.prices.cost(used))?;
    let cost = used_at.prices.cost(used);
    let saving = cost - offer.prices.cost(used);
    (saving > Money::ZERO && saving.picodollars().saturating_mul(20) >= cost.picodollars()).then_some(Alternative { offer, saving })
}

fn is_no_worse(other: &Endpoint, used: &Endpoint) -> bool {
    let longest_output = |endpoint: &Endpoint| endpoint.max_output.unwrap_or(endpoint.context_length);
    let precise = other.quantization == used.quantization || bits(other.quantization).0 >= bits(used.quantization).1;
    other.context_length >= used.context_length
        && longest_output(other) >= longest_output(used)
        && precise
        && other.parameters.contains(used.parameters)
        && other.inputs.contains(used.inputs)
        && (used.data.trains || !other.data.trains)
        && (used.data.retains || !other.data.retains)
}

/// The least and the most bits per weight that a precision may stand for.
fn bits(precision: Quantization) -> (u8, u8) {
    use Quantization::{Bf16, Fp4, Fp6, Fp8, Fp16, Fp32, Int4, Int8, Mxfp4, Mxfp8, Nvfp4, Unknown};
    match precision {
        Int4 | Fp4 | Mxfp4 | Nvfp4 => (4, 4),
        Fp6 => (6, 6),
        Int8 | Fp8 | Mxfp8 => (8, 8),
        Fp16 | Bf16 => (16, 16),
        Fp32 => (32, 32),
        Unknown => (4, 16),
    }
}

#[cfg(test)]
mod tests {
    use tidegate_routing::{DataPolicy, EndpointSpec, ParameterSet, Tier};

    use super::*;
    use crate::tests::fixture::catalog_of;

    /// The saving on a million prompt tokens at $10, in dollars.
    fn saving(cents: u64, change: impl Fn(&mut EndpointSpec), preferences: &str, healthy: bool) -> Option<String> {
        let used = EndpointSpec::new("used", "a", "x/m");
        let mut other = EndpointSpec::new("other", "b", "x/m");
        change(&mut other);
        let catalog = catalog_of(vec![(used, 1_000), (other, cents)], Vec::new());
        let tokens = UsageTotals { prompt_tokens: 1_000_000, ..UsageTotals::default() };
        let found = cheapest(&catalog, catalog.offer("used").unwrap(), &tokens, &Preferences::parse(preferences).unwrap(), |_| healthy);
        found.map(|found| found.saving.to_string())
    }

    #[test]
    fn an_alternative_is_healthy_allowed_and_at_least_five_percent_cheaper() {
        assert_eq!(saving(950, |_| {}, "{}", true).as_deref(), Some("0.5"));
        assert_eq!(saving(951, |_| {}, "{}", true), None);
        assert_eq!(saving(100, |_| {}, "{}", false), None);
        assert_eq!(saving(100, |_| {}, r#"{"only": ["a"]}"#, true), None);
        assert_eq!(saving(100, |other| other.quantization = Quantization::Bf16, r#"{"order": ["a"]}"#, true).as_deref(), Some("9"));
    }

    #[test]
    fn an_endpoint_that_is_worse_in_any_way_is_no_alternative() {
        let changes: [fn(&mut EndpointSpec); 8] = [
            |other| other.context_length -= 1,
            |other| other.max_output = Some(10),
            |other| other.quantization = Quantization::Fp8,
            |other| other.parameters = ParameterSet::EMPTY,
            |other| other.data = DataPolicy { trains: true, retains: false },
            |other| other.data = DataPolicy { trains: false, retains: true },
            |other| other.tier = Tier::Flex,
            |other| other.drained = true,
        ];
        for (number, change) in changes.into_iter().enumerate() {
            assert_eq!(saving(100, change, "{}", true), None, "change {number}");
        }
    }
}
