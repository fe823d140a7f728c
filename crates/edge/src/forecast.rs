//! The likely usage of a request, from what providers last reported for its conversation and its API key.
//!
//! Budgets reserve it, and it is charged if the provider reports nothing. A reservation assumes a prompt cache unless the key's reports speak against one,
//! because a guess must not reject. A charge assumes one only after real cache reads.

mod output;
mod recent;

use std::time::Duration;

use memchr::memmem;
use tidegate_ledger::Usage;
use tidegate_quality::mix;
use tidegate_routing::{EndpointId, ModelIndex, Timestamp};
use tidegate_wire::{Call, Effort, Task};

use self::output::{Output, follow};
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
    /// Its images and files, whose tokens their bytes do not show.
    attachments: u32,
    /// Their mean size in the request, if some of them are documents, audio or video. Otherwise 0.
    file_bytes: u32,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Forecast {
    prompt: Prompt,
    began: Timestamp,
    kind: Kind,
    tokens: u32,
    /// The tokens and attachments that no report has counted.
    new_tokens: u32,
    new_attachments: u32,
    /// The guess for each of those attachments.
    attachment_tokens: u32,
    /// The tokens that a warm cache has, and those that a reservation and a charge take for cached.
    cacheable: u32,
    reserved_as_cached: u32,
    charged_as_cached: u32,
    writes: CacheWrites,
    pub(crate) output: Option<Output>,
    /// The most tokens that the request leaves for reasoning, if it limits them.
    most_reasoning: Option<u32>,
    /// Where the conversation, or else the key, was last served.
    pub(crate) endpoint: Option<EndpointId>,
    has_recent_report: bool,
}

/// A response whose usage a provider has reported, at least of the prompt.
pub(crate) struct Report<'a> {
    pub(crate) usage: &'a Usage,
    /// The bytes of output that were sent, if its tokens are reported too.
    pub(crate) output_bytes: Option<u64>,
    pub(crate) endpoint: EndpointId,
    pub(crate) cache_lifetime: Duration,
    /// The provider caches prompts without being asked.
    pub(crate) implicit_caching: bool,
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
    /// The mean tokens of an image, and the mean tokens and bytes of a file.
    image_tokens: Option<f32>,
    file: Option<[f32; 2]>,
    /// The most tokens that a file has had.
    longest_file: f32,
    /// What a later turn usually adds to the cached prompt.
    new_tokens: Option<u32>,
    /// What the last first turn read from the cache: instructions and tools.
    shared_prefix: u32,
    /// By [`Kind`], the share of the cacheable tokens that the last two reports had as cached. One miss is no habit.
    hits: [Option<[f32; 2]>; 3],
    writes: CacheWrites,
    reported_at: Option<Timestamp>,
    read_cache_at: Option<Timestamp>,
    cache_lifetime: Duration,
    /// Since the last report: charges that assumed a cache for a conversation that was not known.
    unconfirmed: u8,
    /// The last of them that rested on other edges' reports.
    confirmed: Option<u64>,
    /// Reservations that did so without evidence, and when the last one did.
    unproven: (u8, Timestamp),
}

#[derive(Debug, Clone, Copy, Default)]
struct LastTurn {
    /// Until when the provider probably has its prompt.
    warm_until: Timestamp,
    /// The provider has written it to a cache, or does so without saying.
    is_cached: bool,
    by_bytes: u32,
    tokens: u32,
    messages: u32,
    attachments: u32,
    file_bytes: u32,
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
            attachments: call.prompt().media_parts,
            file_bytes: if inputs.file || inputs.audio || inputs.video { file_bytes(call) } else { 0 },
        }
    }
}

#[cold]
fn file_bytes(call: &Call) -> u32 {
    let attached = (call.as_sent().len() as u64).saturating_sub(call.prompt().text_bytes() + call.tools_bytes());
    saturated(attached / u64::from(call.prompt().media_parts.max(1))).max(1)
}

impl Forecasts {
    pub(crate) fn of(&self, prompt: Prompt, now: Timestamp) -> Forecast {
        let last = prompt.conversation.and_then(|id| self.conversations.get(id)).filter(|last| now < last.warm_until);
        self.keys.update(prompt.key, |history| history.forecast(prompt, last, now))
    }

    /// The same forecast with what the key's responses have shown since it was made.
    pub(crate) fn with_latest_output(&self, forecast: Forecast) -> Forecast {
        let latest = self.keys.get(forecast.prompt.key).and_then(|history| history.output);
        Forecast { output: latest.or(forecast.output), ..forecast }
    }

    pub(crate) fn reported(&self, forecast: &Forecast, report: &Report<'_>, now: Timestamp) {
        if forecast.prompt.key == 0 {
            return;
        }
        let lifetime = self.keys.update(forecast.prompt.key, |history| {
            history.learn(forecast, report, now);
            history.cache_lifetime
        });
        self.note_turn(forecast, |_| LastTurn {
            warm_until: now + lifetime,
            is_cached: report.implicit_caching || report.usage.cache_write_tokens > 0,
            tokens: saturated(report.usage.prompt_tokens),
            endpoint: Some(report.endpoint),
            ..LastTurn::default()
        });
    }

    /// Notes that a request was charged by its forecast. A few in a row that `had_output` end the assumption of a cache.
    #[cold]
    pub(crate) fn assumed(&self, forecast: &Forecast, had_output: bool, endpoint: EndpointId, now: Timestamp) {
        if forecast.charged_as_cached == 0 {
            return;
        }
        let is_continued = forecast.kind == Kind::Continued;
        let lifetime = self.keys.update(forecast.prompt.key, |history| {
            history.unconfirmed = history.unconfirmed.saturating_add((!is_continued).into());
            // A provider that bills the try has kept its cache warm.
            history.read_cache_at = Some(now);
            history.cache_lifetime
        });
        self.note_turn(forecast, |last| LastTurn {
            warm_until: now + lifetime,
            tokens: forecast.tokens,
            endpoint: Some(endpoint),
            unconfirmed: last.unconfirmed.saturating_add(had_output.into()),
            ..last
        });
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

    fn note_turn(&self, forecast: &Forecast, next: impl FnOnce(LastTurn) -> LastTurn) {
        let Prompt { conversation: Some(id), tokens: by_bytes, messages, attachments, file_bytes, .. } = forecast.prompt else { return };
        self.conversations.update(id, |last| *last = LastTurn { by_bytes, messages, attachments, file_bytes, ..next(*last) });
    }
}

impl KeyHistory {
    fn forecast(&mut self, prompt: Prompt, last: Option<LastTurn>, now: Timestamp) -> Forecast {
        let each = self.attachment_tokens(&prompt);
        let scaled = |tokens: u32, attachments: u32| self.scaled(tokens).saturating_add(attachments.saturating_mul(each));
        let cold = Forecast {
            prompt,
            began: now,
            tokens: scaled(prompt.tokens, prompt.attachments),
            new_attachments: prompt.attachments,
            attachment_tokens: each,
            output: self.output,
            endpoint: self.endpoint,
            ..Forecast::default()
        };
        if prompt.conversation.is_none() {
            return cold;
        }
        let usually_new = self.new_tokens.unwrap_or(USUALLY_NEW);
        // A job that begins each request with the same examples, and ends it with another file, continues no conversation.
        let is_other_file = last.is_some_and(|last| prompt.messages <= last.messages && ![0, last.file_bytes].contains(&prompt.file_bytes));
        let last = last.filter(|last| last.by_bytes / 2 <= prompt.tokens && !is_other_file);
        let new_attachments = prompt.attachments.saturating_sub(last.map_or(0, |last| last.attachments));
        let growth = scaled(prompt.tokens.saturating_sub(last.map_or(0, |last| last.by_bytes)), new_attachments);
        let (kind, tokens, cacheable) = match last {
            Some(last) => {
                let tokens = part(last.tokens, (prompt.tokens as f32 / last.by_bytes as f32).min(1.0)).saturating_add(growth);
                // Other edges may have served the turns in between.
                let turns = (prompt.messages.saturating_sub(last.messages) / 2).max(1);
                (Kind::Continued, tokens, tokens - growth.min(usually_new.max(growth / turns)))
            }
            None if prompt.is_later_turn && !is_other_file => (Kind::Unseen, cold.tokens, cold.tokens.saturating_sub(usually_new)),
            None => (Kind::FirstTurn, cold.tokens, self.shared_prefix.min(cold.tokens)),
        };
        let by_reports = self.hits[kind as usize].map(|[last, before]| part(cacheable, last.max(before)));
        let has_cache = last.is_some_and(|last| last.is_cached) || self.read_cache_at.is_some_and(|at| now.since(at) < self.cache_lifetime);
        let is_trusted = has_cache && last.map_or(self.unconfirmed, |last| last.unconfirmed) < MOST_UNCONFIRMED;
        let reserved_as_cached = match (kind, by_reports) {
            (Kind::Unseen, _) if by_reports.is_none_or(|cached| cached < cacheable / 2) && self.gives_benefit_of_doubt(now) => cacheable,
            (Kind::Continued, None) => cacheable,
            (_, cached) => cached.unwrap_or(0),
        };
        Forecast {
            kind,
            tokens,
            new_tokens: growth,
            new_attachments,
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

    /// A file's size says more than the mean, but a scan is large without having more pages. So no guess exceeds the longest file.
    fn attachment_tokens(&self, prompt: &Prompt) -> u32 {
        if prompt.file_bytes == 0 {
            return self.image_tokens.unwrap_or(0.0) as u32;
        }
        let by_size = |[tokens, bytes]: [f32; 2]| {
            (tokens * (prompt.file_bytes as f32 / bytes)).min(self.longest_file).max(tokens.min(ONE_PAGE as f32))
        };
        self.file.map_or(ONE_PAGE, |known| by_size(known) as u32)
    }

    fn scaled(&self, by_bytes: u32) -> u32 {
        self.token_ratio.map_or(by_bytes, |ratio| part(by_bytes, ratio))
    }

    fn learn(&mut self, forecast: &Forecast, report: &Report<'_>, now: Timestamp) {
        let Report { usage, endpoint, .. } = *report;
        let prompt = &forecast.prompt;
        if let Some(bytes) = report.output_bytes {
            let output = Output::of(usage, bytes, now.since(forecast.began));
            self.output = Some(self.output.map_or(output, |known| known.with(output, forecast.most_reasoning)));
        }
        self.endpoint = Some(endpoint);
        let [tokens, cached] = [usage.prompt_tokens, usage.cached_tokens].map(saturated);
        if let Some(each) = tokens.saturating_sub(self.scaled(prompt.tokens)).checked_div(prompt.attachments) {
            let [each, bytes] = [each as f32, prompt.file_bytes as f32];
            if prompt.file_bytes == 0 {
                self.image_tokens = Some(self.image_tokens.map_or(each, |known| follow(known, each)));
            } else {
                self.file = Some(self.file.map_or([each, bytes], |[tokens, size]| [follow(tokens, each), follow(size, bytes)]));
                self.longest_file = self.longest_file.max(each);
            }
        }
        if prompt.conversation.is_none() {
            return;
        }
        let ratio = tokens as f32 / prompt.tokens as f32;
        // Beyond that range, the provider has added text of its own, as from a search.
        self.token_ratio = Some(ratio).filter(|ratio| prompt.attachments == 0 && (0.5..=2.0).contains(ratio)).or(self.token_ratio);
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
        self.cache_lifetime = report.cache_lifetime.max(if self.writes == CacheWrites::OneHour { ONE_HOUR } else { RECENT });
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

    /// What the prompt is very unlikely to exceed, with attachments at their likely size. `by_bytes` is the call's own padded estimate.
    fn padded_tokens(&self, by_bytes: u32) -> u32 {
        match self.kind {
            Kind::Continued => self.tokens.saturating_add(self.new_tokens / 2),
            Kind::FirstTurn | Kind::Unseen => self.tokens.saturating_add(self.new_tokens / 10).max(by_bytes),
        }
    }

    /// The same with room for large attachments. A file that the request itself has costs at most a token per byte.
    pub(crate) fn most_tokens(&self, by_bytes: u32) -> u32 {
        let margin = match self.prompt.file_bytes {
            0 => IMAGE_MARGIN,
            1..SMALLEST_FILE => FILE_MARGIN,
            bytes => bytes.min(FILE_MARGIN),
        };
        self.padded_tokens(by_bytes).saturating_add(self.new_attachments.saturating_mul(margin))
    }

    /// The same with one page for each attachment at most. Their size is a guess, which must not reject a request.
    pub(crate) fn least_tokens(&self, by_bytes: u32) -> u32 {
        self.with_short_attachments().padded_tokens(by_bytes)
    }

    pub(crate) fn with_short_attachments(self) -> Self {
        let guessed = self.new_attachments.saturating_mul(self.attachment_tokens.saturating_sub(ONE_PAGE));
        let [tokens, new_tokens] = [self.tokens, self.new_tokens].map(|tokens| tokens.saturating_sub(guessed));
        Self { tokens, new_tokens, reserved_as_cached: self.reserved_as_cached.min(tokens), ..self }
    }

    pub(crate) fn caches_1h(&self) -> bool {
        self.writes == CacheWrites::OneHour
    }

    /// Notes what `call` leaves for hidden reasoning. `paid_output` is the limit that credits have set.
    #[inline]
    pub(crate) fn limit_reasoning(&mut self, call: &Call, paid_output: Option<u32>) {
        if self.output.is_some_and(|output| output.has_hidden()) {
            let is_off = call.reasoning_effort() == Some(Effort::None);
            self.most_reasoning = if is_off { Some(0) } else { paid_output.or(call.max_output()) };
        }
    }

    /// The reasoning tokens that the provider has probably billed and not sent. Output follows all of them.
    #[inline]
    pub(crate) fn hidden_reasoning(&self, output_bytes: u64, now: impl FnOnce() -> Timestamp) -> u64 {
        let Some(output) = self.output.filter(Output::has_hidden) else { return 0 };
        let likely = output.hidden_after(if output_bytes > 0 { Duration::MAX } else { now().since(self.began) });
        self.most_reasoning.map_or(likely, |most| likely.min(u64::from(most).saturating_sub(output_bytes.div_ceil(BYTES_PER_TOKEN))))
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
const ONE_HOUR: Duration = Duration::from_secs(3_600);
/// The tokens of a file before a key's first report.
const ONE_PAGE: u32 = 1_500;
/// In bytes. Anything shorter is an address.
const SMALLEST_FILE: u32 = 1_000;
/// What a worst case adds for each attachment: 30 pages, or the largest image.
const FILE_MARGIN: u32 = 45_000;
const IMAGE_MARGIN: u32 = 5_000;
/// English text at the usual tokenizers.
pub(crate) const BYTES_PER_TOKEN: u64 = 4;
const MOST_UNCONFIRMED: u8 = 3;
/// Enough for an agent with its subagents.
const MOST_UNPROVEN: u8 = 8;

#[cfg(test)]
mod tests;
