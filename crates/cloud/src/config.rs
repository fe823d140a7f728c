//! The configuration of a cloud identity.

use secrecy::{ExposeSecret, SecretString};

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
        scope: &'static str,
    },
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
            Self::Aws { .. } | Self::GoogleMetadata | Self::GoogleFederation | Self::Azure { .. } => Ok(()),
        }
    }
}
