//! The field of a form that edits the models which a key may use.

use maud::{Markup, html};
use serde_json::Value;

use crate::pages::fields::remove_at;
use crate::params::Params;
use crate::ui;

pub(super) fn field(policy: &Value, sent: &Params) -> Markup {
    let input = html! { input name=(FIELD) value=(sent.typed(FIELD).unwrap_or(&text(policy))) placeholder="All that its team allows"; };
    ui::field("Allowed models, separated by commas", input)
}

/// A form without the field changes nothing. The admin API validates the names.
pub(super) fn apply(policy: &mut Value, form: &Params) {
    let Some(sent) = form.typed(FIELD).filter(|sent| *sent != text(policy)) else { return };
    let models: Vec<&str> = sent.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if models.is_empty() {
        remove_at(policy, &[SETTING]);
    } else {
        policy[SETTING] = models.into();
    }
}

fn text(policy: &Value) -> String {
    policy[SETTING].as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
}

const FIELD: &str = "models";
const SETTING: &str = "allowed_models";
