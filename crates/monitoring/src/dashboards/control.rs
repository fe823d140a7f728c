//! *Control plane*: can anything be changed, and does it arrive?

use super::{Dashboard, Panel, Row, Unit, Variable, View};

pub(super) fn board() -> Dashboard {
    Dashboard {
        uid: "tidegate-control",
        title: "Tidegate: Control plane",
        about: "Can changes be made, and do they reach the edges?",
        variables: &[Variable::Region],
        rows: vec![consensus(), news(), ends()],
    }
}

fn consensus() -> Row {
    Row {
        title: "Can changes be made?",
        panels: vec![
            Panel::new(View::Figures, Unit::Seconds, "How long ago did a quorum agree?")
                .should_be_low(10.0, 30.0)
                .ask("{{region}}", r#"min by (region) (tidegate_raft_leader_age_seconds{region=~"$region"})"#),
            Panel::new(View::Names, Unit::Count, "Who leads?")
                .about("In one region only. None, while all regions are chosen: an election, or no quorum.")
                .ask("{{instance}} in {{region}}", r#"tidegate_raft_is_leader{region=~"$region"} == 1"#),
            Panel::new(View::Figures, Unit::Count, "How many nodes vote?").ask("voters", r#"max(tidegate_raft_voters{region=~"$region"})"#),
            Panel::new(View::Figures, Unit::Count, "How many nodes refuse changes?")
                .about("Their disk is nearly full.")
                .should_be_low(1.0, 1.0)
                .ask("nodes", r#"sum(tidegate_raft_refusing{region=~"$region"})"#),
            Panel::new(View::Lines, Unit::Count, "Were there elections?")
                .about("Each step is one. Many: nodes do not hear each other in time; see `raft.timing`.")
                .width(8)
                .ask("term", r#"max(tidegate_raft_term{region=~"$region"})"#),
            Panel::new(View::Lines, Unit::Count, "Is a node behind?")
                .about("Entries that it does not have yet, by node id, as the leader sees it.")
                .width(8)
                .ask("node {{node}}", "max by (node) (tidegate_raft_lag_entries)"),
            Panel::new(View::Lines, Unit::Seconds, "How long do disks take?")
                .about("One write in a hundred takes longer. Everything that is agreed on waits for it.")
                .width(8)
                .should_be_low(0.05, 0.5)
                .ask(
                    "{{instance}}",
                    r#"histogram_quantile(0.99, sum by (instance, le) (rate(tidegate_raft_flush_seconds_bucket{region=~"$region"}[$__rate_interval])))"#,
                ),
            Panel::new(View::Lines, Unit::Events, "How much is agreed on?")
                .about("Entries of the log, and those of them that are about health: at most two in a second.")
                .ask("all", "max(sum by (instance) (rate(tidegate_raft_entries_total[$__rate_interval])))")
                .ask("health", "sum(rate(tidegate_health_entries_total[$__rate_interval]))"),
            Panel::new(View::Lines, Unit::Bytes, "How much memory do control nodes use?").ask(
                "{{instance}}",
                r#"process_resident_memory_bytes{region=~"$region"} * on (instance) group_left () (tidegate_raft_voters * 0 + 1)"#,
            ),
        ],
    }
}

fn news() -> Row {
    Row {
        title: "Do they reach the edges?",
        panels: vec![
            Panel::new(View::Lines, Unit::Count, "How many edges report?")
                .about("`suspect`: sees failures that no other edge sees; its word does not count.")
                .width(8)
                .ask("{{state}} in {{region}}", r#"max by (region, state) (tidegate_fleet_edges{region=~"$region"})"#),
            Panel::new(View::Lines, Unit::Count, "How many edges follow no control node?")
                .about("Where a file is the authority none does.")
                .width(8)
                .should_be_low(1.0, 2.0)
                .ask("{{region}}", r#"sum by (region) (tidegate_edge_control_connected{region=~"$region"} == bool 0)"#),
            Panel::new(View::Lines, Unit::Seconds, "How soon is a revoked key refused?")
                .about("At nearly every edge: one in a hundred takes longer. Empty when none was revoked.")
                .width(8)
                .should_be_low(2.0, 15.0)
                .ask(
                    "{{region}}",
                    r#"histogram_quantile(0.99, sum by (region, le) (rate(tidegate_revocation_lag_seconds_bucket{region=~"$region"}[$__range])))"#,
                ),
        ],
    }
}

fn ends() -> Row {
    Row {
        title: "What will end?",
        panels: vec![
            Panel::new(View::Table, Unit::Seconds, "Which certificates end first?")
                .about("They are replaced while everything runs; one that is not, is in nobody's care.")
                .should_be_high(14.0 * 86_400.0, 7.0 * 86_400.0)
                .ask("left", r#"bottomk(10, min by (instance, certificate) (tidegate_cert_expiry_seconds{region=~"$region"}))"#),
            Panel::new(View::Lines, Unit::Share, "How much room is on the disks?")
                .should_be_high(0.2, 0.1)
                .ask("{{instance}} {{folder}}", r#"tidegate_disk_free_bytes{region=~"$region"} / tidegate_disk_size_bytes"#),
        ],
    }
}
