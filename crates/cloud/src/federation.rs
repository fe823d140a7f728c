//! Workload identity federation at OpenAI and Anthropic: a token of this pod's service account is exchanged for one of the vendor.

use http::HeaderValue;
use http::header::CONTENT_TYPE;
use serde_json::json;

use crate::issuer::TokenEndpoint;
use crate::kubernetes;
use crate::token::{ANTHROPIC_BETA, Token};

/// How a vendor knows the service account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Federation {
    /// By RFC 7523, in JSON.
    Anthropic {
        /// At the provider's own address, because a token works only where it was issued.
        token_url: String,
        /// The rule that matches the service account.
        federation_rule_id: String,
        /// Anthropic's organization.
        organization_id: String,
        /// Anthropic's service account.
        service_account_id: Option<String>,
        /// Needed if the rule has several workspaces.
        workspace_id: Option<String>,
    },
    /// By RFC 8693, in JSON.
    Openai {
        /// The entry of the cluster.
        identity_provider_id: String,
        /// OpenAI's service account.
        service_account_id: String,
    },
}

impl Federation {
    pub(crate) fn token_url(&self) -> &str {
        match self {
            Self::Anthropic { token_url, .. } => token_url,
            Self::Openai { .. } => "https://auth.openai.com/oauth/token",
        }
    }

    /// The audiences are those of the vendors' guides. As settings, they would give a token for the cluster or a cloud to whoever sets `base_url`.
    pub(crate) async fn token(&self, endpoint: &TokenEndpoint, now: u64) -> Result<Token, String> {
        let mut headers = vec![(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        let (request, beta) = match self {
            Self::Anthropic { token_url: _, federation_rule_id, organization_id, service_account_id, workspace_id } => {
                headers.push((ANTHROPIC_BETA, HeaderValue::from_static("oauth-2025-04-20,oidc-federation-2026-04-01")));
                let mut request = json!({
                    "grant_type": "urn:ietf:params:oauth:grant-type:jwt-bearer",
                    "assertion": kubernetes::new_token("https://api.anthropic.com").await?,
                    "federation_rule_id": federation_rule_id,
                    "organization_id": organization_id,
                });
                for (name, id) in [("service_account_id", service_account_id), ("workspace_id", workspace_id)] {
                    if let Some(id) = id {
                        request[name] = json!(id);
                    }
                }
                (request, Some("oauth-2025-04-20"))
            }
            Self::Openai { identity_provider_id, service_account_id } => {
                let request = json!({
                    "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
                    "subject_token": kubernetes::new_token("https://api.openai.com/v1").await?,
                    "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
                    "identity_provider_id": identity_provider_id,
                    "service_account_id": service_account_id,
                });
                (request, None)
            }
        };
        let response = endpoint.post(headers, request.to_string().into()).await?;
        Ok(Token { anthropic_beta: beta, ..Token::of_oauth(&response, now)? })
    }
}
