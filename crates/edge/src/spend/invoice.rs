//! Prices a response at the endpoint that served it: tokens, server tools and additional model calls, at the options that the provider reports.

use tidegate_ledger::{Billable, Invoice, Metered, Money, PriceOption, PriceOptions, PriceTable, PriceTime, Usage};
use tidegate_wire::{CODE_INTERPRETER, Change, Extras, IMAGE_TOOL_OUTPUT, PaidOptions, Step, Task, ToolCost, nonstandard_tier};

use crate::active_config::state::likely_prices::CONTAINER_GIGABYTES;
use crate::active_config::state::{RoutingState, Target};
use crate::context::RequestContext;
use crate::spend::bill::media::billed_unit;
use crate::spend::containers::begun_gigabytes;

/// What is known about the price of one response.
pub(super) struct Served<'a> {
    pub(super) state: &'a RoutingState,
    pub(super) target: &'a Target,
    pub(super) usage: &'a Usage,
    /// Replaces the units in `extras`.
    pub(super) metered: Option<&'a [Metered]>,
    /// What the request asked for, and which of its fields were not sent.
    pub(super) asked: Option<&'a PaidOptions>,
    pub(super) changes: &'a [Change],
    /// What the response reported.
    pub(super) service_tier: Option<&'a str>,
    pub(super) extras: Option<&'a Extras>,
    pub(super) time: PriceTime,
}

impl<'a> Served<'a> {
    /// By the endpoint's own prices.
    pub(super) fn invoice(&self) -> Invoice {
        self.priced(&self.target.prices, self.reported())
    }

    /// With likely prices for what those lack.
    #[cold]
    pub(super) fn likely_invoice(&self, context: &RequestContext) -> Invoice {
        let prices = self.state.likely_prices(self.target);
        let mut metered = self.reported().to_vec();
        if prices.has_unit(CONTAINER_GIGABYTES) && metered.iter().any(|used| used.unit == CODE_INTERPRETER && used.quantity > 0) {
            let quantity = begun_gigabytes(self.extras.map_or(&[], |extras| &extras.containers), context);
            metered.push(Metered { unit: CONTAINER_GIGABYTES.into(), quantity });
        }
        // Claude's code execution is free beside its tools for the web.
        if self.asked.is_some_and(|asked| asked.tools.iter().any(|tool| tool.name.starts_with("web_"))) {
            metered.retain(|used| used.unit != "code_execution" || self.target.prices.has_unit(&used.unit));
        }
        self.priced(prices, &metered)
    }

    fn reported(&self) -> &[Metered] {
        self.metered.or(self.extras.map(|extras| &extras.metered[..])).unwrap_or_default()
    }

    fn priced(&self, prices: &PriceTable, reported: &[Metered]) -> Invoice {
        let mut invoice = Invoice::default();
        let options = self.options(&mut invoice);
        let with_long_cache = self.with_long_cache(reported);
        let call = Billable {
            usage: self.usage,
            metered: with_long_cache.as_deref().unwrap_or(reported),
            options,
            utc_hhmm: self.time.utc_hhmm,
            source: None,
        };
        invoice.add(prices, &call);
        for step in self.extras.iter().flat_map(|extras| &extras.steps) {
            self.add_step(step, prices, call, &mut invoice);
        }
        invoice
    }

    /// The options that the response reports. For one that it does not report, what was sent counts.
    fn options(&self, invoice: &mut Invoice) -> PriceOptions<'a> {
        let mut options = requested(self.asked, self.target);
        options.set(PriceOption::UtcDay, Some(self.time.utc_day));
        if self.was_dropped(&["service_tier", "serviceTier"]) {
            options.set(PriceOption::ServiceTier, None);
        }
        if self.was_dropped(&["speed"]) {
            options.set(PriceOption::Speed, None);
        }
        let may_be_billed = |tier: &&str| {
            !self.target.is_free() && self.target.provider.info.tiers().is_none_or(|tiers| tiers.names.iter().any(|name| name == tier))
        };
        let unreported_tier = options.get(PriceOption::ServiceTier).filter(may_be_billed);
        let mut report = |option: PriceOption, value: Option<&'a str>| {
            options.set(option, value);
            if let Some(value) = value.filter(|value| !self.target.has_price(option, value)) {
                invoice.itemization.note_unpriced(format!("{}={value}", option.as_str()));
            }
        };
        if let Some(tier) = self.service_tier.or(unreported_tier) {
            report(PriceOption::ServiceTier, nonstandard_tier(tier));
        }
        let Some(extras) = self.extras else { return options };
        if let Some(speed) = extras.speed.as_deref() {
            report(PriceOption::Speed, Some(speed).filter(|speed| *speed != "standard"));
        }
        if extras.region.is_some() {
            report(PriceOption::Region, extras.region.as_deref());
        }
        if extras.metered.iter().any(|metered| metered.unit == IMAGE_TOOL_OUTPUT) {
            report(PriceOption::ImageModel, self.asked.and_then(image_model));
        }
        if extras.search_context_size.is_some() {
            options.set(PriceOption::SearchContextSize, extras.search_context_size.as_deref());
        }
        options
    }

    /// Chat completions do not report the lifetime of cache writes, so the one that was sent counts.
    fn with_long_cache(&self, reported: &[Metered]) -> Option<Vec<Metered>> {
        let is_unreported = || !reported.iter().any(|metered| metered.unit == Metered::CACHE_WRITE_12H);
        let applies = self.asked?.long_cache && !self.was_dropped(&["prompt_cache_options"]) && is_unreported();
        // Other dialects have lifetimes of their own.
        let quirks = &self.target.quirks;
        let long = Metered { unit: Metered::CACHE_WRITE_12H.into(), quantity: self.usage.cache_write_tokens };
        (applies && (quirks.responses_api || quirks.aggregator)).then(|| reported.iter().cloned().chain([long]).collect())
    }

    /// Adds an additional model call. `main` is the call that wrote the response.
    fn add_step(&self, step: &Step, prices: &PriceTable, main: Billable<'_>, invoice: &mut Invoice) {
        let mut call = Billable { usage: &step.usage, metered: &[], source: Some(&step.kind), ..main };
        let Some(model) = step.model.as_deref().filter(|model| *model != &*self.target.upstream_model) else {
            return invoice.add(prices, &call);
        };
        // Fast mode belongs to the model of the request.
        call.options.set(PriceOption::Speed, None);
        match self.state.target_beside(self.target, model) {
            Some(other) => invoice.add(&other.prices, &call),
            None => invoice.add_unpriced(model, &step.usage, &step.kind),
        }
    }

    fn was_dropped(&self, fields: &[&str]) -> bool {
        self.changes.iter().any(|change| fields.contains(&change.field))
    }
}

/// The options with which a request goes to `target`.
pub(crate) fn requested<'a>(asked: Option<&'a PaidOptions>, target: &'a Target) -> PriceOptions<'a> {
    let mut options = PriceOptions::default();
    options.set(PriceOption::Region, target.provider.price_region.as_deref());
    if let Some(asked) = asked {
        options.set(PriceOption::ServiceTier, asked.service_tier.as_deref());
        options.set(PriceOption::Speed, asked.speed.as_deref());
        options.set(PriceOption::Region, asked.region.as_deref().or(options.get(PriceOption::Region)));
        options.set(PriceOption::SearchContextSize, asked.search_context_size.as_deref());
        options.set(PriceOption::ImageModel, image_model(asked));
        if let Some(work) = &asked.media {
            options.set(PriceOption::ImageSize, work.size.as_deref());
            options.set(PriceOption::ImageQuality, work.quality.as_deref());
        }
    }
    options
}

/// The first thing that a request asks for and `target` has no price for: the request's field, and what it is.
pub(crate) fn missing_price(asked: &PaidOptions, task: Task, target: &Target, state: &RoutingState) -> Option<(&'static str, String)> {
    if target.charges_reported_cost() {
        return None;
    }
    let named = [
        ("service_tier", PriceOption::ServiceTier, asked.service_tier.as_deref()),
        ("speed", PriceOption::Speed, asked.speed.as_deref()),
        ("inference_geo", PriceOption::Region, asked.region.as_deref()),
        ("tools", PriceOption::ImageModel, image_model(asked)),
    ];
    let option =
        named.into_iter().find_map(|(field, option, value)| Some((field, value.filter(|value| !target.has_price(option, value))?)));
    let lacks_long_cache = || target.prices.highest_unit_rate(Metered::CACHE_WRITE_12H, &requested(Some(asked), target)).is_none();
    let cache = (asked.long_cache && lacks_long_cache()).then_some(("prompt_cache_options", "12h"));
    option
        .or(cache)
        .map(|(field, what)| (field, what.to_owned()))
        .or_else(|| missing_unit_price(asked, task, target, &target.prices, state))
}

/// The same for tools and media alone, by these `prices`. They would be free, whereas the tokens of an unpriced option still have a price.
pub(crate) fn missing_unit_price(
    asked: &PaidOptions,
    task: Task,
    target: &Target,
    prices: &PriceTable,
    state: &RoutingState,
) -> Option<(&'static str, String)> {
    if target.charges_reported_cost() {
        return None;
    }
    let options = requested(Some(asked), target);
    let lacks_unit = |unit: &str| prices.highest_unit_rate(unit, &options).is_none();
    let tool = asked.tools.iter().find(|tool| match tool.cost {
        ToolCost::Free => false,
        ToolCost::PerUse(unit) => lacks_unit(unit),
        ToolCost::ImageModel => lacks_unit(IMAGE_TOOL_OUTPUT),
        ToolCost::Model => tool.model.as_deref().is_none_or(|model| state.target_beside(target, model).is_none()),
        ToolCost::Unknown => true,
    });
    let unit = asked.media.as_ref().and_then(|work| billed_unit(task, work, 0, &target.prices)).filter(|(unit, _)| lacks_unit(unit));
    unit.map(|(unit, _)| ("model", unit)).or(tool.map(|tool| ("tools", tool.name.as_str()))).map(|(field, what)| (field, what.to_owned()))
}

fn image_model(asked: &PaidOptions) -> Option<&str> {
    asked.tools.iter().find(|tool| tool.cost == ToolCost::ImageModel)?.model.as_deref()
}

/// A cost that a provider reported in US dollars. Providers calculate in floating point, so it is rounded to a pico-dollar.
pub(super) fn reported_cost(text: &str) -> Option<Money> {
    let rounded = || Money::parse_usd(&format!("{:.12}", text.parse::<f64>().ok()?)).ok();
    Money::parse_usd(text).ok().or_else(rounded).filter(|cost| *cost >= Money::ZERO)
}
