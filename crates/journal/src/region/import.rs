//! Reads the original totals for `tidegate import redis`, a few rows at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_ledger::{Period, Row};
use tidegate_quota::StoreError;

use super::{RegionLedger, Series};

/// The original totals at one moment.
#[derive(Debug)]
pub struct Originals {
    /// Whose totals there are.
    pub owners: BTreeSet<String>,
    /// The requests in all of them. It grows with every record that is added.
    pub requests: u64,
}

/// The original rows that are still to be read.
pub struct OriginalRows<'a> {
    region: &'a RegionLedger,
    keys: Vec<(Period, String)>,
}

impl RegionLedger {
    /// Reads one row for each key that has original totals.
    pub async fn originals(&self) -> Result<Originals, StoreError> {
        let owners = self.owners(Series::Original).await?;
        let mut requests = 0;
        let keys: Vec<_> = owners.iter().map(|owner| (Period::Total, self.totals_key(Series::Original, owner, Period::Total))).collect();
        let mut rest = OriginalRows { region: self, keys };
        while let Some(rows) = rest.next().await? {
            requests += Row::sum(&rows).requests;
        }
        Ok(Originals { owners, requests })
    }

    /// The IDs of the journals that have added to the totals.
    pub async fn journals(&self) -> Result<Vec<String>, StoreError> {
        let fields_and_values = self.scan("HSCAN", &self.places_key()).await?;
        let fields = fields_and_values.iter().step_by(2).map(|field| String::from_utf8_lossy(field).into_owned());
        Ok(fields.filter(|field| !field.ends_with(":own")).collect())
    }

    /// The rows of one of [`Originals::owners`].
    pub fn original_rows(&self, owner: &str, periods: &[Period]) -> OriginalRows<'_> {
        OriginalRows {
            region: self,
            keys: periods.iter().map(|period| (*period, self.totals_key(Series::Original, owner, *period))).collect(),
        }
    }
}

impl OriginalRows<'_> {
    /// The rows of one period, or of several small ones. `None` after the last. After an error, the next call reads the same rows.
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>, StoreError> {
        if self.keys.is_empty() {
            return Ok(None);
        }
        let (mut rows, read) = self.region.first_rows(&self.keys).await?;
        self.keys.drain(..read);
        // Redis keeps totals since the beginning without their region, and budgets are restored by region.
        for row in rows.iter_mut().filter(|row| row.period == Period::Total) {
            row.facets.region = Arc::clone(&self.region.name);
        }
        Ok(Some(rows))
    }
}
