//! Without a fault there is no election, no new connection and no warning.

use std::time::{Duration, Instant};

use tidegate_testkit::regions::{ReferenceMesh, Setup, is_whole};

#[test]
#[ignore = "bash .ci/test regions"]
fn a_mesh_at_rest_is_quiet() {
    let began = Instant::now();
    Setup::default().run(|mesh| {
        if !is_whole() {
            return rest(mesh, "eu", MINUTE, began);
        }
        // Only briefly in ap, because leadership is planned to leave it after 10 minutes.
        rest(mesh, "ap", MINUTE, began);
        rest(mesh, "us", MINUTE, began);
        rest(mesh, "eu", 30 * MINUTE, began);
    });
}

/// No connection is older than `began`.
fn rest(mesh: &ReferenceMesh, leader: &str, duration: Duration, began: Instant) {
    mesh.variant(format_args!("{leader} leads for {} s", duration.as_secs()));
    let mark = mesh.lead_from(leader);
    mesh.hold(Instant::now(), WARM_UP);
    let logged: Vec<_> = mesh.pods().map(|pod| pod.log().lines().count()).collect();
    let carried: Vec<_> = ReferenceMesh::directions().map(|(from, to)| mesh.wan().carried(from, to).bytes).collect();
    let before = Connections::of(mesh);
    let since = Instant::now();

    let before_renewals = duration.min(FIRST_RENEWAL.saturating_sub(since - began));
    mesh.hold(since, before_renewals);
    let early = Connections::of(mesh);
    early.check_since(mesh, &before, "new", 0);
    if before_renewals < duration {
        mesh.hold(since, duration);
        // Each connection is renewed once at most.
        Connections::of(mesh).check_since(mesh, &early, "renewed", before.established);
    }

    for ((from, to), before) in ReferenceMesh::directions().zip(carried) {
        let bytes = mesh.wan().carried(from, to).bytes - before;
        mesh.note(format_args!("from {from} to {to}: {:.0} bytes/s", bytes as f64 / since.elapsed().as_secs_f64()));
    }
    mesh.check_no_election(mark);
    let mut warnings = Vec::new();
    for (pod, old) in mesh.pods().zip(logged) {
        let is_warning = |line: &&str| line.contains(r#""level":"WARN""#) || line.contains(r#""level":"ERROR""#);
        warnings.extend(pod.log().lines().skip(old).filter(is_warning).map(|line| format!("{pod}: {line:.300}")));
    }
    mesh.check(warnings.is_empty(), format_args!("warnings and errors in the logs: {}", warnings.len()));
    for warning in warnings.iter().take(5) {
        mesh.note(warning);
    }
}

/// Counts since the start.
struct Connections {
    /// As the processes count them, also within a region.
    established: u64,
    /// As the network counts them. This includes handshakes that were given up.
    attempted_between_regions: u64,
}

impl Connections {
    fn of(mesh: &ReferenceMesh) -> Self {
        // The series is absent from a process that has never dialed.
        let dialed = mesh.pods().filter_map(|pod| pod.metrics([r#"tidegate_mesh_connections_total{side="dial"}"#]));
        let established = dialed.map(|[count]| count as u64).sum();
        assert!(established > 0, "no process counts its connections");
        let attempted_between_regions = ReferenceMesh::directions().map(|(from, to)| mesh.wan().carried(from, to).connections).sum();
        Self { established, attempted_between_regions }
    }

    fn check_since(&self, mesh: &ReferenceMesh, before: &Self, kind: &str, limit: u64) {
        let established = self.established - before.established;
        let attempted = self.attempted_between_regions - before.attempted_between_regions;
        let figure = format!("{kind} connections: {established} established, {attempted} attempted between regions (limit {limit})");
        mesh.check(established.max(attempted) <= limit, figure);
    }
}

const MINUTE: Duration = Duration::from_secs(60);
/// Connections are opened at their first use. A node may have nothing to send to a new leader before its next minute of uptime is closed.
const WARM_UP: Duration = Duration::from_secs(2 * 60);
/// Connections and streams are renewed at an age of 24 to 30 minutes.
const FIRST_RENEWAL: Duration = Duration::from_secs(24 * 60);
