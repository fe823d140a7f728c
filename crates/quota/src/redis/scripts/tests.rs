use super::*;

/// A changed digest changes the protocol with edges of the previous version, which share the server during a roll-out: reservations that one version
/// made are settled by the other. Make sure that still works, then pin the new digest.
#[test]
fn the_scripts_are_the_ones_that_were_released() {
    let scripts = Scripts::new(ClockSource::Server);
    let digests =
        [&scripts.reserve, &scripts.settle, &scripts.give_back, &scripts.renew, &scripts.snapshot, &scripts.restore, &scripts.alive];
    let digests = digests.map(|script| script.digest.as_str());
    let released = [
        "e1fd6905fa0336fc66bf1eebc6607770e3acf338",
        "125b4a1044fa8241b09b6a1fbbf00061ce0fae23",
        "de1e942701d5afc4b9836489994c8d274fcb5ae0",
        "9f62c797bab1459e57db1414df40bd0b2a2c3e0b",
        "211c03e39ebf867c4941df5e6c91d080ca31e180",
        "802192aa01d8c363feb81747a3c57527c3572dd6",
        "4b56419d2291de7f57b01f9add68f7902f1d034f",
    ];
    assert_eq!(digests.as_slice(), released.as_slice(), "reserve, settle, return, renew, snapshot, restore, alive");
}

#[test]
fn only_the_server_tells_the_time_in_production() {
    let scripts = Scripts::new(ClockSource::Server);
    assert!(scripts.reserve.text.contains("redis.call('TIME')"));
    assert!(!scripts.reserve.text.contains("tonumber(ARGV[1])"));
}
