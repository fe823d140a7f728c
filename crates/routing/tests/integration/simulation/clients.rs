//! Sends requests through a gateway in virtual time, and scores what their clients experience.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::time::Duration;

use tidegate_routing::{AttemptEnd, AttemptOutcome, Plan, Timestamp};

use super::providers::{ALPHA, Behavior, Fault, Providers};
use super::workload::{DEADLINE, EDGES_PER_REGION, END, FAULT, MENDED, Request, SPEED};

/// The decisions of all edges of one product. Requests are named by their position.
pub(super) trait Gateway {
    /// Called 4 times a second.
    fn tick(&mut self, _now: Timestamp) {}

    /// Whether the load balancer sends requests to this edge.
    fn is_ready(&self, _edge: usize, _now: Timestamp) -> bool {
        true
    }

    /// The provider of the request's next attempt, and when to call [`Gateway::check`] first.
    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)>;

    fn first_token(&mut self, _id: usize, _now: Timestamp) {}

    fn resumed(&mut self, _id: usize, _pause: Duration, _now: Timestamp) {}

    /// When to check again; `None` abandons the attempt. `last_chunk` is `None` before the first token.
    fn check(&mut self, id: usize, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration>;

    fn ended(&mut self, id: usize, outcome: &AttemptOutcome, now: Timestamp);
}

/// Sums over the requests that arrive from the start of the fault on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Score {
    pub(super) failed: f64,
    /// Until the attempt that served the request began, plus slowness; for a failed request, until it failed.
    pub(super) seconds_lost: f64,
    /// For attempts that served nobody, and for cache misses.
    pub(super) dollars_wasted: f64,
    pub(super) bill: f64,
    /// Healthy attempts that the gateway abandoned.
    pub(super) abandoned: f64,
    /// Turns that another provider served than the turn before.
    pub(super) moved: Share,
    /// First attempts at alpha: before the fault; during it, after the first region's clients have seen 30 failures; in the last 30 s.
    pub(super) at_alpha_before: Share,
    pub(super) at_alpha_after_failures: Share,
    pub(super) at_alpha_in_the_end: Share,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Share {
    part: f64,
    whole: f64,
}

impl Share {
    pub(super) fn add(&mut self, part: f64, whole: f64) {
        self.part += part;
        self.whole += whole;
    }

    fn count(&mut self, is_part: bool) {
        self.add(f64::from(u8::from(is_part)), 1.0);
    }

    /// 0 of nothing.
    pub(super) fn percent(self) -> f64 {
        100.0 * self.part / self.whole.max(f64::MIN_POSITIVE)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Tick,
    Arrive,
    FirstToken,
    Resume,
    SeenToFail,
    End,
    GiveUp,
    CheckStart,
    CheckStream,
}

#[derive(Clone, Copy)]
struct Attempt {
    number: u32,
    provider: usize,
    started: Timestamp,
    behavior: Behavior,
    is_streaming: bool,
}

struct Run<'a> {
    gateway: &'a mut dyn Gateway,
    fault: Fault,
    requests: Vec<Request>,
    providers: Providers,
    attempts: Vec<Option<Attempt>>,
    /// Time, event, request, and the number of the attempt that it belongs to.
    events: BinaryHeap<Reverse<(Timestamp, Event, usize, u32)>>,
    /// The provider that last served each conversation.
    served_by: HashMap<u64, usize>,
    failures_seen: u32,
    score: &'a mut Score,
}

/// Adds one run to `score`.
pub(super) fn run(gateway: &mut dyn Gateway, fault: Fault, requests: &[Request], score: &mut Score) {
    let arrivals = requests.iter().enumerate().map(|(id, request)| (time(request.at), Event::Arrive, id, 0));
    let ticks = (4..4 * END as u32).map(|quarter| (time(f64::from(quarter) / 4.0), Event::Tick, 0, 0));
    let mut run = Run {
        gateway,
        fault,
        requests: requests.to_vec(),
        providers: Providers::default(),
        attempts: vec![None; requests.len()],
        events: arrivals.chain(ticks).map(Reverse).collect(),
        served_by: HashMap::new(),
        failures_seen: 0,
        score,
    };
    while let Some(Reverse((now, event, id, number))) = run.events.pop() {
        match (event, run.attempts[id].filter(|attempt| attempt.number == number)) {
            (Event::Tick, _) => run.gateway.tick(now),
            (Event::Arrive, _) => run.arrive(id, now),
            (Event::SeenToFail, _) => run.failures_seen += 1,
            (_, Some(attempt)) => run.advance(id, attempt, event, now),
            (_, None) => {}
        }
    }
}

impl Run<'_> {
    fn arrive(&mut self, id: usize, now: Timestamp) {
        let request = &mut self.requests[id];
        let first = request.edge - request.edge % EDGES_PER_REGION;
        let mut in_turn = (0..EDGES_PER_REGION).map(|step| first + (request.edge + step) % EDGES_PER_REGION);
        request.edge = in_turn.find(|edge| self.gateway.is_ready(*edge, now)).expect("a region's last ready edge stays");
        self.attempt(id, 1, now);
        let request = &self.requests[id];
        let is_at_alpha = self.attempts[id].is_some_and(|attempt| attempt.provider == ALPHA);
        if request.at < FAULT {
            self.score.at_alpha_before.count(is_at_alpha);
        } else if request.at < MENDED && self.failures_seen >= 30 && request.edge < EDGES_PER_REGION {
            self.score.at_alpha_after_failures.count(is_at_alpha);
        } else if request.at >= END - 30.0 {
            self.score.at_alpha_in_the_end.count(is_at_alpha);
        }
    }

    fn attempt(&mut self, id: usize, number: u32, now: Timestamp) {
        let request = self.requests[id];
        let Some((provider, check_after)) = self.gateway.next(id, &request, now) else { return self.fail(&request, now) };
        let started = seconds(now);
        let behavior = self.providers.begin(self.fault, &request, provider, request.edge, started);
        let is_watched = request.edge < EDGES_PER_REGION;
        let events = [
            (request.is_streamed.then_some(behavior.first_token), Event::FirstToken),
            ((behavior.pause.1 > behavior.pause.0).then_some(behavior.pause.1), Event::Resume),
            (behavior.seen_to_fail().filter(|_| is_watched), Event::SeenToFail),
            (Some(behavior.ends_at), Event::End),
            (Some(request.at + request.timeout - started), Event::GiveUp),
            (Some(check_after.as_secs_f64()), Event::CheckStart),
        ];
        for (after, event) in events {
            if let Some(after) = after.filter(|after| after.is_finite()) {
                self.events.push(Reverse((time(started + after).max(now), event, id, number)));
            }
        }
        self.attempts[id] = Some(Attempt { number, provider, started: now, behavior, is_streaming: false });
    }

    fn advance(&mut self, id: usize, attempt: Attempt, event: Event, now: Timestamp) {
        let (pause_from, pause_to) = attempt.behavior.pause;
        match event {
            Event::FirstToken => {
                self.attempts[id] = Some(Attempt { is_streaming: true, ..attempt });
                self.gateway.first_token(id, now);
                self.events.push(Reverse((now + Plan::MIN_OVERDUE_PAUSE, Event::CheckStream, id, attempt.number)));
            }
            Event::Resume => self.gateway.resumed(id, Duration::from_secs_f64(pause_to - pause_from), now),
            Event::CheckStart if attempt.is_streaming => {}
            Event::CheckStart | Event::CheckStream => {
                let is_silent = (pause_from..pause_to).contains(&now.since(attempt.started).as_secs_f64());
                let last_chunk = if is_silent { time(seconds(attempt.started) + pause_from) } else { now };
                match self.gateway.check(id, attempt.is_streaming.then_some(last_chunk), now) {
                    Some(wait) => self.events.push(Reverse((now + wait.max(Duration::from_millis(1)), event, id, attempt.number))),
                    None if attempt.is_streaming => self.end(id, attempt, AttemptEnd::IdleTimeout, now),
                    None => self.end(id, attempt, AttemptEnd::FirstTokenTimeout, now),
                }
            }
            Event::End => self.end(id, attempt, attempt.behavior.end, now),
            Event::GiveUp => self.end(id, attempt, AttemptEnd::Cancelled, now),
            Event::Tick | Event::Arrive | Event::SeenToFail => unreachable!("not the event of an attempt"),
        }
    }

    fn end(&mut self, id: usize, attempt: Attempt, end: AttemptEnd, now: Timestamp) {
        let request = self.requests[id];
        let behavior = attempt.behavior;
        let outcome = AttemptOutcome {
            first_token: attempt.is_streaming.then(|| Duration::from_secs_f64(behavior.first_token)),
            prompt_tokens: request.prompt_tokens,
            output_tokens: (end == AttemptEnd::Success).then_some(request.output_tokens + (request.thinking * SPEED) as u32),
            ..AttemptOutcome::new(end, now - attempt.started)
        };
        self.attempts[id] = None;
        self.gateway.ended(id, &outcome, now);
        let dollars = behavior.dollars(now.since(attempt.started).as_secs_f64());
        let mut unscored = Score::default();
        let score = if is_scored(&request) { &mut *self.score } else { &mut unscored };
        score.bill += dollars;
        if end == AttemptEnd::Success {
            score.seconds_lost += (seconds(attempt.started) - request.at).max(0.0) + behavior.delay;
            score.dollars_wasted += behavior.missed_cache_dollars;
            if let Some(before) = self.served_by.insert(request.conversation, attempt.provider) {
                score.moved.count(before != attempt.provider);
            }
            return self.providers.succeeded(&behavior, attempt.provider, request.edge);
        }
        score.dollars_wasted += dollars;
        let is_healthy = behavior.end == AttemptEnd::Success && behavior.ends_at.is_finite();
        score.abandoned += f64::from(u8::from(is_healthy && end != AttemptEnd::Cancelled));
        if attempt.is_streaming || end == AttemptEnd::Cancelled {
            self.fail(&request, now)
        } else {
            self.attempt(id, attempt.number + 1, now)
        }
    }

    fn fail(&mut self, request: &Request, now: Timestamp) {
        if is_scored(request) {
            self.score.failed += 1.0;
            self.score.seconds_lost += seconds(now) - request.at;
        }
    }
}

/// A client with a very short timeout fails at every gateway.
fn is_scored(request: &Request) -> bool {
    request.at >= FAULT && request.timeout >= DEADLINE
}

pub(super) fn time(seconds: f64) -> Timestamp {
    Timestamp((seconds * 1e6) as u64)
}

pub(super) fn seconds(time: Timestamp) -> f64 {
    time.micros() as f64 / 1e6
}
