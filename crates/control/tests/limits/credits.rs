//! The histories of a reseller's customers.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use tidegate_quota::{Terms, Usage};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::mesh::{Call, Mesh};
use crate::{CALL, DOLLAR, REGIONS, credits, in_regions, seconds};

/// Costs 10 cents, and at worst $4. With a short output, that is 50 cents.
const TURN: Call = Call {
    estimate: Usage { padding: 3_900_000, ..CALL.estimate },
    terms: Terms { least_cost: DOLLAR / 2, max_wait: seconds(540), ..CALL.terms },
    takes: seconds(8),
    ..CALL
};

/// Returns the status that ends it.
async fn use_up(mesh: &Mesh, region: &str, call: Call) -> u16 {
    loop {
        let status = mesh.call(region, call).await;
        if status != 200 {
            return status;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_customer_without_an_output_limit_uses_nearly_everything() {
    for regions in [&REGIONS[..1], &REGIONS] {
        let mesh = in_regions(credits(10), regions, 2).await;
        assert_eq!(use_up(&mesh, regions[regions.len() - 1], TURN).await, 402);
        assert_eq!(mesh.spent(), 9_600_000);
        for region in regions {
            assert_eq!(mesh.send(region, TURN).await.map_err(|rejection| crate::mesh::status(&rejection)), Err(402));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn six_subagents_finish_in_turn_and_none_is_cut_short_for_the_others() {
    for (regions, edges) in [(&REGIONS[..1], 1), (&REGIONS[..1], 2), (&REGIONS[..1], 6), (&REGIONS[..], 2)] {
        let mesh = in_regions(credits(10), regions, edges).await;
        let agents = (0..6).map(|_| {
            let mesh = Arc::clone(&mesh);
            async move {
                for turn in 0..30 {
                    let used = Usage { micro_dollars: DOLLAR / 100, ..TURN.used };
                    let call = Call { used, ..TURN };
                    assert_eq!(mesh.call(regions[regions.len() - 1], call).await, 200, "turn {turn} with {edges} edges in {regions:?}");
                }
            }
        });
        agents.collect::<JoinSet<_>>().join_all().await;
    }
    for takes in [30, 75, 240].map(seconds) {
        let mesh = in_regions(credits(10), &REGIONS[..1], 1).await;
        let agents = (0..6).map(|_| Arc::clone(&mesh)).map(|mesh| async move { mesh.call("eu", Call { takes, ..TURN }).await });
        assert_eq!(agents.collect::<JoinSet<_>>().join_all().await, [200; 6], "turns of {takes:?}");
    }
    let mesh = in_regions(credits(5), &REGIONS, 2).await;
    let (first, second) = tokio::join!(mesh.send("eu", TURN), mesh.send("ap", TURN));
    assert_eq!([first.unwrap(), second.unwrap()], [4 * DOLLAR; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_cut_off_region_serves_its_standing_part_also_after_a_restart() {
    for was_used in [false, true] {
        let mesh = in_regions(credits(33), &REGIONS, 2).await;
        for _ in 0..if was_used { 30 } else { 0 } {
            assert_eq!(mesh.call("eu", TURN).await, 200);
        }
        sleep(seconds(3_600)).await;
        let before = mesh.spent();
        mesh.region("ap").is_cut.store(true, SeqCst);
        mesh.restart_edges("ap", 2);
        assert_eq!(use_up(&mesh, "ap", TURN).await, 503);
        assert!((8 * DOLLAR..=11 * DOLLAR).contains(&(mesh.spent() - before)), "{}", mesh.spent() - before);
        assert_eq!(use_up(&mesh, "eu", TURN).await, 503, "the leader does not know what became of that part");
        mesh.region("ap").is_cut.store(false, SeqCst);
        sleep(seconds(5)).await;
        assert_eq!(use_up(&mesh, "us", TURN).await, 402);
        assert!((32_500_000..=33 * DOLLAR).contains(&mesh.spent()), "{}", mesh.spent());
    }
}

#[tokio::test(start_paused = true)]
async fn a_region_has_its_part_again_soon_after_a_request_elsewhere_has_needed_the_whole_balance() {
    let mesh = in_regions(credits(3), &REGIONS[..2], 2).await;
    assert_eq!(mesh.call("eu", Call { takes: seconds(1), ..TURN }).await, 200);
    sleep(seconds(15)).await;
    mesh.lose_leader();
    assert_eq!(mesh.call("us", CALL).await, 200);
}

#[tokio::test(start_paused = true)]
async fn the_part_of_a_lost_region_returns_when_it_is_removed_and_what_it_has_spent_does_not() {
    let mesh = in_regions(credits(10), &REGIONS[..2], 2).await;
    for _ in 0..20 {
        assert_eq!(mesh.call("us", CALL).await, 200);
    }
    mesh.restart_edges("us", 0);
    assert_eq!(use_up(&mesh, "eu", CALL).await, 503);
    mesh.remove_region("us");
    sleep(seconds(5)).await;
    assert_eq!(use_up(&mesh, "eu", CALL).await, 402);
    assert_eq!(mesh.spent(), 10 * DOLLAR);
}

#[tokio::test(start_paused = true)]
async fn a_lost_region_gets_nothing_of_a_later_top_up() {
    let mesh = in_regions(credits(2), &REGIONS[..2], 2).await;
    assert_eq!(use_up(&mesh, "eu", CALL).await, 402);
    sleep(seconds(70)).await;
    mesh.restart_edges("us", 0);
    sleep(seconds(30)).await;
    mesh.set_amount(12 * DOLLAR);
    sleep(seconds(10)).await;
    use_up(&mesh, "eu", CALL).await;
    assert_eq!(mesh.spent(), 12 * DOLLAR);
}

#[tokio::test(start_paused = true)]
async fn a_year_of_top_ups_refunds_and_faults_is_never_overdrawn() {
    for seed in 0..4 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut purchased = 5 * DOLLAR;
        let mesh = in_regions(credits(5), &REGIONS, 2).await;
        for month in 0..12 {
            let unspent = purchased - mesh.spent();
            purchased = if random.u8(..4) == 0 { purchased - unspent / 2 } else { purchased + random.u64(1..20) * DOLLAR };
            mesh.set_amount(purchased);
            sleep(seconds(10)).await;
            let region = mesh.region(REGIONS[random.usize(..3)]);
            match random.u8(..5) {
                0 => region.is_cut.store(true, SeqCst),
                1 => region.store.is_down.store(true, SeqCst),
                2 => mesh.lose_leader(),
                3 => mesh.restart_edges(region.name, 2),
                _ => {}
            }
            let job = (0..50).map(|_| {
                let mesh = Arc::clone(&mesh);
                let region = REGIONS[random.usize(..3)];
                let call =
                    Call { used: Usage { micro_dollars: random.u64(..4 * DOLLAR), ..CALL.used }, takes: seconds(random.u64(1..9)), ..TURN };
                async move { mesh.call(region, call).await }
            });
            job.collect::<JoinSet<_>>().join_all().await;
            assert!(mesh.spent() <= purchased, "seed {seed}, month {month}: {} of {purchased}", mesh.spent());
            region.is_cut.store(false, SeqCst);
            region.store.is_down.store(false, SeqCst);
            mesh.elect();
            sleep(seconds(20)).await;
        }
        assert_eq!(use_up(&mesh, "ap", CALL).await, 402, "seed {seed}");
        assert!(purchased - mesh.spent() < DOLLAR / 10, "seed {seed}: {} of {purchased}", mesh.spent());
    }
}

/// `TIDEGATE_CUSTOMERS=100000` for the full size.
#[tokio::test(start_paused = true)]
async fn idle_customers_cost_no_entries_and_no_reports() {
    let customers = std::env::var("TIDEGATE_CUSTOMERS").map_or(1_000, |count| count.parse().unwrap());
    let mesh = Mesh::new(credits(50), customers);
    REGIONS.iter().for_each(|region| mesh.add_region(region, 1));
    let counts = || [mesh.entries.load(SeqCst), mesh.reports.load(SeqCst)];
    let mut divided = [u64::MAX; 2];
    while std::mem::replace(&mut divided, counts()) != counts() {
        sleep(seconds(20)).await;
    }
    println!("dividing the credits of {customers} customers took {} entries and {} reports", divided[0], divided[1]);
    assert!(divided[0] > 0 && divided[0] <= 10 + customers as u64 / 25);
    mesh.elect();
    mesh.restart_edges("us", 2);
    sleep(seconds(1_200)).await;
    assert_eq!(counts(), divided);
}

#[tokio::test(start_paused = true)]
async fn a_hundred_requests_cost_few_entries() {
    let mesh = in_regions(credits(500), &REGIONS, 2).await;
    let counts = || [mesh.entries.load(SeqCst), REGIONS.iter().map(|region| mesh.region(region).store.calls.load(SeqCst)).sum()];
    let before = counts();
    for _ in 0..100 {
        assert_eq!(mesh.call("ap", Call { takes: seconds(1), ..TURN }).await, 200);
    }
    let [entries, calls] = [0, 1].map(|index| counts()[index] - before[index]);
    println!("100 requests, one a second: {entries} entries, {calls} calls to stores");
    assert!(entries <= 2 && calls <= 500);
}
