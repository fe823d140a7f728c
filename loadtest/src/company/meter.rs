//! What a piece of work costs a process: CPU time, and the rise of its peak memory.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::process::{self, Usage};
use crate::{console, interrupt};

pub(super) struct Meter {
    pid: u32,
    before: Usage,
    began: Instant,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cost {
    pub(super) cpu: Duration,
    pub(super) wall: Duration,
    /// Bytes.
    pub(super) memory: u64,
}

impl Meter {
    pub(super) fn start(pid: u32) -> Result<Self> {
        process::reset_peak_memory(pid)?;
        Ok(Self { pid, before: Usage::of_tree(pid), began: Instant::now() })
    }

    pub(super) fn cpu(&self) -> Duration {
        Usage::of_tree(self.pid).cpu_since(&self.before)
    }

    pub(super) fn cost(&self) -> Result<Cost> {
        let wall = self.began.elapsed();
        let memory = process::memory(self.pid, "VmHWM")?.saturating_sub(self.before.rss);
        Ok(Cost { cpu: self.cpu(), wall, memory })
    }

    /// The cost with the work that goes on after a response, such as an edge that applies a change.
    pub(super) fn cost_with_aftermath(&self) -> Result<Cost> {
        let wall = self.began.elapsed();
        is_idle_within(self.pid, AFTERMATH_WINDOW, AFTERMATH_TIMEOUT)?;
        Ok(Cost { wall, ..self.cost()? })
    }
}

/// Waits until a process takes almost no CPU. One that stays busy is measured all the same.
pub(super) fn rest(name: &str, pid: u32) -> Result<()> {
    let began = Instant::now();
    while !is_idle_within(pid, REST_WINDOW, SHOW_EVERY)? {
        if began.elapsed() > REST_TIMEOUT {
            console::progress(format!("{name} does not come to rest, so the next figures include its background work"));
            break;
        }
        console::progress(format!("{name} is still busy after {:.0?}", began.elapsed()));
    }
    Ok(())
}

fn is_idle_within(pid: u32, window: Duration, timeout: Duration) -> Result<bool> {
    let began = Instant::now();
    let mut before = Usage::of_tree(pid);
    while began.elapsed() < timeout {
        interrupt::sleep_until(Instant::now() + window)?;
        let after = Usage::of_tree(pid);
        if after.cpu_since(&before) < window / 10 {
            return Ok(true);
        }
        before = after;
    }
    Ok(false)
}

const AFTERMATH_WINDOW: Duration = Duration::from_millis(10);
const AFTERMATH_TIMEOUT: Duration = Duration::from_secs(2);
const REST_WINDOW: Duration = Duration::from_millis(500);
const REST_TIMEOUT: Duration = Duration::from_secs(120);
const SHOW_EVERY: Duration = Duration::from_secs(10);
