//! Free-space metrics of the disks that a process writes to, read at scrape time.

use std::path::PathBuf;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, Registry};
use tidegate_metrics::opts;

/// Adds `tidegate_disk_free_bytes{folder}` and `tidegate_disk_size_bytes{folder}` for these folders, by what they hold. Once per process.
pub fn register_disk_metrics(registry: &Registry, folders: Vec<(&'static str, PathBuf)>) -> prometheus::Result<()> {
    if folders.is_empty() {
        return Ok(());
    }
    let gauge = |name| GaugeVec::new(opts(name), &["folder"]);
    registry.register(Box::new(Disks { folders, free: gauge("tidegate_disk_free_bytes")?, size: gauge("tidegate_disk_size_bytes")? }))
}

struct Disks {
    folders: Vec<(&'static str, PathBuf)>,
    free: GaugeVec,
    size: GaugeVec,
}

impl Collector for Disks {
    fn desc(&self) -> Vec<&Desc> {
        [self.free.desc(), self.size.desc()].concat()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.free.reset();
        self.size.reset();
        for (holds, folder) in &self.folders {
            // A disk that does not respond has no figures; the code that writes to it reports the error.
            let Ok(disk) = rustix::fs::statvfs(folder) else { continue };
            // Sizes of disks are far below 2^53.
            let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize) as f64;
            self.free.with_label_values(&[holds]).set(bytes(disk.f_bavail));
            self.size.with_label_values(&[holds]).set(bytes(disk.f_blocks));
        }
        [self.free.collect(), self.size.collect()].concat().into_iter().filter(|family| !family.get_metric().is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_has_a_size_and_a_folder_that_is_gone_has_none() {
        let registry = Registry::new();
        let folder = tempfile::tempdir().unwrap();
        register_disk_metrics(&registry, vec![("state", folder.path().to_owned()), ("ledger", folder.path().join("gone"))]).unwrap();
        let families = registry.gather();
        let values: Vec<f64> = families.iter().flat_map(MetricFamily::get_metric).map(|metric| metric.get_gauge().get_value()).collect();
        let [free, size] = values[..] else { panic!("{families:?}") };
        assert!(0.0 < free && free <= size, "{free} of {size}");
    }
}
