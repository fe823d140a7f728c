//! Decides the states of endpoints four times a second.

use tidegate_health::region::Fleet;
use tidegate_runtime::Shutdown;

use super::Inner;

impl Inner {
    pub(super) async fn judge_until(&self, stop: Shutdown) {
        loop {
            // Dropping the sleep is safe: the next tick takes in what has happened since the last.
            tokio::select! {
                biased;
                () = stop.requested() => return,
                () = self.clock.tick(Fleet::JUDGE_EVERY) => self.tick(),
            }
        }
    }

    fn tick(&self) {
        let agreed = self.peers.published.load();
        let configured = self.configured.get(&agreed, &self.region);
        let (changed, (active, suspects)) = {
            let mut fleet = self.fleet.lock();
            let changed = fleet.judge(agreed.health(), &configured, self.clock.unix_millis(), self.now());
            (changed, fleet.edges())
        };
        self.metrics.edges.with_label_values(&["active"]).set(active.into());
        self.metrics.edges.with_label_values(&["suspect"]).set(suspects.into());
        self.announce(changed);
        self.signals.judged.notify_one();
    }

    pub(super) fn announce(&self, changed: bool) {
        if changed {
            self.changes.send_modify(|version| *version += 1);
        }
    }
}
