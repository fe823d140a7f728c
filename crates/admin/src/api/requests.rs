//! The bodies of changes, which the CLI and the console write and control nodes read.

mod cluster;
mod configuration;
mod keys;
mod spend;
mod typed;

pub use cluster::*;
pub use configuration::*;
pub use keys::*;
use serde::Serialize;
use serde_json::{Value, json};
pub use spend::*;

/// For a change that takes nothing else.
#[derive(Debug, Default, Serialize)]
pub struct OnlyReason {
    pub reason: String,
}

/// The JSON of a request. Older control nodes reject fields that they do not know, so options and flags that are not set are left out.
pub fn body_of<T: Serialize + Default>(request: &T) -> Value {
    without_unset(json!(request), &json!(T::default()))
}

fn without_unset(mut body: Value, unset: &Value) -> Value {
    if let Value::Object(fields) = &mut body {
        fields.retain(|name, value| !(matches!(value, Value::Null | Value::Bool(false)) && *value == unset[name]));
    }
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_not_set_is_left_out() {
        let edit = Edit { disabled: Some(false), expires_at: Some(0), ..Edit::default() };
        assert_eq!(body_of(&edit), json!({ "disabled": false, "expires_at": 0, "reason": "" }));
        assert_eq!(body_of(&Rejoin { confirm: true, ..Rejoin::default() }), json!({ "confirm": true, "reason": "" }));
        let accept = Accept { secret: Some("s3cret".into()), ..Accept::default() };
        assert!(body_of(&accept)["secret"] == "s3cret" && !format!("{accept:?}").contains("s3cret"));
    }
}
