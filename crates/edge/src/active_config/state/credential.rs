//! A provider credential, in the form in which it is sent.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use tidegate_routing::BlockReason;
use tidegate_wire::{AuthScheme, ProviderInfo};

use crate::config::CredentialConfig;

/// One account: the header that authenticates us. Never printed.
pub(crate) struct Credential {
    pub(super) name: Arc<str>,
    pub(crate) header: Option<(HeaderName, HeaderValue)>,
    /// `name=value`, for the few providers that want the key in the address.
    pub(crate) query: Option<SecretString>,
    /// The account is the clients' own: its provider bills them.
    pub(super) own_key: bool,
    /// The bare secret, to be recognised when a provider repeats it.
    pub(super) secret: Option<SecretString>,
}

/// A credential that its provider rejects.
pub(crate) struct CredentialOut<'a> {
    pub(crate) provider: &'a str,
    pub(crate) credential: &'a str,
    pub(crate) reason: BlockReason,
    /// Time until a request tries it again.
    pub(crate) again_in: Duration,
}

impl Credential {
    pub(crate) fn of(config: &CredentialConfig, provider: &ProviderInfo) -> Result<Self, String> {
        let name = config.name.as_str().into();
        let own_key = config.own_key;
        let Some(secret) = config.secret.as_ref().map(ExposeSecret::expose_secret) else {
            return Ok(Self { name, header: None, query: None, own_key, secret: None });
        };
        let bare = config.secret.clone();
        let (header, value) = match &provider.auth {
            AuthScheme::None => return Ok(Self { name, header: None, query: None, own_key, secret: None }),
            AuthScheme::Query(parameter) => {
                if !secret.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)) {
                    return Err(format!("credential `{}` holds characters that an address cannot", config.name));
                }
                return Ok(Self { name, header: None, query: Some(format!("{parameter}={secret}").into()), own_key, secret: bare });
            }
            AuthScheme::Bearer => (http::header::AUTHORIZATION, format!("Bearer {secret}")),
            AuthScheme::Header(name) => {
                let name = HeaderName::try_from(name.as_str()).map_err(|_| format!("`{name}` is not a header name"))?;
                (name, secret.to_owned())
            }
        };
        let mut value = HeaderValue::try_from(value)
            .map_err(|_| format!("credential `{}` holds characters that a header cannot (a line end?)", config.name))?;
        value.set_sensitive(true);
        Ok(Self { name, header: Some((header, value)), query: None, own_key, secret: bare })
    }
}
