//! Every limit that can reject a request of some keys, whoever has set it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use maud::{Markup, html};
use tidegate_admin::read::{Budget, BudgetList, Consumer, Owner, RateLimit};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Row};

use super::{combined, period, share_of, usd};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::data::Slice;
use crate::pages::spenders;
use crate::ui::{self, charts, format};

/// The limits of these keys. The page says what is missing.
pub(in crate::pages) async fn load(cx: &Context<'_>, keys: Vec<String>) -> BudgetList {
    if keys.is_empty() {
        return BudgetList::default();
    }
    let mut list = cx.optional("The use of limits", cx.data.limits_of(consumers(cx, keys).await).await).unwrap_or_default();
    if !list.missing.is_empty() {
        cx.lacks(format!("No counts from {}. What was used there is missing.", format::list(&list.missing, 5)));
    } else if list.budgets.is_empty() && cx.recent().await.edges == 0 {
        list.missing.push("any edge".to_owned());
        cx.lacks("No edge responds, so the use of limits is missing.".to_owned());
    }
    list
}

/// The keys and tokens of a viewer who sees only their own.
pub(super) fn keys_of_viewer(cx: &Context<'_>, catalog: &Catalog) -> Vec<String> {
    if let Some(key) = &cx.scope.key {
        return vec![key.clone()];
    }
    let Some(mut keys) = cx.data.own_keys() else { return Vec::new() };
    keys.extend(cx.viewer.person.iter().flat_map(|person| catalog.token_ids(person)));
    keys
}

/// Tokens get their mapping, because the edge that is asked may never have seen them.
async fn consumers(cx: &Context<'_>, keys: Vec<String>) -> Vec<Consumer> {
    let Ok(catalog) = cx.catalog() else { return Vec::new() };
    let tokens = keys.iter().map(String::as_str).filter(|key| catalog.issuer_of(key).is_some()).collect();
    let mut workspaces = BTreeMap::new();
    let mut add = |row: &Row| {
        workspaces.insert(Arc::clone(&row.facets.key), Arc::clone(&row.facets.workspace));
    };
    let slice = Slice::days(&[Facet::Key, Facet::Workspace]);
    cx.optional("Usage", cx.data.scan_keys(&slice, &tokens, &spenders::recent_months(cx), &mut add).await);

    let consumer = |key: String| {
        let workspace = workspaces.get(&*key).map(|name| &**name);
        let of_token = cx.viewer.mapping.as_ref().map(|(_, position)| *position);
        let mapping = of_token.or_else(|| choose_mapping(cx, &catalog, &key, workspace));
        Consumer { key, end_user: None, mapping }
    };
    keys.into_iter().map(consumer).collect()
}

/// The position of the mapping of the tokens with this id, by the workspace in which they were used and by what is stored of their holder.
/// Among several that may apply, it is the most generous, so that nobody is said to have used up a budget that they do not have.
pub(in crate::pages) fn choose_mapping(cx: &Context<'_>, catalog: &Catalog, usage_id: &str, workspace: Option<&str>) -> Option<usize> {
    let issuer = catalog.issuer_of(usage_id)?;
    let candidates = workspace.map_or(&[][..], |workspace| catalog.mappings_to(issuer, workspace));
    if let [only] = candidates {
        return Some(*only);
    }
    let (_, subject) = PersonId::split_usage_key(usage_id)?;
    let person = PersonId::new(&issuer.issuer, subject);
    if let Some(fingerprint) = cx.data.token_mapping(&person)
        && let Some(position) = issuer.mappings.iter().position(|mapping| mapping.fingerprint == fingerprint)
    {
        return Some(position);
    }
    if let Some((name, position)) = cx.data.mapping_of(&person)
        && name == issuer.name
        && (workspace.is_none() || candidates.contains(&position))
    {
        return Some(position);
    }
    let lowest_amount =
        |position: &usize| issuer.mappings[*position].budgets.limits.iter().map(|limit| limit.amount).min().unwrap_or(u64::MAX);
    candidates.iter().copied().max_by_key(lowest_amount)
}

pub(in crate::pages) fn card(cx: &Context<'_>, title: &str, list: &BudgetList) -> Markup {
    // Several keys share the limits of their team.
    let budgets: BTreeSet<Budget> = list.budgets.iter().map(|budget| Budget { for_key: None, ..budget.clone() }).collect();
    let mut budgets = Vec::from_iter(budgets);
    budgets.dedup_by(|a, b| Budget { used_micro_usd: b.used_micro_usd, rejecting: b.rejecting, ..a.clone() } == *b);
    let mut budgets = combined(budgets);
    budgets.sort_by(|a, b| share_of(b).total_cmp(&share_of(a)));
    let rates: BTreeSet<&RateLimit> = list.rates.iter().collect();
    let owner = |owner: &Owner| {
        let (name, kind) = match owner {
            Owner::Key(id) if id.starts_with(PersonId::USAGE_PREFIX) => ("Sign-in tokens".to_owned(), "mapping"),
            Owner::Key(id) => (cx.data.key(id).map_or_else(|| id.clone(), |key| key.name), "key"),
            Owner::Organisation(name) => (name.clone(), "organization"),
            Owner::Workspace(name) => (name.clone(), "workspace"),
        };
        html! { td { (name) small { (kind) } } }
    };
    let rows = html! {
        (ui::head(&["Set on", "Limit", "Resets", "(Share used)", "#Left"]))
        tbody {
            @for budget in &budgets {
                @let (share, only) = (share_of(budget), [&budget.model, &budget.provider].into_iter().flatten());
                tr {
                    (owner(&budget.owner))
                    td {
                        (ui::money(usd(budget.amount_micro_usd))) ", " (period(budget))
                        (scope(budget.user.is_some(), only.chain((!budget.global && cx.regions.len() > 1).then_some(&budget.region))))
                    }
                    td { (format::or_dash(budget.resets_ms, format::time)) }
                    td.wide-cell { (charts::meter(share, if share >= 1.0 || budget.rejecting { "bad" } else { "ok" })) small { (format::percent(share)) " used" } }
                    @let left = ui::money(usd(budget.amount_micro_usd.saturating_sub(budget.used_micro_usd)));
                    td.num {
                        @if share >= 1.0 || budget.rejecting { (ui::state("bad", "Used up")) } @else { (left) }
                        @if share < 1.0 && budget.rejecting { small { (left) " did not cover the last request" } }
                    }
                }
            }
            @for rate in &rates {
                tr {
                    (owner(&rate.owner))
                    td { (format::grouped(rate.amount)) " " (rate.dimension.replace('_', " ")) (scope(rate.per_user, rate.only.iter())) }
                    td { (format::DASH) } td {} td.num { (format::DASH) }
                }
            }
        }
    };
    let body = match (budgets.is_empty() && rates.is_empty(), list.missing.is_empty()) {
        (false, _) => ui::table(title, rows),
        (true, true) => ui::empty("No limits", "Neither a key nor its team has one."),
        (true, false) => ui::empty("The limits are missing", "No edge has reported them."),
    };
    ui::card(title, "A request is rejected when any of them is reached.", body)
}

fn scope<'a>(is_personal: bool, only: impl Iterator<Item = &'a String>) -> Markup {
    html! { span.tags { span.tag { @if is_personal { "per user" } @else { "shared" } } @for name in only { span.tag { (name) } } } }
}
