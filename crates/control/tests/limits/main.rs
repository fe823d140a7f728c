//! Global limits and credits from the request to the leader, without sockets.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod budgets;
mod credits;
mod grid;
mod mesh;

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Basis, Dimension, Funding, Limit, Scope, Terms, Usage, Window};

use self::mesh::{Call, Mesh};

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
const DOLLAR: u64 = 1_000_000;
const USAGE: Usage = Usage { requests: 1, input_tokens: 800, cached_tokens: 0, output_tokens: 200, micro_dollars: DOLLAR / 10, padding: 0 };
const CALL: Call = Call {
    estimate: USAGE,
    used: USAGE,
    terms: Terms {
        basis: Basis::Likely,
        spares_users: false,
        least_cost: 0,
        least_likely: 0,
        max_wait: seconds(15),
        max_store_wait: Duration::ZERO,
        is_standing: false,
    },
    takes: seconds(2),
};

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn credits(dollars: u64) -> Limit {
    Limit { global: true, funding: Funding::Prepaid, ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Total), dollars * DOLLAR) }
}

async fn in_regions(limit: Limit, regions: &[&'static str], edges: u32) -> Arc<Mesh> {
    let mesh = Mesh::new(limit, 1);
    regions.iter().for_each(|region| mesh.add_region(region, edges));
    tokio::time::sleep(seconds(10)).await;
    mesh
}
