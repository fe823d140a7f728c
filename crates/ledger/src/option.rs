//! Options of a request that change its prices, such as the service tier.

/// An option that prices can depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PriceOption {
    /// The service tier, such as `priority` or `flex`.
    ServiceTier,
    /// Anthropic's `speed`, such as `fast`.
    Speed,
    /// Where the provider was asked to run the model, such as `us`.
    Region,
    /// How much of the web a search reads: `low`, `medium` or `high`.
    SearchContextSize,
    /// The model of the image generation tool.
    ImageModel,
    /// `weekday` or `weekend`, in UTC.
    UtcDay,
    /// The `size` of a generated image, such as `1024x1536`.
    ImageSize,
    /// The `quality` of a generated image, such as `high`.
    ImageQuality,
}

impl PriceOption {
    /// Every option.
    pub const ALL: [Self; 8] = [
        Self::ServiceTier,
        Self::Speed,
        Self::Region,
        Self::SearchContextSize,
        Self::ImageModel,
        Self::UtcDay,
        Self::ImageSize,
        Self::ImageQuality,
    ];

    /// The name in configuration files and records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ServiceTier => "service_tier",
            Self::Speed => "speed",
            Self::Region => "region",
            Self::SearchContextSize => "search_context_size",
            Self::ImageModel => "image_model",
            Self::UtcDay => "utc_day",
            Self::ImageSize => "image_size",
            Self::ImageQuality => "image_quality",
        }
    }
}

/// The start of a request, as far as prices depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PriceTime {
    /// Hours times 100 plus minutes: 1430 is half past two in the afternoon.
    pub utc_hhmm: u16,
    /// The value of [`PriceOption::UtcDay`].
    pub utc_day: &'static str,
}

impl PriceTime {
    /// The time of day and the kind of day at a Unix time.
    pub fn at(unix_seconds: u64) -> Self {
        let day = unix_seconds / 86_400;
        let minute = unix_seconds / 60 % (24 * 60);
        // Day 0 was a Thursday.
        let utc_day = if matches!(day % 7, 2 | 3) { "weekend" } else { "weekday" };
        Self { utc_hhmm: u16::try_from(minute / 60 * 100 + minute % 60).unwrap_or(0), utc_day }
    }
}

/// The value of each option. An option at its standard value has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PriceOptions<'a>([Option<&'a str>; PriceOption::ALL.len()]);

impl<'a> PriceOptions<'a> {
    /// The value of `option`.
    pub fn get(&self, option: PriceOption) -> Option<&'a str> {
        self.0[option as usize]
    }

    /// Sets the value of `option`.
    pub fn set(&mut self, option: PriceOption, value: Option<&'a str>) {
        self.0[option as usize] = value;
    }

    /// Whether `option` has a value that matches `pattern`. A final `*` matches any text.
    pub(crate) fn matches(&self, option: PriceOption, pattern: &str) -> bool {
        self.get(option).is_some_and(|value| is_match(pattern, value))
    }
}

pub(crate) fn is_match(pattern: &str, value: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == value, |prefix| value.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_weekend_lasts_from_saturday_to_sunday_midnight() {
        let saturday = 1_798_243_200; // 2026-12-26 00:00 UTC
        for (seconds, utc_hhmm, utc_day) in [
            (saturday - 1, 2359, "weekday"),
            (saturday, 0, "weekend"),
            (saturday + 14 * 3600 + 30 * 60, 1430, "weekend"),
            (saturday + 2 * 86_400 - 1, 2359, "weekend"),
            (saturday + 2 * 86_400 + 61, 1, "weekday"),
        ] {
            assert_eq!(PriceTime::at(seconds), PriceTime { utc_hhmm, utc_day });
        }
    }
}
