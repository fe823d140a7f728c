//! An endpoint's speed, on which the tiers of [`Mode::Exacto`](crate::Mode::Exacto) are based, and its share of valid tool calls.

use serde::{Deserialize, Serialize};

use super::history::History;
use super::observed::UptimeWindow;
use crate::{Settings, Timestamp};

/// The quality of one endpoint, as far as there is enough data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quality {
    /// Median output tokens per second over five minutes, including the wait for the first token.
    pub speed: Option<f32>,
    /// Share of the judged responses with tool calls in which every call was valid. It is only shown, because one client can lower it.
    pub tools: Option<f32>,
}

/// A quality that is calculated at most once a second, because every choice reads it.
#[derive(Debug, Default)]
pub(super) struct Assessed {
    quality: Quality,
    until: Timestamp,
}

impl Assessed {
    pub(super) fn get(&mut self, history: &History, settings: &Settings, now: Timestamp) -> Quality {
        if now >= self.until {
            let is_known = history.tally(UptimeWindow::HalfHour, now).all() >= settings.exacto_requests;
            self.quality = Quality {
                speed: if is_known { history.recent_speed(now).map(|speeds| speeds.p50 as f32) } else { None },
                tools: history.valid_tools(settings, now).map(|share| share as f32),
            };
            self.until = Timestamp(now.micros().saturating_add(LIFETIME));
        }
        self.quality
    }

    /// New data came in, so the quality is calculated again.
    pub(super) fn forget(&mut self) {
        self.until = Timestamp(0);
    }
}

/// Microseconds.
const LIFETIME: u64 = 1_000_000;
