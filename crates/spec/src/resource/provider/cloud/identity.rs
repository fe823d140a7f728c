//! Identities and deployments at AWS, Google Cloud and Azure.

use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use tidegate_cloud::{AssumeRole, AwsSource, IdentityConfig, Secret};

use crate::document::Place;
use crate::validator::{Validator, is_placeholder};

/// A cloud identity. Each edge gets its own tokens for it, and renews them in the background.
#[derive(Debug, Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The kind of identity.
    #[serde(rename = "type")]
    pub kind: IdentityKind,
    /// For `aws-keys`: the id of the access key.
    pub access_key_id: Option<String>,
    /// For AWS: the ARN of a role to assume with this identity.
    pub assume_role: Option<String>,
    /// The external id that the trust policy of `assume_role` requires.
    pub external_id: Option<String>,
    /// For Azure: the id of the Entra tenant. Default: the edge's `AZURE_TENANT_ID`.
    pub tenant_id: Option<String>,
    /// For Azure: the id of the application or managed identity. Default: the edge's `AZURE_CLIENT_ID`.
    pub client_id: Option<String>,
}

/// A kind of cloud identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum IdentityKind {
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
pub struct Deployment {
    /// The model's slug in the catalog.
    pub model: String,
    /// `eu`, `us` or `apac` for a Data Zone deployment. If unset, it is a Global deployment, which matches no `data_region`.
    pub data_zone: Option<String>,
    /// Provisioned throughput: it is used first, and other endpoints get what it rejects. Usage is charged at the pay-as-you-go price.
    #[serde(default)]
    pub provisioned: bool,
}

/// What an identity's tokens are for.
#[derive(Clone, Copy)]
pub(crate) enum Audience<'a> {
    Aws { service: &'static str, region: &'a str },
    Google,
    Azure { scope: &'static str },
}

impl Validator<'_> {
    /// `None` is a reported error.
    pub(crate) fn identity(
        &mut self,
        raw: &Identity,
        audience: Audience<'_>,
        secret: Option<SecretString>,
        place: Place<'_>,
    ) -> Option<IdentityConfig> {
        let is_unread = secret.as_ref().is_some_and(is_placeholder);
        let config = identity_of(raw, audience, secret.map(Secret)).map_err(str::to_owned);
        let config = config.and_then(|config| if is_unread { Ok(config) } else { config.validate().map(|()| config) });
        config.inspect_err(|problem| self.error(place, problem, "docs/guides/clouds.md lists what each `type` needs")).ok()
    }
}

fn identity_of(raw: &Identity, audience: Audience<'_>, secret: Option<Secret>) -> Result<IdentityConfig, &'static str> {
    use IdentityKind::*;
    let Identity { kind, access_key_id, assume_role, external_id, tenant_id, client_id } = raw.clone();
    let misplaced = [
        access_key_id.is_some() && kind != AwsKeys,
        assume_role.is_some() && !matches!(audience, Audience::Aws { .. }),
        external_id.is_some() && assume_role.is_none(),
        (tenant_id.is_some() || client_id.is_some()) && !matches!(audience, Audience::Azure { .. }),
    ];
    if misplaced.contains(&true) {
        return Err("it has a setting that is not for its `type`");
    }
    // The tenant becomes a part of the issuer's path.
    if tenant_id.as_ref().is_some_and(|tenant| !is_plain(tenant, b"-.")) {
        return Err("`tenant_id` is neither an id nor a domain");
    }
    match (matches!(kind, AwsKeys | GoogleServiceAccount | AzureClientSecret), &secret) {
        (true, None) => return Err("this `type` needs its secret in the provider's `credentials`"),
        (false, Some(_)) => return Err("this `type` has no secret, so `credentials` would be ignored"),
        _ => {}
    }
    let aws = |source, service, region: &str| IdentityConfig::Aws {
        source,
        assume_role: assume_role.map(|arn| AssumeRole { arn, external_id }),
        region: region.to_owned(),
        service,
    };
    Ok(match (kind, audience, secret) {
        (AwsKeys, Audience::Aws { service, region }, Some(secret_access_key)) => {
            aws(AwsSource::Keys { access_key_id: access_key_id.ok_or("`access_key_id` is missing")?, secret_access_key }, service, region)
        }
        (AwsWebIdentity, Audience::Aws { service, region }, _) => aws(AwsSource::WebIdentity, service, region),
        (AwsPodIdentity, Audience::Aws { service, region }, _) => aws(AwsSource::PodIdentity, service, region),
        (GoogleServiceAccount, Audience::Google, Some(key)) => IdentityConfig::GoogleServiceAccount(key),
        (GoogleMetadata, Audience::Google, _) => IdentityConfig::GoogleMetadata,
        (GoogleFederation, Audience::Google, _) => IdentityConfig::GoogleFederation,
        (AzureWorkload | AzureClientSecret, Audience::Azure { scope }, client_secret) => {
            IdentityConfig::Azure { tenant_id, client_id, client_secret, scope }
        }
        _ => return Err("this `type` is for another cloud"),
    })
}

pub(super) fn is_plain(text: &str, others: &[u8]) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}
