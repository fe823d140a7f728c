//! Prepaid credits: the balances of a month, an organization's entries, and top-ups.

use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::api::requests::NewCreditEntry;
use tidegate_admin::api::{CreditBalance, CreditEntryList, CreditStatement};
use tidegate_admin::{AdminError, Result, Role};
use tidegate_ledger::Money;

use super::statement::Month;
use crate::access::Right;
use crate::context::{Confirmation, Context, Page};
use crate::csv;
use crate::params::Link;
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Credits {
    month: String,
    organisations: Vec<CreditBalance>,
    /// Only if one organization is chosen.
    entries: Option<CreditEntryList>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let month = Month::of(cx)?;
    let chosen = cx.scope.organisation.as_deref().or(cx.query.get("organisation")).filter(|_| cx.has_credits());
    let organisations = balances(cx, month, chosen).await?;
    let entries = match chosen {
        Some(name) => {
            let query = Link::default().with("organisation", name);
            cx.read_credits(
                "/entries",
                cx.query.number::<u64>("before")?.into_iter().fold(query, |query, before| query.with("before", before)),
            )
            .await?
        }
        None => None,
    };
    let paging = Paging::new(cx.query.number("page")?, 100, organisations.len());
    let data = Credits { month: month.to_string(), organisations, entries };
    cx.respond_as(&format!("credits-{month}"), &data, Some(as_csv), || Page {
        title: "Credits".into(),
        note: month.label(),
        body: html! {
            (ui::filters(&cx.here(), &["month"], month.select(cx)))
            section.card {
                @if cx.scope.workspace.is_some() || cx.scope.key.is_some() {
                    (ui::empty("Credits belong to the whole organization", "Switch to its scope to see them. That needs a role there, such as `finance`."))
                } @else if data.organisations.is_empty() {
                    (ui::empty("No prepaid credits", "An organization becomes prepaid with its first top-up."))
                } @else {
                    (table(cx, month, paging.of(&data.organisations))) (paging.links(&cx.here()))
                }
            }
            @if let Some(list) = data.entries.as_ref().filter(|list| !list.entries.is_empty()) { (entries_card(cx, list)) }
            @if cx.may(Right::Operate) { (form(cx, chosen)) }
        },
        command: "tidegate credits list".into(),
        ..Page::default()
    })
}

pub(crate) async fn add(cx: &Context<'_>) -> Result<Response> {
    cx.or_form(add_entry(cx).await, "Credits", || form(cx, cx.form.get("organisation")))
}

async fn add_entry(cx: &Context<'_>) -> Result<Response> {
    let organisation = cx.form.required("organisation")?;
    let amount = cx.form.required("amount")?;
    let body = NewCreditEntry {
        organisation: organisation.to_owned(),
        amount_usd: amount.into(),
        id: cx.form.required("id")?.to_owned(),
        note: cx.form.required("reason")?.to_owned(),
        ..NewCreditEntry::default()
    };
    if let Some(page) = confirmation(cx, organisation, signed(amount)).await?.and_then(|confirmation| cx.ask(confirmation)) {
        return Ok(page);
    }
    if cx.change(Role::Operator, Method::POST, "/credits/entries", body).await?["replayed"] == true {
        let message = "This payment ID has its entry already, so nothing more was added. Give another payment another ID.";
        return Err(AdminError::new(StatusCode::CONFLICT, "exists", message));
    }
    Ok(cx.redirect(&cx.plain_link("/credits").with("organisation", organisation)))
}

/// A refund and a first top-up can both end an organization's access. `None` also for an entry that the admin API rejects.
async fn confirmation(cx: &Context<'_>, organisation: &str, amount: Money) -> Result<Option<Confirmation>> {
    let catalog = cx.catalog()?;
    let Some(team) = catalog.teams.iter().find(|team| team.workspace.is_none() && team.organisation == organisation) else {
        return Ok(None);
    };
    let back = cx.plain_link("/credits").with("organisation", organisation);
    let is_first = amount > Money::ZERO && !team.budgets.limits.iter().any(|limit| limit.is_prepaid());
    if amount >= Money::ZERO && !is_first {
        return Ok(None);
    }

    let balance = balances(cx, Month::of(cx)?, Some(organisation)).await?.pop().map_or(Money::ZERO, |balance| signed(&balance.closing_usd));
    if is_first {
        let effect = html! {
            p.notice.warn {
                "This makes " (organisation) " prepaid. "
                @if balance != Money::ZERO { "Its balance from before it went back to invoices is " (format::money(balance)) ". " }
                @if balance + amount > Money::ZERO { "Its requests are rejected once it has spent " (format::money(balance + amount)) " more." }
                @else { "Nothing is left, so its requests are rejected at once." }
            }
        };
        let title = format!("First top-up of {organisation}");
        return Ok(Some(Confirmation { title, effect, background: Markup::default(), button: "Make it prepaid", back }));
    }
    let effect = html! {
        p.notice.warn {
            "This takes " (format::money(-amount)) " from the credits of " (organisation) "."
            @if balance + amount <= Money::ZERO { " Nothing is left, so its requests are rejected until the next top-up." }
        }
    };
    let background = html! { p { "The balance is " (format::money(balance)) ", and becomes " (format::money(balance + amount)) "." } };
    Ok(Some(Confirmation { title: format!("Refund to {organisation}"), effect, background, button: "Refund", back }))
}

pub(super) async fn balances(cx: &Context<'_>, month: Month, organisation: Option<&str>) -> Result<Vec<CreditBalance>> {
    let query = organisation.into_iter().fold(Link::default().with("month", month), |query, name| query.with("organisation", name));
    Ok(cx.read_credits::<CreditStatement>("", query).await?.map(|statement| statement.organisations).unwrap_or_default())
}

pub(super) fn table(cx: &Context<'_>, month: Month, balances: &[CreditBalance]) -> Markup {
    let closing = if month.is_over(cx) { "#Closing balance" } else { "#Balance now" };
    let rows = html! {
        (ui::head(&["Organization", "#Opening balance", "#Purchases", "#Usage", "#Fee", closing]))
        tbody { @for one in balances { tr {
            td.clip { a href=(cx.link("/credits").with("month", month).with("organisation", &one.organisation)) { (one.organisation) } }
            @for amount in [&one.opening_usd, &one.purchases_usd, &one.usage_usd, &one.fee_usd] { td.num { (money(amount)) } }
            td.num { strong { (money(&one.closing_usd)) } }
        } } }
    };
    html! {
        (ui::table("Credits", rows))
        @for one in balances { @if let Some(invoiced) = &one.invoiced_usd {
            p.note { (money(invoiced)) " of " (one.organisation) "’s usage and fee are from when it was not prepaid, and belong on an invoice." }
        } }
    }
}

fn entries_card(cx: &Context<'_>, list: &CreditEntryList) -> Markup {
    let rows = html! {
        (ui::head(&["Time", "ID", "Note", "By", "#Amount"]))
        tbody { @for entry in &list.entries { tr {
            td { (format::time(entry.time_ms)) }
            td.clip.muted[entry.id.is_none()] { (entry.id.as_deref().unwrap_or("(configuration)")) @if entry.ends_prepayment { " (back to invoices)" } }
            td.clip title=(entry.note) { (entry.note) }
            td.clip { (entry.actor) }
            td.num { (money(&entry.amount_usd)) }
        } } }
    };
    let older = list.next.map(|before| cx.here().with("organisation", &list.organisation).with("before", before));
    ui::card(
        "Entries",
        "Of all months, newest first.",
        html! { (ui::table("Entries", rows)) @if let Some(older) = older { p { a href=(older) { "Older" } } } },
    )
}

fn form(cx: &Context<'_>, organisation: Option<&str>) -> Markup {
    let sent = &cx.form;
    let fields = html! {
        (ui::field("Organization", html! { input name="organisation" value=[organisation] required; }))
        (ui::field("US dollars; negative for a refund", html! { input name="amount" value=[sent.get("amount")] type="number" step="any" required; }))
        (ui::field("ID of the payment", html! { input name="id" value=[sent.get("id")] required maxlength="200"; }))
    };
    let note = "The first top-up makes an organization prepaid from then on. The reason becomes the entry's note.";
    ui::card("Top up", note, ui::change_form_again(&cx.link("/credits"), sent, fields, html! { button.primary { "Add entry" } }))
}

fn money(usd: &str) -> Markup {
    ui::money(signed(usd))
}

/// Zero for a text that is no amount.
fn signed(usd: &str) -> Money {
    match usd.strip_prefix('-') {
        Some(digits) => -Money::parse_usd(digits).unwrap_or_default(),
        None => Money::parse_usd(usd).unwrap_or_default(),
    }
}

fn as_csv(data: &Credits) -> String {
    let rows = data.organisations.iter().cloned().map(|one| {
        let invoiced = one.invoiced_usd.unwrap_or_else(|| "0".to_owned());
        [data.month.clone(), one.organisation, one.opening_usd, one.purchases_usd, one.usage_usd, one.fee_usd, one.closing_usd, invoiced]
    });
    csv::table(["month", "organisation", "opening_usd", "purchases_usd", "usage_usd", "fee_usd", "closing_usd", "invoiced_usd"], rows)
}
