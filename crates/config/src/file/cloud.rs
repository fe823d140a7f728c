//! Identities and deployments at AWS, Google Cloud and Azure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A cloud identity. Each edge gets its own tokens for it, and renews them in the background.
#[derive(Debug, Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Identity {
    /// The kind of identity.
    #[serde(rename = "type")]
    pub(crate) kind: IdentityKind,
    /// For `aws-keys`: the id of the access key.
    pub(crate) access_key_id: Option<String>,
    /// For AWS: the ARN of a role to assume with this identity.
    pub(crate) assume_role: Option<String>,
    /// The external id that the trust policy of `assume_role` requires.
    pub(crate) external_id: Option<String>,
    /// For Azure: the id of the Entra tenant. Default: the edge's `AZURE_TENANT_ID`.
    pub(crate) tenant_id: Option<String>,
    /// For Azure: the id of the application or managed identity. Default: the edge's `AZURE_CLIENT_ID`.
    pub(crate) client_id: Option<String>,
}

/// A kind of cloud identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum IdentityKind {
    /// Static keys. `credentials` has the secret access key.
    AwsKeys,
    /// IAM roles for service accounts (IRSA).
    AwsWebIdentity,
    /// EKS Pod Identity.
    AwsPodIdentity,
    /// A service account's key. `credentials` has its JSON file.
    GoogleServiceAccount,
    /// GKE Workload Identity, or the service account of a Compute Engine instance.
    GoogleMetadata,
    /// Workload identity federation, by the edge's `GOOGLE_APPLICATION_CREDENTIALS`.
    GoogleFederation,
    /// Microsoft Entra workload identity.
    AzureWorkload,
    /// An Entra application. `credentials` has its client secret.
    AzureClientSecret,
}

/// A deployment of a catalog model at Azure.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Deployment {
    /// The model's slug in the catalog.
    pub(crate) model: String,
    /// `eu`, `us` or `apac` for a Data Zone deployment. If unset, it is a Global deployment, which matches no `data_region`.
    pub(crate) data_zone: Option<String>,
    /// Provisioned throughput: it is used first, and other endpoints get what it rejects. Usage is charged at the pay-as-you-go price.
    #[serde(default)]
    pub(crate) provisioned: bool,
}
