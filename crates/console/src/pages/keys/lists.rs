//! The fields of a key's form that edit a list in its policy.

use maud::{Markup, html};
use serde_json::Value;

use crate::pages::fields::remove_at;
use crate::params::Params;

pub(super) struct ListField {
    name: &'static str,
    label: &'static str,
    /// What an empty list means.
    placeholder: &'static str,
    /// Where the policy has the list.
    path: &'static [&'static str],
}

pub(super) const MODELS: ListField =
    ListField { name: "models", label: "Allowed models", placeholder: "All that its team allows", path: &["allowed_models"] };

pub(super) const ADDRESSES: ListField = ListField {
    name: "allowed_addresses",
    label: "Allowed IP addresses or ranges",
    placeholder: "Wherever its team allows",
    path: &["rules", "allowed_addresses"],
};

impl ListField {
    pub(super) fn render(&self, policy: &Value, sent: &Params) -> Markup {
        html! {
            label.wide {
                span { (self.label) ", separated by commas" }
                input name=(self.name) value=(sent.typed(self.name).unwrap_or(&self.text(policy))) placeholder=(self.placeholder);
            }
        }
    }

    /// A form without the field changes nothing. The admin API validates the entries.
    pub(super) fn apply(&self, policy: &mut Value, form: &Params) {
        let Some(sent) = form.typed(self.name).filter(|sent| *sent != self.text(policy)) else { return };
        let entries: Vec<&str> = sent.split([',', ' ']).filter(|entry| !entry.is_empty()).collect();
        if entries.is_empty() {
            remove_at(policy, self.path);
        } else {
            *self.path.iter().fold(policy, |parent, name| &mut parent[*name]) = entries.into();
        }
    }

    fn text(&self, policy: &Value) -> String {
        let list = self.path.iter().fold(policy, |parent, name| &parent[*name]);
        list.as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
    }
}
