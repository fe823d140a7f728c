//! What a request for images, audio or moderation uses, in the units that its endpoint has prices for.
//!
//! The same model is billed by tokens at one provider, and by image, character or second at another. The provider's own count is used where it
//! reports one. Otherwise the request's size is, so that nothing is free by accident.

use tidegate_ledger::{Metered, PriceTable, Usage};
use tidegate_wire::{MediaWork, Task};

use super::Delivered;

/// The quantities to price.
#[derive(Debug, Default)]
pub(crate) struct MediaUsage {
    pub(crate) usage: Usage,
    pub(crate) metered: Vec<Metered>,
    pub(crate) estimated: bool,
}

impl MediaUsage {
    /// What a response used.
    pub(super) fn of(delivered: &Delivered<'_>, work: &MediaWork, prices: &PriceTable) -> Self {
        let reported = delivered.extras.map_or(&[][..], |extras| &extras.metered[..]);
        let mut used = match delivered.reported {
            _ if !prices.charges_tokens() => Self { usage: delivered.reported.unwrap_or_default(), ..Self::default() },
            Some(usage) => {
                let metered = reported.iter().filter(|metered| Metered::counts_tokens(&metered.unit)).cloned().collect();
                Self { usage, metered, estimated: false }
            }
            None => Self::tokens(delivered.task, work, delivered.prompt_tokens, &USUAL, work.seconds),
        };
        if let Some((unit, asked)) = billed_unit(delivered.task, work, work.seconds, prices) {
            let counted = reported.iter().find(|metered| metered.unit == unit).map(|metered| metered.quantity);
            used.estimated |= counted.is_none() && unit != Metered::INPUT_CHARACTERS;
            used.metered.push(Metered { unit: unit.into(), quantity: counted.unwrap_or(asked) });
        }
        used.with_input_images(work, prices)
    }

    /// What to reserve for a request.
    pub(crate) fn most(task: Task, work: &MediaWork, prompt_tokens: u32, prices: &PriceTable) -> Self {
        let mut most =
            if prices.charges_tokens() { Self::tokens(task, work, prompt_tokens, &MOST, work.most_seconds) } else { Self::default() };
        most.metered
            .extend(billed_unit(task, work, work.most_seconds, prices).map(|(unit, quantity)| Metered { unit: unit.into(), quantity }));
        most.with_input_images(work, prices)
    }

    fn tokens(task: Task, work: &MediaWork, text: u32, rates: &TokenRates, seconds: u64) -> Self {
        let area = work.dimensions().map_or(1, |(width, height)| (width * height).div_ceil(STANDARD_PIXELS).clamp(1, MAX_IMAGE_FACTOR));
        let effort = if matches!(work.quality.as_deref(), Some("xhigh" | "max")) { 4 } else { 1 };
        let images_in = work.input_images * rates.input_image;
        let audio_in = seconds * rates.second;
        let (unit, output) = match task {
            Task::Draw => (Some(Metered::IMAGE_OUTPUT), work.images * area * effort * rates.image),
            Task::Speak => (Some(Metered::AUDIO_OUTPUT), work.characters * rates.character),
            _ => (None, audio_in / 4),
        };
        let prompt_tokens = u64::from(text) + images_in + audio_in;
        let units = unit.map(|unit| (unit, output)).into_iter().chain([(Metered::IMAGE_INPUT, images_in)]);
        Self {
            usage: Usage { prompt_tokens, audio_tokens: audio_in, completion_tokens: output, ..Usage::default() },
            metered: units.map(|(unit, quantity)| Metered { unit: unit.into(), quantity }).collect(),
            estimated: true,
        }
    }

    /// As in a conversation, images in the prompt cost the prompt's rate unless they have their own.
    fn with_input_images(mut self, work: &MediaWork, prices: &PriceTable) -> Self {
        self.metered.retain(|metered| metered.unit != Metered::IMAGE_INPUT || prices.has_unit(Metered::IMAGE_INPUT));
        self.usage.image_count = work.input_images;
        self
    }
}

/// The task's unit other than tokens and how many the request has, unless the endpoint charges for tokens or requests instead.
pub(crate) fn billed_unit(task: Task, work: &MediaWork, seconds: u64, prices: &PriceTable) -> Option<(&'static str, u64)> {
    let (unit, quantity) = match task {
        Task::Draw => (Metered::OUTPUT_IMAGES, work.images),
        Task::Speak => (Metered::INPUT_CHARACTERS, work.characters),
        Task::Transcribe => (Metered::INPUT_SECONDS, seconds),
        Task::Moderate | Task::Converse | Task::Embed | Task::Rerank | Task::Tools | Task::Realtime => return None,
    };
    let has_other_price = prices.charges_tokens() || prices.request.picodollars() > 0;
    (prices.has_unit(unit) || !has_other_price).then_some((unit, quantity))
}

/// Tokens per unit.
struct TokenRates {
    image: u64,
    input_image: u64,
    character: u64,
    second: u64,
}

/// For a provider that reports no tokens: an image of medium quality, and speech at an ordinary pace.
const USUAL: TokenRates = TokenRates { image: 1_500, input_image: 1_000, character: 2, second: 16 };
/// For a reservation: an image of high quality, and slow speech.
const MOST: TokenRates = TokenRates { image: 8_000, input_image: 6_500, character: 6, second: 32 };
/// 1536 × 1024.
const STANDARD_PIXELS: u64 = 1_572_864;
/// 3840 × 2160, the largest size.
const MAX_IMAGE_FACTOR: u64 = 6;
