//! Possible savings: endpoints where the same model is cheaper, healthy and allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use foldhash::HashMap;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Money, Row, UsageTotals, is_probe_key};
use tidegate_routing::{ObservedState, RegionVerdict};

use crate::catalog::Catalog;
use crate::context::Context;
use crate::data::Slice;
use crate::market::{Market, alternatives};
use crate::pages::budgets::own::choose_mapping;
use crate::pages::experiments;
use crate::pages::matrix::Present;
use crate::pages::spenders::Spenders;
use crate::source::KeyAccess;
use crate::tally::Tally;
use crate::ui::{self, format};
use crate::uptime::{self, Span};

#[derive(Serialize)]
pub(super) struct Saving {
    model: String,
    endpoint: String,
    provider: String,
    alternative: String,
    alternative_provider: String,
    #[serde(skip)]
    alternative_slug: String,
    /// Those of the keys.
    #[serde(skip)]
    workspaces: Vec<String>,
    /// The names of the keys whose traffic it is.
    keys: Vec<String>,
    /// An estimate, at today's rates.
    saving_usd: String,
    /// The same as a share of what the traffic cost.
    cheaper_by: f64,
    #[serde(skip)]
    saving: Money,
}

/// The saving, the present cost, and the ids of the keys.
type Found = (Money, Money, BTreeSet<String>);

/// What a key has sent to an endpoint, as far as prices depend on it.
#[derive(Default)]
struct Traffic {
    cost: Money,
    prompt_tokens: u64,
    cached_tokens: u64,
    cache_write_tokens: u64,
    completion_tokens: u64,
}

impl Traffic {
    fn add(&mut self, totals: &UsageTotals) {
        self.cost += totals.cost;
        self.prompt_tokens += totals.prompt_tokens;
        self.cached_tokens += totals.cached_tokens;
        self.cache_write_tokens += totals.cache_write_tokens;
        self.completion_tokens += totals.completion_tokens;
    }

    fn totals(&self) -> UsageTotals {
        let Self { cost, prompt_tokens, cached_tokens, cache_write_tokens, completion_tokens } = *self;
        UsageTotals { cost, prompt_tokens, cached_tokens, cache_write_tokens, completion_tokens, ..UsageTotals::default() }
    }
}

/// The largest savings of a window.
pub(super) async fn load(cx: &Context<'_>, catalog: &Catalog, window: &Range<u32>, market: Market) -> Result<Vec<Saving>> {
    let slice = Slice::days(&[Facet::Endpoint, Facet::Region, Facet::Key, Facet::Workspace]);
    let mut tally = Tally::<4, Traffic>::default();
    let mut add = |Row { facets, totals, .. }: &Row| {
        if !is_probe_key(&facets.key) {
            tally.entry([&facets.endpoint, &facets.region, &facets.key, &facets.workspace]).add(totals);
        }
    };
    cx.data.scan(&slice, window, &mut add).await?;
    let (texts, mut groups) = tally.finish();
    groups.sort_unstable_by_key(|(_, traffic)| std::cmp::Reverse(traffic.cost));
    let health = cx.data.health()?;
    let history = cx.uptime(Span::DAY, catalog)?;
    let present = Present::of_viewer(&health);
    let mut policies: HashMap<(&str, &str), Option<KeyAccess>> = HashMap::default();
    let viewer = cx.data.own_access(catalog);
    let mut found: BTreeMap<(&str, &str), Found> = BTreeMap::new();
    for (ids, traffic) in groups.into_iter().take(MOST_GROUPS) {
        let [endpoint, region, key, workspace] = texts.texts(ids);
        let totals = &traffic.totals();
        let is_in_market = |model: &str| catalog.models.get(model).is_some_and(|model| model.market == market);
        let Some(offer) = catalog.offer(endpoint).filter(|offer| is_in_market(&offer.endpoint.model)) else { continue };
        let policy = policies.entry((key, workspace)).or_insert_with(|| access_of(cx, catalog, key, workspace));
        let may_use = |access: &KeyAccess| (access.name_for)(&catalog.snapshot, offer.endpoint.model()).is_some();
        let Some(KeyAccess { preferences, .. }) = policy.as_ref().filter(|access| may_use(access) && viewer.as_ref().is_none_or(may_use))
        else {
            continue;
        };
        let is_healthy = |endpoint: &str| {
            let Some(offer) = catalog.offer(endpoint) else { return false };
            let verdict = present.row(endpoint, region).map(|row| row.verdict).unwrap_or_default();
            let uptime = history.get(endpoint, region).and_then(|series| uptime::overall(&series.bars));
            has_no_known_fault(present.state(offer, region), verdict, uptime)
        };
        if let Some(alternative) = alternatives::cheapest(catalog, offer, totals, preferences, is_healthy) {
            let (saving, cost, keys) = found.entry((&offer.endpoint.name, &alternative.offer.endpoint.name)).or_default();
            *saving += alternative.saving;
            *cost += offer.prices.cost(totals);
            keys.insert(key.to_string());
        }
    }
    let mut found: Vec<_> = found.into_iter().collect();
    found.sort_by_key(|(_, (saving, ..))| std::cmp::Reverse(*saving));
    found.truncate(6);
    let people = Spenders::load(cx, found.iter().flat_map(|(_, (.., keys))| keys.iter().map(String::as_str)));
    let names = cx.key_names(found.iter().flat_map(|(_, (.., keys))| keys.iter().cloned()).collect()).await;
    let name_of = |id: String| names.get(&id).or(people.of(&id).map(|person| &person.name)).cloned().unwrap_or(id);
    let row = |((endpoint, alternative), (saving, cost, keys)): ((&str, &str), Found)| {
        let used_at = catalog.offer(endpoint)?;
        let cheaper = catalog.offer(alternative)?;
        let workspaces: BTreeSet<String> = keys.iter().filter_map(|id| cx.data.key(id)?.workspace).collect();
        Some(Saving {
            alternative_slug: cheaper.provider.to_owned(),
            workspaces: workspaces.into_iter().collect(),
            model: used_at.endpoint.model.to_string(),
            endpoint: endpoint.to_owned(),
            provider: used_at.provider_name.to_owned(),
            alternative: alternative.to_owned(),
            alternative_provider: cheaper.provider_name.to_owned(),
            keys: keys.into_iter().filter(|id| !people.hides(id)).map(name_of).collect(),
            saving_usd: saving.to_string(),
            cheaper_by: format::usd(saving) / format::usd(cost),
            saving,
        })
    };
    Ok(found.into_iter().filter_map(row).collect())
}

/// That of a key, or of a person's tokens in a workspace. `None` for one that sends no more traffic, such as a revoked key.
fn access_of(cx: &Context<'_>, catalog: &Catalog, usage_id: &str, workspace: &str) -> Option<KeyAccess> {
    match catalog.issuer_of(usage_id) {
        Some(issuer) => cx.data.mapping_access(catalog, issuer, choose_mapping(cx, catalog, usage_id, Some(workspace))?),
        None => cx.data.key(usage_id).filter(|key| !key.disabled && !key.is_expired(cx.now_ms)).and_then(|_| cx.data.key_access(usage_id)),
    }
}

/// An idle endpoint counts: a cheaper one that nobody uses is the very case to find.
fn has_no_known_fault(state: ObservedState, verdict: RegionVerdict, uptime: Option<f64>) -> bool {
    matches!(state, ObservedState::Up | ObservedState::Unknown)
        && verdict == RegionVerdict::Healthy
        && uptime.is_none_or(|share| share >= 0.99)
}

pub(super) fn card(cx: &Context<'_>, savings: &[Saving], window: &str) -> Markup {
    let rows = html! {
        (ui::head(&["Model", "Served by", "Alternative", "Keys", "#Saving", "(Split)"]))
        tbody {
            @for row in savings {
                tr {
                    td { a href=(cx.link_to("/models", &row.model)) { (row.model) } }
                    td title=(row.endpoint) { (row.provider) }
                    td title=(row.alternative) { (row.alternative_provider) small { (format::percent(row.cheaper_by)) " cheaper for these tokens" } }
                    td.muted.clip { (format::list(&row.keys, 1)) }
                    td.num { strong.gain { (ui::money(row.saving)) } }
                    td.num { (experiments::split_button(cx, &row.model, &row.model, Some(&row.alternative_slug), &row.workspaces)) }
                }
            }
        }
    };
    let advice =
        "No endpoint is healthy or idle, allowed for the key, no worse in context, precision and data policy, and at least 5% cheaper.";
    let body = if savings.is_empty() { ui::empty("No saving found", advice) } else { ui::table("Cheaper endpoints", rows) };
    ui::card(
        "Same model, cheaper and healthy",
        &format!(
            "{window}, estimated at today's prices. An alternative is healthy or idle, allowed, and no worse in context, precision and data policy. A key's `preferences.order` moves its traffic."
        ),
        body,
    )
}

/// The combinations of endpoint, region and key with the highest cost. Each key's policy has to be parsed.
const MOST_GROUPS: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_fault_rules_an_alternative_out() {
        let table = [
            (ObservedState::Up, RegionVerdict::Healthy, Some(0.99), true),
            (ObservedState::Unknown, RegionVerdict::Healthy, None, true),
            (ObservedState::Unknown, RegionVerdict::Healthy, Some(0.98), false),
            (ObservedState::Unknown, RegionVerdict::Ejected, None, false),
            (ObservedState::Drained, RegionVerdict::Healthy, Some(1.0), false),
            (ObservedState::Down, RegionVerdict::Healthy, Some(1.0), false),
        ];
        for (state, verdict, uptime, expected) in table {
            assert_eq!(has_no_known_fault(state, verdict, uptime), expected, "{state:?} {verdict:?} {uptime:?}");
        }
    }
}
