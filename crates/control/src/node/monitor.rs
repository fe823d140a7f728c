//! Asks the other nodes at intervals: exports what may still fail and the links between regions, and sends edges away when the cluster was replaced.

use std::sync::Arc;
use std::time::Duration;

use prometheus::{GaugeVec, Registry};
use tidegate_consensus::RegionLink;
use tidegate_metrics::opts;
use tidegate_proto::v1::GoAway;
use tidegate_runtime::{Clock, Shutdown};

use crate::admin::links;
use crate::cluster::standing::{Standing, Survey};
use crate::log::state::State;
use crate::sync::publisher::Followers;

pub(super) struct Monitor {
    tolerated: GaugeVec,
    member_up: GaugeVec,
    link_state: GaugeVec,
    link_round_trip: GaugeVec,
    backup_age: GaugeVec,
    backup_interval: GaugeVec,
    interval: Option<Duration>,
    clock: Clock,
    started_ms: u64,
}

impl Monitor {
    pub(super) fn register(registry: &Registry, interval: Option<Duration>, clock: Clock) -> prometheus::Result<Self> {
        let gauge = |name, labels: &[&str]| {
            let gauge = GaugeVec::new(opts(name), labels)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        Ok(Self {
            tolerated: gauge("tidegate_raft_tolerated_failures", &["kind"])?,
            member_up: gauge("tidegate_raft_member_up", &["member", "member_region"])?,
            link_state: gauge("tidegate_mesh_link_state", &["link", "state"])?,
            link_round_trip: gauge("tidegate_mesh_link_round_trip_seconds", &["link"])?,
            backup_age: gauge("tidegate_backup_age_seconds", &[])?,
            backup_interval: gauge("tidegate_backup_interval_seconds", &[])?,
            interval,
            clock,
            started_ms: clock.unix_millis(),
        })
    }

    pub(super) async fn run(self, standing: Arc<Standing>, followers: Followers, shutdown: Shutdown) {
        let watching = async {
            let _ = standing.consensus.watch_status().wait_for(|status| !status.members.is_empty()).await;
            let mut logged = None;
            loop {
                let is_original = standing.published.load().cluster().predecessors.is_empty();
                let survey = if is_original { standing.survey().await } else { standing.wide_survey().await };
                self.export(&survey, &standing.published.load());
                self.export_links(&survey.own.region, standing.consensus.region_links());
                if let Some(reason) = standing.fence() {
                    if logged.replace(reason.clone()).as_ref() != Some(&reason) {
                        tracing::error!(
                            reason,
                            "this node is fenced: it serves no edges until the reason is fixed, so they use other control nodes"
                        );
                    }
                    followers.send_away(&GoAway { reason, ..GoAway::default() });
                }
                tokio::time::sleep(EVERY).await;
            }
        };
        // Neither branch has anything to finish.
        tokio::select! {
            () = shutdown.requested() => {}
            () = watching => {}
        }
    }

    /// Only those of the node's own region, so that each region's Prometheus alerts for its own links.
    fn export_links(&self, region: &str, all: Vec<RegionLink>) {
        self.link_state.reset();
        self.link_round_trip.reset();
        for link in all.into_iter().filter(|link| link.regions.iter().any(|end| end == region)).map(links::shown) {
            let name = link.name();
            for state in ["up", "cut", "down"] {
                self.link_state.with_label_values(&[&name, state]).set((link.state.as_str() == state).into());
            }
            if let Some(millis) = link.round_trip_ms {
                self.link_round_trip.with_label_values(&[&name]).set(millis / 1e3);
            }
        }
    }

    fn export(&self, survey: &Survey, state: &State) {
        let (nodes, regions) = survey.tolerance().map_or((-1.0, -1.0), |left| (left.nodes as f64, left.regions as f64));
        self.tolerated.with_label_values(&["nodes"]).set(nodes);
        self.tolerated.with_label_values(&["regions"]).set(regions);
        self.member_up.reset();
        for former in survey.of_missing_regions(state.cluster()) {
            self.member_up.with_label_values(&[&former.name, &former.region]).set(0.0);
        }
        for member in &survey.members {
            self.member_up.with_label_values(&[&member.name, &member.region]).set(survey.responds(member).into());
        }
        if let Some(interval) = self.interval {
            let newest = Some(state.cluster().last_backup_ms).filter(|time| *time != 0).unwrap_or(self.started_ms);
            self.backup_age.with_label_values::<&str>(&[]).set(self.clock.unix_millis().saturating_sub(newest) as f64 / 1e3);
            self.backup_interval.with_label_values::<&str>(&[]).set(interval.as_secs_f64());
        }
    }
}

/// Twice within [`super::BOOTSTRAP_DELAY`], so that a founder who has lost its volume hears of its cluster in time.
const EVERY: Duration = Duration::from_secs(4);
