//! Identities, which get short-lived tokens in place of an API key, and deployments at Azure.

use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use tidegate_cloud::{AssumeRole, AwsSource, Federation, IdentityConfig, OauthClient, Secret};

use crate::document::Place;
use crate::validator::{Validator, is_placeholder};

/// An identity at a cloud, a vendor or an OAuth server. Each edge gets its own tokens for it, and renews them in the background.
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
    /// For `oauth`: the client's id. For Azure: that of the application or managed identity, by default the edge's `AZURE_CLIENT_ID`.
    pub client_id: Option<String>,
    /// For `oauth` and Azure: the scopes to ask for, separated by spaces. Default: none, or at Azure OpenAI and Foundry that of the service.
    pub scope: Option<String>,
    /// For `oauth`: the token endpoint. The provider's `tls`, `proxy` and address settings apply to it too.
    pub token_url: Option<String>,
    /// For `oauth`: the `audience` to ask for.
    pub audience: Option<String>,
    /// For `oauth`: how the client secret is sent. Default: `basic`.
    pub client_auth: Option<ClientAuth>,
    /// For `anthropic-federation`: the id of the rule.
    pub federation_rule_id: Option<String>,
    /// For `anthropic-federation`: the id of your organization at Anthropic.
    pub organization_id: Option<String>,
    /// For `anthropic-federation`: the id of the workspace at Anthropic, if the rule has several.
    pub workspace_id: Option<String>,
    /// For `openai-federation`: the id of the workload identity provider.
    pub identity_provider_id: Option<String>,
    /// For `openai-federation`, and optionally `anthropic-federation`: the id of the service account at the vendor.
    pub service_account_id: Option<String>,
}

/// How an OAuth client sends its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientAuth {
    /// In the `Authorization` header: `client_secret_basic`.
    Basic,
    /// In the form: `client_secret_post`.
    Post,
}

/// A kind of identity.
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
    /// OAuth client credentials. `credentials` has the client secret, unless `tls.cert` authenticates the client.
    Oauth,
    /// The pod's Kubernetes service account, by OpenAI's workload identity federation.
    OpenaiFederation,
    /// The pod's Kubernetes service account, by Anthropic's workload identity federation.
    AnthropicFederation,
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
    Aws {
        service: &'static str,
        region: &'a str,
    },
    Google,
    Azure {
        scope: &'static str,
    },
    /// Any other provider. `vendor` is the built-in one that it inherits from.
    Api {
        vendor: Option<&'a str>,
        base_url: &'a str,
    },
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
        if let Some(setting) = misplaced(raw) {
            self.error(place, format!("`{setting}` has no effect for this identity"), TYPES_HELP);
            return None;
        }
        let config = identity_of(raw, audience, secret.map(Secret));
        let config = config.and_then(|config| if is_unread { Ok(config) } else { config.validate().map(|()| config) });
        config.inspect_err(|problem| self.error(place, problem, TYPES_HELP)).ok()
    }
}

/// The first setting that is not for the identity's `type`.
fn misplaced(raw: &Identity) -> Option<&'static str> {
    use IdentityKind::*;
    let is_aws = matches!(raw.kind, AwsKeys | AwsWebIdentity | AwsPodIdentity);
    let is_azure = matches!(raw.kind, AzureWorkload | AzureClientSecret);
    let is_oauth = raw.kind == Oauth;
    let is_anthropic = raw.kind == AnthropicFederation;
    let is_openai = raw.kind == OpenaiFederation;
    let settings = [
        ("access_key_id", raw.access_key_id.is_some(), raw.kind == AwsKeys),
        ("assume_role", raw.assume_role.is_some(), is_aws),
        ("external_id", raw.external_id.is_some(), raw.assume_role.is_some()),
        ("tenant_id", raw.tenant_id.is_some(), is_azure),
        ("client_id", raw.client_id.is_some(), is_azure || is_oauth),
        ("scope", raw.scope.is_some(), is_azure || is_oauth),
        ("token_url", raw.token_url.is_some(), is_oauth),
        ("audience", raw.audience.is_some(), is_oauth),
        ("client_auth", raw.client_auth.is_some(), is_oauth),
        ("federation_rule_id", raw.federation_rule_id.is_some(), is_anthropic),
        ("organization_id", raw.organization_id.is_some(), is_anthropic),
        ("workspace_id", raw.workspace_id.is_some(), is_anthropic),
        ("identity_provider_id", raw.identity_provider_id.is_some(), is_openai),
        ("service_account_id", raw.service_account_id.is_some(), is_openai || is_anthropic),
    ];
    settings.into_iter().find(|(_, is_set, has_effect)| *is_set && !has_effect).map(|(name, ..)| name)
}

fn identity_of(raw: &Identity, audience: Audience<'_>, secret: Option<Secret>) -> Result<IdentityConfig, String> {
    use IdentityKind::*;
    let required = |name: &str, value: &Option<String>| value.clone().ok_or_else(|| format!("`{name}` is missing"));
    // The tenant becomes a part of the issuer's path.
    if raw.tenant_id.as_ref().is_some_and(|tenant| !is_plain(tenant, b"-.")) {
        return Err("`tenant_id` is neither an id nor a domain".to_owned());
    }
    match (matches!(raw.kind, AwsKeys | GoogleServiceAccount | AzureClientSecret | Oauth), &secret) {
        // Its certificate may authenticate it (RFC 8705).
        (true, None) if raw.kind == Oauth => {}
        (true, None) => return Err("this `type` needs its secret in the provider's `credentials`".to_owned()),
        (false, Some(_)) => return Err("this `type` has no secret, so `credentials` would be ignored".to_owned()),
        _ => {}
    }

    let aws = |source, service, region: &str| IdentityConfig::Aws {
        source,
        assume_role: raw.assume_role.clone().map(|arn| AssumeRole { arn, external_id: raw.external_id.clone() }),
        region: region.to_owned(),
        service,
    };
    let azure = |scope, client_secret| IdentityConfig::Azure {
        tenant_id: raw.tenant_id.clone(),
        client_id: raw.client_id.clone(),
        client_secret,
        scope,
    };
    Ok(match (raw.kind, audience, secret) {
        (AwsKeys, Audience::Aws { service, region }, Some(secret_access_key)) => {
            aws(AwsSource::Keys { access_key_id: required("access_key_id", &raw.access_key_id)?, secret_access_key }, service, region)
        }
        (AwsWebIdentity, Audience::Aws { service, region }, _) => aws(AwsSource::WebIdentity, service, region),
        (AwsPodIdentity, Audience::Aws { service, region }, _) => aws(AwsSource::PodIdentity, service, region),
        (GoogleServiceAccount, Audience::Google, Some(key)) => IdentityConfig::GoogleServiceAccount(key),
        (GoogleMetadata, Audience::Google, _) => IdentityConfig::GoogleMetadata,
        (GoogleFederation, Audience::Google, _) => IdentityConfig::GoogleFederation,
        (AzureWorkload | AzureClientSecret, Audience::Azure { scope }, secret) => {
            azure(raw.scope.clone().unwrap_or_else(|| scope.to_owned()), secret)
        }
        (AzureWorkload | AzureClientSecret, Audience::Api { .. }, secret) => azure(required("scope", &raw.scope)?, secret),
        // A company's API management may be in front of any provider.
        (Oauth, _, client_secret) => IdentityConfig::Oauth(OauthClient {
            token_url: required("token_url", &raw.token_url)?,
            client_id: required("client_id", &raw.client_id)?,
            client_secret,
            client_auth: match raw.client_auth {
                None | Some(ClientAuth::Basic) => tidegate_cloud::ClientAuth::Basic,
                Some(ClientAuth::Post) => tidegate_cloud::ClientAuth::Post,
            },
            scope: raw.scope.clone(),
            audience: raw.audience.clone(),
        }),
        (OpenaiFederation, Audience::Api { vendor: None | Some("openai"), .. }, _) => IdentityConfig::Federation(Federation::Openai {
            identity_provider_id: required("identity_provider_id", &raw.identity_provider_id)?,
            service_account_id: required("service_account_id", &raw.service_account_id)?,
        }),
        (AnthropicFederation, Audience::Api { vendor: None | Some("anthropic"), base_url }, _) => {
            IdentityConfig::Federation(Federation::Anthropic {
                token_url: format!("{}/v1/oauth/token", base_url.strip_suffix("/v1").unwrap_or(base_url)),
                federation_rule_id: required("federation_rule_id", &raw.federation_rule_id)?,
                organization_id: required("organization_id", &raw.organization_id)?,
                service_account_id: raw.service_account_id.clone(),
                workspace_id: raw.workspace_id.clone(),
            })
        }
        (AwsKeys | AwsWebIdentity | AwsPodIdentity, ..) => return Err("this `type` is for Bedrock with a `region`".to_owned()),
        _ => return Err("this `type` is for another cloud or vendor".to_owned()),
    })
}

pub(super) fn is_plain(text: &str, others: &[u8]) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

const TYPES_HELP: &str = "docs/guides/clouds.md and docs/guides/provider-identity.md list what each `type` needs";
