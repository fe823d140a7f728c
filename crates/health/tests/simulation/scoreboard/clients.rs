//! Sends requests through a gateway in virtual time, and scores what their clients experience.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::time::Duration;

use fastrand::Rng;
use tidegate_routing::{AttemptEnd, AttemptOutcome, ObservedState, Plan, Timestamp};

use super::providers::{ALPHA, Behavior, Fault, Providers};
use super::score::Score;
use super::workload::{EDGES_PER_REGION, FAULT, Request, SPEED, Workload};

/// The decisions of all edges of one product. Requests are named by their position.
pub(super) trait Gateway {
    /// Called before each event.
    fn catch_up(&mut self, _now: Timestamp) {}

    /// Called 4 times a second.
    fn tick(&mut self, _now: Timestamp) {}

    /// What its own requests have cost.
    fn probe_dollars(&self) -> f64 {
        0.0
    }

    /// Whether the load balancer sends requests to this edge.
    fn is_ready(&self, _edge: usize, _now: Timestamp) -> bool {
        true
    }

    /// The state that an edge shows for a model at alpha, and since when.
    fn shown(&self, _edge: usize, _model: usize) -> (ObservedState, Timestamp) {
        (ObservedState::Unknown, Timestamp(0))
    }
    /// The provider of the request's next attempt, and when to call [`Gateway::check`] first.
    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)>;
    /// How long to wait before that, after a failed attempt.
    fn pause(&mut self, _id: usize, _now: Timestamp) -> Option<Duration> {
        None
    }
    /// Like [`Gateway::next`], for an attempt beside the one that waits.
    fn race(&mut self, _waiting: AttemptId, _now: Timestamp) -> Option<(usize, Duration)> {
        None
    }
    /// The response head or a ping has come.
    fn heard(&mut self, _id: AttemptId, _now: Timestamp) {}
    fn first_token(&mut self, _id: AttemptId, _now: Timestamp) {}
    fn resumed(&mut self, _id: AttemptId, _pause: Duration, _now: Timestamp) {}
    /// When to check again; `None` abandons the attempt. `last_chunk` is `None` before the first token.
    fn check(&mut self, id: AttemptId, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration>;
    fn ended(&mut self, id: AttemptId, outcome: &AttemptOutcome, now: Timestamp);
}

/// The request, and the position among its attempts.
pub(super) type AttemptId = (usize, usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Tick,
    Arrive,
    PauseEnds,
    Heard,
    FirstToken,
    Resume,
    End,
    GiveUp,
    CheckStart,
    CheckStream,
}

#[derive(Clone, Copy)]
struct Attempt {
    number: usize,
    provider: usize,
    started: Timestamp,
    behavior: Behavior,
    is_streaming: bool,
}

struct Run<'a> {
    gateway: &'a mut dyn Gateway,
    workload: Workload,
    requests: Vec<Request>,
    providers: Providers,
    /// Of each request. `None` has ended.
    attempts: Vec<Vec<Option<Attempt>>>,
    /// The conversations that have a turn running, and their turns that wait for it.
    waiting: HashMap<u64, VecDeque<usize>>,
    /// Time, event, request, and the number of the attempt that it belongs to.
    events: BinaryHeap<Reverse<(Timestamp, Event, usize, usize)>>,
    /// The provider that last served each conversation.
    served_by: HashMap<u64, usize>,
    score: Score,
    losses: Vec<Loss>,
}

/// What one scored call has lost, with its SDK's retries.
pub(super) struct Loss {
    pub(super) called_at: f64,
    pub(super) seconds: f64,
    pub(super) has_failed: bool,
}

pub(super) struct Finished {
    pub(super) score: Score,
    pub(super) losses: Vec<Loss>,
    /// See [`Providers::first_met`].
    pub(super) first_met: Option<f64>,
}

pub(super) fn run(gateway: &mut dyn Gateway, workload: Workload, fault: Fault, requests: &[Request]) -> Score {
    run_with(gateway, workload, Providers::new(workload, fault), requests).score
}

pub(super) fn run_with(gateway: &mut dyn Gateway, workload: Workload, providers: Providers, requests: &[Request]) -> Finished {
    let arrivals = requests.iter().enumerate().map(|(id, request)| (time(request.at), Event::Arrive, id, 0));
    let ticks = (4..4 * (workload.end() + 120.0) as u32).map(|quarter| (time(f64::from(quarter) / 4.0), Event::Tick, 0, 0));
    let mut run = Run {
        gateway,
        workload,
        requests: requests.to_vec(),
        providers,
        attempts: vec![Vec::new(); requests.len()],
        waiting: HashMap::new(),
        events: arrivals.chain(ticks).map(Reverse).collect(),
        served_by: HashMap::new(),
        score: Score::default(),
        losses: Vec::new(),
    };
    while let Some(Reverse((now, event, id, number))) = run.events.pop() {
        match (event, run.attempts[id].get(number).copied().flatten()) {
            (Event::Tick, _) => run.tick(now),
            (Event::Arrive, _) => run.arrive(id, now),
            (Event::PauseEnds, _) => {
                run.gateway.catch_up(now);
                run.attempt(id, now);
            }
            (_, Some(attempt)) => run.advance(id, attempt, event, now),
            (_, None) => {}
        }
    }
    let probe_dollars = run.gateway.probe_dollars();
    run.score.bill += probe_dollars;
    run.score.dollars_wasted += probe_dollars;
    Finished { score: run.score, losses: run.losses, first_met: run.providers.first_met }
}

impl Run<'_> {
    fn tick(&mut self, now: Timestamp) {
        self.gateway.catch_up(now);
        self.gateway.tick(now);
        if self.is_late_in_fault(seconds(now)) {
            self.score.shown_unwell.count(matches!(self.gateway.shown(0, 0).0, ObservedState::Degraded | ObservedState::Down));
        }
    }

    fn is_late_in_fault(&self, at: f64) -> bool {
        (f64::midpoint(FAULT, self.workload.mended())..self.workload.mended()).contains(&at)
    }

    /// Since when the request's edge has shown its model as down at alpha.
    fn down_since(&self, request: &Request) -> Option<Timestamp> {
        let (state, since) = self.gateway.shown(request.edge, request.model);
        (state == ObservedState::Down).then_some(since)
    }

    /// Call it when an attempt has its first token, ends, or gets company.
    fn count_lone_wait(&mut self, id: usize, now: Timestamp) {
        let [Some(attempt)] = self.attempts[id][..] else { return };
        if let Some(since) = self.down_since(&self.requests[id]).filter(|_| attempt.provider == ALPHA && !attempt.is_streaming) {
            self.score.waited_while_down += (now.since(since.max(attempt.started)).as_secs_f64() - 5.5).max(0.0);
        }
    }

    fn arrive(&mut self, id: usize, now: Timestamp) {
        self.gateway.catch_up(now);
        let request = &self.requests[id];
        if request.waits_its_turn && request.tries == 0 {
            if let Some(turns) = self.waiting.get_mut(&request.conversation) {
                return turns.push_back(id);
            }
            self.waiting.insert(request.conversation, VecDeque::new());
        }
        self.send(id, now);
    }

    fn next_turn(&mut self, conversation: u64, now: Timestamp) {
        match self.waiting.get_mut(&conversation).and_then(VecDeque::pop_front).filter(|_| now < time(self.workload.end())) {
            Some(id) => {
                self.requests[id] = Request { at: seconds(now), called_at: seconds(now), ..self.requests[id] };
                self.send(id, now);
            }
            None => drop(self.waiting.remove(&conversation)),
        }
    }

    fn send(&mut self, id: usize, now: Timestamp) {
        let request = &mut self.requests[id];
        let first = request.edge - request.edge % EDGES_PER_REGION;
        let mut in_turn = (0..EDGES_PER_REGION).map(|step| first + (request.edge + step) % EDGES_PER_REGION);
        request.edge = in_turn.find(|edge| self.gateway.is_ready(*edge, now)).expect("a region's last ready edge stays");
        self.attempt(id, now);
        let request = &self.requests[id];
        let is_at_alpha = self.running(id).any(|attempt| attempt.provider == ALPHA);
        if request.at < FAULT {
            return self.score.at_alpha_before.count(is_at_alpha);
        }
        if request.at >= self.workload.returned() {
            self.score.at_alpha_in_the_end.count(is_at_alpha);
        }
        if self.down_since(request).is_some_and(|since| now.since(since).as_secs() >= 2) {
            self.score.sent_while_down.count(is_at_alpha);
        }
        if request.earlier_tokens == 0 && request.tries == 0 {
            let is_at_nearest = self.running(id).any(|attempt| attempt.provider == request.edge / EDGES_PER_REGION);
            self.score.new_at_nearest.count(is_at_nearest);
            if self.is_late_in_fault(request.at) {
                self.score.new_at_alpha.count(is_at_alpha);
            }
        }
    }

    fn running(&self, id: usize) -> impl Iterator<Item = Attempt> {
        self.attempts[id].iter().flatten().copied()
    }

    fn attempt(&mut self, id: usize, now: Timestamp) {
        let request = self.requests[id];
        match self.gateway.next(id, &request, now) {
            Some(choice) => self.begin(id, choice, now),
            None => self.fail(&request, now),
        }
    }

    fn cancel_loser(&mut self, id: usize, winner: Attempt, now: Timestamp) {
        let loser = self.running(id).find(|other| other.number != winner.number);
        loser.into_iter().for_each(|loser| self.end(id, loser, AttemptEnd::Cancelled, now));
    }

    fn begin(&mut self, id: usize, (provider, check_after): (usize, Duration), now: Timestamp) {
        let request = self.requests[id];
        let number = self.attempts[id].len();
        let started = seconds(now);
        let behavior = self.providers.begin(&request, provider, started);
        self.count_lone_wait(id, now);
        let events = [
            (request.is_streamed.then_some(behavior.head), Event::Heard),
            (request.is_streamed.then_some(behavior.first_token), Event::FirstToken),
            ((behavior.pause.1 > behavior.pause.0).then_some(behavior.pause.1), Event::Resume),
            (Some(behavior.ends_at), Event::End),
            (Some(request.at + request.timeout - started), Event::GiveUp),
            (Some(check_after.as_secs_f64()), Event::CheckStart),
        ];
        for (after, event) in events {
            if let Some(after) = after.filter(|after| after.is_finite()) {
                self.events.push(Reverse((time(started + after).max(now), event, id, number)));
            }
        }
        self.attempts[id].push(Some(Attempt { number, provider, started: now, behavior, is_streaming: false }));
    }

    fn advance(&mut self, id: usize, attempt: Attempt, event: Event, now: Timestamp) {
        self.gateway.catch_up(now);
        let (pause_from, pause_to) = attempt.behavior.pause;
        match event {
            Event::FirstToken => {
                self.cancel_loser(id, attempt, now);
                self.attempts[id][attempt.number] = Some(Attempt { is_streaming: true, ..attempt });
                self.gateway.first_token((id, attempt.number), now);
                self.events.push(Reverse((now + Plan::MIN_OVERDUE_PAUSE, Event::CheckStream, id, attempt.number)));
            }
            Event::Resume => self.gateway.resumed((id, attempt.number), Duration::from_secs_f64(pause_to - pause_from), now),
            Event::CheckStart | Event::Heard if attempt.is_streaming => {}
            Event::Heard => {
                self.gateway.heard((id, attempt.number), now);
                if attempt.behavior.pings {
                    self.events.push(Reverse((now + PING_EVERY, event, id, attempt.number)));
                }
            }
            Event::CheckStart | Event::CheckStream => {
                let is_silent = (pause_from..pause_to).contains(&now.since(attempt.started).as_secs_f64());
                let last_chunk = if is_silent { time(seconds(attempt.started) + pause_from) } else { now };
                match self.gateway.check((id, attempt.number), attempt.is_streaming.then_some(last_chunk), now) {
                    Some(wait) => {
                        self.events.push(Reverse((now + wait.max(Duration::from_millis(1)), event, id, attempt.number)));
                        let is_alone = !attempt.is_streaming && self.running(id).count() == 1;
                        if is_alone && let Some(choice) = self.gateway.race((id, attempt.number), now) {
                            self.begin(id, choice, now);
                        }
                    }
                    None if attempt.is_streaming => self.end(id, attempt, AttemptEnd::IdleTimeout, now),
                    None => self.end(id, attempt, AttemptEnd::FirstTokenTimeout, now),
                }
            }
            Event::End => self.end(id, attempt, attempt.behavior.end, now),
            // The timeout of an SDK ends only a silence.
            Event::GiveUp if attempt.is_streaming && attempt.behavior.ends_at.is_finite() && self.requests[id].is_of_sdk() => {}
            Event::GiveUp => self.end(id, attempt, AttemptEnd::Cancelled, now),
            Event::Tick | Event::Arrive | Event::PauseEnds => unreachable!("not the event of an attempt"),
        }
    }

    fn end(&mut self, id: usize, attempt: Attempt, end: AttemptEnd, now: Timestamp) {
        let request = self.requests[id];
        let behavior = attempt.behavior;
        self.count_lone_wait(id, now);
        let outcome = AttemptOutcome {
            first_token: attempt.is_streaming.then(|| Duration::from_secs_f64(behavior.first_token)),
            prompt_tokens: behavior.uncached_tokens,
            output_tokens: (end == AttemptEnd::Success).then_some(request.output_tokens + (request.thinking * SPEED) as u32),
            ..AttemptOutcome::new(end, now - attempt.started)
        };
        if end == AttemptEnd::Success {
            self.cancel_loser(id, attempt, now);
        }
        self.attempts[id][attempt.number] = None;
        self.gateway.ended((id, attempt.number), &outcome, now);
        let dollars = behavior.dollars(now.since(attempt.started).as_secs_f64());
        let mut unscored = Score::default();
        let score = if is_scored(&request) { &mut self.score } else { &mut unscored };
        score.bill += dollars;
        if end == AttemptEnd::Success {
            let lost = (seconds(attempt.started) - request.called_at).max(0.0) + behavior.delay;
            score.seconds_lost += lost;
            if is_scored(&request) {
                self.losses.push(Loss { called_at: request.called_at, seconds: lost, has_failed: false });
            }
            score.dollars_wasted += behavior.missed_cache_dollars;
            if let Some(before) = self.served_by.insert(request.conversation, attempt.provider) {
                score.moved.count(before != attempt.provider);
            }
            self.providers.succeeded(&behavior, attempt.provider, request.edge);
            return self.next_turn(request.conversation, now);
        }
        score.dollars_wasted += dollars;
        let is_healthy = behavior.end == AttemptEnd::Success && behavior.ends_at.is_finite();
        score.abandoned += f64::from(u8::from(is_healthy && end != AttemptEnd::Cancelled));
        if self.running(id).next().is_some() {
            return;
        }
        match end {
            _ if attempt.is_streaming => self.fail(&Request { retries: 0, ..request }, now),
            AttemptEnd::Cancelled => self.fail(&request, now),
            _ => match self.gateway.pause(id, now) {
                Some(pause) => self.events.push(Reverse((now + pause, Event::PauseEnds, id, 0))),
                None => self.attempt(id, now),
            },
        }
    }

    fn fail(&mut self, request: &Request, now: Timestamp) {
        if request.retries > 0 {
            return self.retry(request, now);
        }
        self.next_turn(request.conversation, now);
        if is_scored(request) {
            self.score.failed += 1.0;
            let lost = seconds(now) - request.called_at;
            self.score.seconds_lost += lost;
            self.losses.push(Loss { called_at: request.called_at, seconds: lost, has_failed: true });
        }
    }

    /// As the official SDKs do, after about half a second.
    fn retry(&mut self, request: &Request, now: Timestamp) {
        let mut rng = Rng::with_seed(request.seed);
        let edge = request.edge - request.edge % EDGES_PER_REGION + rng.usize(..EDGES_PER_REGION);
        let at = seconds(now) + 0.375 + 0.125 * rng.f64();
        self.events.push(Reverse((time(at), Event::Arrive, self.requests.len(), 0)));
        self.requests.push(Request { at, edge, tries: request.tries + 1, retries: request.retries - 1, seed: rng.u64(..), ..*request });
        self.attempts.push(Vec::new());
    }
}

/// A client with a very short timeout fails at every gateway.
fn is_scored(request: &Request) -> bool {
    request.called_at >= FAULT && request.timeout >= 1.0
}

pub(super) fn time(seconds: f64) -> Timestamp {
    Timestamp((seconds * 1e6) as u64)
}

pub(super) fn seconds(time: Timestamp) -> f64 {
    time.micros() as f64 / 1e6
}

const PING_EVERY: Duration = Duration::from_secs(15);
