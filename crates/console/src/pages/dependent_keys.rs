//! The keys that may use only one provider, for the review of a change of it.

use std::ops::ControlFlow;

use foldhash::HashMap;
use maud::{Markup, html};

use super::shelf::UsableOffers;
use crate::catalog::Catalog;
use crate::context::Context;

pub(super) fn notice(cx: &Context<'_>, provider: &str, is_deleted: bool) -> Markup {
    let Ok(catalog) = cx.catalog() else { return Markup::default() };
    if catalog.providers().all(|(slug, _)| slug == provider) {
        return Markup::default();
    }
    let mut keys = Vec::new();
    cx.data.keys(None, &mut |key| {
        keys.extend((!key.management && !key.disabled && !key.is_expired(cx.now_ms)).then_some(key));
        ControlFlow::Continue(())
    });
    // Many keys have the same team and policy.
    let mut known = HashMap::default();
    keys.retain(|key| {
        let alike = (key.organisation.clone(), key.workspace.clone(), key.person.clone(), key.policy.clone());
        *known.entry(alike).or_insert_with(|| has_only(cx, &catalog, &key.id, provider))
    });
    html! {
        @if !keys.is_empty() {
            p.notice.warn {
                "These keys may use no provider but " (provider) ", so their requests fail"
                @if !is_deleted { " if this change takes it from them" } ": "
                @for (position, key) in keys.iter().take(MOST_NAMES).enumerate() {
                    @if position > 0 { ", " }
                    a href=(cx.link_to("/keys", &key.id)) { (key.name) }
                }
                @if keys.len() > MOST_NAMES { " and " (keys.len() - MOST_NAMES) " more" } "."
            }
        }
    }
}

fn has_only(cx: &Context<'_>, catalog: &Catalog, key: &str, provider: &str) -> bool {
    let usable = UsableOffers::of_key(cx, catalog, key);
    let mut offers = catalog.models.keys().flat_map(|slug| usable.of_model(slug)).peekable();
    offers.peek().is_some() && offers.all(|offer| offer.provider == provider)
}

const MOST_NAMES: usize = 20;
