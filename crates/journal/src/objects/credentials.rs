//! Gives the `object_store` library its keys, so that it never looks for some by itself.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, StaticCredentialProvider};
use secrecy::{ExposeSecret, SecretString};
use tidegate_cloud::ObjectsCredentials;
use tidegate_cloud::{Credential, Identity};
use tidegate_runtime::Clock;

pub(super) fn provider(credentials: &ObjectsCredentials, setting: &str, clock: Clock) -> AwsCredentialProvider {
    match credentials {
        ObjectsCredentials::Keys { access_key_id, secret_access_key, session_token } => {
            Arc::new(StaticCredentialProvider::new(credential(access_key_id.expose_secret(), secret_access_key, session_token.as_ref())))
        }
        ObjectsCredentials::Identity(config) => Arc::new(Renewed { identity: Identity::new(setting, config.clone()), clock }),
    }
}

#[derive(Debug)]
struct Renewed {
    identity: Identity,
    clock: Clock,
}

#[async_trait]
impl CredentialProvider for Renewed {
    type Credential = AwsCredential;

    /// No request waits for an upload, so renewing here is early enough.
    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let failed = |reason: String| object_store::Error::Generic { store: "S3", source: reason.into() };
        self.identity.renew(self.clock.unix_seconds()).await;
        match &self.identity.token(self.clock.unix_seconds()).await.map_err(failed)?.credential {
            Credential::Aws(keys) => Ok(Arc::new(credential(&keys.access_key_id, &keys.secret_access_key, keys.session_token.as_ref()))),
            Credential::Bearer(_) => Err(failed("not an AWS identity".to_owned())),
        }
    }
}

fn credential(id: &str, secret: &SecretString, token: Option<&SecretString>) -> AwsCredential {
    let text = |secret: &SecretString| secret.expose_secret().to_owned();
    AwsCredential { key_id: id.to_owned(), secret_key: text(secret), token: token.map(text) }
}
