//! Whose requests a change may end, for its review.

use std::collections::BTreeSet;

use maud::{Markup, html};
use tidegate_admin::api::ChangeView;

use super::budgets::spent;
use super::dependent_keys;
use crate::access::Scope;
use crate::catalog::{Offer, Team};
use crate::context::Context;
use crate::ui::format;

/// It changes with traffic, so it must not be part of the effect that a confirmation compares.
pub(super) async fn of_changes(cx: &Context<'_>, changes: &[ChangeView]) -> Markup {
    let of_kind = |kind: &'static str| changes.iter().filter(move |change| change.id.kind == kind && !change.before.is_null());
    let deleted = |kind| of_kind(kind).filter(|change| change.after.is_null()).map(|change| &change.id.name);
    let removed_models: Vec<_> = deleted("model").chain(deleted("name")).collect();
    let stopped = of_kind("endpoint").filter(|change| change.after.is_null() || change.after["drained"] == true);
    let stopped: BTreeSet<&str> = stopped.map(|change| &*change.id.name).collect();
    let is_stopped =
        |offer: &Offer<'_>| stopped.contains(&*offer.endpoint.name) && !removed_models.iter().any(|slug| **slug == *offer.endpoint.model);
    let gives_keys = |change: &ChangeView| matches!(change.before["role"].as_str(), Some("member" | "owner"));

    let mut of_teams = Vec::new();
    for change in of_kind("organisation").chain(of_kind("workspace")).take(MOST_RESOURCES) {
        of_teams.push(html! { (spent::notice(cx, change, &change.id.name).await) (of_team(cx, change)) });
    }
    html! {
        @for effect in of_teams { (effect) }
        @for change in of_kind("provider").take(MOST_RESOURCES) { (dependent_keys::notice(cx, &change.id.name, change.after.is_null())) }
        @if !removed_models.is_empty() {
            p.notice.warn { "Requests for " (format::list(&removed_models, MOST_NAMES)) " fail, also those of keys that may use no other model." }
        }
        @if let Some(effect) = of_stopping(cx, is_stopped) { (effect) }
        @if of_kind("role_binding").any(gives_keys) {
            p.notice.warn {
                "Whoever loses this role loses it in the console at once. Their personal keys work until their sign-in is next refreshed: "
                "for up to 20 minutes, or 30 days if the identity provider gives no refresh tokens. To stop those at once, disable the person."
            }
        }
    }
}

fn of_team(cx: &Context<'_>, ChangeView { id, before, after, .. }: &ChangeView) -> Markup {
    let is_prepaid = |team: &Team| team.budgets.limits.iter().any(|limit| limit.is_prepaid());
    let has_credits = || cx.catalog().is_ok_and(|catalog| catalog.teams_of(Some(&id.name), None).any(is_prepaid));
    let is_restricted_anew = ["allowed_models", "preferences"].iter().any(|field| !after[field].is_null() && after[field] != before[field]);
    html! {
        @if after.is_null() && id.kind == "organisation" && has_credits() {
            p.notice.warn { (id.name) " has prepaid credits. Settle its balance under Credits first." }
        }
        @if is_restricted_anew {
            p.notice.warn { "This applies to all keys of " (id.name) ", on top of their other restrictions. A key that is left with no model or provider is rejected." }
        }
    }
}

/// The models that nobody serves once these offers stop. `None` if there are none.
pub(super) fn of_stopping(cx: &Context<'_>, is_stopped: impl Fn(&Offer<'_>) -> bool) -> Option<Markup> {
    let catalog = cx.catalog().ok()?;
    let is_left_without = |slug: &&String| {
        let mut serving = catalog.offers_of(slug).filter(|offer| !offer.endpoint.drained).peekable();
        serving.peek().is_some() && serving.all(|offer| is_stopped(&offer))
    };
    let models: Vec<&String> = catalog.models.keys().filter(is_left_without).collect();
    (!models.is_empty()).then(|| {
        html! { p.notice.warn { "These models have no other provider, so their requests fail: " (format::list(&models, MOST_NAMES)) "." } }
    })
}

/// For a key that gets other models, or another team. Empty if the team may use every model.
pub(super) fn of_restricted_team(cx: &Context<'_>, team: &Scope) -> Markup {
    let (Ok(catalog), Some(access)) = (cx.catalog(), cx.data.team_access(team)) else { return Markup::default() };
    let snapshot = &catalog.snapshot;
    let models: Vec<_> = catalog.models.keys().filter_map(|slug| snapshot.model(slug)).collect();
    let names: Vec<String> = models.iter().filter_map(|model| (access.name_for)(snapshot, *model)).collect();
    html! {
        @if (1..models.len()).contains(&names.len()) {
            p.notice.warn { "Its team may use only " (format::list(&names, MOST_NAMES)) ". Requests for other models are rejected, whatever the key allows." }
        }
    }
}

/// Each costs a pass over the keys or the usage totals.
const MOST_RESOURCES: usize = 10;
const MOST_NAMES: usize = 10;
