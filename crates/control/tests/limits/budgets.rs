//! A postpaid budget is one amount, whatever becomes of regions and leaders.

use std::sync::atomic::Ordering::SeqCst;

use tidegate_quota::{Dimension, Limit, Scope, Window};
use tokio::time::sleep;

use crate::mesh::Mesh;
use crate::{CALL, DOLLAR, REGIONS, in_regions, seconds};

/// Room for 100 calls.
fn budget() -> Limit {
    Limit { global: true, is_global_by_default: true, ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Month), 10 * DOLLAR) }
}

async fn send(mesh: &Mesh, region: &str, count: u32) {
    for number in 0..count {
        assert_eq!(mesh.call(region, CALL).await, 200, "call {number} in {region}");
    }
    sleep(seconds(5)).await;
}

/// So many calls are served, and then the budget is spent.
async fn has_left(mesh: &Mesh, region: &str, count: u32) {
    send(mesh, region, count).await;
    assert_eq!(mesh.call(region, CALL).await, 402);
}

#[tokio::test(start_paused = true)]
async fn far_from_its_end_it_costs_no_entries_and_an_idle_hour_forgets_nothing() {
    let mesh = in_regions(budget(), &REGIONS, 2).await;
    send(&mesh, "eu", 30).await;
    send(&mesh, "us", 30).await;
    sleep(seconds(3_600)).await;
    assert_eq!(mesh.entries.load(SeqCst), 0);
    has_left(&mesh, "ap", 40).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_learns_what_a_region_had_spent_that_was_lost_with_the_last_one() {
    let mesh = in_regions(budget(), &REGIONS, 2).await;
    send(&mesh, "eu", 40).await;
    send(&mesh, "us", 10).await;
    mesh.restart_edges("eu", 0);
    mesh.elect();
    send(&mesh, "us", 20).await;
    has_left(&mesh, "ap", 30).await;
}

#[tokio::test(start_paused = true)]
async fn a_region_that_returns_to_a_new_leader_counts_once() {
    let mesh = in_regions(budget(), &REGIONS, 2).await;
    send(&mesh, "ap", 40).await;
    send(&mesh, "us", 10).await;
    mesh.region("ap").is_cut.store(true, SeqCst);
    mesh.elect();
    send(&mesh, "us", 10).await;
    mesh.region("ap").is_cut.store(false, SeqCst);
    sleep(seconds(5)).await;
    has_left(&mesh, "eu", 40).await;
}

#[tokio::test(start_paused = true)]
async fn the_ledger_has_what_was_spent_under_another_region_name() {
    let mesh = in_regions(budget(), &REGIONS[..1], 2).await;
    send(&mesh, "eu", 60).await;
    mesh.restart_edges("eu", 0);
    mesh.add_region("us", 2);
    mesh.restore("us");
    has_left(&mesh, "us", 40).await;
}

#[tokio::test(start_paused = true)]
async fn a_partition_rejects_nobody_on_either_side_before_the_budget_is_spent() {
    for (cut, working) in [("ap", "ap"), ("ap", "eu")] {
        let mesh = in_regions(budget(), &REGIONS, 2).await;
        // Near the end, the region that is cut off holds a part.
        send(&mesh, "ap", 88).await;
        mesh.region(cut).is_cut.store(true, SeqCst);
        has_left(&mesh, working, 12).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_the_ledger_has_before_a_region_reports_it_counts_once() {
    let mesh = in_regions(budget(), &REGIONS, 2).await;
    send(&mesh, "ap", 10).await;
    mesh.region("ap").is_cut.store(true, SeqCst);
    send(&mesh, "ap", 30).await;
    mesh.restore("us");
    send(&mesh, "us", 10).await;
    mesh.region("ap").is_cut.store(false, SeqCst);
    sleep(seconds(5)).await;
    has_left(&mesh, "eu", 50).await;
}
