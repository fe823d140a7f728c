//! Decides when to log that a member is unreachable: once after a follower's election timeout, and once when the member is back. A short
//! interruption is not logged. Pure: the caller passes the time and writes the log.

use std::time::Duration;

use tokio::time::Instant;

use super::links::Lane;

/// How one member has responded lately.
#[derive(Debug, Default)]
pub(super) struct Contact {
    silence: Option<Silence>,
}

#[derive(Debug)]
struct Silence {
    since: Instant,
    /// The silence has been logged.
    logged: bool,
    /// The last failure on each lane that has not responded since.
    failing: Vec<(Lane, Instant)>,
}

impl Contact {
    /// Notes that a call has failed. Returns how long the member has been silent, when that is to be logged now.
    pub(super) fn failed(&mut self, lane: Lane, now: Instant, timeout: Duration) -> Option<Duration> {
        let silence = self.silence.get_or_insert_with(|| Silence { since: now, logged: false, failing: Vec::new() });
        silence.failing.retain(|(failing, _)| *failing != lane);
        silence.failing.push((lane, now));
        let silent = now - silence.since;
        if silence.logged || silent < timeout {
            return None;
        }
        silence.logged = true;
        Some(silent)
    }

    /// Notes that a call got a response. Returns how long the member was silent, when its return is to be logged now.
    pub(super) fn record_response(&mut self, lane: Lane, now: Instant, timeout: Duration) -> Option<Duration> {
        let silence = self.silence.as_mut()?;
        // A lane that is in use and fails is tried again all the time. A lane that was not tried lately is no longer in use: this node may have led
        // until then.
        silence.failing.retain(|(failing, last)| *failing != lane && now - *last < timeout * UNUSED);
        if !silence.failing.is_empty() {
            return None;
        }
        let Silence { since, logged, .. } = self.silence.take()?;
        logged.then(|| now - since)
    }
}

/// A lane that was not tried for this many times the timeout is no longer in use.
const UNUSED: u32 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    /// What was told, by second: `-` for going, `+` for coming back.
    fn logged(calls: &[(u64, Lane, bool)]) -> Vec<(u64, char)> {
        let mut contact = Contact::default();
        let start = Instant::now();
        let line = |(second, lane, responded): &(u64, Lane, bool)| {
            let now = start + Duration::from_secs(*second);
            match responded {
                true => contact.record_response(*lane, now, TIMEOUT).map(|_| (*second, '+')),
                false => contact.failed(*lane, now, TIMEOUT).map(|_| (*second, '-')),
            }
        };
        calls.iter().filter_map(line).collect()
    }

    #[test]
    fn one_line_when_it_goes_and_one_when_it_is_back() {
        let away = (0..100).flat_map(|second| [(second, Lane::Urgent, false), (second, Lane::Append, false)]);
        let back = [(100, Lane::Urgent, true), (100, Lane::Append, true), (101, Lane::Urgent, true)];
        assert_eq!(logged(&away.chain(back).collect::<Vec<_>>()), [(2, '-'), (100, '+')]);
    }

    #[test]
    fn what_works_again_at_once_is_not_told() {
        assert_eq!(logged(&[(0, Lane::Urgent, false), (1, Lane::Urgent, true), (9, Lane::Urgent, false), (10, Lane::Urgent, true)]), []);
    }

    #[test]
    fn a_member_that_responds_on_one_lane_only_is_told_of_once() {
        let calls: Vec<_> = (0..60).flat_map(|second| [(second, Lane::Append, false), (second, Lane::Urgent, true)]).collect();
        assert_eq!(logged(&calls), [(2, '-')]);
    }

    #[test]
    fn a_lane_that_nobody_uses_any_more_does_not_keep_a_member_away() {
        let calls = [(0, Lane::Append, false), (3, Lane::Append, false), (4, Lane::Urgent, true), (12, Lane::Urgent, true)];
        assert_eq!(logged(&calls), [(3, '-'), (12, '+')]);
    }
}
