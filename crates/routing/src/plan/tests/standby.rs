//! A standby gets only what the endpoints before it do not serve.

use super::*;

fn standby(name: &str, price: u64, standby: u8) -> EndpointSpec {
    EndpointSpec { standby, ..endpoint(name, price) }
}

#[test]
fn levels_are_tried_in_order_whatever_the_prices_and_data_policies() {
    let mut first = endpoint("first", 9_000_000);
    first.data.trains = true;
    for seed in 0..20 {
        let world = World::new(vec![standby("last", 0, 2), standby("second", 1_000_000, 1), first.clone()]);
        assert_eq!(world.run(world.intent(seed), |_| FAILS), ["first", "second", "last"]);
    }
}

#[test]
fn endpoints_of_one_level_share_the_traffic() {
    let world = World::new(vec![endpoint("a", 1_000_000), endpoint("b", 1_000_000), standby("spare", 0, 1)]);
    let count = |name: &str| (0..100).filter(|seed| world.first(world.intent(*seed)) == name).count();
    assert!(count("a") > 20 && count("b") > 20);
    assert_eq!(count("spare"), 0);
}

#[test]
fn the_order_of_a_request_goes_first() {
    let world = World::new(vec![endpoint("first", 9_000_000), standby("second", 0, 1), standby("last", 0, 2)]);
    assert_eq!(world.run(preferring(&world, 1, r#"{"order":["last"]}"#), |_| FAILS), ["last", "first", "second"]);
}
