//! Metrics of the certificates in use: time to expiry, and how renewals went.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntCounterVec, Registry};
use tidegate_metrics::opts;

use crate::clock::Clock;
use crate::mesh::Identity;

use super::reload::{ReloadReport, Reloader};
use super::store::CertificateInfo;

/// Certificates whose end and renewals are measured.
#[derive(Clone)]
pub enum Watched {
    /// Those that clients see.
    Store(Reloader),
    /// The one that other members of the mesh see.
    Identity(Arc<Identity>),
    /// Those that providers see. They change with the configuration.
    Clients(Arc<dyn Fn() -> Vec<CertificateInfo> + Send + Sync>),
}

impl From<Reloader> for Watched {
    fn from(reloader: Reloader) -> Self {
        Watched::Store(reloader)
    }
}

impl From<Arc<Identity>> for Watched {
    fn from(identity: Arc<Identity>) -> Self {
        Watched::Identity(identity)
    }
}

impl Watched {
    fn certificates(&self) -> Vec<CertificateInfo> {
        match self {
            Watched::Store(reloader) => reloader.store().certificates(),
            Watched::Identity(identity) => vec![identity.certificate()],
            Watched::Clients(current) => current(),
        }
    }

    fn counts(&self) -> Option<&Counts> {
        match self {
            Watched::Store(reloader) => Some(&reloader.metrics().counts),
            Watched::Identity(identity) => Some(&identity.metrics().counts),
            Watched::Clients(_) => None,
        }
    }
}

/// Adds `tidegate_cert_expiry_seconds{certificate}` and `tidegate_cert_reloads_total{result}`. The label is the path of the file,
/// hence bounded by the configuration. To be called once, with everything that a process has.
pub fn register_certificate_metrics<W: Into<Watched>>(registry: &Registry, watched: Vec<W>, clock: Clock) -> prometheus::Result<()> {
    let watched = watched.into_iter().map(Into::into).collect();
    let [expiry, lifetime] = gauges()?;
    let reloads = IntCounterVec::new(opts("tidegate_cert_reloads_total"), &["result"])?;
    registry.register(Box::new(CertificateCollector { watched, clock, expiry, lifetime, reloads }))
}

/// The time left and the whole lifetime.
fn gauges() -> prometheus::Result<[GaugeVec; 2]> {
    let expiry = GaugeVec::new(opts("tidegate_cert_expiry_seconds"), &["certificate"])?;
    Ok([expiry, GaugeVec::new(opts("tidegate_cert_lifetime_seconds"), &["certificate"])?])
}

/// Counts of one reloader, or one identity, and its clones.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReloadMetrics {
    counts: Arc<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    replaced: AtomicU64,
    rejected: AtomicU64,
}

impl ReloadMetrics {
    pub(crate) fn observe(&self, report: &ReloadReport) {
        let add = |count: &AtomicU64, by: usize| count.fetch_add(by as u64, Ordering::Relaxed);
        add(&self.counts.replaced, report.replaced.len());
        add(&self.counts.rejected, report.errors.len());
    }
}

struct CertificateCollector {
    watched: Vec<Watched>,
    clock: Clock,
    expiry: GaugeVec,
    lifetime: GaugeVec,
    reloads: IntCounterVec,
}

impl Collector for CertificateCollector {
    fn desc(&self) -> Vec<&Desc> {
        let mut all = self.expiry.desc();
        all.extend(self.lifetime.desc());
        all.extend(self.reloads.desc());
        all
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let now = self.clock.unix_seconds() as f64;
        // A certificate that is no longer configured must not raise an alert. New vectors, because scrapes may overlap.
        let Ok([expiry, lifetime]) = gauges() else { return Vec::new() };
        let mut replaced = 0;
        let mut rejected = 0;
        for watched in &self.watched {
            for certificate in watched.certificates() {
                let path = certificate.path.to_string_lossy();
                expiry.with_label_values(&[&*path]).set(certificate.not_after as f64 - now);
                lifetime.with_label_values(&[&*path]).set(certificate.not_after.saturating_sub(certificate.not_before) as f64);
            }
            let Some(counts) = watched.counts() else { continue };
            replaced += counts.replaced.load(Ordering::Relaxed);
            rejected += counts.rejected.load(Ordering::Relaxed);
        }
        for (result, total) in [("replaced", replaced), ("refused", rejected)] {
            let counter = self.reloads.with_label_values(&[result]);
            counter.inc_by(total.saturating_sub(counter.get()));
        }
        let mut all = expiry.collect();
        all.extend(lifetime.collect());
        all.extend(self.reloads.collect());
        all
    }
}
