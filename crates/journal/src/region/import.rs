//! Reads the original totals for control nodes, a few rows at a time.
//!
//! Redis does not say whether an import is due: a restored cluster lacks what an earlier one has acknowledged. The edge compares
//! [`Originals::requests`] with what the cluster has.

use std::collections::BTreeSet;
use std::time::Duration;

use redis::cmd;
use tidegate_ledger::{Period, Row};
use tidegate_quota::StoreError;

use super::{RegionLedger, Series, parsed};

/// The original totals at one moment.
#[derive(Debug)]
pub struct Originals {
    /// Whose totals there are.
    pub owners: BTreeSet<String>,
    /// The requests in all of them. It grows with every record that is added.
    pub requests: u64,
    /// An edge has handed its journal over in this Redis, or an import has read it. False in a Redis that was wiped since.
    pub saw_handover: bool,
}

/// The rows of one owner that are still to be read.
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
        Ok(Originals { owners, requests, saw_handover: self.saw_handover().await? })
    }

    /// The rows of one of [`Originals::owners`].
    pub fn original_rows(&self, owner: &str, periods: &[Period]) -> OriginalRows<'_> {
        OriginalRows {
            region: self,
            keys: periods.iter().map(|period| (*period, self.totals_key(Series::Original, owner, *period))).collect(),
        }
    }

    /// Takes or renews the region's lease on importing; false while another edge has it. It only saves work: imports may overlap.
    pub async fn lease_import(&self, holder: &[u8], time: Duration) -> Result<bool, StoreError> {
        let key = format!("{}:importing", self.prefix);
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1);
        parsed("import lease", self.link.run("import lease", cmd("EVAL").arg(LEASE).arg(1).arg(key).arg(holder).arg(millis)).await?)
    }

    /// Notes that control nodes have acknowledged an import. The value is a count of handovers, by which 0.2.0 decides whether to import again.
    pub async fn imported(&self) -> Result<(), StoreError> {
        self.link.run("imported", cmd("HSETNX").arg(self.handover_key()).arg("imported").arg(0)).await.map(drop)
    }

    /// Notes that an edge adds nothing more to the original totals.
    pub(super) async fn handed_over(&self) -> Result<(), StoreError> {
        self.link.run("handover", cmd("HINCRBY").arg(self.handover_key()).arg("edges").arg(1)).await.map(drop)
    }

    pub(super) async fn saw_handover(&self) -> Result<bool, StoreError> {
        self.exists(&self.handover_key()).await
    }

    pub(super) async fn has_originals(&self) -> Result<bool, StoreError> {
        self.exists(&self.owners_key(Series::Original)).await
    }

    async fn exists(&self, key: &str) -> Result<bool, StoreError> {
        parsed("exists", self.link.run("exists", cmd("EXISTS").arg(key)).await?)
    }

    fn handover_key(&self) -> String {
        format!("{}:handover", self.prefix)
    }
}

impl OriginalRows<'_> {
    /// Whether every row was read.
    pub fn is_done(&self) -> bool {
        self.keys.is_empty()
    }

    /// The rows of one period, or of several small ones. `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>, StoreError> {
        if self.is_done() {
            return Ok(None);
        }
        let (rows, read) = self.region.first_rows(&self.keys).await?;
        self.keys.drain(..read);
        Ok(Some(rows))
    }
}

const LEASE: &str = "if (redis.call('GET', KEYS[1]) or ARGV[1]) ~= ARGV[1] then return 0 end \
    redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) return 1";
