//! `defaults.max_key_lifetime`: no secret of an API key is valid for longer. Times are Unix seconds, and an expiry of 0 is never.

use tidegate_admin::{AdminError, Result};
use tidegate_ledger::UnixMillis;
use tidegate_proto::Kind;
use tidegate_proto::v1::Key;

use crate::log::state::State;

/// In seconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyLifetime(Option<u64>);

impl KeyLifetime {
    pub(super) fn of(state: &State) -> Self {
        let defaults = state.get(Kind::Defaults, "mesh");
        Self(defaults.and_then(|defaults| tidegate_spec::replicated::max_key_lifetime(&defaults.body)).map(|most| most.as_secs()))
    }

    pub(super) fn is_limited(self) -> bool {
        self.0.is_some()
    }

    /// The expiry of a key that is made now.
    pub(super) fn of_new(self, asked: Option<u64>, now: u64) -> Result<u64> {
        asked.map_or(Ok(self.capped(0, now)), |asked| self.checked(asked, now, "Choose an earlier time"))
    }

    /// The expiry that an edit sets. An earlier one than the key has is always allowed, also for a key from before the limit.
    pub(super) fn of_edit(self, key: &Key, asked: u64) -> Result<u64> {
        if asked == key.expires_at || is_before(asked, key.expires_at) {
            return Ok(asked);
        }
        let made = key.secrets.last().map_or(key.created_at, |secret| secret.created_at);
        self.checked(asked, made, "Rotate the key to extend it further")
    }

    /// The expiry after a rotation that happens now.
    pub(super) fn of_rotation(self, key: &Key, asked: Option<u64>, now: u64) -> Result<u64> {
        asked.map_or(Ok(self.capped(key.expires_at, now)), |asked| self.of_new(Some(asked), now))
    }

    /// `expiry`, or the latest that a secret which was `made` then may have.
    pub(super) fn capped(self, expiry: u64, made: u64) -> u64 {
        self.0.map(|most| made.saturating_add(most)).filter(|latest| is_before(*latest, expiry)).unwrap_or(expiry)
    }

    fn checked(self, asked: u64, made: u64, help: &str) -> Result<u64> {
        let latest = self.capped(asked, made);
        if is_before(latest.saturating_add(CLOCK_SKEW), asked) && latest != asked {
            let latest = UnixMillis(latest.saturating_mul(1_000));
            return Err(AdminError::bad_request(format!(
                "`defaults.max_key_lifetime` lets this key expire at {latest} at the latest. {help}"
            )));
        }
        Ok(latest)
    }
}

pub(super) fn is_before(expiry: u64, other: u64) -> bool {
    expiry != 0 && (other == 0 || expiry < other)
}

/// A client adds the lifetime to its own clock.
const CLOCK_SKEW: u64 = 300;

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::KeySecret;

    use super::*;

    const LIMITED: KeyLifetime = KeyLifetime(Some(10_000));

    fn key(expires_at: u64) -> Key {
        Key { expires_at, secrets: vec![KeySecret { created_at: 1_000, ..KeySecret::default() }], ..Key::default() }
    }

    #[test]
    fn a_new_key_expires_within_the_limit() {
        let asked = [None, Some(5_000), Some(11_100), Some(20_000), Some(0)];
        assert_eq!(asked.map(|asked| LIMITED.of_new(asked, 1_000).ok()), [Some(11_000), Some(5_000), Some(11_000), None, None]);
        assert_eq!(asked.map(|asked| KeyLifetime(None).of_new(asked, 1_000).unwrap()), [0, 5_000, 11_100, 20_000, 0]);
    }

    #[test]
    fn an_edit_extends_a_key_only_within_the_life_of_its_secret() {
        let cases =
            [(5_000, 11_000, true), (5_000, 12_000, false), (5_000, 0, false), (0, 50_000, true), (0, 0, true), (60_000, 50_000, true)];
        for (present, asked, is_allowed) in cases {
            assert_eq!(LIMITED.of_edit(&key(present), asked).ok(), is_allowed.then_some(asked), "{present} {asked}");
        }
    }

    #[test]
    fn a_rotation_begins_a_new_life_and_binds_a_key_from_before_the_limit() {
        let rotated = |present, asked| LIMITED.of_rotation(&key(present), asked, 9_000).ok();
        assert_eq!([rotated(11_000, None), rotated(11_000, Some(19_000)), rotated(0, None)], [Some(11_000), Some(19_000), Some(19_000)]);
        assert_eq!([rotated(11_000, Some(0)), rotated(11_000, Some(30_000))], [None, None]);
    }
}
