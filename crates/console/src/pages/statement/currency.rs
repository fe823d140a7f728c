//! A statement in another currency, at the rate that finance has entered for its month.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde_json::{Map, json};
use tidegate_admin::api::requests::PutResource;
use tidegate_admin::{AdminError, Result, Role};
use tidegate_ledger::Money;
use tidegate_spec::resource::ExchangeRate;

use super::Month;
use crate::access::{Right, Rights, Scope, require};
use crate::context::{Context, Format};
use crate::ui::{self, format};

/// Those of a month.
pub(super) fn rates(cx: &Context<'_>, month: Month) -> Result<Vec<ExchangeRate>> {
    Ok(cx.catalog()?.policies.exchange_rates.iter().filter(|rate| rate.month == month.0).cloned().collect())
}

/// The rate of the parameter `currency`. If the month has none, a file is an error, and a page says so and stays in US dollars.
pub(super) fn chosen(cx: &Context<'_>, month: Month) -> Result<Option<ExchangeRate>> {
    let Some(currency) = cx.query.get("currency").map(str::to_ascii_uppercase).filter(|currency| currency != "USD") else {
        return Ok(None);
    };
    let rate = rates(cx, month)?.into_iter().find(|rate| rate.currency == currency);
    if rate.is_none() {
        let message = format!("{} has no exchange rate for `{currency}`. Finance enters it on the Statement page.", month.label());
        if cx.format()? != Format::Html {
            return Err(AdminError::bad_request(message));
        }
        cx.lacks(message);
    }
    Ok(rate)
}

/// With the exact amount as its title.
pub(super) fn amount(converted: Money) -> Markup {
    let cents = (converted.picodollars().unsigned_abs() + CENT / 2) / CENT;
    let sign = if converted < Money::ZERO { "−" } else { "" };
    let whole = format::grouped(u64::try_from(cents / 100).unwrap_or(u64::MAX));
    html! { data value=(converted) title=(converted) { (sign) (whole) (format!(".{:02}", cents % 100)) } }
}

/// Nothing for a viewer who may not enter a rate.
pub(super) fn form(cx: &Context<'_>, month: Month, chosen: Option<&ExchangeRate>) -> Markup {
    if !of_mesh(cx).has(Right::EnterRates) || !cx.data.has_admin() {
        return html! {};
    }
    let currency = cx.form.get("currency").or(chosen.map(|rate| &*rate.currency)).or(cx.query.get("currency"));
    let per_dollar = cx.form.text("per_dollar").or(chosen.map(ExchangeRate::per_dollar));
    let fields = html! {
        input type="hidden" name="month" value=(month);
        (ui::field("Currency", html! { input name="currency" value=[currency] placeholder="EUR" pattern="[A-Za-z]{3}" required; }))
        (ui::field("For 1 US dollar", html! {
            input name="per_dollar" value=[per_dollar] type="number" min="0.000001" step="0.000001" placeholder="0.92" required;
        }))
    };
    let note = format!("For all statements of {}. Budgets and credits stay in US dollars.", month.label());
    ui::card(
        "Exchange rate",
        &note,
        ui::change_form_again(&cx.link("/statement/rate"), &cx.form, fields, html! { button.primary { "Save rate" } }),
    )
}

pub(crate) async fn enter_rate(cx: &Context<'_>) -> Result<Response> {
    require(&of_mesh(cx), Right::EnterRates)?;
    let month = Month::chosen(cx, Some(cx.form.required("month")?))?;
    cx.or_form(save_rate(cx, month).await, "Statement", || form(cx, month, None))
}

async fn save_rate(cx: &Context<'_>, month: Month) -> Result<Response> {
    let currency = cx.form.required("currency")?.to_ascii_uppercase();
    let new = ExchangeRate::parse(month.0, &currency, cx.form.required("per_dollar")?)
        .map_err(|(message, help)| AdminError::bad_request(format!("{message}: {help}.")))?;

    let mut per_dollar = Map::new();
    for rate in rates(cx, month)?.iter().chain([&new]) {
        per_dollar.insert(rate.currency.clone(), rate.per_dollar().into());
    }
    let body = PutResource { spec: json!({ "per_dollar": per_dollar }), ..PutResource::default() };
    cx.change(Role::Operator, Method::PUT, &format!("/resources/exchange_rate/{month}"), body).await?;
    Ok(cx.redirect(&cx.link("/statement").with("month", month).with("currency", currency)))
}

fn of_mesh(cx: &Context<'_>) -> Rights {
    cx.viewer.rights(&Scope::default())
}

/// In the unit of [`Money`].
const CENT: u128 = 10_000_000_000;
