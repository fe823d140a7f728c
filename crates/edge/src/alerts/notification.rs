//! What a receiver is told, in no receiver's format.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_spec::resource::{AlertEvent, AlertFilter, AlertScope};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Notification {
    pub(super) id: String,
    pub(super) kind: Kind,
    pub(super) created_ms: u64,
    /// One line, for the subject of an e-mail.
    pub(super) title: String,
    pub(super) text: String,
    pub(super) data: Value,
    /// The keys of the incidents that it opens or resolves at a pager.
    pub(super) incidents: Vec<String>,
    /// Only outages are stored, and they have none.
    #[serde(skip)]
    pub(super) about: About,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Alert(AlertEvent),
    /// The end of such an event.
    Recovery(AlertEvent),
    Test,
}

/// What filters and the choice of recipients need.
#[derive(Debug, Clone, Default)]
pub(super) struct About {
    pub(super) scope: Option<AlertScope>,
    /// The threshold of a warning.
    pub(super) percent: Option<u8>,
    /// `rules.budget_contact`.
    pub(super) contact: Option<String>,
    /// As their identity provider names them. Never an end user, whose name a client can choose.
    pub(super) person: Option<String>,
}

impl Notification {
    /// With a new ID, which is also the key of its incident.
    pub(super) fn new(kind: Kind, text: String, data: Value, now_ms: u64) -> Self {
        let id = format!("evt_{:032x}", fastrand::u128(..));
        let title = kind.title().to_owned();
        Self { incidents: vec![id.clone()], id, kind, created_ms: now_ms, title, text, data, about: About::default() }
    }

    pub(super) fn passes(&self, filter: &AlertFilter) -> bool {
        match self.kind {
            Kind::Alert(event) | Kind::Recovery(event) => filter.accepts(event, self.about.scope, self.about.percent),
            Kind::Test => true,
        }
    }
}

impl Kind {
    /// The `type` of a webhook's event.
    pub(super) fn name(self) -> &'static str {
        self.words().0
    }

    pub(super) fn title(self) -> &'static str {
        self.words().1
    }

    fn words(self) -> (&'static str, &'static str) {
        use AlertEvent::*;
        match self {
            Self::Alert(BudgetWarning) => ("budget.warning", "A budget is running out"),
            Self::Alert(BudgetExhausted) => ("budget.exhausted", "A budget has run out"),
            Self::Alert(SpendUnusual) => ("spend.unusual", "Spend is unusually high"),
            Self::Alert(KeyExpiring) => ("key.expiring", "An API key expires soon"),
            Self::Alert(ModelUnavailable) => ("model.unavailable", "Models are unavailable"),
            Self::Alert(ProviderDown) => ("provider.down", "A provider is down"),
            Self::Alert(ProvidersUnreachable) => ("providers.unreachable", "Providers cannot be reached"),
            Self::Alert(ServerProblem) => ("server.problem", "The server has a problem"),
            Self::Recovery(ModelUnavailable) => ("model.recovered", "Models are available again"),
            Self::Recovery(ProviderDown) => ("provider.recovered", "A provider has recovered"),
            Self::Recovery(ProvidersUnreachable) => ("providers.recovered", "Providers can be reached again"),
            Self::Recovery(ServerProblem) => ("server.recovered", "A problem of the server has ended"),
            // Only a pager is told of these.
            Self::Recovery(BudgetWarning | BudgetExhausted | SpendUnusual | KeyExpiring) => ("resolved", "Resolved"),
            Self::Test => ("test", "A test"),
        }
    }
}

/// An ID that is the same on every edge.
pub(super) fn digest(name: &str) -> String {
    blake3::hash(name.as_bytes()).to_hex()[..32].to_owned()
}
