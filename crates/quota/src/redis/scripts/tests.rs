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
        "0561ec2e7f423da1d86c72f02f3f530c0a0e87b5",
        "8dcbe43bfcc424d296030cbe2e580cde06eb6a7a",
        "94458dad131e3fd65cb0de188667671b40a9ddbd",
        "adc97adf62ae562ed80fc56258dad81daa75434f",
        "9052d7a4cfdceac59312cfd98829b450034284ec",
        "8930bc739cf03dccaa21fbcf3bdce5c1b7ddc143",
        "e7155ef8d6db4b0ff5862d6c4584aaabff9c9528",
    ];
    assert_eq!(digests.as_slice(), released.as_slice(), "reserve, settle, return, renew, snapshot, restore, alive");
}

#[test]
fn only_the_server_tells_the_time_in_production() {
    let scripts = Scripts::new(ClockSource::Server);
    assert!(scripts.reserve.text.contains("redis.call('TIME')"));
    assert!(!scripts.reserve.text.contains("tonumber(ARGV[1])"));
}
