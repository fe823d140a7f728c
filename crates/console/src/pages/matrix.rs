//! The health of providers or endpoints by region: their state now, and their uptime bars.

use std::collections::BTreeMap;

use foldhash::HashMap;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::OverrideView;
use tidegate_admin::api::{Effect, TargetKind};
use tidegate_admin::read::{FailureList, Health, HealthRow, ProviderState, RegionState, UNNAMED_REGION, Unusable};
use tidegate_routing::ObservedState;

use crate::catalog::{Catalog, Offer};
use crate::data::Uptime;
use crate::params::{Choice, choice};
use crate::source::Resolution;
use crate::ui::{self, charts, format};
use crate::uptime::{self, Bar, Span};

pub(super) const SPANS: [Choice<Span>; 5] = [
    choice("1h", "1 h", Span::HOUR),
    choice("24h", "24 h", Span::DAY),
    choice("7d", "7 d", Span::WEEK),
    choice("30d", "30 d", Span::MONTH),
    choice("90d", "90 d", Span::QUARTER),
];

/// The present health, to be looked up by endpoint and region.
pub(super) struct Present<'a> {
    rows: HashMap<(&'a str, &'a str), &'a HealthRow>,
    overrides: Vec<&'a OverrideView>,
    /// By provider.
    unusable: HashMap<&'a str, Vec<Unusable>>,
    /// The endpoints that lose traffic for their unusable responses.
    demoted: Vec<&'a str>,
    /// Whether any edge is there to observe providers.
    is_observed: bool,
    /// The regions whose health does not arrive here. They may have traffic.
    silent: Vec<&'a str>,
    /// While a node or an edge does not respond: the regions whose edges do.
    responding: Option<&'a BTreeMap<String, u32>>,
}

impl<'a> Present<'a> {
    pub(super) fn of(health: &'a Health) -> Self {
        let rows = health.table.rows.iter().map(|row| ((&*row.endpoint, &*row.region), row)).collect();
        Self {
            rows,
            overrides: health.overrides.iter().map(|entry| &entry.spec).collect(),
            unusable: HashMap::default(),
            demoted: health.table.quality.demotions().filter(|(_, tenant)| tenant.is_none()).map(|(endpoint, _)| endpoint).collect(),
            is_observed: true,
            responding: None,
            silent: health.table.regions.iter().filter(|row| row.state == RegionState::Silent).map(|row| &*row.region).collect(),
        }
    }

    /// With the demotions for single tenants, of which the reader has left those that the viewer may know of.
    pub(super) fn of_viewer(health: &'a Health) -> Self {
        Self { demoted: health.table.quality.demotions().map(|(endpoint, _)| endpoint).collect(), ..Self::of(health) }
    }

    pub(super) fn is_demoted(&self, offer: Offer<'_>) -> bool {
        self.demoted.contains(&&*offer.endpoint.name)
    }

    /// With what edges say now.
    pub(super) fn with(mut self, recent: &'a FailureList) -> Self {
        self.silent.extend(recent.regions_without_nodes.iter().map(String::as_str));
        let mut unusable = HashMap::<_, Vec<Unusable>>::default();
        recent.unusable.iter().for_each(|one| unusable.entry(&*one.provider).or_default().push(one.clone()));
        let responding = (!recent.missing.is_empty()).then_some(&recent.edges_by_region);
        Self { unusable, responding, is_observed: recent.edges > 0 || !recent.missing.is_empty(), ..self }
    }

    fn observes(&self, region: &str) -> bool {
        self.is_observed && !self.silent.contains(&region) && self.responding.is_none_or(|regions| regions.contains_key(region))
    }

    /// The state for people.
    pub(super) fn shown(&self, offer: Offer<'_>, region: &str) -> ProviderState {
        let unusable =
            self.unusable.get(offer.provider).and_then(|all| Unusable::state_of(all, offer.provider, &offer.endpoint.name, region));
        let state = ProviderState::of(self.state(offer, region), unusable);
        if self.is_observed { state } else { state.max(ProviderState::Unknown) }
    }

    /// The worst state of these endpoints, how many are in it, and how many are in use.
    pub(super) fn worst(&self, offers: &[Offer<'_>], region: &str) -> (ProviderState, usize, usize) {
        let states: Vec<ProviderState> = offers.iter().map(|offer| self.shown(*offer, region)).collect();
        let worst = states.iter().copied().min().unwrap_or_default();
        (worst, states.iter().filter(|state| **state == worst).count(), states.iter().filter(|state| state.is_in_use()).count())
    }

    pub(super) fn row(&self, endpoint: &str, region: &str) -> Option<&'a HealthRow> {
        self.rows.get(&(endpoint, region)).copied()
    }

    /// An override counts at once, before any edge has reported it.
    pub(super) fn state(&self, offer: Offer<'_>, region: &str) -> ObservedState {
        let is_out = offer.endpoint.drained || self.is_taken_out(offer, region);
        if is_out { ObservedState::Drained } else { self.row(&offer.endpoint.name, region).map_or(ObservedState::Unknown, |row| row.state) }
    }

    /// Whether no request of these regions would go to it.
    pub(super) fn is_drained_in_all(&self, offer: Offer<'_>, regions: &[String]) -> bool {
        if regions.is_empty() {
            return self.state(offer, UNNAMED_REGION) == ObservedState::Drained;
        }
        regions.iter().all(|region| self.state(offer, region) == ObservedState::Drained)
    }

    /// Whether an override drains or disables it.
    pub(super) fn is_taken_out(&self, offer: Offer<'_>, region: &str) -> bool {
        self.is_forced(offer, region, Effect::Drain) || self.is_forced(offer, region, Effect::Disable)
    }

    fn is_forced(&self, offer: Offer<'_>, region: &str, action: Effect) -> bool {
        self.overrides.iter().any(|one| one.action == action && one.region.as_ref().is_none_or(|only| only == region) && covers(one, offer))
    }
}

pub(super) fn covers(forced: &OverrideView, offer: Offer<'_>) -> bool {
    match forced.kind {
        TargetKind::Provider => forced.target == offer.provider,
        TargetKind::Endpoint => *forced.target == *offer.endpoint.name,
        TargetKind::Region | TargetKind::Unknown => false,
    }
}

/// One endpoint, or all of a provider, seen from one region.
#[derive(Serialize)]
pub(super) struct Cell {
    pub(super) region: String,
    /// The worst of the endpoints that are in use.
    pub(super) state: ProviderState,
    /// The endpoints in that state, and those that are neither unknown nor drained.
    pub(super) affected: usize,
    pub(super) in_use: usize,
    pinned: bool,
    /// The endpoints that an override has taken out.
    drained: usize,
    /// The endpoints that lose traffic for their unusable responses.
    pub(super) demoted: usize,
    #[serde(skip)]
    endpoints: usize,
    #[serde(skip)]
    is_observed: bool,
    pub(super) uptime: Option<f64>,
    /// The share of the time for which that is known.
    pub(super) coverage: f64,
    /// Over the last 30 minutes: the median of the endpoints' medians.
    pub(super) first_token_p50_ms: Option<f64>,
    pub(super) tokens_per_second_p50: Option<f64>,
    /// The uptime of each bar, oldest first.
    #[serde(serialize_with = "uptimes")]
    pub(super) bars: Vec<Bar>,
}

fn uptimes<S: serde::Serializer>(bars: &[Bar], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(bars.iter().map(|bar| bar.uptime()))
}

impl Cell {
    pub(super) fn of(offers: &[Offer<'_>], region: &str, present: &Present<'_>, history: &Uptime) -> Self {
        let (state, affected, in_use) = present.worst(offers, region);
        let rows = || offers.iter().filter_map(|offer| present.row(&offer.endpoint.name, region));
        let of_provider = offers.get(1).and_then(|offer| history.of_provider(offer.provider, region));
        let of_endpoints = offers.iter().filter_map(|offer| history.get(&offer.endpoint.name, region));
        let bars = uptime::best_known(history.span, of_provider.into_iter().chain(of_endpoints));
        Cell {
            region: region.to_owned(),
            state,
            affected,
            in_use,
            is_observed: present.observes(region),
            pinned: offers.iter().any(|offer| present.is_forced(*offer, region, Effect::Pin)),
            drained: offers.iter().filter(|offer| present.is_taken_out(**offer, region)).count(),
            demoted: offers.iter().filter(|offer| present.is_demoted(**offer)).count(),
            endpoints: offers.len(),
            uptime: uptime::overall(&bars),
            coverage: (bars.iter().map(|bar| bar.known()).sum::<u64>() as f64 / history.seconds.max(1) as f64).min(1.0),
            first_token_p50_ms: median(rows().filter_map(|row| row.first_token_p50_ms)),
            tokens_per_second_p50: median(rows().filter_map(|row| row.tokens_per_second_p50)),
            bars,
        }
    }

    /// Without an edge, nobody knows whether there is traffic.
    pub(super) fn words(&self) -> (&'static str, &'static str) {
        if self.state == ProviderState::Unknown && !self.is_observed { ("none", "Unknown") } else { words(self.state) }
    }

    pub(super) fn label(&self) -> Markup {
        let (class, label) = self.words();
        let is_partial = self.state < ProviderState::Up && self.affected < self.in_use;
        let label = if is_partial { format!("{} of {} {}", self.affected, self.in_use, label.to_lowercase()) } else { label.to_owned() };
        let label = if self.pinned { format!("{label}, pinned") } else { label };
        let is_partly_drained = self.drained > 0 && self.drained < self.endpoints;
        let label = if is_partly_drained { format!("{label}, {} drained", self.drained) } else { label };
        let marked = if class == "ok" { "warn" } else { class };
        match self.demoted {
            0 => ui::state(class, &label),
            all if all == self.endpoints => ui::state(marked, &format!("{label}, demoted")),
            some => ui::state(marked, &format!("{label}, {some} demoted")),
        }
    }

    pub(super) fn strip(&self, history: &Uptime) -> Markup {
        let now = self.state.is_in_use().then(|| words(self.state).0);
        charts::strip(&self.bars, history.start_ms, history.span.bar_ms(), now)
    }

    /// Each is an item of its own, so that a narrow cell breaks its lines between them.
    pub(super) fn figures(&self) -> Markup {
        html! {
            span.num { (format::or_dash(self.uptime, format::uptime)) }
            @if self.uptime.is_some() && self.coverage < FULL_COVERAGE { " " span.num { "(" (format::percent(self.coverage)) " known)" } }
        }
    }

    /// A narrow screen has no columns, and shows this in each cell.
    pub(super) fn named_region(&self) -> Option<&String> {
        (self.region != UNNAMED_REGION).then_some(&self.region)
    }

    /// A cell of a table.
    pub(super) fn render(&self, history: &Uptime) -> Markup {
        html! {
            td.cell data-region=[self.named_region()] {
                (self.strip(history))
                p {
                    (self.label())
                    (self.figures())
                    @if let Some(millis) = self.first_token_p50_ms { " " span.num { "TTFT " (format::latency(millis)) } }
                }
            }
        }
    }
}

/// The heads of the columns of regions, each with the time axis of its bars.
pub(super) fn heads(regions: &[String], history: &Uptime) -> Markup {
    let span = history.span;
    let pattern = if history.span.resolution == Resolution::Minute { "%H:%M" } else { "%b %-d" };
    let ticks = [0, span.bars / 2].map(|bar| format::utc(history.start_ms + bar as u64 * span.bar_ms(), pattern));
    html! { @for region in regions { th.cell { (heading(region, "Uptime")) p aria-hidden="true" { @for tick in &ticks { span { (tick) } } span { "now" } } } } }
}

/// The head of a region's column. A region that nobody has named has `what` the column shows.
pub(super) fn heading<'a>(region: &'a str, what: &'a str) -> &'a str {
    if region == UNNAMED_REGION { what } else { region }
}

/// `Uptime by provider`, with `and region` if there are several.
pub(super) fn title(by: &str, regions: &[String]) -> String {
    format!("Uptime by {by}{}", if regions.len() > 1 { " and region" } else { "" })
}

/// How to read the bars.
pub(super) fn legend(span: Span) -> String {
    let bar = format::duration(span.bar_ms() / 1_000).replace(" 0 min", "");
    format!("Each bar is {bar}: green from 99.9% uptime, amber from 97%, red below that, gray without traffic.")
}

/// The class and the label of a state.
pub(super) fn words(state: ProviderState) -> (&'static str, &'static str) {
    match state {
        ProviderState::Up => ("ok", "Up"),
        ProviderState::Degraded => ("warn", "Degraded"),
        ProviderState::Throttled => ("warn", "Throttled"),
        ProviderState::Blocked => ("bad", "Blocked"),
        ProviderState::Down => ("bad", "Down"),
        ProviderState::Unreachable => ("bad", "Unreachable"),
        ProviderState::Drained => ("off", "Drained"),
        ProviderState::Unknown => ("none", "No traffic"),
    }
}

pub(super) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied()
}

/// A provider in all regions.
#[derive(Serialize)]
pub(super) struct ProviderRow {
    pub(super) slug: String,
    pub(super) name: String,
    pub(super) endpoints: usize,
    pub(super) regions: Vec<Cell>,
}

impl ProviderRow {
    /// For sorting: providers with trouble come first, the worst before the others.
    pub(super) fn urgency(&self) -> ProviderState {
        self.regions.iter().map(|cell| cell.state).fold(ProviderState::Up, Ord::min)
    }
}

/// The endpoints of each provider, by its slug.
pub(super) fn by_provider(catalog: &Catalog) -> BTreeMap<&str, Vec<Offer<'_>>> {
    let mut providers: BTreeMap<&str, Vec<Offer<'_>>> = BTreeMap::new();
    catalog.offers().for_each(|offer| providers.entry(offer.provider).or_default().push(offer));
    providers
}

pub(super) fn providers(catalog: &Catalog, regions: &[String], present: &Present<'_>, history: &Uptime) -> Vec<ProviderRow> {
    let row = |(slug, offers): (&str, Vec<Offer<'_>>)| ProviderRow {
        slug: slug.to_owned(),
        name: offers[0].provider_name.to_owned(),
        endpoints: offers.len(),
        regions: regions.iter().map(|region| Cell::of(&offers, region, present, history)).collect(),
    };
    by_provider(catalog).into_iter().map(row).collect()
}

/// It would read as 100%.
const FULL_COVERAGE: f64 = 0.995;
