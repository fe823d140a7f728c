//! Validates the services that receive alerts.

use email_address::EmailAddress;
use http::Uri;
use tidegate_wire_core::ProviderInfo;

use super::alert_settings::{AlertEvent, AlertFilter};
use super::settings::{ProviderConfig, ServiceConfig, ServiceKind};
use crate::document::Place;
use crate::validator::Validator;
use crate::value::SecretRef;

impl Validator<'_> {
    /// Checks the settings of a receiver of alerts, and that no other provider has them. `None` is a reported error.
    pub(super) fn receiver(&mut self, raw: &ProviderConfig, info: &mut ProviderInfo, place: Place<'_>) -> Option<()> {
        if raw.filter.is_some() && !raw.service.is_some_and(ServiceKind::receives_alerts) {
            let help = "remove it, or set `service` to `webhook`, `teams`, `pagerduty` or `email`";
            self.error(place.get("filter"), "only a receiver of alerts has a filter", help);
        }
        if let Some(filter) = &raw.filter {
            self.alert_filter(filter, place.get("filter"));
        }
        match raw.service {
            Some(ServiceKind::Email) => return self.email(raw, info, place),
            Some(ServiceKind::Pagerduty) if !has_secret(raw) => {
                self.error(place, "PagerDuty needs a credential", "add `credentials: [env:NAME]` with the service's integration key");
            }
            Some(ServiceKind::Teams) if !has_secret(raw) => {
                self.error(place, "Teams needs a credential", "add `credentials: [env:NAME]` with the workflow's URL");
            }
            _ => {}
        }
        if raw.email.is_some() {
            self.error(place.get("email"), "this provider sends no e-mail", "remove it, or set `service: email`");
        }
        Some(())
    }

    fn alert_filter(&mut self, filter: &AlertFilter, place: Place<'_>) {
        if filter.events.as_ref().is_some_and(Vec::is_empty) {
            self.error(place.get("events"), "no alert would pass", "name an event, or leave it out for all");
        }
        if filter.scopes.as_ref().is_some_and(Vec::is_empty) {
            self.error(place.get("scopes"), "no alert about a budget would pass", "name a scope, or leave it out for all");
        }
        if filter.from_percent > 100 {
            self.error(place.get("from_percent"), "not a percentage", "use at most 100");
        }
    }

    /// Gives `info` the server's address with the scheme `https`, so that it is checked and resolved as that of any provider.
    fn email(&mut self, raw: &ProviderConfig, info: &mut ProviderInfo, place: Place<'_>) -> Option<()> {
        let Some(email) = &raw.email else {
            self.error(place, "a mail server without a sender", "add `email: { from: tidegate@example.org }`");
            return None;
        };
        if !is_address(&email.from) {
            self.error(place.get("email").get("from"), "not an e-mail address", "write the sender, such as `tidegate@example.org`");
        }
        if email.to.is_empty() {
            self.error(place.get("email").get("to"), "nobody would get an e-mail", "name an address, `owner` or `person`");
        }
        for entry in email.addresses().filter(|entry| !is_address(entry)) {
            self.error(place.get("email").get("to"), format!("`{entry}` is not an e-mail address"), "write one, `owner` or `person`");
        }
        if !email.starttls && (has_secret(raw) || raw.identity_spec.is_some()) {
            let help = "remove `starttls: false`, or use a relay that needs no credential";
            self.error(place.get("email").get("starttls"), "the credential would be sent in plain text", help);
        }
        if raw.tls.cert.is_some() {
            self.error(place.get("tls").get("cert"), "a mail server is shown no client certificate", "use `credentials` or `identity`");
        }
        if raw.proxy_spec.as_deref().is_some_and(|proxy| proxy != "none") {
            self.error(place.get("proxy"), "e-mail does not go through a proxy", "remove it");
        }

        let uri = info.base_url.parse::<Uri>().ok().filter(|uri| uri.path_and_query().is_none_or(|rest| rest == "/"));
        let (authority, usual_port) = match uri.as_ref().map(|uri| (uri.scheme_str(), uri.authority())) {
            Some((Some("smtp"), Some(authority))) => (authority, 587),
            Some((Some("smtps"), Some(authority))) => (authority, 465),
            _ => {
                self.error(place.get("base_url"), "not the address of a mail server", "write `smtp://HOST:587`, or `smtps://HOST:465`");
                return None;
            }
        };
        info.base_url =
            if authority.port().is_some() { format!("https://{authority}") } else { format!("https://{authority}:{usual_port}") };
        Some(())
    }

    /// Rejects an entry of `defaults.outage_alerts` that would never be told of an outage.
    pub(crate) fn outage_receivers(&mut self, slugs: &[String], services: &[ServiceConfig], place: Place<'_>) {
        for (index, slug) in slugs.iter().enumerate() {
            let Some(ServiceConfig { provider, .. }) = services.iter().find(|service| service.provider.info.slug == *slug) else {
                continue;
            };
            if provider.filter.as_ref().is_some_and(|filter| !AlertEvent::OUTAGES.iter().any(|event| filter.accepts(*event, None, None))) {
                self.error(place.item(index), format!("the filter of `{slug}` passes no outage"), "add one to its `filter.events`");
            }
            if provider.email.as_ref().is_some_and(|email| email.addresses().next().is_none()) {
                self.error(place.item(index), format!("`{slug}` has no recipient for outages"), "add an address to its `email.to`");
            }
        }
    }
}

fn has_secret(raw: &ProviderConfig) -> bool {
    raw.credentials.iter().any(|credential| credential.secret_ref != SecretRef::None)
}

fn is_address(text: &str) -> bool {
    EmailAddress::parse_with_options(text, email_address::Options::default().without_display_text()).is_ok()
}

/// The Events API v2, outside the EU's service region.
pub(super) const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";

#[cfg(test)]
mod tests {
    use crate::{Environment, Secrets};

    fn problems(text: &str) -> String {
        let (_, report) = crate::parse("test.yaml", text, &Environment::default(), Secrets::Optional, |_| Ok(()));
        let errors = report.problems.iter().filter(|problem| problem.severity == crate::document::Severity::Error);
        errors.map(|problem| problem.message.as_str()).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn a_receiver_that_could_tell_nobody_is_rejected() {
        let mail = "service: email, base_url: 'smtp://mail.example.org'";
        for (receiver, expected) in [
            ("service: pagerduty, credentials: [env:KEY], filter: { events: [provider.down] }".to_owned(), ""),
            (format!("{mail}, email: {{ from: a@example.org, to: [b@example.org, person] }}"), ""),
            ("service: pagerduty".to_owned(), "PagerDuty needs a credential"),
            (
                "service: pagerduty, credentials: [env:KEY], filter: { events: [budget.warning] }".to_owned(),
                "the filter of `it` passes no outage",
            ),
            (format!("{mail}, email: {{ from: a@example.org }}"), "`it` has no recipient for outages"),
            (format!("{mail}, email: {{ from: a@example.org, to: [owners] }}"), "`owners` is not an e-mail address"),
            (
                format!("{mail}, credentials: [env:KEY], email: {{ from: a@example.org, to: [b@example.org], starttls: false }}"),
                "the credential would be sent in plain text",
            ),
            (
                "service: email, base_url: 'https://mail.example.org', email: { from: a@example.org, to: [b@example.org] }".to_owned(),
                "not the address of a mail server",
            ),
            (
                "service: email, base_url: 'smtp://10.0.0.1:25', email: { from: a@example.org, to: [b@example.org] }".to_owned(),
                "an internal address, which is rejected to prevent SSRF",
            ),
        ] {
            let text = format!("providers: {{ it: {{ {receiver} }} }}\ndefaults: {{ outage_alerts: [it] }}");
            assert_eq!(problems(&text), expected, "{receiver}");
        }
    }
}
