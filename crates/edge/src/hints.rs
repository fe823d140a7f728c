//! The request headers other than authentication, read in one pass.
//!
//! Looking a dozen optional names up, one by one, costs more than walking over the handful of headers that a request has.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue};
use percent_encoding::percent_decode;
use tidegate_capacity::Priority;
use tidegate_http::{Fields, text};

use crate::net::content_encoding::Coding;

/// Everything optional that headers can ask for or tell.
#[derive(Debug, Default)]
pub(crate) struct Hints {
    /// Session, by the most trusted header that names one: OpenRouter and opencode, Codex, Claude Code.
    pub(crate) session: Option<String>,
    pub(crate) session_rank: usize,
    /// Field name of router metadata: ours by our header, OpenRouter's by theirs.
    pub(crate) metadata_field: Option<&'static str>,
    /// The client wants headers about limits on success too.
    pub(crate) limit_headers: bool,
    pub(crate) timeout: Option<f64>,
    /// Seconds that an official SDK waits for the response head. Those for Python also send how long they wait for each read.
    pub(crate) sdk_timeout: Option<f32>,
    pub(crate) sdk_read_timeout: Option<f32>,
    /// How the body is compressed.
    pub(crate) coding: Option<Coding>,
    /// What it asks of the response cache.
    pub(crate) cache: Option<Box<CacheHints>>,
    pub(crate) anthropic_beta: Option<HeaderValue>,
    /// The headers that some provider gets from clients. Each gets only those that it names.
    pub(crate) forwarded: Box<[(HeaderName, HeaderValue)]>,
    pub(crate) origin: Option<String>,
    pub(crate) referer: Option<String>,
    pub(crate) title: Option<String>,
    pub(crate) user_agent: Option<String>,
    /// `x-tidegate-tags`, as it was sent.
    pub(crate) sent_tags: Option<Box<str>>,
    /// All cost tags of the request, once its key is known.
    pub(crate) tags: Option<Arc<str>>,
    /// `x-tidegate-priority`, as it was sent.
    pub(crate) sent_priority: Option<Box<str>>,
    /// The class of the request, once its key is known.
    pub(crate) priority: Priority,
    /// A vendor's own batch has served it. No header sets this.
    pub(crate) is_native_batch: bool,
}

/// OpenRouter's headers for the response cache, as they were sent.
#[derive(Debug, Default, Clone)]
pub(crate) struct CacheHints {
    pub(crate) wanted: Option<String>,
    pub(crate) ttl: Option<String>,
    pub(crate) clear: Option<String>,
}

impl Hints {
    /// Reads them all.
    pub(crate) fn read(fields: &Fields) -> Self {
        let mut hints = Self::default();
        for (name, value) in fields.iter() {
            hints.take(name, value);
        }
        hints
    }

    /// The time a client grants, within the configured deadline.
    pub(crate) fn timeout(&self, most: Duration) -> Duration {
        let asked = self.timeout.filter(|seconds| seconds.is_finite() && *seconds > 0.0);
        asked.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).map_or(most, |asked| asked.min(most))
    }

    /// The longest silence that the client's SDK would take from a provider. Keep-alive comments hide a silence from it, so the edge keeps its time.
    /// The added second lets an SDK that does notice leave first.
    pub(crate) fn sdk_silence(&self) -> Option<Duration> {
        // A timeout for the head alone says nothing against a later pause.
        let seconds = self.sdk_read_timeout.or(self.sdk_timeout.filter(|seconds| *seconds >= SDK_DEFAULT_TIMEOUT))?;
        Duration::try_from_secs_f32(seconds + 1.0).ok().filter(|_| seconds > 0.0)
    }

    /// Repeated headers are one comma-separated list. The size of a request's head bounds it.
    fn add_beta(&mut self, flags: &[u8]) {
        let joined = match &self.anthropic_beta {
            Some(earlier) => HeaderValue::from_bytes(&[earlier.as_bytes(), b",", flags].concat()),
            None => HeaderValue::from_bytes(flags),
        };
        self.anthropic_beta = joined.ok().or(self.anthropic_beta.take());
    }

    /// Whether it is one of OpenRouter's SDKs, which name themselves.
    pub(crate) fn reads_error_chunk(&self) -> bool {
        self.user_agent.as_ref().is_some_and(|agent| agent.contains("openrouter"))
    }

    /// Repeated headers are one list.
    #[cold]
    fn add_tags(&mut self, tags: &[u8]) {
        self.sent_tags = Some(format!("{},{}", self.sent_tags.as_deref().unwrap_or_default(), String::from_utf8_lossy(tags)).into());
    }

    fn take(&mut self, name: &[u8], value: &[u8]) {
        match name {
            b"user-agent" => self.user_agent = bounded(value),
            b"x-tidegate-metadata" if enabled(value) => self.metadata_field = Some("tidegate_metadata"),
            b"x-openrouter-metadata" | b"x-openrouter-experimental-metadata" if enabled(value) => {
                self.metadata_field = self.metadata_field.or(Some("openrouter_metadata"));
            }
            b"x-tidegate-ratelimit" if enabled(value) => self.limit_headers = true,
            b"x-tidegate-tags" => self.add_tags(value),
            b"x-tidegate-priority" => self.sent_priority = bounded(value).map(Into::into),
            b"x-openrouter-cache" => self.cache.get_or_insert_default().wanted = bounded(value),
            b"x-openrouter-cache-ttl" => self.cache.get_or_insert_default().ttl = bounded(value),
            b"x-openrouter-cache-clear" => self.cache.get_or_insert_default().clear = bounded(value),
            b"content-encoding" => self.coding = Coding::of(value),
            b"x-request-timeout" => self.timeout = text(value).and_then(|text| text.trim().parse().ok()),
            b"x-stainless-timeout" => self.sdk_timeout = text(value).and_then(|text| text.parse().ok()),
            b"x-stainless-read-timeout" => self.sdk_read_timeout = text(value).and_then(|text| text.parse().ok()),
            b"anthropic-beta" | b"x-anthropic-beta" => self.add_beta(value),
            b"origin" => self.origin = bounded(value),
            b"http-referer" => self.referer = bounded(value),
            b"referer" => self.referer = self.referer.take().or_else(|| bounded(value)),
            b"x-openrouter-title" => self.title = title(value),
            b"x-title" => self.title = self.title.take().or_else(|| title(value)),
            _ => {
                if let Some(rank) = SESSIONS.iter().position(|session| session.as_bytes() == name) {
                    self.take_session(SESSIONS.len() - rank, value);
                }
            }
        }
    }

    fn take_session(&mut self, rank: usize, value: &[u8]) {
        let text = text(value).filter(|text| !text.is_empty() && text.len() <= SESSION_MAX);
        if let Some(text) = text.filter(|_| rank > self.session_rank) {
            self.session_rank = rank;
            self.session = Some(text.to_owned());
        }
    }
}

fn enabled(value: &[u8]) -> bool {
    value.eq_ignore_ascii_case(b"enabled")
}

/// The name of an application. Browsers cannot send letters outside ASCII, so applications write them as `encodeURIComponent` does.
fn title(value: &[u8]) -> Option<String> {
    let unescaped = percent_decode(value).decode_utf8();
    bounded(unescaped.as_ref().map_or(value, |text| text.as_bytes()))
}

/// What a client says of itself, decoded: HTTP does not say how letters outside ASCII are encoded, and clients send them as UTF-8 (curl, Go) or
/// as Latin-1 (Python, Java).
fn bounded(value: &[u8]) -> Option<String> {
    // Each byte of Latin-1 is the character of the same number.
    let latin1 = || value.iter().copied().map(char::from).collect();
    let text = std::str::from_utf8(value).map_or_else(|_| Cow::Owned(latin1()), Cow::Borrowed);
    let text = &text[..text.floor_char_boundary(TEXT_MAX)];
    if text.is_empty() {
        return None;
    }
    let is_plain = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    // Control characters would reach logs and terminals.
    Some(if is_plain { text.to_owned() } else { text.replace(char::is_control, "\u{FFFD}") })
}

/// Seconds.
const SDK_DEFAULT_TIMEOUT: f32 = 600.0;
/// In order of trust.
const SESSIONS: [&str; 5] = ["x-session-id", "x-session-affinity", "session-id", "thread-id", "x-claude-code-session-id"];
/// The reference's bound for session ids.
const SESSION_MAX: usize = 256;
/// Bytes kept of an attribution header: clients choose them, records are kept.
const TEXT_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    fn read(headers: &[(&'static str, &str)]) -> Hints {
        Hints::read(&Fields::of(headers.iter().map(|(name, value)| (*name, value.as_bytes()))))
    }

    #[test]
    fn the_most_trusted_session_wins_whatever_the_order() {
        for headers in [[("thread-id", "t"), ("x-session-id", "x")], [("x-session-id", "x"), ("thread-id", "t")]] {
            assert_eq!(read(&headers).session.as_deref(), Some("x"));
        }
        assert_eq!(read(&[("x-session-id", &"x".repeat(257)), ("thread-id", "t")]).session.as_deref(), Some("t"));
    }

    #[test]
    fn metadata_is_named_after_the_header_that_asked() {
        assert_eq!(read(&[("x-openrouter-metadata", "Enabled")]).metadata_field, Some("openrouter_metadata"));
        let both = [("x-openrouter-metadata", "enabled"), ("x-tidegate-metadata", "enabled")];
        assert_eq!(read(&both).metadata_field, Some("tidegate_metadata"));
        assert_eq!(read(&[("x-tidegate-metadata", "yes")]).metadata_field, None);
    }

    #[test]
    fn a_client_can_shorten_the_deadline_but_not_stretch_it() {
        let most = Duration::from_secs(600);
        assert_eq!(read(&[("x-request-timeout", "2.5")]).timeout(most), Duration::from_millis(2500));
        for ignored in ["9999", "-1", "soon", "inf", "1e300"] {
            assert_eq!(read(&[("x-request-timeout", ignored)]).timeout(most), most, "{ignored}");
        }
    }

    #[test]
    fn attribution_is_bounded_and_the_newer_names_win() {
        let hints = read(&[("referer", "r"), ("http-referer", "h"), ("x-title", "old"), ("x-openrouter-title", &"n".repeat(300))]);
        assert_eq!(hints.referer.as_deref(), Some("h"));
        assert_eq!(hints.title.map(|title| title.len()), Some(TEXT_MAX));
        let title = read(&[("x-title", &"ö".repeat(100))]).title.unwrap();
        assert_eq!(title, "ö".repeat(TEXT_MAX / 2), "cut between letters");
    }

    #[test]
    fn names_are_read_as_clients_write_them() {
        for (value, name) in [
            ("Köln".as_bytes(), "Köln"),
            (b"K\xF6ln", "Köln"),
            (b"K%C3%B6ln", "Köln"),
            (b"My%20App", "My App"),
            ("東京".as_bytes(), "東京"),
            (b"100 % fun", "100 % fun"),
            (b"K%F6ln", "K%F6ln"),
            (b"a%1B[31mb", "a\u{FFFD}[31mb"),
            (b"a\x9Bb", "a\u{FFFD}b"),
        ] {
            assert_eq!(Hints::read(&Fields::of([("x-title", value)])).title.as_deref(), Some(name), "{value:?}");
        }
        let address = read(&[("referer", "https://a.example/K%C3%B6ln")]).referer;
        assert_eq!(address.as_deref(), Some("https://a.example/K%C3%B6ln"), "an address is as it is");
    }
}
