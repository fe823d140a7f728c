//! One conversation, streamed from several models side by side.
//!
//! The browser calls the edge itself. The key's field has no name and the form has no action, so the console never gets the key.

use axum::response::Response;
use http::HeaderValue;
use http::header::CONTENT_SECURITY_POLICY;
use maud::{Markup, html};
use tidegate_admin::Result;

use super::shelf;
use crate::access::Right;
use crate::context::{Context, Page};
use crate::market::Market;
use crate::ui::{self, assets::POLICY};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let mut items = shelf::load(cx, &catalog, None, |model, _| model.market == Market::Chat).await?;
    items.sort_by_key(|item| std::cmp::Reverse((item.tokens, item.released_at)));
    let access = cx.data.own_access(&catalog);
    // A team may be restricted to a model's name.
    let own_name = |slug: &str| {
        let name =
            access.as_ref().zip(catalog.snapshot.model(slug)).and_then(|(access, model)| (access.name_for)(&catalog.snapshot, model));
        name.unwrap_or_else(|| slug.to_owned())
    };
    let names: Vec<String> = items.iter().map(|item| own_name(&item.slug)).collect();
    let asked: Vec<String> = cx.query.all("model").take(MOST_COLUMNS).map(own_name).collect();
    let models: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut chosen: Vec<&str> = asked.iter().map(String::as_str).collect();
    let next = |chosen: &[&str]| models.iter().copied().find(|model| !chosen.contains(model)).unwrap_or_default();
    while chosen.len() < 2 {
        chosen.push(next(&chosen));
    }
    let response =
        cx.respond(&models, None, || Page { title: "Playground".into(), body: form(cx, &models, &chosen, None), ..Page::default() })?;
    Ok(allow_edge(cx, response))
}

/// `key` fills in the API key's field. The response of a page with this form must pass [`allow_edge`].
pub(super) fn form(cx: &Context<'_>, models: &[&str], chosen: &[&str], key: Option<&str>) -> Markup {
    let Some(edge) = &cx.app.config.edge_url else {
        return html! { section.card { (ui::empty("The playground needs the address of an edge", "Set `console.edge_url` to where browsers reach your edges.")) } };
    };
    let requests = if cx.rights.has(Right::Details) { cx.link("/requests/{id}").to_string() } else { String::new() };
    html! {
        form.stack data-edge=(edge) data-requests=(requests) data-most=(MOST_COLUMNS) {
            (prompt(models, key))
            div.columns { @for (at, model) in chosen.iter().enumerate() { (column(at + 1, model)) } }
        }
    }
}

/// Lets the page's script call the edge.
pub(super) fn allow_edge(cx: &Context<'_>, mut response: Response) -> Response {
    let policy = cx.app.config.edge_url.as_ref().and_then(|edge| HeaderValue::try_from(format!("{POLICY} {}", edge.origin())).ok());
    response.headers_mut().extend(policy.map(|policy| (CONTENT_SECURITY_POLICY, policy)));
    response
}

fn prompt(models: &[&str], key: Option<&str>) -> Markup {
    html! {
        section.card {
            noscript { p.notice.warn { "The playground needs JavaScript." } }
            (ui::field("API key. It goes from this page to the API, and is not stored. Requests are charged to it.", html! {
                input #key type="password" value=[key] required autocomplete="off" pattern=r"\s*[!-~]+\s*" title="The whole key, without “…” or spaces in it";
            }))
            (ui::field("Prompt", html! { textarea #prompt rows="3" required { "Explain in three sentences why there are two tides a day." } }))
            details {
                summary { "System prompt and parameters" }
                div.change {
                    label.whole { span { "System prompt" } textarea #system rows="2" {} }
                    (ui::field("Temperature", html! { input data-parameter="temperature" type="number" min="0" max="2" step="any" placeholder="The model's own"; }))
                    (ui::field("Top p", html! { input data-parameter="top_p" type="number" min="0" max="1" step="any" placeholder="The model's own"; }))
                    (ui::field("Most output tokens", html! { input data-parameter="max_tokens" type="number" min="1" placeholder="The model's own"; }))
                    (ui::field("Reasoning effort", html! {
                        select #effort { option value="" { "The model's own" } @for effort in ["none", "low", "medium", "high"] { option { (effort) } } }
                    }))
                }
            }
            div.actions {
                button.primary title="Starts a new conversation" { "Run" }
                button data-reply hidden title="Sends the prompt as the next turn" { "Reply" }
                button type="button" data-stop { "Stop" }
                @if !models.is_empty() { button type="button" data-add { "Add a model" } }
            }
            datalist #models { @for model in models { option value=(model) {} } }
        }
    }
}

fn column(number: usize, model: &str) -> Markup {
    let figures = [("provider", "Provider"), ("first", "First token"), ("total", "Total time"), ("tokens", "Tokens"), ("cost", "Cost")];
    html! {
        section.card data-column {
            (ui::field(&format!("Model {number}"), html! { input list="models" value=(model) autocomplete="off"; }))
            div.output data-output role="region" aria-label={ "Response " (number) } tabindex="0" {}
            dl.facts { @for (name, label) in figures { dt { (label) } dd data-figure=(name) { "–" } } }
            // In another tab, so that this one keeps the key.
            a hidden target="_blank" { "Show this request" }
        }
    }
}

const MOST_COLUMNS: usize = 4;
