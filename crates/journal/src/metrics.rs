//! The metrics of the ledger.

use prometheus::{Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, Registry};
use tidegate_metrics::opts;

/// One per edge.
#[derive(Clone)]
pub struct LedgerMetrics {
    /// Records that were made, by how their generation ended.
    pub records: IntCounterVec,
    /// Entries that were lost, by why.
    dropped: IntCounterVec,
    /// Writes that failed.
    pub write_errors: IntCounter,
    /// Bytes written to the journal.
    pub written_bytes: IntCounter,
    /// How long it takes to make the journal safe.
    pub fsync: Histogram,
    /// Requests that have begun and not ended.
    pub open: IntGauge,
    /// Bytes of response that the journal has noted as delivered by open requests.
    pub noted: IntGauge,
    /// Requests that a crash had left open.
    pub recovered: IntCounter,
    /// Records that a receiver did not get before the journal had to forget them.
    lost: IntCounterVec,
    /// Records that were passed on, by receiver.
    pub exported: IntCounterVec,
    /// Objects that were put into the store, by whether it took them.
    pub objects: IntCounterVec,
    /// Finished objects that the store has not taken, bytes.
    pub objects_waiting: IntGauge,
}

/// Why an entry was lost.
#[derive(Debug, Clone, Copy)]
pub enum Dropped {
    /// The queue to the writer was full: the disk has been slow or full for a while.
    QueueFull,
    /// The edge was stopped with a disk that does not take anything.
    Shutdown,
}

impl Dropped {
    fn as_str(self) -> &'static str {
        match self {
            Self::QueueFull => "queue_full",
            Self::Shutdown => "shutdown",
        }
    }
}

impl LedgerMetrics {
    /// Makes them and registers them.
    ///
    /// # Errors
    /// Something of the same name is registered.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let fsync = Histogram::with_opts(HistogramOpts::from(opts("tidegate_ledger_fsync_seconds")).buckets(FSYNC.to_vec()))?;
        registry.register(Box::new(fsync.clone()))?;
        let open = IntGauge::with_opts(opts("tidegate_ledger_open"))?;
        registry.register(Box::new(open.clone()))?;
        let noted = IntGauge::with_opts(opts("tidegate_ledger_noted_bytes"))?;
        registry.register(Box::new(noted.clone()))?;
        let objects_waiting = IntGauge::with_opts(opts("tidegate_ledger_objects_waiting_bytes"))?;
        registry.register(Box::new(objects_waiting.clone()))?;
        let counter = |name: &str| -> prometheus::Result<IntCounter> {
            let counter = IntCounter::with_opts(opts(name))?;
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let labelled = |name: &str, label: &str| -> prometheus::Result<IntCounterVec> {
            let counters = IntCounterVec::new(opts(name), &[label])?;
            registry.register(Box::new(counters.clone()))?;
            Ok(counters)
        };
        let metrics = Self {
            records: labelled("tidegate_ledger_records_total", "ending")?,
            dropped: labelled("tidegate_ledger_dropped_total", "reason")?,
            write_errors: counter("tidegate_ledger_write_errors_total")?,
            written_bytes: counter("tidegate_ledger_written_bytes_total")?,
            fsync,
            open,
            noted,
            recovered: counter("tidegate_ledger_recovered_total")?,
            lost: labelled("tidegate_ledger_lost_total", "receiver")?,
            exported: labelled("tidegate_ledger_exported_total", "receiver")?,
            objects: labelled("tidegate_ledger_objects_total", "result")?,
            objects_waiting,
        };
        // Shown as 0 before anything was lost; otherwise the first loss would not be an increase.
        for receiver in ["region", "control", "files", "objects"] {
            metrics.lost.with_label_values(&[receiver]);
        }
        for reason in [Dropped::QueueFull, Dropped::Shutdown] {
            metrics.dropped.with_label_values(&[reason.as_str()]);
        }
        Ok(metrics)
    }

    /// Entries are lost.
    pub fn dropped(&self, why: Dropped, entries: u64) {
        self.dropped.with_label_values(&[why.as_str()]).inc_by(entries);
    }

    /// The number of entries that were still in memory when the writer ended.
    pub fn lost_at_shutdown(&self) -> u64 {
        self.dropped.with_label_values(&[Dropped::Shutdown.as_str()]).get()
    }

    /// Entries that found no room in the queues.
    pub(crate) fn dropped_for_room(&self) -> u64 {
        self.dropped.with_label_values(&[Dropped::QueueFull.as_str()]).get()
    }

    /// A segment is removed that this receiver has not read.
    pub fn lost(&self, receiver: &str) {
        self.lost.with_label_values(&[receiver]).inc();
    }
}

/// Seconds: a good disk takes a millisecond, a busy one a tenth of a second.
const FSYNC: &[f64] = &[0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0];
