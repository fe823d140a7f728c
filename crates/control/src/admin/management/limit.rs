//! `limit` and `limit_reset`: one item of a key's limits.

use serde_json::{Map, Number, Value, json};
use tidegate_admin::AdminError;
use tidegate_proto::v1::Key;

pub(super) fn policy_of(key: &Key) -> Map<String, Value> {
    serde_json::from_slice(&key.policy).unwrap_or_default()
}

/// The limit that OpenRouter's fields mean: the first of the key's own limits that counts all its spending and rejects. Returns its position, its
/// name in the policy, and its amount in US dollars.
pub(super) fn spend(policy: &Map<String, Value>) -> Option<(usize, &'static str, Value)> {
    let limits = policy.get("limits")?.as_array()?;
    limits.iter().enumerate().find_map(|(at, limit)| {
        let narrow = limit.get("model").is_some() || limit.get("provider").is_some() || limit.get("shadow") == Some(&Value::Bool(true));
        let (name, amount) = RESETS.iter().find_map(|(name, _)| Some((*name, limit.get(name)?)))?;
        // Decimals may be written as text.
        let amount = match amount.as_str() {
            Some(text) => text.parse::<Number>().map_or(Value::Null, Value::Number),
            None => amount.clone(),
        };
        (!narrow).then_some((at, name, amount))
    })
}

/// Writes `limit` and `limit_reset` into a policy; what is not given stays as it is. All other limits stay.
pub(super) fn limit(
    policy: &mut Map<String, Value>,
    amount: Option<Option<Number>>,
    reset: Option<Option<String>>,
) -> Result<(), AdminError> {
    let known = spend(policy);
    let amount = match amount {
        Some(amount) => amount,
        None => known.as_ref().and_then(|(_, _, amount)| amount.as_number().cloned()),
    };
    let name = match reset {
        None => known.as_ref().map_or("spend_total", |(_, name, _)| *name),
        Some(reset) => match RESETS.iter().find(|(_, word)| *word == reset.as_deref()) {
            Some((name, _)) => *name,
            None => return Err(AdminError::bad_request("`limit_reset` is `daily`, `weekly`, `monthly` or null.")),
        },
    };
    if amount.as_ref().and_then(Number::as_f64).is_some_and(|amount| amount < 0.0) {
        return Err(AdminError::bad_request("`limit` is an amount of US dollars, 0 or more, or null for none."));
    }
    let limits = policy.entry("limits").or_insert_with(|| json!([]));
    let Some(limits) = limits.as_array_mut() else {
        return Err(AdminError::bad_request("The key's limits cannot be read. Set its policy through the admin API."));
    };
    match (known, amount) {
        (Some((at, old, _)), Some(amount)) => {
            // The other fields of the limit stay: when it warns, and whether regions share it.
            if let Some(kept) = limits[at].as_object_mut() {
                kept.remove(old);
                kept.insert(name.to_owned(), amount.into());
            }
        }
        (Some((at, ..)), None) => drop(limits.remove(at)),
        (None, Some(amount)) => limits.push(json!({ name: amount })),
        (None, None) => {}
    }
    if limits.is_empty() {
        policy.remove("limits");
    }
    Ok(())
}

/// Rejects a policy whose spend limit is not within that of the management key, if that has one.
pub(super) fn within(policy: &Map<String, Value>, of_manager: &Map<String, Value>) -> Result<(), AdminError> {
    let Some((_, period, most)) = spend(of_manager) else { return Ok(()) };
    // A limit for a longer period is also one for each shorter period within it.
    let holds = |own: &str| own == period || own == "spend_total" || period == "spend_per_day";
    if spend(policy).is_some_and(|(_, own, amount)| holds(own) && amount.as_f64() <= most.as_f64()) {
        return Ok(());
    }
    let message = format!("The keys of this management key have at most `{period}: {most}`. Set `limit` and `limit_reset` within that.");
    Err(AdminError::new(http::StatusCode::FORBIDDEN, "forbidden", message))
}

/// The names of spend limits in a key's policy, each with its value of `limit_reset`.
pub(super) const RESETS: [(&str, Option<&str>); 4] =
    [("spend_per_day", Some("daily")), ("spend_per_week", Some("weekly")), ("spend_per_month", Some("monthly")), ("spend_total", None)];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_cannot_get_more_than_the_spend_limit_of_its_management_key() {
        let policy = |limits: Value| Map::from_iter([("limits".to_owned(), limits)]);
        let weekly = policy(json!([{ "spend_per_week": 5 }]));
        for (limits, expected) in [
            (json!([{ "spend_per_week": 5 }]), true),
            (json!([{ "spend_total": 2 }]), true),
            (json!([{ "spend_per_week": 5.01 }]), false),
            (json!([{ "spend_per_day": 5 }]), false),
            (json!([]), false),
        ] {
            assert_eq!(within(&policy(limits.clone()), &weekly).is_ok(), expected, "{limits}");
            assert!(within(&policy(limits), &Map::new()).is_ok());
        }
    }

    fn number(text: &str) -> Number {
        text.parse().unwrap()
    }

    #[test]
    fn the_limit_of_a_key_is_one_item_of_its_policy() {
        let mut policy = Map::new();
        limit(&mut policy, Some(Some(number("10.5"))), Some(Some("daily".into()))).unwrap();
        assert_eq!(Value::from(policy.clone()), json!({ "limits": [{ "spend_per_day": 10.5 }] }));
        limit(&mut policy, Some(Some(number("3"))), None).unwrap();
        assert_eq!(policy["limits"], json!([{ "spend_per_day": 3 }]), "the time stays");
        limit(&mut policy, None, Some(None)).unwrap();
        assert_eq!(policy["limits"], json!([{ "spend_total": 3 }]), "the amount stays");
        limit(&mut policy, Some(None), None).unwrap();
        assert!(policy.is_empty());
    }

    #[test]
    fn other_limits_are_left_alone() {
        let narrow = json!({ "spend_per_day": 1, "model": "acme/one" });
        let kept =
            json!({ "limits": [{ "requests_per_minute": 60 }, narrow, { "spend_per_month": "20.00", "warn_at": 80 }], "mode": "fast" });
        let Value::Object(mut policy) = kept else { unreachable!() };
        assert_eq!(spend(&policy), Some((2, "spend_per_month", json!(20.0))));
        limit(&mut policy, Some(Some(number("7"))), Some(Some("weekly".into()))).unwrap();
        assert_eq!(policy["limits"], json!([{ "requests_per_minute": 60 }, narrow, { "spend_per_week": 7, "warn_at": 80 }]));
        limit(&mut policy, Some(None), Some(None)).unwrap();
        assert_eq!(Value::from(policy), json!({ "limits": [{ "requests_per_minute": 60 }, narrow], "mode": "fast" }));
    }

    #[test]
    fn amounts_and_times_that_make_no_sense_are_rejected() {
        for (amount, reset) in [("-1", None), ("1", Some("hourly".to_owned()))] {
            assert!(limit(&mut Map::new(), Some(Some(number(amount))), Some(reset)).is_err());
        }
    }
}
