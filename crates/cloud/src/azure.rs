//! Microsoft Entra tokens, for a client secret or a workload identity.

use crate::config::Secret;
use crate::issuer::{post_form, read_file, variable};
use crate::token::Token;

pub(crate) async fn token(
    tenant: Option<&str>,
    client: Option<&str>,
    secret: Option<&Secret>,
    scope: &str,
    now: u64,
) -> Result<Token, String> {
    let given_or = |given: Option<&str>, name| given.map_or_else(|| variable(name), |given| Ok(given.to_owned()));
    let tenant = given_or(tenant, "AZURE_TENANT_ID")?;
    let client = given_or(client, "AZURE_CLIENT_ID")?;
    let assertion;
    let mut fields = vec![("grant_type", "client_credentials"), ("client_id", &client), ("scope", scope)];
    match secret {
        Some(secret) => fields.push(("client_secret", secret.expose())),
        None => {
            assertion = read_file(&variable("AZURE_FEDERATED_TOKEN_FILE")?).await?;
            fields.push(("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"));
            fields.push(("client_assertion", &assertion));
        }
    }
    let authority = variable("AZURE_AUTHORITY_HOST").unwrap_or_else(|_| "login.microsoftonline.com".to_owned());
    let scheme = if authority.contains("://") { "" } else { "https://" };
    let url = format!("{scheme}{}/{tenant}/oauth2/v2.0/token", authority.trim_end_matches('/'));
    Token::of_oauth(&post_form(&url, &fields).await?, now)
}
