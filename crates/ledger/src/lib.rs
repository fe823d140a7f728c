//! Prices usage, and defines the record of a generation and the usage totals.
//!
//! Pure arithmetic with arguments: no clock, no I/O, no floating point. Money is counted in whole pico-dollars (1e-12 USD), because provider
//! prices are multiples of a pico-dollar per token, and sums of integers have no rounding errors. This crate only says what one generation cost;
//! it does not count what a key may still spend.
//!
//! ```
//! use tidegate_ledger::{PriceTable, Rate, Usage};
//!
//! let prices = PriceTable {
//!     prompt: Rate::per_million_usd("2.50")?,
//!     completion: Rate::per_million_usd("10")?,
//!     ..PriceTable::default()
//! };
//! let usage = Usage { prompt_tokens: 1_000, completion_tokens: 200, ..Usage::default() };
//! assert_eq!(prices.charge(&usage, 1200).total.to_string(), "0.0045");
//! # Ok::<(), tidegate_ledger::MoneyError>(())
//! ```

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod charge;
mod decimal;
mod fee;
mod generation;
mod invoice;
mod journal_config;
mod money;
mod option;
mod price;
mod retention_clock;
mod rollup;
pub mod tags;
#[doc(hidden)]
pub mod testing;
mod usage;

pub use charge::{Charge, Ending, SERVER_ERROR_TYPES};
pub use decimal::DecimalText;
pub use fee::{ClientCharge, Fee};
pub use generation::{ApiType, AttemptRecord, Generation, Line, UnixMillis};
pub use invoice::{Billable, Invoice, Itemization, LineItem};
pub use journal_config::{ExportConfig, JournalConfig};
pub use money::{Money, MoneyError, Rate};
pub use option::{PriceOption, PriceOptions, PriceTime};
pub use price::{PriceOverride, PriceTable, UtcWindow};
pub use retention_clock::RetentionClock;
pub use rollup::{
    Addend, BudgetMark, CANARIES_KEY, FIRST_TOKEN_BOUNDS_MS, Facet, Facets, Filter, Increments, ItemName, PROBES_KEY, Period,
    RESPONSE_CACHE, RecentTotals, Retention, Row, RunningTotals, UsageTotals, abandoned_key, is_own_key, is_probe_key, shadow_key,
};
pub use usage::{Metered, Usage};
