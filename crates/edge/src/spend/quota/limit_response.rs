//! How clients are told about limits: errors with their source, and headers that SDKs understand.

use std::time::Duration;

use http::{HeaderName, HeaderValue};
use smallvec::SmallVec;
use tidegate_identity::PersonId;
use tidegate_ledger::UnixMillis;
use tidegate_quota::{Dimension, Funding, Limit, LimitSet, Missing, Mode, Rejection, RejectionKind, Reservation, Scope, TokenKind, Window};

use crate::active_config::auth::Principal;

/// Headers about limits.
pub(crate) type LimitHeaders = SmallVec<(HeaderName, HeaderValue), 9>;

/// What a rejection says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Explanation {
    pub(crate) message: String,
    /// Why, in one word of a closed set.
    pub(crate) reason: &'static str,
    /// Whose limit, in one word of a closed set; OpenRouter's words where it has one.
    pub(crate) limit_source: &'static str,
    /// What helps.
    pub(crate) remedy: &'static str,
}

/// What a rejection says.
pub(crate) fn explain(rejection: &Rejection) -> Explanation {
    let Some(bucket) = &rejection.bucket else {
        let message = "This API key's limits cannot be checked at the moment, and requests are rejected until they can be.".to_owned();
        let missing = if let RejectionKind::Unavailable(missing) = rejection.kind { missing } else { Missing::Store };
        return unavailable(message, missing, CREDITS);
    };
    let limit = &bucket.limit;
    let whose = match limit.scope {
        Scope::Key if limit.of_person => "The owner of this API key",
        Scope::Key => "This API key",
        Scope::Workspace => "The workspace of this API key",
        Scope::Organisation => "The organisation of this API key",
    };
    let (amount, what) = named(limit);
    let mut what = what.to_owned();
    for (of, name) in [("for", &limit.model), ("at provider", &limit.provider)] {
        if let Some(name) = name {
            what.push_str(&format!(" {of} `{name}`"));
        }
    }
    if limit.per_user {
        what.push_str(" per user");
    }
    match rejection.kind {
        RejectionKind::Unavailable(Missing::Store) if rejection.mode == Mode::Local && limit.is_postpaid_budget() => Explanation {
            message: format!(
                "{whose} has {what} of {amount}. The quota store is unavailable, and the amount that may be spent during the outage \
                 does not cover this request."
            ),
            reason: LOCAL_PART,
            limit_source: source(limit),
            remedy: "Try again shortly: the rest of the budget can be spent when the quota store responds again.",
        },
        RejectionKind::Unavailable(missing) => {
            let message = match limit.dimension {
                Dimension::Spend(_) => {
                    format!("{whose} has {what} of {amount}, and the remaining balance cannot be checked at the moment.")
                }
                _ => format!("{whose} is limited to {amount} {what}, and the remaining quota cannot be checked at the moment."),
            };
            unavailable(message, missing, source(limit))
        }
        RejectionKind::Funds if rejection.too_big => Explanation {
            message: format!("{whose} has {what} of {amount}, and this request alone may cost more than that."),
            reason: "weight_exceeds_budget",
            limit_source: source(limit),
            remedy: "Set a smaller `max_tokens`, shorten the prompt, or name a cheaper model.",
        },
        RejectionKind::Funds if rejection.is_temporary() => Explanation {
            message: format!("{whose} has {what} of {amount}, and running requests have reserved what is left of it."),
            reason: "in_flight_budget_exhausted",
            limit_source: source(limit),
            remedy: "Try again when other requests have ended.",
        },
        RejectionKind::Funds => Explanation {
            message: match tidegate_ledger::Money::from_picodollars(i128::from(rejection.remaining) * 1_000_000) {
                left if rejection.remaining > 0 => {
                    format!("{whose} has {what} of {amount}, and the ${left} that is left does not cover this request.")
                }
                _ => format!("{whose} has {what} of {amount}, and nothing is left of it."),
            },
            reason: "budget_exhausted",
            limit_source: source(limit),
            remedy: match limit.funding {
                Funding::Prepaid if rejection.remaining > 0 => "Add credits, shorten the prompt, or name a cheaper model.",
                _ if rejection.remaining > 0 => "Set a smaller `max_tokens`, shorten the prompt, or name a cheaper model.",
                Funding::Prepaid => "Add credits.",
                Funding::Postpaid if rejection.retry_after.is_some() => "Wait for the next period, or ask an administrator to raise it.",
                Funding::Postpaid => "Ask an administrator to raise it.",
            },
        },
        RejectionKind::Rate if rejection.too_big => Explanation {
            message: format!("{whose} is limited to {amount} {what}, which is too low to admit this request."),
            reason: "weight_exceeds_limit",
            limit_source: source(limit),
            remedy: "Ask an administrator to raise it.",
        },
        RejectionKind::Rate if rejection.mode == Mode::Local => Explanation {
            message: format!(
                "{whose} is limited to {amount} {what}. The shared counter is unavailable, and this gateway instance has used up \
                 its share of the limit."
            ),
            reason: LOCAL_PART,
            limit_source: source(limit),
            remedy: "Wait as `Retry-After` says.",
        },
        RejectionKind::Rate => Explanation {
            message: format!("{whose} is limited to {amount} {what}, and has reached that limit."),
            reason: "rate_limit_exceeded",
            limit_source: source(limit),
            remedy: "Wait as `Retry-After` says.",
        },
    }
}

/// Names the quota store only if that has failed, and otherwise the budget.
fn unavailable(message: String, missing: Missing, budget: &'static str) -> Explanation {
    let (reason, limit_source) = match missing {
        Missing::Store => ("store_unavailable", "quota_store"),
        Missing::Spend => ("spend_unknown", budget),
        Missing::Share => ("share_unavailable", budget),
    };
    Explanation { message, reason, limit_source, remedy: "Try again shortly." }
}

/// Whose budget it is, when it resets, and whom to ask. Each sentence begins with a space.
#[cold]
pub(crate) fn about_budget(limit: &Limit, limits: &LimitSet, principal: &Principal, now_us: u64) -> String {
    let subject = limits.subject();
    let key = format!("the API key `{}`", principal.name);
    let name = principal.person.as_ref().map(|person| &*person.record.name).filter(|name| !name.is_empty());
    let name = name.or_else(|| Some(PersonId::split_usage_key(&principal.name)?.1));
    let user = match (limits.user(), name.filter(|_| principal.is_person())) {
        (Some(user), _) => format!("the user `{user}`"),
        (None, Some(name)) => name.to_owned(),
        (None, None) => key.clone(),
    };
    let owner = match limit.scope {
        Scope::Key if limit.of_person || (principal.is_person() && !principal.is_personal_key) => user.clone(),
        Scope::Key => key,
        Scope::Workspace => format!("the workspace `{}`", subject.workspace.as_deref().unwrap_or_default()),
        Scope::Organisation => format!("the organization `{}`", subject.organisation),
    };
    let owner = if limit.per_user && owner != user { format!("{user} in {owner}") } else { owner };
    let reset = match limit.dimension.window().filter(|window| *window != Window::Total) {
        Some(window) => format!("resets at {}", UnixMillis(limit.period(now_us, window).end / 1_000).to_string().replace(".000Z", "Z")),
        None => "does not reset".to_owned(),
    };
    let account = principal.account();
    let contact = account.rules.as_ref().and_then(|rules| rules.contact(limit.scope));
    format!(" It belongs to {owner}, and {reset}.{}", contact.map(|contact| format!(" Contact: {contact}")).unwrap_or_default())
}

/// The limit itself may have room: only the part that this edge may use alone is used up.
const LOCAL_PART: &str = "local_part_exhausted";
const CREDITS: &str = "openrouter_credits";

/// Amount and unit, for people.
fn named(limit: &Limit) -> (String, &'static str) {
    let count = limit.amount.to_string();
    match limit.dimension {
        Dimension::RequestsPerMinute => (count, "requests per minute"),
        Dimension::TokensPerMinute(TokenKind::Both) => (count, "tokens per minute"),
        Dimension::TokensPerMinute(TokenKind::Input) => (count, "prompt tokens per minute"),
        Dimension::TokensPerMinute(TokenKind::Output) => (count, "output tokens per minute"),
        Dimension::Concurrent => (count, "concurrent requests"),
        Dimension::FreeRequestsPerDay => (count, "requests to free models per day"),
        Dimension::Spend(window) => {
            let what = match (window, limit.funding) {
                (Window::Total, Funding::Prepaid) => "credits",
                (Window::Total, Funding::Postpaid) => "a budget",
                (Window::Day, _) => "a daily budget",
                (Window::Week, _) => "a weekly budget",
                (Window::Month, _) => "a monthly budget",
            };
            let money = tidegate_ledger::Money::from_picodollars(i128::from(limit.amount) * 1_000_000);
            (format!("${money}"), what)
        }
    }
}

fn source(limit: &Limit) -> &'static str {
    match (limit.dimension, limit.scope, limit.funding) {
        (Dimension::Spend(_), _, Funding::Prepaid) => CREDITS,
        (Dimension::Spend(_), Scope::Key, _) => "openrouter_key_limit",
        (Dimension::Spend(_), Scope::Workspace, _) => "workspace_budget",
        (Dimension::Spend(_), Scope::Organisation, _) => "organisation_budget",
        (_, Scope::Key, _) => "key_rate_limit",
        (_, Scope::Workspace, _) => "workspace_rate_limit",
        (_, Scope::Organisation, _) => "organisation_rate_limit",
    }
}

/// Headers of a response: the tightest limit of each kind.
pub(crate) fn headers(reservation: &Reservation, now_ms: u64) -> LimitHeaders {
    let mut headers = LimitHeaders::new();
    for kind in [Kind::Requests, Kind::Tokens] {
        let limits =
            reservation.entries.iter().filter(|entry| kind_of(entry.bucket.limit.dimension) == Some(kind) && !entry.bucket.limit.shadow);
        // Tightest by the share that is left; amounts differ by orders of magnitude.
        let tightest =
            limits.min_by_key(|entry| i128::from(entry.remaining.max(0)) * 1_000_000 / i128::from(entry.bucket.limit.amount.max(1)));
        if let Some(entry) = tightest {
            let remaining = u64::try_from(entry.remaining).unwrap_or(0);
            kind.push(&mut headers, entry.bucket.limit.amount, remaining, Duration::from_micros(entry.reset_after.unwrap_or(0)), now_ms);
        }
    }
    headers
}

/// Headers of a rejection: the limit that rejected.
pub(crate) fn rejection_headers(rejection: &Rejection, now_ms: u64) -> LimitHeaders {
    let mut headers = LimitHeaders::new();
    if let Some(bucket) = &rejection.bucket
        && !matches!(rejection.kind, RejectionKind::Unavailable(_))
        && let Some(kind) = kind_of(bucket.limit.dimension)
    {
        let remaining = u64::try_from(rejection.remaining).unwrap_or(0);
        kind.push(&mut headers, bucket.limit.amount, remaining, rejection.retry_after.unwrap_or_default(), now_ms);
    }
    headers
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Requests,
    Tokens,
}

/// Money has no such header: what is left of a budget is said by `GET /key`.
fn kind_of(dimension: Dimension) -> Option<Kind> {
    match dimension {
        Dimension::RequestsPerMinute | Dimension::Concurrent | Dimension::FreeRequestsPerDay => Some(Kind::Requests),
        Dimension::TokensPerMinute(_) => Some(Kind::Tokens),
        Dimension::Spend(_) => None,
    }
}

impl Kind {
    /// OpenAI's names with its durations, and once the plain names with the moment of the reset in milliseconds of Unix time.
    fn push(self, headers: &mut LimitHeaders, limit: u64, remaining: u64, reset: Duration, now_ms: u64) {
        let millis = u64::try_from(reset.as_millis()).unwrap_or(u64::MAX);
        let [limit_name, remaining_name, reset_name] = match self {
            Kind::Requests => ["x-ratelimit-limit-requests", "x-ratelimit-remaining-requests", "x-ratelimit-reset-requests"],
            Kind::Tokens => ["x-ratelimit-limit-tokens", "x-ratelimit-remaining-tokens", "x-ratelimit-reset-tokens"],
        };
        let text = if millis < 1_000 { format!("{millis}ms") } else { format!("{}s", millis.div_ceil(1_000)) };
        headers.push((HeaderName::from_static(limit_name), limit.into()));
        headers.push((HeaderName::from_static(remaining_name), remaining.into()));
        if let Ok(value) = HeaderValue::from_str(&text) {
            headers.push((HeaderName::from_static(reset_name), value));
        }
        if !headers.iter().any(|(name, _)| name == "x-ratelimit-limit") {
            headers.push((HeaderName::from_static("x-ratelimit-limit"), limit.into()));
            headers.push((HeaderName::from_static("x-ratelimit-remaining"), remaining.into()));
            headers.push((HeaderName::from_static("x-ratelimit-reset"), now_ms.saturating_add(millis).into()));
        }
    }
}
