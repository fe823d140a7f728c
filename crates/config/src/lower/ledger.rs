//! What is kept of generations, and where it is passed on to.

use std::time::Duration;

use tidegate_edge::config::{ContentConfig, LedgerConfig};
use tidegate_journal::{ExportConfig, JournalConfig, ObjectsConfig, ObjectsCredentials};
use tidegate_ledger::Retention;

use super::cloud::Audience;
use super::{Lowering, Place};
use crate::file::{Ledger, Objects};
use crate::scalar::Span;

pub(super) fn retention(hours: Span, days: Span) -> Retention {
    let units = |span: Span, unit: u64| u32::try_from(span.0.as_secs().div_ceil(unit)).unwrap_or(u32::MAX);
    Retention { hours: units(hours, 3_600), days: units(days, 86_400) }
}

impl Lowering<'_> {
    pub(super) fn ledger(&mut self, raw: &Ledger, place: Place<'_>) -> LedgerConfig {
        for (name, nothing) in [
            ("segment_bytes", raw.segment_bytes.0 == 0),
            ("fsync_every", raw.fsync_every.0.is_zero()),
            ("checkpoint", raw.checkpoint.0.is_zero()),
        ] {
            if nothing {
                self.error(place.get(name), format!("`{name}` at 0 would keep the disk busy with nothing"), "leave it out for the default");
            }
        }
        if raw.keep_bytes.0 < raw.segment_bytes.0 {
            self.error(place.get("keep_bytes"), "less than one segment is kept", "make it several times `segment_bytes`");
        }
        if raw.export.is_some() && raw.directory.is_none() {
            self.error(place.get("export"), "records are exported from the journal, and there is none", "set `ledger.directory`");
        }
        if raw.objects.is_some() && raw.directory.is_none() {
            self.error(place.get("objects"), "records are exported from the journal, and there is none", "set `ledger.directory`");
        }
        if raw.required && raw.directory.is_none() {
            self.error(place.get("required"), "there is no journal that could be required", "set `ledger.directory`");
        }
        let queue = place.get("queue");
        for (name, value, least, most) in [
            ("notes", raw.queue.notes as u64, LEAST_NOTES, MOST_NOTES),
            ("bytes", raw.queue.bytes.0, LEAST_BYTES, MOST_BYTES),
            ("content", raw.queue.content as u64, 1, MOST_ANSWERS),
        ] {
            if !(least..=most).contains(&value) {
                self.error(
                    queue.get(name),
                    format!("`{name}` is {value}"),
                    format!("choose {least} to {most}, or leave it out for the default"),
                );
            }
        }
        LedgerConfig {
            directory: raw.directory.clone(),
            required: raw.required,
            journal: JournalConfig {
                segment_bytes: raw.segment_bytes.0,
                keep: raw.keep.0,
                keep_bytes: raw.keep_bytes.0,
                fsync_every: raw.fsync_every.0,
                fsync_bytes: raw.fsync_bytes.0,
            },
            checkpoint: raw.checkpoint.0,
            waiting_notes: raw.queue.notes,
            waiting_bytes: usize::try_from(raw.queue.bytes.0).unwrap_or(usize::MAX),
            waiting_answers: raw.queue.content,
            retention: retention(raw.keep_hours, raw.keep_days),
            end_users: raw.end_users,
            export: raw.export.as_ref().map(|export| ExportConfig {
                directory: export.directory.clone(),
                rotate_bytes: export.rotate_bytes.map_or(EXPORT_BYTES, |size| size.0),
                rotate_every: export.rotate_every.map_or(EXPORT_EVERY, |span| span.0),
            }),
            objects: raw.objects.as_ref().and_then(|objects| self.objects(objects, place.get("objects"))),
            content: raw.content.as_ref().map(|content| ContentConfig { directory: content.directory.clone() }),
        }
    }

    /// `None` is a reported problem.
    fn objects(&mut self, raw: &Objects, place: Place<'_>) -> Option<ObjectsConfig> {
        let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'));
        if raw.bucket.is_empty() || !plain(&raw.bucket) {
            self.error(place.get("bucket"), format!("`{}` is not a bucket's name", raw.bucket), "letters, digits, `-` and `.`");
        }
        let prefix = raw.prefix.as_deref().unwrap_or_default().trim_matches('/');
        if !prefix.is_empty() && !prefix.split('/').all(|part| !part.is_empty() && !matches!(part, "." | "..") && plain(part)) {
            self.error(place.get("prefix"), format!("`{prefix}` is not a prefix of objects' names"), "write it like `tidegate/production`");
        }
        if let Some(endpoint) = &raw.endpoint {
            let address = endpoint.parse::<http::Uri>().ok().filter(|uri| uri.host().is_some() && matches!(uri.path(), "" | "/"));
            let place = place.get("endpoint");
            match address.as_ref().and_then(http::Uri::scheme_str) {
                Some("https") => {}
                Some("http") if raw.allow_plain_http == Some(true) => {}
                Some("http") => self.error(place, "records would be sent in plain text", "use `https://`, or say `allow_plain_http: true`"),
                _ => {
                    self.error(place, format!("`{endpoint}` is not the address of a store"), "write it like `https://minio.internal:9000`")
                }
            }
        }
        if let Some(ca) = &raw.ca {
            self.file_exists(ca, place.get("ca"));
        }
        if raw.rotate_bytes.is_some_and(|size| size.0 == 0) || raw.rotate_every.is_some_and(|span| span.0.is_zero()) {
            self.error(place, "an object for each record would be made", "leave `rotate_bytes` and `rotate_every` out for the defaults");
        }
        let region = raw.region.clone().unwrap_or_else(|| DEFAULT_OBJECTS_REGION.to_owned());
        let credentials = self.objects_credentials(raw, &region, place)?;
        Some(ObjectsConfig {
            bucket: raw.bucket.clone(),
            prefix: prefix.to_owned(),
            region,
            endpoint: raw.endpoint.as_deref().map(|endpoint| endpoint.trim_end_matches('/').to_owned()),
            extra_roots: raw.ca.clone(),
            credentials,
            rotate_bytes: raw.rotate_bytes.map_or(EXPORT_BYTES, |size| size.0),
            rotate_every: raw.rotate_every.map_or(OBJECTS_EVERY, |span| span.0),
            waiting_bytes: raw.waiting_bytes.map_or(OBJECTS_WAITING, |size| size.0),
        })
    }

    fn objects_credentials(&mut self, raw: &Objects, region: &str, place: Place<'_>) -> Option<ObjectsCredentials> {
        let keys =
            [("access_key_id", &raw.access_key_id), ("secret_access_key", &raw.secret_access_key), ("session_token", &raw.session_token)];
        match (&raw.identity, keys.map(|(name, secret)| self.secret(secret.as_ref()?, place.get(name)))) {
            (None, [Some(access_key_id), Some(secret_access_key), session_token]) => {
                Some(ObjectsCredentials::Keys { access_key_id, secret_access_key, session_token })
            }
            (Some(identity), [None, None, None]) => self
                .identity(identity, Audience::Aws { service: "s3", region }, None, place.get("identity"))
                .map(ObjectsCredentials::Identity),
            _ => {
                let help = "write both as `env:NAME` or `file:/path`, or only `identity: {type: aws-web-identity}`";
                self.error(place, "an object store needs `access_key_id` and `secret_access_key`, or an `identity`", help);
                None
            }
        }
    }
}

/// Bounds for notes that wait in memory. With room for fewer, a pause of the thread between two rounds would lose notes; four million take some eight
/// gigabytes.
const LEAST_NOTES: u64 = 64;
const MOST_NOTES: u64 = 4 << 20;
/// Bounds for journal entries that wait in memory: what a small edge writes in one round, and more than anybody wants to lose at once.
const LEAST_BYTES: u64 = 64 << 10;
const MOST_BYTES: u64 = 1 << 30;
/// Most answers that wait in memory: each may have megabytes.
const MOST_ANSWERS: u64 = 65_536;
/// A file of records before compression: about 80 000 of them, 6 MiB on disk.
const EXPORT_BYTES: u64 = 64 << 20;
const EXPORT_EVERY: Duration = Duration::from_secs(3_600);
/// Objects are finished more often than files, as nobody has to move them on: some 300 a day.
const OBJECTS_EVERY: Duration = Duration::from_secs(300);
/// Compressed records of several days of a small edge, or of one hour of an edge with a thousand requests per second.
const OBJECTS_WAITING: u64 = 1 << 30;
/// The region that stores without regions expect.
const DEFAULT_OBJECTS_REGION: &str = "us-east-1";
