//! Cheaper models that can do what a model does, each with a link that starts a split.

use maud::{Markup, html};
use tidegate_admin::Result;

use crate::catalog::Catalog;
use crate::context::Context;
use crate::market::Market;
use crate::pages::shelf::{self, Item};
use crate::pages::{experiments, quality};
use crate::ui::{self, format};

/// The most used of the chat models that cost at least a tenth less and have the same capabilities; then the newest.
pub(super) async fn load(cx: &Context<'_>, catalog: &Catalog, item: &Item) -> Result<Vec<Item>> {
    let lowest = item.blended_price;
    if item.market != Market::Chat || lowest == 0.0 {
        return Ok(Vec::new());
    }
    let mut cheaper = shelf::load(cx, catalog, None, |model, offer| {
        let is_capable = || item.capabilities.iter().all(|name| shelf::has_capability(model.market, offer.endpoint, name));
        model.market == Market::Chat && offer.prices.blended() <= lowest * 0.9 && is_capable()
    })
    .await?;
    cheaper.retain(|other| !other.drained);
    cheaper.sort_by_key(|other| std::cmp::Reverse((other.tokens, other.released_at)));
    cheaper.truncate(5);
    Ok(cheaper)
}

/// Nothing if there is none.
pub(super) fn card(cx: &Context<'_>, model: &str, cheaper: &[Item]) -> Markup {
    let rows = html! {
        (ui::head(&["Model", "#Context", "#Input", "#Output", "#Valid, 24 h", "#$ per valid", "(Split)"]))
        tbody {
            @for item in cheaper {
                tr {
                    th { a href=(cx.link_to("/models", &item.slug)) { (item.slug) } }
                    td.num { (format::context(item.context_length)) }
                    @for rate in [item.prompt, item.completion] { td.num { (format::rate(rate)) } }
                    td.num { (quality::share(item.valid_responses)) }
                    td.num { (quality::cost(item.valid_responses)) }
                    td.num { (experiments::split_button(cx, model, &item.slug, None, &[])) }
                }
            }
        }
    };
    let note = "At least 10% cheaper, with the same capabilities. A split shows whether one is good enough for your work.";
    html! { @if !cheaper.is_empty() { (ui::card("Cheaper alternatives", note, ui::table("Cheaper models", rows))) } }
}
