//! The keys whose requests a rate limit or a budget rejects now. That is no failure, but it is what their clients get.

use maud::{Markup, html};
use tidegate_admin::read::{LimitedKey, LimitedRequests};

use super::spenders::Spenders;
use crate::access::Right;
use crate::context::Context;
use crate::ui::{self, format};

/// `None` if there is no such request. Only a viewer who may open the requests of others learns whose they are.
pub(super) async fn sentence(cx: &Context<'_>, limited: &LimitedRequests) -> Option<String> {
    if limited.count == 0 || !cx.rights.has(Right::AllDetails) {
        return None;
    }
    let most = &limited.keys[..limited.keys.len().min(MOST_NAMED)];
    let names = cx.key_names(most.iter().map(|limited| limited.key.clone()).collect()).await;
    let people = Spenders::load(cx, most.iter().map(|limited| &*limited.key));
    let mut parts = Vec::new();
    for LimitedKey { key, requests } in most {
        let name = people.of(key).map(|person| &person.name).or(names.get(key)).unwrap_or(key);
        parts.push(format!("{} of {name}", format::grouped(*requests)));
    }
    let others = limited.count - most.iter().map(|limited| limited.requests).sum::<u64>();
    if others > 0 {
        parts.push(format!("{} of others", format::grouped(others)));
    }
    Some(format!("Requests that rate limits or budgets have rejected in the last 2 minutes: {}.", parts.join(", ")))
}

pub(super) fn notice(cx: &Context<'_>, sentence: &str) -> Markup {
    html! {
        div.notice.off {
            (ui::state("off", ""))
            p.text { (sentence) }
            a.button href=(cx.link("/requests").with("outcome", "rejected")) { "Show requests" }
        }
    }
}

const MOST_NAMED: usize = 3;
