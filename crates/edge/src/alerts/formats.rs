//! The bodies that webhooks, Teams and PagerDuty take. Pure.

use serde_json::{Value, json};
use tidegate_ledger::UnixMillis;
use tidegate_spec::resource::AlertEvent;

use super::notification::{Kind, Notification};

/// An event as Standard Webhooks specifies, with a `text` that Slack shows.
pub(super) fn webhook(notification: &Notification) -> Value {
    let Notification { id, kind, created_ms, text, data, .. } = notification;
    // Clients choose the names of users, and Slack reads `<!channel>` and `<url|label>` as markup.
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({ "type": kind.name(), "id": id, "timestamp": UnixMillis(*created_ms).to_string(), "text": text, "data": data })
}

/// A message with an Adaptive Card. Workflows reject versions above 1.4. A `TextRun` is not read as Markdown, so no name becomes a link.
pub(super) fn teams(notification: &Notification) -> Value {
    let color = match notification.kind {
        Kind::Alert(_) => "Attention",
        Kind::Recovery(_) => "Good",
        Kind::Test => "Default",
    };
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": [
            { "type": "TextBlock", "text": notification.kind.title(), "weight": "Bolder", "color": color, "wrap": true },
            { "type": "RichTextBlock", "inlines": [{ "type": "TextRun", "text": plain(&notification.text, TEAMS_TEXT_BYTES) }] },
        ],
    });
    json!({ "type": "message", "attachments": [{ "contentType": "application/vnd.microsoft.card.adaptive", "content": card }] })
}

/// An event of the Events API v2 that opens or resolves `incident`.
pub(super) fn pagerduty(notification: &Notification, incident: &str, routing_key: &str, region: &str) -> Value {
    let severity = match notification.kind {
        Kind::Recovery(_) => return pagerduty_resolve(incident, routing_key),
        Kind::Alert(AlertEvent::ModelUnavailable | AlertEvent::ProvidersUnreachable) => "critical",
        Kind::Alert(AlertEvent::BudgetExhausted | AlertEvent::ProviderDown | AlertEvent::ServerProblem) => "error",
        Kind::Alert(AlertEvent::BudgetWarning | AlertEvent::SpendUnusual | AlertEvent::KeyExpiring) => "warning",
        Kind::Test => "info",
    };
    let payload = json!({
        "summary": plain(&notification.text, SUMMARY_BYTES),
        "source": format!("tidegate {region}"),
        "severity": severity,
        "timestamp": UnixMillis(notification.created_ms).to_string(),
        "class": notification.kind.name(),
        "custom_details": notification.data,
    });
    json!({ "routing_key": routing_key, "event_action": "trigger", "dedup_key": incident, "payload": payload })
}

pub(super) fn pagerduty_resolve(incident: &str, routing_key: &str) -> Value {
    json!({ "routing_key": routing_key, "event_action": "resolve", "dedup_key": incident })
}

/// One line without Slack's marks for code, of at most so many bytes.
pub(super) fn plain(text: &str, most_bytes: usize) -> String {
    let mut text = text.replace('`', "").replace(char::is_control, " ");
    text.truncate(text.floor_char_boundary(most_bytes));
    text
}

/// Teams takes 28 KB, and JSON can double a text.
const TEAMS_TEXT_BYTES: usize = 10_000;
/// PagerDuty's limit.
const SUMMARY_BYTES: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_cut_to_what_each_receiver_takes() {
        let notification = Notification::new(Kind::Alert(AlertEvent::ModelUnavailable), "\"ö".repeat(30_000), json!({}), 0);
        assert!(teams(&notification).to_string().len() < 28_000);
        let event = pagerduty(&notification, "incident", "key", "eu");
        assert_eq!(event["payload"]["summary"].as_str().unwrap().len(), 1_024);
    }
}
