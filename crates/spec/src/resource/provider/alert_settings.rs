//! The settings of a receiver of alerts: which alerts it gets, and how e-mail is sent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// Which alerts a receiver gets. An alert must pass every field that is set.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "AlertFilter")]
pub struct AlertFilter {
    /// Only these events, and their recoveries. Default: all.
    pub events: Option<Vec<AlertEvent>>,
    /// Of the alerts about budgets, spend and API keys, only those about these. Default: all.
    pub scopes: Option<Vec<AlertScope>>,
    /// Of the warnings about budgets, only those at this percentage or above.
    pub from_percent: u8,
}

/// What an alert reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum AlertEvent {
    /// A budget has reached a percentage of its `warn_at`.
    #[serde(rename = "budget.warning")]
    BudgetWarning,
    /// A budget rejects requests.
    #[serde(rename = "budget.exhausted")]
    BudgetExhausted,
    /// An API key or a person spends far more than usual.
    #[serde(rename = "spend.unusual")]
    SpendUnusual,
    /// An API key that is in use expires within a week.
    #[serde(rename = "key.expiring")]
    KeyExpiring,
    /// Most requests for a model fail.
    #[serde(rename = "model.unavailable")]
    ModelUnavailable,
    /// A provider is down, whether or not others serve its models.
    #[serde(rename = "provider.down")]
    ProviderDown,
    /// A region cannot reach providers.
    #[serde(rename = "providers.unreachable")]
    ProvidersUnreachable,
    /// `tidegate serve` has a problem with its data or backups.
    #[serde(rename = "server.problem")]
    ServerProblem,
}

/// Whose budget, spend or API key an alert is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AlertScope {
    /// A whole organization.
    #[serde(alias = "organization")]
    Organisation,
    /// A whole workspace.
    Workspace,
    /// One API key that is not personal.
    Key,
    /// One person or end user, wherever their budget is set.
    Person,
}

/// How alerts are sent by e-mail.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Email")]
pub struct EmailConfig {
    /// The sender's address. Required.
    pub from: String,
    /// Addresses, and the words `owner` for the addresses in `rules.budget_contact`, and `person` for the person whom an alert is about.
    #[default(vec![Self::OWNER.to_owned(), Self::PERSON.to_owned()])]
    pub to: Vec<String>,
    /// The user name for the provider's credential or `identity`. Default: `from`.
    pub username: Option<String>,
    /// Require STARTTLS of an `smtp://` server. `false` sends plain text, to a relay that needs no credential.
    #[default(true)]
    pub starttls: bool,
}

impl AlertFilter {
    /// `scope` and `percent` are absent if the alert has none.
    #[must_use]
    pub fn accepts(&self, event: AlertEvent, scope: Option<AlertScope>, percent: Option<u8>) -> bool {
        self.events.as_ref().is_none_or(|events| events.contains(&event))
            && self.scopes.as_ref().zip(scope).is_none_or(|(scopes, scope)| scopes.contains(&scope))
            && percent.is_none_or(|percent| percent >= self.from_percent)
    }
}

impl AlertEvent {
    /// Those that `defaults.outage_alerts` subscribes to.
    pub(super) const OUTAGES: [Self; 4] = [Self::ModelUnavailable, Self::ProviderDown, Self::ProvidersUnreachable, Self::ServerProblem];
}

impl EmailConfig {
    /// In `to`: the addresses in the budget's contact.
    pub const OWNER: &str = "owner";
    /// In `to`: the person whom an alert is about.
    pub const PERSON: &str = "person";

    /// The entries of `to` that are addresses.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.to.iter().map(String::as_str).filter(|entry| *entry != Self::OWNER && *entry != Self::PERSON)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_tests_only_what_an_alert_has() {
        let filter = AlertFilter { events: None, scopes: Some(vec![AlertScope::Workspace]), from_percent: 80 };
        assert!(filter.accepts(AlertEvent::BudgetWarning, Some(AlertScope::Workspace), Some(80)));
        assert!(!filter.accepts(AlertEvent::BudgetWarning, Some(AlertScope::Workspace), Some(79)));
        assert!(!filter.accepts(AlertEvent::BudgetExhausted, Some(AlertScope::Person), None));
        assert!(filter.accepts(AlertEvent::ProviderDown, None, None));
    }
}
