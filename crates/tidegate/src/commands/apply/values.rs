//! Lists the individual values that a change modifies, and detects price jumps.

use serde_json::Value;
use tidegate_config::visible;
use tidegate_ledger::Money;

use crate::price_jump::PriceJump;

/// A value that differs before and after a change. `None` where there is no value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ChangedValue<'a> {
    /// Path of the value, such as `prices.prompt`.
    path: String,
    before: Option<&'a Value>,
    after: Option<&'a Value>,
}

/// The values in which two bodies differ, in the order of their keys.
pub(super) fn between<'a>(before: &'a Value, after: &'a Value) -> Vec<ChangedValue<'a>> {
    let mut changed = Vec::new();
    compare(String::new(), Some(before), Some(after), &mut changed);
    changed
}

fn compare<'a>(path: String, before: Option<&'a Value>, after: Option<&'a Value>, changed: &mut Vec<ChangedValue<'a>>) {
    let below = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    match (before, after) {
        (Some(before), Some(after)) if before == after => {}
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            for (key, value) in before {
                compare(below(key), Some(value), after.get(key), changed);
            }
            for (key, value) in after.iter().filter(|(key, _)| !before.contains_key(*key)) {
                compare(below(key), None, Some(value), changed);
            }
        }
        // Lists of objects are compared entry by entry, other lists as a whole.
        (Some(Value::Array(before)), Some(Value::Array(after))) if before.iter().chain(after).all(Value::is_object) => {
            for index in 0..before.len().max(after.len()) {
                compare(format!("{path}[{index}]"), before.get(index), after.get(index), changed);
            }
        }
        _ => changed.push(ChangedValue { path, before, after }),
    }
}

impl ChangedValue<'_> {
    /// One line; values longer than `longest` characters are cut.
    pub(super) fn line(&self, longest: usize) -> String {
        let shown = |value: Option<&Value>| {
            let text = match value {
                None | Some(Value::Null) => "nothing".to_owned(),
                Some(value) => value.to_string(),
            };
            let cut = text.char_indices().nth(longest).map(|(at, _)| format!("{}…", &text[..at]));
            visible(&cut.unwrap_or(text)).into_owned()
        };
        format!("{}: {} -> {}", visible(&self.path), shown(self.before), shown(self.after))
    }

    /// The jump of a price that changes by an order of magnitude, which is hardly ever intended.
    pub(super) fn jump(&self) -> Option<PriceJump> {
        let is_price = self.path.starts_with("prices.") && !self.path.ends_with("discount") && !self.path.contains("utc_");
        let money = |value: Option<&Value>| match value? {
            Value::String(text) => Money::parse_usd(text).ok(),
            Value::Number(number) => Money::parse_usd(&number.to_string()).ok(),
            _ => None,
        };
        let before = money(self.before)?.picodollars();
        let after = money(self.after)?.picodollars();
        let is_price = is_price && !self.path.ends_with("min_prompt_tokens");
        is_price.then(|| PriceJump::between(before, after)).flatten()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_differs_is_shown_with_both_values() {
        let before =
            json!({ "a": 1, "gone": true, "list": [1, 2], "prices": { "prompt": "1.25", "overrides": [{ "prompt": "2" }] }, "same": {} });
        let after =
            json!({ "a": 1, "list": [1], "new": "x\u{1b}", "prices": { "prompt": "12.5", "overrides": [{ "prompt": "3" }] }, "same": {} });
        let lines: Vec<String> = between(&before, &after).iter().map(|changed| changed.line(100)).collect();
        assert_eq!(
            lines,
            [
                "gone: true -> nothing",
                "list: [1,2] -> [1]",
                "prices.prompt: \"1.25\" -> \"12.5\"",
                "prices.overrides[0].prompt: \"2\" -> \"3\"",
                "new: nothing -> \"x\\u001b\"",
            ]
        );
        assert_eq!(between(&json!({ "t": "long" }), &json!({ "t": "ö" }))[0].line(3), "t: \"lo… -> \"ö\"");
    }

    #[test]
    fn prices_of_another_order_of_magnitude_are_noticed() {
        let jump = |before: Value, after: Value| {
            let before = json!({ "prices": { "prompt": before } });
            let after = json!({ "prices": { "prompt": after } });
            between(&before, &after)[0].jump()
        };
        assert_eq!(jump(json!("1.25"), json!("12.5")), Some(PriceJump::Times(10)));
        assert_eq!(jump(json!(0.15), json!("15")), Some(PriceJump::Times(100)));
        assert_eq!(jump(json!("3"), json!("0.3")), Some(PriceJump::DividedBy(10)));
        assert_eq!(jump(json!(3), json!(0)), Some(PriceJump::ToNothing));
        assert_eq!(jump(json!("0"), json!("0.1")), Some(PriceJump::FromNothing));
        assert_eq!(jump(json!("1.25"), json!("12.49")), None);
        let context = (json!({ "context_length": 1 }), json!({ "context_length": 1000 }));
        assert_eq!(between(&context.0, &context.1)[0].jump(), None);
    }
}
