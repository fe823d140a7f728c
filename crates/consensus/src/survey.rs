//! Pings every other member, and sets the detours that follow from that.
//!
//! A response carries the results of the member's own pings, so each node knows all links without separate reports.

use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tidegate_proto::v1;
use tidegate_runtime::Shutdown;
use tidegate_runtime::mesh::{DialError, dial_error};
use tokio::time::{Instant, MissedTickBehavior};

use crate::member::Instance;
use crate::network::tunnel::Detour;
use crate::network::{CallOutcome, Lane};
use crate::node::{Node, Running};
use crate::reach::{Measurement, PING_INTERVAL, PingOutcome, Reach};

/// [`Reach`] with its clock.
pub(crate) struct Survey {
    pub(crate) reach: Mutex<Reach>,
    started: Instant,
}

impl Survey {
    pub(crate) fn new() -> Self {
        Self { reach: Mutex::default(), started: Instant::now() }
    }

    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// The response to another member's ping.
    pub(crate) fn response(&self) -> v1::RaftPingResponse {
        let message = |Measurement { member, round_trip, age, is_stable }| v1::RaftRoundTrip {
            node: member,
            micros: u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX),
            age_ms: Some(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
            stable: is_stable,
        };
        v1::RaftPingResponse { round_trips: self.reach.lock().measurements(self.now()).into_iter().map(message).collect() }
    }
}

/// Runs until the node is gone or stops.
pub(crate) async fn run(node: Weak<Node>, shutdown: Shutdown) {
    let pinging = async {
        let mut ticks = tokio::time::interval(PING_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(node) = node.upgrade() else { return };
            if let Some(running) = node.running() {
                ping_all(&node, &running).await;
            }
        }
    };
    // Nothing is lost with pings that are given up.
    tokio::select! {
        () = shutdown.requested() => {}
        () = pinging => {}
    }
}

async fn ping_all(node: &Node, running: &Running) {
    let Survey { reach, .. } = &node.survey;
    let membership = running.membership();
    let others: Vec<_> = membership.nodes().filter(|(id, _)| **id != running.own.sender && !running.is_removed()).collect();
    let ids: Vec<u64> = others.iter().map(|(id, _)| **id).collect();
    reach.lock().set_members(&ids, node.survey.now());
    set_detours(node, running);

    join_all(others.into_iter().map(|(id, member)| async move {
        let mut sent = node.survey.now();
        let mut outcome = ping(running, *id, member).await;
        // The first ping has waited for the connection's handshakes, so it says nothing about the distance.
        if matches!(outcome, PingOutcome::Response(_)) && !reach.lock().is_up(*id, sent) {
            sent = node.survey.now();
            outcome = ping(running, *id, member).await;
        }
        reach.lock().record(*id, sent, outcome, node.survey.now());
        set_detours(node, running);
    }))
    .await;
}

async fn ping(running: &Running, id: u64, member: &Instance) -> PingOutcome {
    let mut client = running.links.client(id, member, Lane::Direct);
    let request = v1::RaftPingRequest { hello: Some(running.links.hello(id)) };
    // Failures are not logged here: the calls that need the member report that it is away.
    match tokio::time::timeout(PING_INTERVAL, client.ping(request)).await {
        Ok(Ok(response)) => {
            running.links.report(id, Lane::Urgent, CallOutcome::Responded);
            let measurement = |to: v1::RaftRoundTrip| Measurement {
                member: to.node,
                round_trip: Duration::from_micros(to.micros),
                age: Duration::from_millis(to.age_ms()),
                is_stable: to.stable,
            };
            PingOutcome::Response(response.into_inner().round_trips.into_iter().map(measurement).collect())
        }
        Ok(Err(status)) => match dial_error(&status) {
            Some(DialError::Tls { .. } | DialError::Unexpected { .. } | DialError::Rejected { .. }) => PingOutcome::Rejection,
            Some(DialError::Resolve { .. } | DialError::Connect { .. } | DialError::Timeout { .. }) | None => PingOutcome::Silence,
        },
        Err(_) => PingOutcome::Silence,
    }
}

fn set_detours(node: &Node, running: &Running) {
    let detour = |(target, via)| {
        let detour = Detour { target, via: running.member(via)?.instance, hello: running.links.hello(via) };
        Some((running.member(target)?.instance.address, detour))
    };
    let detours = node.survey.reach.lock().detours().filter_map(detour).collect();
    node.routes.set(detours);
}
