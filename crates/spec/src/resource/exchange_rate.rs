//! The rates at which statements show other currencies. The ledger stays in US dollars.

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_ledger::Money;
use tidegate_quota::Month;

use crate::document::Place;
use crate::validator::Validator;
use crate::value::{Decimal, Named};

/// The exchange rates of one month.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExchangeRates {
    /// What 1 US dollar is worth in each currency, by its ISO 4217 code: `{EUR: 0.92}`. Up to 6 decimals.
    per_dollar: Named<Decimal>,
}

/// The rate of one currency in one month.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExchangeRate {
    pub month: Month,
    /// Such as `EUR`.
    pub currency: String,
    /// Millionths of the currency for 1 US dollar.
    millionths: u64,
}

impl ExchangeRate {
    /// Reads a currency's code and its rate as they are written.
    ///
    /// # Errors
    /// What is wrong, and what to write.
    pub fn parse(month: Month, currency: &str, per_dollar: &str) -> Result<Self, (String, &'static str)> {
        if currency.len() != 3 || !currency.bytes().all(|byte| byte.is_ascii_uppercase()) || currency == "USD" {
            return Err((format!("`{currency}` is not the code of another currency"), "write its 3 capital letters, such as `EUR`"));
        }
        let exact = Money::parse_usd(per_dollar).ok().map(Money::picodollars).filter(|rate| *rate > 0 && rate % 1_000_000 == 0);
        let Some(millionths) = exact.and_then(|rate| u64::try_from(rate / 1_000_000).ok()) else {
            return Err((
                format!("`{per_dollar}` is not an exchange rate"),
                "write a number above 0 with up to 6 decimals, such as `0.92`",
            ));
        };
        Ok(Self { month, currency: currency.to_owned(), millionths })
    }

    /// An amount of US dollars in this currency, with 12 decimals.
    pub fn convert(&self, dollars: Money) -> Money {
        dollars.times_millionths(self.millionths)
    }

    /// Such as `0.92`.
    pub fn per_dollar(&self) -> String {
        Money::from_picodollars(i128::from(self.millionths) * 1_000_000).to_string()
    }
}

impl Validator<'_> {
    pub(crate) fn exchange_rates(&mut self, months: &Named<ExchangeRates>, section: Place<'_>) -> Vec<ExchangeRate> {
        let mut rates = Vec::new();
        for (name, raw) in &months.0 {
            let Some(month) = Month::parse(name) else {
                self.error_of_key(section, name, format!("`{name}` is not a month"), "write it as `2027-01`");
                continue;
            };
            for (currency, Decimal(per_dollar)) in &raw.per_dollar.0 {
                match ExchangeRate::parse(month, currency, per_dollar) {
                    Ok(rate) => rates.push(rate),
                    Err((message, help)) => self.error(section.get(name).get("per_dollar").get(currency), message, help),
                }
            }
        }
        rates
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_exact_or_rejected() {
        let parse = |currency, rate| ExchangeRate::parse(Month::parse("2027-01").unwrap(), currency, rate);
        let dollars = Money::parse_usd("1234567.89").unwrap();
        assert_eq!(parse("EUR", "0.921234").unwrap().convert(dollars).to_string(), "1137325.91557626");
        assert_eq!(parse("VND", "26300").unwrap().convert(dollars).to_string(), "32469135507");
        for (currency, rate) in
            [("eur", "1"), ("EURO", "1"), ("USD", "1"), ("EUR", "0"), ("EUR", "-1"), ("EUR", "0,92"), ("EUR", "0.1234567")]
        {
            assert!(parse(currency, rate).is_err(), "{currency} {rate}");
        }
    }
}
