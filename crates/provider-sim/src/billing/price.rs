//! Turns what a request used into the lines of its invoice.

use crate::invoice::{Invoice, UNPRICED_TIER};
use crate::metered::{Metered, StepKind};
use crate::output::Usage;
use crate::rates::{Decimal, ModelRates};

pub(super) fn invoice(rates: &ModelRates, metered: &Metered, usage: &Usage, off_peak: bool) -> Invoice {
    let mut invoice = Invoice { reasoning_tokens: usage.reasoning, ..Invoice::default() };
    for step in &metered.steps {
        let (term, rates) = match &step.kind {
            StepKind::Compaction => ("compaction", Some(rates)),
            StepKind::Advisor(model) => ("advisor", metered.card.models.get(model)),
        };
        invoice.note(term, true);
        add_tokens(&mut invoice, rates, metered, &step.usage, off_peak);
    }
    add_tokens(&mut invoice, Some(rates), metered, usage, off_peak);
    add_fees(&mut invoice, rates, metered);
    invoice.terms.extend(metered.tier.clone());
    let asked_premium = matches!(metered.asked_tier.as_deref(), Some("priority" | "fast" | "ultrafast"));
    invoice.note("downgraded", asked_premium && metered.tier.is_none() && metered.card.reports_tier);
    invoice.note(UNPRICED_TIER, metered.asked_tier.as_ref().is_some_and(|tier| metered.card.unpriced_tiers.contains(tier)));
    invoice.note("fast", metered.fast);
    invoice.note("us", metered.us_only);
    invoice.note("explicit_cache", metered.explicit_cache);
    invoice.note("cache_warming", metered.warming);
    invoice.note("reported_cost", metered.card.reports_cost.is_some());
    invoice
}

/// The lines of one model call. The length of its own prompt selects the rates. Reasoning is billed as output.
fn add_tokens(invoice: &mut Invoice, model: Option<&ModelRates>, metered: &Metered, usage: &Usage, off_peak: bool) {
    let rates = model.and_then(|model| model.tokens(metered.tier.as_deref(), usage.prompt, off_peak));
    let factors = model.map_or([None; 2], |model| [model.fast.filter(|_| metered.fast), model.us.filter(|_| metered.us_only)]);
    let (cache_read, cache_write) = match rates.and_then(|rates| rates.explicit_cache).filter(|_| metered.explicit_cache) {
        Some(explicit) => (Some(explicit.read), Some(explicit.write)),
        None => (rates.and_then(|rates| rates.cache_read), rates.and_then(|rates| rates.cache_write)),
    };
    let lines = [
        ("input", usage.uncached() - usage.audio, rates.map(|rates| rates.input)),
        ("input_audio", usage.audio, rates.map(|rates| rates.input_audio.unwrap_or(rates.input))),
        ("cache_read", usage.cached, cache_read),
        ("cache_write", usage.cache_write - usage.cache_write_long, cache_write),
        ("cache_write_long", usage.cache_write_long, rates.and_then(|rates| rates.cache_write_long)),
        ("output", usage.completion, rates.map(|rates| rates.output)),
    ];
    for (unit, quantity, rate) in lines {
        invoice.add(unit, quantity, rate.map(|rate| factors.iter().flatten().fold(rate.per_token(), |rate, factor| factor.times(rate))));
    }
    invoice.note("long_context", rates.is_some_and(|rates| rates.above > 0));
    invoice.note("off_peak", rates.is_some_and(|rates| rates.off_peak));
}

/// What tiers and factors do not change.
fn add_fees(invoice: &mut Invoice, rates: &ModelRates, metered: &Metered) {
    let searches = u32::try_from(metered.searches.len()).unwrap_or(u32::MAX);
    match rates.grounded_prompt {
        Some(fee) => invoice.add("grounded_prompt", searches.min(1), Some(fee.fee())),
        None => invoice.add("web_search", searches, rates.web_search.map(Decimal::fee)),
    }
    if !rates.request.is_empty() {
        invoice.add("request", 1, rates.request.get(&metered.search_context).map(|fee| fee.fee()));
    }
    if let Some(image) = &metered.image {
        let rates = metered.card.image_models.get(&image.model);
        invoice.add("image_text_input", image.text_tokens, rates.map(|rates| rates.text_input.per_token()));
        invoice.add("image_output", image.image_tokens, rates.map(|rates| rates.image_output.per_token()));
    }
}
