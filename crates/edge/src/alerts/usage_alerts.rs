//! The words and the data of alerts about budgets, unusual spend and expiring keys. Pure.

use serde_json::{Value, json};
use tidegate_admin::read::in_region;
use tidegate_ledger::{Money, Period, UnixMillis};
use tidegate_quota::{Funding, Scope, Window};
use tidegate_spec::resource::{AlertEvent, AlertScope};

use super::notification::{About, Kind, Notification, digest};
use crate::active_config::auth::Principal;
use crate::active_config::state::RoutingState;
use crate::spend::alerts::{Alert, BudgetEvent, Event, Level};
use crate::spend::unusual_spend::{Growth, UnusualSpend};

pub(super) fn describe(alert: &Alert, state: &RoutingState, region: &str, now_ms: u64) -> Notification {
    let principal = &alert.principal;
    let account = principal.resolve(&state.owners);
    let contact = |level| Some(account.rules.as_ref()?.contact(level)?.to_owned());
    let person = state.person_name(principal);
    let scope = Some(if person.is_some() { AlertScope::Person } else { AlertScope::Key });
    let of_client = About { scope, percent: None, contact: contact(Scope::Key), person };

    // A budget that regions do not share runs out in each of them by itself.
    let region = matches!(&alert.event, Event::Budget(event) if !event.bucket.is_shared()).then_some(region);
    let (event, about, words) = match &alert.event {
        Event::Budget(budget) => {
            let about = about_budget(budget, About { contact: contact(budget.bucket.limit.scope), ..of_client });
            let words = of_budget(budget, principal, &about, region);
            (if budget.level == Level::Exhausted { AlertEvent::BudgetExhausted } else { AlertEvent::BudgetWarning }, about, words)
        }
        Event::Spend(spend) => (AlertEvent::SpendUnusual, of_client.clone(), of_spend(spend, of_client.person.as_deref())),
        Event::Expiry => (AlertEvent::KeyExpiring, of_client, of_expiry(principal)),
    };
    let Words { title, text, mut data } = words;
    data["person"] = json!(about.person);
    let id = format!("evt_{}", digest(&format!("{} {}", alert.name, region.unwrap_or_default())));
    Notification { incidents: vec![id.clone()], id, kind: Kind::Alert(event), created_ms: now_ms, title, text, data, about }
}

struct Words {
    title: String,
    text: String,
    data: Value,
}

/// `of_client` is about the person or key whose request has raised the alert. A shared budget is not theirs.
fn about_budget(budget: &BudgetEvent, of_client: About) -> About {
    let limit = &budget.bucket.limit;
    let percent = if let Level::Warning(percent) = budget.level { Some(percent) } else { None };
    let scope = match limit.scope {
        _ if budget.is_end_user => AlertScope::Person,
        _ if limit.per_user => return About { percent, ..of_client },
        Scope::Key => return About { percent, ..of_client },
        Scope::Workspace => AlertScope::Workspace,
        Scope::Organisation => AlertScope::Organisation,
    };
    About { scope: Some(scope), percent, person: None, ..of_client }
}

fn of_budget(budget: &BudgetEvent, principal: &Principal, about: &About, region: Option<&str>) -> Words {
    let limit = &budget.bucket.limit;
    let usd = |micro: i128| Money::from_picodollars(micro.max(0) * 1_000_000);
    let amount = usd(limit.amount.into());
    let remaining = usd(budget.remaining.into());
    let resets_at = (budget.period.window != Window::Total).then(|| UnixMillis(budget.period.end / 1_000).to_string());

    let what = match (budget.period.window, limit.funding) {
        (Window::Day, _) => "daily budget",
        (Window::Week, _) => "weekly budget",
        (Window::Month, _) => "monthly budget",
        (Window::Total, Funding::Postpaid) => "total budget",
        (Window::Total, Funding::Prepaid) => "prepaid balance",
    };
    let named_region = region.filter(|region| !in_region(region).is_empty());
    let parts = [("models", limit.model.as_deref()), ("providers", limit.provider.as_deref()), ("region", named_region)];
    let details: Vec<String> = parts.iter().filter_map(|(name, value)| Some(format!("{name} `{}`", (*value)?))).collect();
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join(", ")) };
    let event = match budget.level {
        Level::Warning(percent) => format!("has reached {percent}%"),
        Level::Exhausted => "has run out".to_owned(),
    };
    let title = format!("The {what} of {}{details} {event}", whose(budget, principal, about.person.as_deref()));
    let effect = if budget.level == Level::Exhausted { ", and rejects requests" } else { "" };
    let mut text = format!("{title}{effect}: ${remaining} of ${amount} is left.");
    if let Some(time) = &resets_at {
        text.push_str(&format!(" It resets at {}.", time.replace(".000Z", "Z")));
    }
    if let Some(contact) = &about.contact {
        text.push_str(&format!(" Contact: {contact}"));
    }

    let data = json!({
        "scope": limit.scope.as_str(),
        "owner": &*budget.owner,
        "user": budget.user,
        "budget": limit.dimension.as_str(),
        "models": limit.model.as_deref(),
        "providers": limit.provider.as_deref(),
        "region": region,
        "percent": about.percent,
        "amount_usd": amount,
        "remaining_usd": remaining,
        "resets_at": resets_at,
    });
    Words { title, text, data }
}

fn whose(budget: &BudgetEvent, principal: &Principal, person: Option<&str>) -> String {
    let limit = &budget.bucket.limit;
    let key = format!("API key `{}`", principal.name);
    let user = match &budget.user {
        Some(user) if budget.is_end_user => format!("user `{user}`"),
        _ => person.map_or_else(|| key.clone(), str::to_owned),
    };
    let owner = match limit.scope {
        Scope::Key if limit.of_person || (principal.is_person() && !principal.is_personal_key) => return user,
        Scope::Key => key,
        Scope::Workspace => format!("workspace `{}`", budget.owner),
        Scope::Organisation => format!("organization `{}`", budget.owner),
    };
    if limit.per_user && user != owner { format!("{user} in {owner}") } else { owner }
}

fn of_spend(UnusualSpend { id, key_name, workspace, growth }: &UnusualSpend, person: Option<&str>) -> Words {
    let Growth { hour, spent, usual, model: (model, used, usual_of_model), .. } = growth;
    let who = key_name.as_ref().map_or_else(|| person.unwrap_or(id).to_owned(), |name| format!("The API key `{name}`"));
    let cents =
        |amount: &Money| format!("${:.*}", if amount.picodollars() < 10_000_000_000 { 4 } else { 2 }, amount.picodollars() as f64 / 1e12);
    let title = format!("{who} has spent {} since {:02}:00 UTC", cents(spent), hour % 24);
    let text = format!(
        "{title}; {} is usual for that hour. `{model}` grew the most, from {} to {}: {} requests, with {} input and {} output tokens.",
        cents(usual),
        cents(usual_of_model),
        cents(&used.charged),
        used.requests,
        used.prompt_tokens,
        used.completion_tokens,
    );
    let data = json!({
        "scope": if key_name.is_some() { "key" } else { "person" },
        "owner": &**key_name.as_ref().unwrap_or(id),
        "id": &**id,
        "workspace": workspace.as_deref(),
        "hour": UnixMillis(Period::Hour(*hour).begins_ms()).to_string(),
        "spent_usd": spent,
        "usual_usd": usual,
        "model": &**model,
        "model_spent_usd": used.charged,
        "model_usual_usd": usual_of_model,
    });
    Words { title, text, data }
}

fn of_expiry(key: &Principal) -> Words {
    let expires_at = UnixMillis(key.expires_at * 1_000);
    let title = format!("The API key `{}` is in use, and expires at {expires_at}", key.name);
    let data =
        json!({ "key": &*key.public_id, "name": &*key.name, "workspace": key.membership.workspace.as_deref(), "expires_at": expires_at });
    Words { text: format!("{title}. Extend or replace it, or its clients get 401."), title, data }
}
