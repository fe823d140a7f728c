//! The likely usage of a request, from what providers last reported for its conversation and its API key.
//!
//! Budgets reserve it, and it is charged if the provider reports nothing. A reservation assumes a prompt cache unless the key's reports speak against one,
//! because a guess must not reject. A charge assumes one only after real cache reads.

mod recent;

use std::time::Duration;

use memchr::memmem;
use tidegate_ledger::Usage;
use tidegate_quality::mix;
use tidegate_routing::{EndpointId, ModelIndex, Timestamp};
use tidegate_wire::{Call, Task};

use self::recent::Recent;

/// What this edge has seen reported.
#[derive(Default)]
pub(crate) struct Forecasts {
    keys: Recent<KeyHistory>,
    conversations: Recent<LastTurn>,
}

/// What a request shows by itself.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Prompt {
    /// Stands for the API key and the model.
    key: u64,
    /// Its first messages, if it is long enough for a cache. A session ID would say nothing of the content.
    conversation: Option<u64>,
    /// By its bytes, without padding.
    tokens: u32,
    messages: u32,
    is_later_turn: bool,
    /// Its bytes are all that the model reads.
    is_plain: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Forecast {
    prompt: Prompt,
    kind: Kind,
    tokens: u32,
    /// The tokens that a warm cache has, and those that a reservation and a charge take for cached.
    cacheable: u32,
    reserved_as_cached: u32,
    charged_as_cached: u32,
    writes: CacheWrites,
    pub(crate) output: Option<Output>,
    /// Where the conversation, or else the key, was last served.
    pub(crate) endpoint: Option<EndpointId>,
    has_recent_report: bool,
}

/// The tokens of a key's responses.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Output {
    pub(crate) mean: f32,
    pub(crate) p95: f32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    #[default]
    FirstTurn,
    /// A later turn of a conversation that this edge has not seen.
    Unseen,
    Continued,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum CacheWrites {
    #[default]
    None,
    Short,
    OneHour,
}

#[derive(Debug, Clone, Copy, Default)]
struct KeyHistory {
    output: Option<Output>,
    endpoint: Option<EndpointId>,
    /// Reported tokens for each one by bytes.
    token_ratio: Option<f32>,
    /// What a later turn usually adds to the cached prompt.
    new_tokens: Option<u32>,
    /// What the last first turn read from the cache: instructions and tools.
    shared_prefix: u32,
    /// By [`Kind`], the share of the cacheable tokens that the last two reports had as cached. One miss is no habit.
    hits: [Option<[f32; 2]>; 3],
    writes: CacheWrites,
    reported_at: Option<Timestamp>,
    read_cache_at: Option<Timestamp>,
    /// Since the last report: charges that assumed a cache for a conversation that was not known.
    unconfirmed: u8,
    /// The last of them that rested on other edges' reports.
    confirmed: Option<u64>,
    /// Reservations that did so without evidence, and when the last one did.
    unproven: (u8, Timestamp),
}

#[derive(Debug, Clone, Copy, Default)]
struct LastTurn {
    at: Option<Timestamp>,
    by_bytes: u32,
    tokens: u32,
    messages: u32,
    endpoint: Option<EndpointId>,
    /// Turns with output but no usage since the last report.
    unconfirmed: u8,
}

impl Prompt {
    /// `salt` is the client's.
    #[inline]
    pub(crate) fn of(call: &Call, salt: u64, model: ModelIndex) -> Self {
        let key = mix(salt ^ model.get() as u64);
        let padded = call.prompt_tokens_estimate();
        if call.api().task() != Task::Converse {
            return Self { key, tokens: padded, ..Self::default() };
        }
        // 4 bytes for a token.
        let tokens = padded - padded / 5;
        let inputs = call.inputs();
        Self {
            key,
            conversation: (tokens >= LEAST_CACHED).then(|| mix(key ^ call.conversation_hash())),
            tokens,
            messages: call.turn().messages,
            is_later_turn: call.turn().is_later,
            is_plain: !(inputs.image || inputs.file || inputs.audio || inputs.video),
        }
    }
}

impl Forecasts {
    pub(crate) fn of(&self, prompt: Prompt, now: Timestamp) -> Forecast {
        let last = prompt.conversation.and_then(|id| self.conversations.get(id)).filter(|last| is_recent(last.at, now));
        self.keys.update(prompt.key, |history| history.forecast(prompt, last, now))
    }

    /// Learns from the `usage` that a provider has reported, at least of the prompt.
    pub(crate) fn reported(&self, forecast: &Forecast, usage: &Usage, endpoint: EndpointId, now: Timestamp) {
        if forecast.prompt.key != 0 {
            self.keys.update(forecast.prompt.key, |history| history.learn(forecast, usage, endpoint, now));
            self.note_turn(forecast, saturated(usage.prompt_tokens), endpoint, now, |_| 0);
        }
    }

    /// Notes that a request was charged by its forecast. A few in a row that `had_output` end the assumption of a cache.
    #[cold]
    pub(crate) fn assumed(&self, forecast: &Forecast, had_output: bool, endpoint: EndpointId, now: Timestamp) {
        if forecast.charged_as_cached == 0 {
            return;
        }
        let is_continued = forecast.kind == Kind::Continued;
        self.keys.update(forecast.prompt.key, |history| {
            history.unconfirmed = history.unconfirmed.saturating_add((!is_continued).into());
            // A provider that bills the try has kept its cache warm.
            history.read_cache_at = Some(now);
        });
        self.note_turn(forecast, forecast.tokens, endpoint, now, |before| before.saturating_add(had_output.into()));
    }

    /// Other edges have seen the key read from a cache. Returns whether that holds for this prompt: it does for as many as after a read here.
    #[cold]
    pub(crate) fn confirm(&self, forecast: &Forecast) -> bool {
        self.keys.update(forecast.prompt.key, |history| {
            let is_retry = history.confirmed == forecast.prompt.conversation;
            let is_confirmed = is_retry || history.unconfirmed < MOST_UNCONFIRMED;
            if is_confirmed && !is_retry {
                history.unconfirmed += 1;
                history.confirmed = forecast.prompt.conversation;
            }
            is_confirmed
        })
    }

    fn note_turn(&self, forecast: &Forecast, tokens: u32, endpoint: EndpointId, now: Timestamp, unconfirmed: impl FnOnce(u8) -> u8) {
        let Prompt { conversation: Some(id), tokens: by_bytes, messages, .. } = forecast.prompt else { return };
        self.conversations.update(id, |last| {
            *last = LastTurn {
                at: Some(now),
                by_bytes,
                tokens,
                messages,
                endpoint: Some(endpoint),
                unconfirmed: unconfirmed(last.unconfirmed),
            };
        });
    }
}

impl KeyHistory {
    fn forecast(&mut self, prompt: Prompt, last: Option<LastTurn>, now: Timestamp) -> Forecast {
        let scaled = |tokens: u32| self.token_ratio.map_or(tokens, |ratio| part(tokens, ratio));
        let cold = Forecast { prompt, tokens: scaled(prompt.tokens), output: self.output, endpoint: self.endpoint, ..Forecast::default() };
        if prompt.conversation.is_none() {
            return cold;
        }
        let usually_new = self.new_tokens.unwrap_or(USUALLY_NEW);
        let last = last.filter(|last| last.by_bytes / 2 <= prompt.tokens);
        let (kind, tokens, cacheable) = match last {
            Some(last) => {
                let growth = scaled(prompt.tokens.saturating_sub(last.by_bytes));
                let tokens = part(last.tokens, (prompt.tokens as f32 / last.by_bytes as f32).min(1.0)).saturating_add(growth);
                // Other edges may have served the turns in between.
                let turns = (prompt.messages.saturating_sub(last.messages) / 2).max(1);
                (Kind::Continued, tokens, tokens - growth.min(usually_new.max(growth / turns)))
            }
            None if prompt.is_later_turn => (Kind::Unseen, cold.tokens, cold.tokens.saturating_sub(usually_new)),
            None => (Kind::FirstTurn, cold.tokens, self.shared_prefix.min(cold.tokens)),
        };
        let by_reports = self.hits[kind as usize].map(|[last, before]| part(cacheable, last.max(before)));
        let has_cache = is_recent(self.read_cache_at, now);
        let is_trusted = has_cache && last.map_or(self.unconfirmed, |last| last.unconfirmed) < MOST_UNCONFIRMED;
        let reserved_as_cached = match (kind, by_reports) {
            (Kind::Unseen, _) if by_reports.is_none_or(|cached| cached < cacheable / 2) && self.gives_benefit_of_doubt(now) => cacheable,
            (Kind::Continued, None) => cacheable,
            (_, cached) => cached.unwrap_or(0),
        };
        Forecast {
            kind,
            tokens,
            cacheable,
            reserved_as_cached,
            charged_as_cached: if is_trusted { by_reports.unwrap_or(cacheable) } else { 0 },
            writes: self.writes,
            endpoint: last.map_or(self.endpoint, |last| last.endpoint),
            has_recent_report: is_recent(self.reported_at, now),
            ..cold
        }
    }

    /// Whether one more unseen conversation is taken for cached. Never if even continued ones are not.
    fn gives_benefit_of_doubt(&mut self, now: Timestamp) -> bool {
        let count = if is_recent(Some(self.unproven.1), now) { self.unproven.0 } else { 0 };
        let gives = count < MOST_UNPROVEN && self.hits[Kind::Continued as usize].is_none_or(|[last, before]| last + before > 0.0);
        if gives {
            self.unproven = (count + 1, now);
        }
        gives
    }

    fn learn(&mut self, forecast: &Forecast, usage: &Usage, endpoint: EndpointId, now: Timestamp) {
        let output = usage.completion_tokens as f32;
        self.output = Some(self.output.map_or(Output { mean: output, p95: 1.5 * output }, |known| known.with(output)));
        self.endpoint = Some(endpoint);
        if forecast.prompt.conversation.is_none() {
            return;
        }
        let [tokens, cached] = [usage.prompt_tokens, usage.cached_tokens].map(saturated);
        let ratio = tokens as f32 / forecast.prompt.tokens as f32;
        // Beyond that range, the provider has added text of its own, as from a search.
        self.token_ratio = Some(ratio).filter(|ratio| forecast.prompt.is_plain && (0.5..=2.0).contains(ratio)).or(self.token_ratio);
        let mut hit = cached as f32 / forecast.cacheable.min(tokens).max(1) as f32;
        if forecast.kind == Kind::FirstTurn {
            self.shared_prefix = cached;
            hit = 1.0;
        } else if hit >= WARM {
            let new = tokens.saturating_sub(cached);
            self.new_tokens = Some(self.new_tokens.map_or(new, |usual| usual - usual / 4 + new / 4));
            hit = 1.0;
        }
        let hits = &mut self.hits[forecast.kind as usize];
        *hits = Some([hit, hits.map_or(hit, |[last, _]| last)]);
        self.writes = match (usage.cache_write_tokens, usage.cache_write_1h_tokens) {
            (0, _) if cached > 0 => self.writes,
            (0, _) => CacheWrites::None,
            (_, 0) => CacheWrites::Short,
            _ => CacheWrites::OneHour,
        };
        self.reported_at = Some(now);
        if cached > 0 {
            self.read_cache_at = Some(now);
            self.unconfirmed = 0;
            self.unproven.0 = 0;
        }
    }
}

impl CacheWrites {
    /// Within a string of JSON, the closing quote would be escaped.
    #[cold]
    fn marked_in(body: &[u8]) -> Self {
        let Some(at) = memmem::rfind(body, br#""cache_control""#) else { return Self::None };
        let mark = body[at..].split(|byte| *byte == b'}').next().unwrap_or_default();
        if memmem::find(mark, br#""1h""#).is_some() { Self::OneHour } else { Self::Short }
    }
}

impl Output {
    /// The p95 rises by a twentieth of itself and falls by a 380th, so that it rests where one in twenty responses is longer.
    fn with(self, tokens: f32) -> Self {
        let step = if tokens > self.p95 { (self.p95 / 20.0).max(1.0) } else { -self.p95 / 380.0 };
        Self { mean: self.mean + (tokens - self.mean) / 8.0, p95: self.p95 + step }
    }
}

impl Forecast {
    /// For a prompt of which only the size is known.
    pub(crate) fn uncached(tokens: u32) -> Self {
        Self { tokens, ..Self::default() }
    }

    /// The same prompt, for an attempt that teaches nothing about its key.
    pub(crate) fn without_key(self) -> Self {
        Self { prompt: Prompt::default(), has_recent_report: true, ..self }
    }

    /// Until the key has a report, only the request's own marks say whether it writes to a cache.
    #[inline]
    pub(crate) fn with_marks_of(mut self, body: &[u8]) -> Self {
        if self.prompt.conversation.is_some() && self.output.is_none() {
            self.writes = CacheWrites::marked_in(body);
        }
        self
    }

    pub(crate) fn to_reserve(self) -> Usage {
        self.usage(self.reserved_as_cached)
    }

    /// The prompt as `endpoint` has probably billed it. `is_confirmed` says that other edges have seen the key read from a cache.
    pub(crate) fn to_charge(self, endpoint: EndpointId, is_confirmed: bool) -> Usage {
        let has_moved = self.kind == Kind::Continued && self.endpoint != Some(endpoint);
        self.usage(match (has_moved, is_confirmed) {
            (true, _) => 0,
            (false, true) => self.cacheable,
            (false, false) => self.charged_as_cached,
        })
    }

    /// Whether only other edges, or an earlier process, can know that the prompt is cached.
    pub(crate) fn lacks_reports(&self, has_peers: bool) -> bool {
        self.kind == Kind::Unseen && self.charged_as_cached == 0 && !self.has_recent_report && (has_peers || self.output.is_none())
    }

    fn usage(&self, cached: u32) -> Usage {
        let new = u64::from(self.tokens.saturating_sub(cached));
        Usage {
            prompt_tokens: self.tokens.into(),
            cached_tokens: cached.into(),
            cache_write_tokens: if self.writes == CacheWrites::None { 0 } else { new },
            cache_write_1h_tokens: if self.writes == CacheWrites::OneHour { new } else { 0 },
            ..Usage::default()
        }
    }
}

fn is_recent(at: Option<Timestamp>, now: Timestamp) -> bool {
    at.is_some_and(|at| now.since(at) < RECENT)
}

fn part(tokens: u32, share: f32) -> u32 {
    (f64::from(tokens) * f64::from(share) + 0.5) as u32
}

fn saturated(tokens: u64) -> u32 {
    u32::try_from(tokens).unwrap_or(u32::MAX)
}

/// Providers cache no shorter prompts.
const LEAST_CACHED: u32 = 1_024;
const USUALLY_NEW: u32 = 1_000;
/// From this share on, the rest is the turn's new text.
const WARM: f32 = 0.7;
/// Caches last 5 minutes or more, and an edge sees only some of the turns.
const RECENT: Duration = Duration::from_secs(900);
const MOST_UNCONFIRMED: u8 = 3;
/// Enough for an agent with its subagents.
const MOST_UNPROVEN: u8 = 8;

#[cfg(test)]
mod tests;
