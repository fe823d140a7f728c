//! Sends a notification by SMTP. Each recipient gets a message of their own, so that one bad address costs nobody else theirs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use http::Method;
use http::header::AUTHORIZATION;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{Certificate, CertificateStore, SmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, transport::smtp};
use tidegate_cloud::Unsigned;
use tidegate_spec::resource::{EmailConfig, ProviderTls};

use super::formats::plain;
use super::notification::{About, Notification, digest};
use crate::active_config::services::Service;
use crate::net::upstream::allowed_addresses;

/// Why a notification was not delivered.
pub(super) struct Undelivered {
    pub(super) reason: String,
    /// The server has rejected this recipient for good.
    pub(super) is_final: bool,
}

impl From<String> for Undelivered {
    fn from(reason: String) -> Self {
        Self { reason, is_final: false }
    }
}

/// Who gets a notification, each once.
pub(super) fn recipients(config: &EmailConfig, about: &About) -> Vec<String> {
    let mut names: Vec<&str> = config.addresses().collect();
    if config.to.iter().any(|entry| entry == EmailConfig::OWNER) {
        // A contact is free text, such as `Lea <lea@example.org>, or #finance`.
        let words = about.contact.as_deref().unwrap_or_default().split([' ', ',', ';', ':', '<', '>', '(', ')']);
        names.extend(words.map(|word| word.trim_end_matches('.')));
    }
    if config.to.iter().any(|entry| entry == EmailConfig::PERSON) {
        names.extend(about.person.as_deref());
    }
    let addresses = names.into_iter().filter(|name| name.parse::<Address>().is_ok());
    addresses.map(|address| (address.to_lowercase(), address.to_owned())).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// `now` is in Unix seconds.
pub(super) async fn send(service: &Service, notification: &Notification, recipient: &str, now: u64) -> Result<(), Undelivered> {
    let provider = &service.config.provider;
    let config = provider.email.as_ref().ok_or_else(|| "it has no `email`".to_owned())?;
    let origin = &service.provider.origin;
    let encryption = match provider.base_url.as_deref() {
        Some(url) if url.starts_with("smtps:") => Encryption::Implicit,
        _ if config.starttls => Encryption::Starttls,
        _ => Encryption::None,
    };
    let username = config.username.as_ref().unwrap_or(&config.from);
    let session = Session {
        addresses: allowed_addresses(origin).await.map_err(|error| error.to_string())?,
        host: origin.host.clone(),
        tls: provider.tls.clone(),
        encryption,
        login: secret(service, now).await?.map(|(mechanisms, secret)| (mechanisms, Credentials::new(username.clone(), secret))),
    };
    let message = message(config, notification, recipient).map_err(|error| error.to_string())?;
    tidegate_runtime::spawn_blocking(move || session.send(&message)).await.map_err(|error| error.to_string())?
}

/// The access token of the provider's identity, or else its password.
async fn secret(service: &Service, now: u64) -> Result<Option<(&'static [Mechanism], String)>, String> {
    let Some(identity) = &service.provider.identity else {
        return Ok(service.secret().map(|password| (&[Mechanism::Plain, Mechanism::Login][..], password.to_owned())));
    };
    let token = identity.token(now).await.map_err(|problem| format!("identity: {problem}"))?;
    let request = Unsigned { method: &Method::POST, host: &service.provider.origin.host, path: "/", headers: &[], body: &[] };
    let mut headers = token.authenticate(&request, now).into_iter().flatten();
    let header = headers.find(|(name, _)| name == AUTHORIZATION).map(|(_, value)| value);
    let bearer = header.as_ref().and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    Ok(Some((&[Mechanism::Xoauth2], bearer.ok_or("its identity has no bearer token")?.to_owned())))
}

fn message(config: &EmailConfig, notification: &Notification, recipient: &str) -> Result<Message, Box<dyn std::error::Error>> {
    let from: Address = config.from.parse()?;
    // The same in every attempt, so that a mailbox can drop a second copy.
    let id = format!("<{}@{}>", digest(&format!("{} {recipient}", notification.id)), from.domain());
    let builder = Message::builder()
        .from(Mailbox::new(Some("Tidegate".to_owned()), from))
        .to(Mailbox::new(None, recipient.parse()?))
        .subject(plain(&notification.title, SUBJECT_BYTES))
        .message_id(Some(id))
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned()))
        .header(ContentType::TEXT_PLAIN);
    Ok(builder.body(plain(&notification.text, usize::MAX))?)
}

/// One connection to a mail server. It blocks.
struct Session {
    addresses: Vec<SocketAddr>,
    host: String,
    tls: ProviderTls,
    encryption: Encryption,
    login: Option<(&'static [Mechanism], Credentials)>,
}

enum Encryption {
    Implicit,
    Starttls,
    None,
}

impl Session {
    fn send(&self, message: &Message) -> Result<(), Undelivered> {
        let mut connection = self.connect()?;
        if let Some((mechanisms, credentials)) = &self.login {
            connection.auth(mechanisms, credentials).map_err(|error| format!("sign in to the mail server: {error}"))?;
        }
        let sent = connection.send(message.envelope(), &message.formatted());
        connection.abort();
        sent.map(drop).map_err(|error| Undelivered {
            is_final: error.status().is_some_and(|code| NO_SUCH_MAILBOX.contains(&code.into())),
            reason: format!("send the message: {error}"),
        })
    }

    fn connect(&self) -> Result<SmtpConnection, String> {
        let name = ClientId::default();
        let failed = |error: smtp::Error| format!("connect to the mail server {}: {error}", self.host);
        let open = |tls| SmtpConnection::connect(&self.addresses[..], Some(TIMEOUT), &name, tls, None).map_err(failed);
        match self.encryption {
            Encryption::None => open(None),
            Encryption::Implicit => open(Some(&self.tls_parameters()?)),
            Encryption::Starttls => {
                let mut connection = open(None)?;
                if !connection.can_starttls() {
                    return Err("the mail server offers no STARTTLS. For a relay on a network that you trust, set `email.starttls: false`"
                        .to_owned());
                }
                connection.starttls(&self.tls_parameters()?, &name).map_err(failed)?;
                Ok(connection)
            }
        }
    }

    fn tls_parameters(&self) -> Result<TlsParameters, String> {
        // `lettre` takes the provider of the process. It is an error only that one is there already.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let store = if self.tls.only_extra_roots { CertificateStore::None } else { CertificateStore::Default };
        let mut parameters = TlsParameters::builder(self.host.clone()).certificate_store(store);
        for path in &self.tls.extra_roots {
            let pem = std::fs::read(path).map_err(|error| format!("read {}: {error}", path.display()))?;
            let root = Certificate::from_pem(&pem).map_err(|error| format!("{}: {error}", path.display()))?;
            parameters = parameters.add_root_certificate(root);
        }
        parameters.build_rustls().map_err(|error| error.to_string())
    }
}

/// For connecting, and for each read and write.
const TIMEOUT: Duration = Duration::from_secs(15);
const SUBJECT_BYTES: usize = 200;
/// The reply codes of RFC 5321 for a mailbox that is unavailable, elsewhere or misspelled.
const NO_SUCH_MAILBOX: [u16; 3] = [550, 551, 553];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipients_are_the_addresses_that_the_setting_stands_for() {
        let contact = Some("Lea <Lea@example.org>, #finance or fay@example.org.".to_owned());
        let about = |person: &str| About { contact: contact.clone(), person: Some(person.to_owned()), ..About::default() };
        let to = |entries: &[&str]| EmailConfig { to: entries.iter().map(|entry| (*entry).to_owned()).collect(), ..EmailConfig::default() };
        assert_eq!(recipients(&to(&["owner"]), &about("ann@example.org")), ["fay@example.org", "Lea@example.org"]);
        assert_eq!(recipients(&to(&["person", "ops@example.org"]), &about("ann@example.org")), ["ann@example.org", "ops@example.org"]);
        assert_eq!(recipients(&EmailConfig::default(), &about("lea@example.org")).len(), 2, "Lea gets one");
        assert!(recipients(&to(&["person"]), &about("Ann Smith")).is_empty());
    }
}
