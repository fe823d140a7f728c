//! Disabling, enabling and erasing a person, and their grants.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use tidegate_admin::api::requests::{Disable, NewGrant, OnlyReason};
use tidegate_admin::api::{PersonErased, PersonView};
use tidegate_admin::{AdminError, Result, Role};
use tidegate_ledger::Money;

use super::person::{self, Profile};
use crate::access::{Right, Scope};
use crate::context::{Confirmation, Context, Page, forbidden, typed};
use crate::pages::limits::max_grant;
use crate::params::{Link, encode};
use crate::ui::{self, format};

const ERASURE: &str = "Their name and claims are deleted, and their spend stays under a pseudonym. Entries of the audit log keep the name.";

pub(super) fn disable_anybody(cx: &Context<'_>) -> Markup {
    let person = cx.form.get("person").or(cx.query.get("person"));
    let fields =
        ui::field("E-mail address, name or ID", html! { input name="person" required value=[person] placeholder="ann@example.org"; });
    let form = ui::change_form_again(&cx.link("/people/disable"), &cx.form, fields, html! { button.danger { "Disable…" } });
    let note = "`ISSUER#SUBJECT` disables somebody who has not signed in yet. For all others, the next page shows what stops.";
    html! { div #disable { (ui::card("Disable a person", note, form)) } }
}

/// On the person's page, and as the confirmation of [`disable_anybody`].
pub(super) fn access_forms(cx: &Context<'_>, person: &PersonView) -> Markup {
    let id = html! { input type="hidden" name="person" value=(person.id); };
    let form = |path: &str, fields: Markup, button: Markup| ui::change_form_again(&cx.link(path), &cx.form, fields, button);
    if person.spec.disabled && cx.path != "/people/disable" {
        return html! {
            div.columns {
                (ui::card("Enable", "The keys that were disabled with them work again.", form("/people/enable", id.clone(), html! { button { "Enable" } })))
                @if !person.spec.erased { (ui::card("Erase their name", ERASURE, ui::review_form(&cx.link("/people/erase"), id, html! { button.danger { "Erase…" } }))) }
            }
        };
    }
    let own: Vec<String> = person.keys.iter().filter_map(|id| cx.data.key(id)).map(|key| key.name).collect();
    let of_teams: Vec<&str> = person.team_keys.iter().map(|key| &*key.name).collect();
    let fields = html! {
        (id)
        input type="hidden" name="confirmed" value="on";
        @if !own.is_empty() { p.whole { "These personal keys stop: " strong { (own.join(", ")) } "." } }
        @if !of_teams.is_empty() {
            p.whole { "They created these keys for teams, and services may depend on them: " strong { (of_teams.join(", ")) } "." }
            label.check { input type="checkbox" name="keep_team_keys" checked; "Keep the keys for teams working. Rotate them if the person knows their secrets" }
        }
        label.check { input type="checkbox" name="kill_streams" checked[cx.form.get("kill_streams").is_some()]; "Also cut their running streams" }
    };
    let note = "Their sessions end, and their tokens and keys are rejected within seconds.";
    html! { div #disable { (ui::card("Disable", note, form("/people/disable", fields, html! { button.danger { "Disable" } }))) } }
}

pub(crate) async fn disable(cx: &Context<'_>) -> Result<Response> {
    let is_set = |name| cx.form.get(name).is_some();
    let disable = async {
        if !is_set("confirmed") {
            // The change reports somebody who cannot be found.
            let known =
                cx.read::<PersonView>(Link::new(format!("/people/{}", encode(cx.form.required("person")?)))).await.unwrap_or_default();
            if !known.id.is_empty() {
                return Ok(cx.show(&Page { title: known.shown_name().to_owned(), body: access_forms(cx, &known), ..Page::default() }));
            }
        }
        change(
            cx,
            "disable",
            Disable { kill_streams: is_set("kill_streams"), keep_team_keys: is_set("keep_team_keys"), ..Disable::default() },
        )
        .await
    };
    cx.or_form(disable.await, "People", || disable_anybody(cx))
}

pub(crate) async fn enable(cx: &Context<'_>) -> Result<Response> {
    change(cx, "enable", OnlyReason::default()).await
}

pub(crate) async fn erase(cx: &Context<'_>) -> Result<Response> {
    let id = cx.form.required("person")?;
    let confirmation = Confirmation {
        title: "Erase the name".into(),
        effect: html! { p.notice.warn { (ERASURE) " This cannot be taken back." } },
        background: html! { p { (id) } },
        button: "Erase",
        back: cx.link_to("/people", id),
    };
    if let Some(page) = cx.ask(confirmation) {
        return Ok(page);
    }
    let path = format!("/people/{}/erase", encode(id));
    let erased: PersonErased = typed(&cx.change(Role::KeyAdmin, Method::POST, &path, OnlyReason::default()).await?)?;
    let body = html! { section.card { p { "Their name was " (erased.summary()) "." } p.links { a href=(cx.link("/people")) { "Back to People" } } } };
    Ok(cx.show(&Page { title: "Name erased".into(), body, ..Page::default() }))
}

async fn change(cx: &Context<'_>, action: &str, body: impl serde::Serialize + Default) -> Result<Response> {
    cx.change(Role::KeyAdmin, Method::POST, &format!("/people/{}/{action}", encode(cx.form.required("person")?)), body).await?;
    Ok(cx.redirect(&cx.link("/people")))
}

/// The `max_grant` of a team's budget.
struct Ceiling {
    workspace: String,
    period: String,
    most: Money,
}

fn ceilings(cx: &Context<'_>) -> Vec<Ceiling> {
    let Ok(catalog) = cx.catalog() else { return Vec::new() };
    let limits = catalog.teams.iter().flat_map(|team| team.limits.iter().map(move |limit| (team, limit)));
    let ceilings = limits.filter_map(|(team, limit)| {
        let period = limit.as_object()?.keys().find_map(|name| name.strip_prefix("spend_")?.rsplit('_').next())?;
        let most = Money::parse_usd(&max_grant(limit)?).ok()?;
        Some(Ceiling { workspace: team.workspace.clone()?, period: period.to_owned(), most })
    });
    ceilings.collect()
}

/// Those that have not expired.
pub(super) fn grants(cx: &Context<'_>, person: &PersonView) -> Markup {
    let ceilings = ceilings(cx);
    let rows = html! {
        (ui::head(&["Team", "On top of their budget", "Ends", "(Actions)"]))
        tbody {
            @for grant in &person.spec.grants {
                tr {
                    td { (grant.workspace) }
                    @let granted = Money::parse_usd(&grant.amount_usd).unwrap_or_default();
                    @let ceiling = ceilings.iter().find(|one| one.workspace == grant.workspace && one.period == grant.period);
                    @let in_force = granted.min(ceiling.map_or(Money::ZERO, |ceiling| ceiling.most));
                    td {
                        (ui::money(in_force)) " " (per(&grant.period))
                        @if in_force < granted { small { "The team now allows less than the " (format::money(granted)) " that were granted." } }
                    }
                    td { (format::utc(grant.expires_at.saturating_mul(1_000), "%Y-%m-%d %H:%M")) }
                    td { @if may_grant(cx, &grant.workspace) {
                        @let budget = format!("{} {}", grant.period, grant.workspace);
                        @let fields = [("person", &*person.id), ("budget", &budget), ("amount", "0")];
                        (ui::inline_form(&cx.link("/people/grant"), &fields, &format!("Reason to end the grant in {}", grant.workspace), html! { button { "End" } }))
                    } }
                }
            }
        }
    };
    html! { @if !person.spec.grants.is_empty() { (ui::card("Grants", "", ui::table("Grants", rows))) } }
}

pub(super) fn grant_form(cx: &Context<'_>, profile: &Profile) -> Markup {
    let is_open = |workspace: &String| profile.teams.contains(workspace) && may_grant(cx, workspace);
    if !profile.teams.iter().any(is_open) || profile.person.spec.disabled || cx.viewer.is_person(&profile.person.id) {
        return Markup::default();
    }
    let option = |Ceiling { workspace, period, most }: Ceiling| {
        (format!("{period} {workspace}"), format!("{workspace}: up to {} more {}", format::money(most), per(&period)))
    };
    let budgets: Vec<_> = ceilings(cx).into_iter().filter(|ceiling| is_open(&ceiling.workspace)).map(option).collect();
    if budgets.is_empty() {
        let advice = "An operator can allow that with `max_grant` on the team's budget per person.";
        return ui::card("Grant more", "", ui::empty("Their team allows no grants", advice));
    }
    let sent = &cx.form;
    let fields = html! {
        input type="hidden" name="person" value=(profile.person.id);
        label.wide {
            span { "Budget" }
            select name="budget" { @for (value, label) in &budgets { option value=(value) selected[sent.get("budget") == Some(value)] { (label) } } }
        }
        (ui::field("Amount on top, USD", html! { input name="amount" value=[sent.get("amount")] required inputmode="decimal"; }))
        (ui::field("Last day, UTC", html! { input type="date" name="until" value=[sent.get("until")] required min=(format::date(cx.now_ms)); }))
    };
    let note = "It replaces their present grant for that budget. The budgets of the team and the organization still apply.";
    ui::card("Grant more", note, ui::change_form_again(&cx.link("/people/grant"), sent, fields, html! { button.primary { "Grant" } }))
}

pub(crate) async fn grant(cx: &Context<'_>) -> Result<Response> {
    let budget = cx.form.required("budget")?.split_once(' ');
    let (period, workspace) = budget.ok_or_else(|| AdminError::bad_request("Choose a budget."))?;
    if !may_grant(cx, workspace) {
        return Err(forbidden("A grant needs `owner` of the team, or `key-admin`."));
    }
    if cx.viewer.is_unknown_person() {
        return Err(forbidden(
            "Your sign-in lacks the `subject_claim`, or is not stored yet, so this grant could be your own. Sign in again.",
        ));
    }
    let profile = person::load(cx, cx.form.required("person")?).await?;
    let id = &profile.person.id;
    let body = NewGrant {
        workspace: workspace.to_owned(),
        period: Some(period.to_owned()),
        amount_usd: cx.form.required("amount")?.to_owned(),
        until: cx.form.text("until"),
        ..NewGrant::default()
    };
    if let Some(page) = reduction(cx, &profile.person, &body).and_then(|confirmation| cx.ask(confirmation)) {
        return Ok(page);
    }
    let granted = cx.change(Role::KeyAdmin, Method::PUT, &format!("/people/{}/grant", encode(id)), body).await;
    cx.or_form(granted.map(|_| cx.redirect(&cx.link_to("/people", id))), profile.person.shown_name(), || grant_form(cx, &profile))
}

/// `None` unless the new grant replaces a larger one.
fn reduction(cx: &Context<'_>, person: &PersonView, new: &NewGrant) -> Option<Confirmation> {
    let present = person.spec.grants.iter().find(|grant| grant.workspace == new.workspace && new.period.as_ref() == Some(&grant.period))?;
    let before = Money::parse_usd(&present.amount_usd).ok()?;
    let after = Money::parse_usd(&new.amount_usd).ok()?;
    let effect = html! {
        p.notice.warn {
            "Their grant in " (present.workspace) " falls from " (format::money(before)) " to " (format::money(after)) " " (per(&present.period)) ". "
            "A grant replaces the one before, and is not added to it."
        }
    };
    (after < before).then(|| Confirmation {
        title: person.shown_name().to_owned(),
        effect,
        background: Markup::default(),
        button: if after == Money::ZERO { "End the grant" } else { "Lower the grant" },
        back: cx.link_to("/people", &person.id),
    })
}

fn may_grant(cx: &Context<'_>, workspace: &str) -> bool {
    let Ok(catalog) = cx.catalog() else { return false };
    let scope = Scope::of(catalog.organisation_of(workspace), Some(workspace));
    cx.data.has_admin() && cx.viewer.rights(&scope).has(Right::ChangeAllKeys)
}

fn per(period: &str) -> String {
    if period == "total" { "in total".to_owned() } else { format!("a {period}") }
}
