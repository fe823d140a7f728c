//! The maximum cost of a model's response, over all of its endpoints.

use tidegate_ledger::{Metered, PriceOptions, PriceTable, Rate};

/// The most that any endpoint of a model takes, per unit, at any hour. In pico-dollars.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Ceiling {
    pub(crate) prompt: u64,
    pub(crate) completion: u64,
    pub(crate) request: u64,
    pub(crate) image: u64,
    /// Longest response of any endpoint, tokens.
    pub(crate) longest: u32,
    /// Every endpoint is free.
    pub(crate) free: bool,
}

impl Ceiling {
    /// The ceiling of one endpoint for a request with these `options`. `long_cache` says whether it writes the prompt cache for 12 hours.
    pub(crate) fn of(prices: &PriceTable, max_output: Option<u32>, options: &PriceOptions<'_>, long_cache: bool) -> Self {
        let mut ceiling = Self { longest: max_output.unwrap_or(0), free: true, ..Self::default() };
        ceiling.raise(prices);
        let overrides = || prices.overrides.iter().filter(|entry| entry.has_options(options));
        // An override replaces some rates; the base may still hold for the others.
        for entry in overrides() {
            let with = |rate: Option<Rate>, base| rate.unwrap_or(base);
            ceiling.raise(&PriceTable {
                prompt: with(entry.prompt, prices.prompt),
                completion: with(entry.completion, prices.completion),
                cache_write: entry.cache_write.or(prices.cache_write),
                cache_write_1h: entry.cache_write_1h.or(prices.cache_write_1h),
                cache_read: entry.cache_read.or(prices.cache_read),
                reasoning: entry.reasoning.or(prices.reasoning),
                audio: entry.audio.or(prices.audio),
                request: with(entry.request, prices.request),
                image: with(entry.image, prices.image),
                ..PriceTable::default()
            });
        }
        // An endpoint for images or audio may have no price but those of its units.
        let has_token_unit =
            [Metered::AUDIO_OUTPUT, Metered::IMAGE_OUTPUT].into_iter().any(|unit| prices.has_unit(unit)) && prices.charges_tokens();
        ceiling.free &= !has_token_unit && prices.usual_media_fee() == Rate::ZERO;
        let unit = |unit| prices.highest_unit_rate(unit, options).map_or(0, Rate::picodollars);
        ceiling.prompt = ceiling.prompt.max(if long_cache { unit(Metered::CACHE_WRITE_12H) } else { 0 });
        ceiling.completion = ceiling.completion.max(unit(Metered::AUDIO_OUTPUT)).max(unit(Metered::IMAGE_OUTPUT));
        for ppm in overrides().filter_map(|entry| entry.multiplier_ppm) {
            for rate in [&mut ceiling.prompt, &mut ceiling.completion] {
                *rate = Rate::from_picodollars(*rate).times_ppm(ppm).picodollars().max(*rate);
            }
        }
        ceiling
    }

    /// The ceiling of both together.
    #[must_use]
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            prompt: self.prompt.max(other.prompt),
            completion: self.completion.max(other.completion),
            request: self.request.max(other.request),
            image: self.image.max(other.image),
            longest: self.longest.max(other.longest),
            free: self.free && other.free,
        }
    }

    fn raise(&mut self, prices: &PriceTable) {
        let pico = |rate: Option<Rate>| rate.map_or(0, Rate::picodollars);
        let prompt = [Some(prices.prompt), prices.cache_write, prices.cache_write_1h, prices.cache_read, prices.audio];
        let completion = [Some(prices.completion), prices.reasoning];
        self.prompt = prompt.into_iter().map(pico).fold(self.prompt, u64::max);
        self.completion = completion.into_iter().map(pico).fold(self.completion, u64::max);
        self.request = self.request.max(prices.request.picodollars());
        self.image = self.image.max(prices.image.picodollars());
        self.free &= self.prompt == 0 && self.completion == 0 && self.request == 0 && self.image == 0;
    }
}
