//! What real vendors bill, as data: one file per vendor in `rates/`, each with its source and the date when it was read.
//!
//! Nothing here is taken from the gateway's catalog, so that mistakes in the catalog are found here. Token rates are US dollars per million tokens,
//! and fees are US dollars each. Both are written as text, because a binary fraction is not exact.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// The rates of one vendor, and how it reports usage.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RateCard {
    #[serde(skip)]
    name: &'static str,
    /// Where the rates can be read.
    pub source: String,
    /// When they were read, as year, month and day.
    pub date: String,
    /// Responses name the service tier that served them. Only such a vendor downgrades a request.
    #[serde(default)]
    pub(crate) reports_tier: bool,
    /// Service tiers that the vendor has or may have, and that the source has no rates for. Any other tier without rates is the standard one.
    #[serde(default)]
    pub(crate) unpriced_tiers: Vec<String>,
    pub(crate) reports_cost: Option<CostField>,
    #[serde(default)]
    pub(crate) reports_cached: CachedField,
    /// The last chunk of a chat stream has `usage`, also without `stream_options`.
    #[serde(default)]
    pub(crate) always_streams_usage: bool,
    #[serde(default)]
    off_peak: Vec<Window>,
    /// The model of the `image_generation` tool when the request names none.
    pub(crate) default_image_model: Option<String>,
    #[serde(default)]
    pub(crate) image_models: BTreeMap<String, ImageRates>,
    /// Models for images and audio.
    #[serde(default)]
    media: BTreeMap<String, MediaRates>,
    /// By the vendor's own name of the model.
    pub(crate) models: BTreeMap<String, ModelRates>,
}

/// The field in which a vendor reports what a request cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CostField {
    /// OpenRouter: `usage.cost`, in dollars.
    Number,
    /// Perplexity: `usage.cost.total_cost` and its parts.
    Object,
    /// xAI: `usage.cost_in_usd_ticks`. Its `completion_tokens` exclude reasoning.
    Ticks,
}

/// The fields of a chat completion's `usage` in which a vendor reports cached tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CachedField {
    /// `prompt_tokens_details.cached_tokens`.
    #[default]
    Details,
    /// Moonshot: `cached_tokens`, and no details.
    TopLevel,
    /// DeepSeek: `prompt_cache_hit_tokens` and `prompt_cache_miss_tokens`, besides the details.
    HitAndMiss,
}

/// Hours of the week, in UTC.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Window {
    /// Monday is 1.
    weekdays: Vec<u64>,
    /// Each from its first hour up to, but not including, its second.
    hours: Vec<[u64; 2]>,
}

/// The rates of one model.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ModelRates {
    #[serde(default)]
    tokens: Vec<TokenRates>,
    /// Shorter prefixes are not cached, tokens.
    #[serde(default = "usual_cache_minimum")]
    pub(crate) cache_minimum: u32,
    /// Fee for each query.
    pub(crate) web_search: Option<Decimal>,
    /// Fee for a request with any number of queries.
    pub(crate) grounded_prompt: Option<Decimal>,
    /// Fee for each request, by `search_context_size`.
    #[serde(default)]
    pub(crate) request: BTreeMap<String, Decimal>,
    /// Fee for reranking up to 100 documents.
    pub(crate) search_unit: Option<Decimal>,
    /// Factor on all token rates with `speed: fast`.
    pub(crate) fast: Option<Decimal>,
    /// Factor on all token rates with `inference_geo: us`.
    pub(crate) us: Option<Decimal>,
}

/// The rates that apply to all tokens of a request under the given conditions.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenRates {
    /// Absent for the standard tier.
    tier: Option<String>,
    /// For prompts of more tokens than this, cached ones included.
    #[serde(default)]
    pub(crate) above: u32,
    #[serde(default)]
    pub(crate) off_peak: bool,
    pub(crate) input: Decimal,
    /// The `input` rate when absent.
    pub(crate) input_audio: Option<Decimal>,
    #[serde(default)]
    pub(crate) output: Decimal,
    /// Absent for a model without a prompt cache.
    pub(crate) cache_read: Option<Decimal>,
    /// Absent where a cache write is ordinary input.
    pub(crate) cache_write: Option<Decimal>,
    /// Anthropic's 1 hour, OpenAI's 12 hours.
    pub(crate) cache_write_long: Option<Decimal>,
    pub(crate) explicit_cache: Option<ExplicitCache>,
}

/// Alibaba's second cache. A chat request with `cache_control` uses it instead of the implicit one.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExplicitCache {
    pub(crate) read: Decimal,
    pub(crate) write: Decimal,
    /// Shorter prefixes are not cached, tokens.
    pub(crate) minimum: u32,
}

/// The token rates of an image model.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImageRates {
    pub(crate) text_input: Decimal,
    pub(crate) image_output: Decimal,
}

/// The rates of a model for images or audio. Those of tokens are per million.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MediaRates {
    pub(crate) text_input: Option<Decimal>,
    pub(crate) image_input: Option<Decimal>,
    pub(crate) audio_input: Option<Decimal>,
    pub(crate) text_output: Option<Decimal>,
    pub(crate) image_output: Option<Decimal>,
    pub(crate) audio_output: Option<Decimal>,
    /// Per million characters.
    pub(crate) characters: Option<Decimal>,
    /// Per second.
    pub(crate) second: Option<Decimal>,
}

/// An exact number with up to 6 decimal places, in millionths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Decimal(u64);

impl RateCard {
    /// A vendor's rates by the name of their file, such as `openai`.
    pub fn named(name: &str) -> Option<&'static Self> {
        CARDS.iter().find(|card| card.name == name)
    }

    /// Whether it has rates for a model, by the vendor's own name of it.
    pub fn lists(&self, model: &str) -> bool {
        self.models.contains_key(model)
    }

    /// The rates of a model for images or audio at its own vendor, which every host of it charges.
    pub(crate) fn of_media(model: &str) -> Option<&'static MediaRates> {
        CARDS.iter().find_map(|card| card.media.get(model))
    }

    pub(crate) fn is_off_peak(&self, unix_seconds: u64) -> bool {
        // 1970-01-01 was a Thursday.
        let weekday = (unix_seconds / 86_400 + 3) % 7 + 1;
        let hour = unix_seconds / 3_600 % 24;
        let holds =
            |window: &Window| window.weekdays.contains(&weekday) && window.hours.iter().any(|[from, to]| (*from..*to).contains(&hour));
        self.off_peak.iter().any(holds)
    }
}

impl ModelRates {
    /// The rates for a prompt of this length. `None` if the model does not offer the tier for it.
    pub(crate) fn tokens(&self, tier: Option<&str>, prompt: u32, off_peak: bool) -> Option<&TokenRates> {
        let above = self.tokens.iter().map(|rates| rates.above).filter(|above| prompt > *above).max().unwrap_or(0);
        self.tokens.iter().find(|rates| rates.tier.as_deref() == tier && rates.above == above && rates.off_peak == off_peak)
    }
}

impl Decimal {
    /// Picodollars per token, if this is a token rate.
    pub(crate) fn per_token(self) -> u64 {
        self.0
    }

    /// Picodollars, if this is a fee.
    pub(crate) fn fee(self) -> u64 {
        self.0 * MILLION
    }

    /// An amount multiplied by this factor.
    pub(crate) fn times(self, amount: u64) -> u64 {
        amount * self.0 / MILLION
    }
}

impl TryFrom<String> for Decimal {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let millionths = format!("{whole}{fraction:0<6}").parse().ok().filter(|_| !whole.is_empty() && fraction.len() <= 6);
        millionths.map(Self).ok_or_else(|| format!("`{text}` is not a number with up to 6 decimal places"))
    }
}

fn usual_cache_minimum() -> u32 {
    1_024
}

const MILLION: u64 = 1_000_000;

static CARDS: LazyLock<Vec<RateCard>> = LazyLock::new(|| {
    let read = |(name, text): &(&'static str, &str)| {
        let card: RateCard = toml::from_str(text).unwrap_or_else(|error| panic!("rates/{name}.toml: {error}"));
        RateCard { name, ..card }
    };
    FILES.iter().map(read).collect()
});

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        [$(($name, include_str!(concat!("../rates/", $name, ".toml")))),*]
    };
}

const FILES: [(&str, &str); 37] = files![
    "alibaba",
    "amazon-bedrock",
    "amazon-bedrock-mantle",
    "anthropic",
    "azure",
    "azure-foundry",
    "baseten",
    "cerebras",
    "cloudflare",
    "cohere",
    "crusoe",
    "deepinfra",
    "deepseek",
    "fireworks",
    "friendli",
    "gmi",
    "google-ai-studio",
    "google-vertex",
    "groq",
    "inception",
    "lyceum",
    "meta",
    "minimax",
    "mistral",
    "moonshot",
    "nebius",
    "novita",
    "openai",
    "openrouter",
    "ovhcloud",
    "perplexity",
    "sambanova",
    "together",
    "wandb",
    "xai",
    "xiaomi",
    "z-ai",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_has_a_source_and_standard_rates_for_every_prompt() {
        for card in CARDS.iter() {
            assert!(card.source.contains("gh:") && card.date.len() == 10, "{}", card.name);
            for (name, model) in card.models.iter().filter(|(_, model)| model.search_unit.is_none()) {
                for (prompt, off_peak) in [(1, false), (u32::MAX, false), (1, !card.off_peak.is_empty())] {
                    assert!(model.tokens(None, prompt, off_peak).is_some(), "{} {name}", card.name);
                }
            }
        }
    }

    #[test]
    fn decimals_are_exact() {
        let read = |text: &str| Decimal::try_from(text.to_owned()).ok();
        assert_eq!([read("12.5"), read("0.0042"), read("3")], [12_500_000, 4_200, 3_000_000].map(|number| Some(Decimal(number))));
        assert_eq!([read(""), read("-1"), read("0.0000001"), read("1e3")], [None; 4]);
    }

    #[test]
    fn long_context_rates_begin_above_the_threshold() {
        let model = &RateCard::named("openai").unwrap().models["gpt-5.4"];
        let input = |tier, prompt| model.tokens(tier, prompt, false).map(|rates| rates.input.per_token());
        assert_eq!([input(None, 272_000), input(None, 272_001)], [Some(2_500_000), Some(5_000_000)]);
        assert_eq!([input(Some("priority"), 272_000), input(Some("priority"), 272_001)], [Some(5_000_000), None]);
    }

    #[test]
    fn off_peak_hours_depend_on_the_weekday() {
        let card = RateCard::named("deepseek").unwrap();
        // Monday, 2026-12-21, 00:00 UTC.
        let at = |day: u64, hour: u64| card.is_off_peak(1_797_811_200 + day * 86_400 + hour * 3_600);
        assert_eq!([at(0, 0), at(0, 1), at(4, 9), at(4, 10), at(5, 2), at(6, 9)], [true, false, false, true, true, true]);
    }
}
