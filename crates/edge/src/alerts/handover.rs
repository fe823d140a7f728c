//! Keeps what this edge has to resolve in the region's Redis, so that another edge does it when this one is replaced or lost.
//!
//! Without Redis there is only the edge's own file. An edge that returns with that file after a takeover may repeat a recovery.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidegate_quota::RedisLink;

use super::memory::{Memory, OpenBudget, OpenOutages};
use super::notification::Notification;
use crate::config::StoreConfig;
use crate::shared::Shared;

/// What one edge has announced, and not resolved yet.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Unresolved {
    pub(super) budgets: BTreeMap<String, OpenBudget>,
    pub(super) outages: OpenOutages,
    pub(super) outbox: Vec<(String, Notification)>,
}

pub(super) struct Handover(RedisLink);

impl Handover {
    pub(super) fn of(shared: &Shared) -> Option<Self> {
        let StoreConfig::Redis(options) = &shared.config.quota.store else { return None };
        RedisLink::new((**options).clone(), TIMEOUT).ok().map(Self)
    }

    /// Stores this edge's part, and takes that of one edge which has stopped doing so.
    pub(super) async fn exchange(&self, memory: &Memory) -> Result<Option<Unresolved>, String> {
        let (own, unresolved) = memory.read(|kept| {
            let unresolved = Unresolved { budgets: kept.budgets.clone(), outages: kept.outages.announced(), outbox: kept.outbox.clone() };
            (kept.claimant.clone(), unresolved)
        });
        if unresolved.budgets.is_empty() && unresolved.outages == OpenOutages::default() && unresolved.outbox.is_empty() {
            self.run::<()>(redis::cmd("HDEL").arg(UNRESOLVED).arg(&own)).await?;
        } else {
            self.run::<()>(redis::cmd("SET").arg(sign_of_life(&own)).arg("").arg("EX").arg(GONE_AFTER_SECONDS)).await?;
            let json = serde_json::to_vec(&unresolved).map_err(|error| error.to_string())?;
            self.run::<()>(redis::cmd("HSET").arg(UNRESOLVED).arg(&own).arg(json)).await?;
        }

        for edge in self.run::<Vec<String>>(redis::cmd("HKEYS").arg(UNRESOLVED)).await? {
            if self.run(redis::cmd("EXISTS").arg(sign_of_life(&edge))).await? {
                continue;
            }
            let json: Vec<u8> = self.run(redis::cmd("HGET").arg(UNRESOLVED).arg(&edge)).await?;
            // Only one edge deletes it.
            if self.run(redis::cmd("HDEL").arg(UNRESOLVED).arg(&edge)).await? {
                return tidegate_json::from_slice(&json).map_err(|error| error.to_string());
            }
        }
        Ok(None)
    }

    async fn run<T: redis::FromRedisValue>(&self, command: &redis::Cmd) -> Result<T, String> {
        let value = self.0.run("alerts", command).await.map_err(|error| error.to_string())?;
        redis::from_redis_value(value).map_err(|error| error.to_string())
    }
}

fn sign_of_life(edge: &str) -> String {
    format!("q:{{alerts}}:alive:{edge}")
}

/// A hash by edge.
const UNRESOLVED: &str = "q:{alerts}:unresolved";
/// Several rounds, and longer than a restart.
const GONE_AFTER_SECONDS: u64 = 30;
const TIMEOUT: Duration = Duration::from_secs(2);
