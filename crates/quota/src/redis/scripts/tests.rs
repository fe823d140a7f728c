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
        "5571601fd399cb2103505b0302db1abcf1681df2",
        "fb0d4e19a94db73a18500e36d9e6bd95861c92fd",
        "ceec169b6d367bb47a5b9a51c6538b1e814a7ad0",
        "776b3bd9d039f94280c1a83b3d709fd7d5cb24b2",
        "bde6d6d7effbf126da0e2160c4caba7e4c0ed467",
        "f52e7036c7013409a2a503436f915cbb44b50748",
        "63ca38ebbc374072ff29bfea8b026639e6d22b66",
    ];
    assert_eq!(digests.as_slice(), released.as_slice(), "reserve, settle, return, renew, snapshot, restore, alive");
}
