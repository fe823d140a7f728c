//! Where cached and stored responses are kept.

use tidegate_edge::config::StorageConfig;

use super::{Lowering, Place};
use crate::file::File;
use crate::file::policy::ActionName;

impl Lowering<'_> {
    pub(super) fn storage(&mut self, file: &File, root: Place<'_>) -> StorageConfig {
        let (raw, place, default) = (&file.storage, root.get("storage"), StorageConfig::default());
        let secret = match (&raw.secret, &file.keys_pepper) {
            (Some(secret), _) => self.secret(secret, place.get("secret")),
            (None, Some(pepper)) => self.pepper(pepper, root.get("keys_pepper")),
            (None, None) => None,
        };
        let help = "set `storage.secret: env:NAME` to the same random text on all edges";
        if secret.is_none() && raw.redis.is_some() {
            self.error(place.get("redis"), "there is no secret to encrypt responses with", help);
        }
        let masking = file.guardrails.0.iter().find(|(_, guardrail)| matches!(guardrail.action, ActionName::Mask));
        if let Some((name, _)) = masking.filter(|_| secret.is_none() && !self.is_part) {
            self.warning(
                root.get("guardrails").get(name),
                "placeholders will differ between edges and restarts, which defeats prompt caches",
                help,
            );
        }
        if let (Some(own), Some(quota)) = (&raw.redis, &file.quota.redis)
            && (&own.address, &own.sentinels, &own.primary, &own.cluster)
                == (&quota.address, &quota.sentinels, &quota.primary, &quota.cluster)
        {
            self.error(
                place.get("redis"),
                "this Redis counts limits",
                "use another one: responses would fill its memory and delay its decisions",
            );
        }
        let responses_ttl = raw.responses_ttl.map_or(default.responses_ttl, |span| span.0);
        if responses_ttl.as_secs() == 0 {
            self.error(place.get("responses_ttl"), "responses would expire at once", "use at least `1s`");
        }
        StorageConfig {
            redis: raw.redis.as_ref().and_then(|redis| self.redis(redis, place.get("redis"))).map(Box::new),
            secret,
            memory_bytes: raw.memory_bytes.map_or(default.memory_bytes, |size| size.0),
            entry_bytes: raw.entry_bytes.map_or(default.entry_bytes, |size| usize::try_from(size.0).unwrap_or(usize::MAX)),
            responses_ttl,
        }
    }
}
