//! The configuration of an identity.

use secrecy::{ExposeSecret, SecretString};

use crate::{Federation, OauthClient};

/// One identity, with what its tokens are for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityConfig {
    /// Keys that sign requests.
    Aws {
        /// Where the first keys come from.
        source: AwsSource,
        /// A role to exchange them for.
        assume_role: Option<AssumeRole>,
        /// The region of STS and of signatures.
        region: String,
        /// The service's name in signatures, such as `bedrock`.
        service: &'static str,
    },
    /// The JSON key of a Google service account.
    GoogleServiceAccount(Secret),
    /// The metadata server of GKE or Compute Engine.
    GoogleMetadata,
    /// Workload identity federation, by the file in `GOOGLE_APPLICATION_CREDENTIALS`.
    GoogleFederation,
    /// A Microsoft Entra application.
    Azure {
        /// `None` takes `AZURE_TENANT_ID`.
        tenant_id: Option<String>,
        /// `None` takes `AZURE_CLIENT_ID`.
        client_id: Option<String>,
        /// `None` is a workload identity, with the token in `AZURE_FEDERATED_TOKEN_FILE`.
        client_secret: Option<Secret>,
        /// The scope of its tokens.
        scope: String,
    },
    /// A client of an OAuth server.
    Oauth(OauthClient),
    /// This pod's service account, which a vendor trusts.
    Federation(Federation),
}

/// Where AWS keys come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AwsSource {
    /// Keys that do not expire.
    Keys {
        /// The id.
        access_key_id: String,
        /// The secret.
        secret_access_key: Secret,
    },
    /// IAM roles for service accounts (IRSA).
    WebIdentity,
    /// EKS Pod Identity.
    PodIdentity,
}

/// A role to assume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssumeRole {
    /// Its ARN.
    pub arn: String,
    /// What its trust policy demands as `sts:ExternalId`.
    pub external_id: Option<String>,
}

/// A secret that can be compared, so that a reload keeps an identity that has not changed.
#[derive(Debug, Clone)]
pub struct Secret(pub SecretString);

impl Secret {
    pub(crate) fn expose(&self) -> &str {
        self.0.expose_secret()
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.expose() == other.expose()
    }
}

impl Eq for Secret {}

impl IdentityConfig {
    /// Checks what can be checked without the environment of an edge. The error repeats no secret.
    pub fn validate(&self) -> Result<(), String> {
        match self {
            Self::GoogleServiceAccount(key) => crate::google::ServiceAccount::parse(key).map(drop),
            Self::Aws { .. }
            | Self::GoogleMetadata
            | Self::GoogleFederation
            | Self::Azure { .. }
            | Self::Oauth(_)
            | Self::Federation(_) => Ok(()),
        }
    }

    /// Where it asks for tokens, if it does that through a [`TokenEndpoint`](crate::TokenEndpoint).
    pub fn token_url(&self) -> Option<&str> {
        match self {
            Self::Oauth(client) => Some(&client.token_url),
            Self::Federation(federation) => Some(federation.token_url()),
            Self::Aws { .. } | Self::GoogleServiceAccount(_) | Self::GoogleMetadata | Self::GoogleFederation | Self::Azure { .. } => None,
        }
    }

    /// Tells the accounts at one address apart, for the identities that can have batches there. A digest of it is stored with each batch.
    pub fn account(&self) -> String {
        let ids = match self {
            Self::Oauth(client) => [Some(&client.token_url), Some(&client.client_id)],
            Self::Federation(Federation::Anthropic { organization_id, workspace_id, .. }) => [Some(organization_id), workspace_id.as_ref()],
            Self::Federation(Federation::Openai { service_account_id, .. }) => [Some(service_account_id), None],
            Self::Aws { .. } | Self::GoogleServiceAccount(_) | Self::GoogleMetadata | Self::GoogleFederation | Self::Azure { .. } => {
                [None, None]
            }
        };
        ids.into_iter().flatten().flat_map(|id| ["\n", id]).collect()
    }

    /// The secret that the configuration has given it.
    pub fn secret(&self) -> Option<&SecretString> {
        let secret = match self {
            Self::Aws { source: AwsSource::Keys { secret_access_key: secret, .. }, .. } | Self::GoogleServiceAccount(secret) => {
                Some(secret)
            }
            Self::Azure { client_secret, .. } | Self::Oauth(OauthClient { client_secret, .. }) => client_secret.as_ref(),
            Self::Aws { .. } | Self::GoogleMetadata | Self::GoogleFederation | Self::Federation(_) => None,
        };
        secret.map(|secret| &secret.0)
    }
}
