//! AWS keys: static ones, IRSA, EKS Pod Identity, and a role that is assumed with any of them.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Uri};

use crate::config::{AssumeRole, AwsSource};
use crate::issuer::{self, FORM, element, read_file, variable};
use crate::sigv4::{self, AwsKeys, Unsigned};
use crate::token::{Credential, Token, unix_seconds};

pub(crate) async fn token(
    source: &AwsSource,
    role: Option<&AssumeRole>,
    region: &str,
    service: &'static str,
    now: u64,
) -> Result<Token, String> {
    let (mut keys, mut expires_at) = match source {
        AwsSource::Keys { access_key_id, secret_access_key } => {
            let access_key_id = access_key_id.clone();
            let secret_access_key = secret_access_key.0.clone();
            (AwsKeys { access_key_id, secret_access_key, session_token: None, region: region.to_owned(), service: STS }, u64::MAX)
        }
        AwsSource::WebIdentity => {
            let role = variable("AWS_ROLE_ARN")?;
            let token = read_file(&variable("AWS_WEB_IDENTITY_TOKEN_FILE")?).await?;
            sts(&[("Action", "AssumeRoleWithWebIdentity"), ("RoleArn", &role), ("WebIdentityToken", &token)], None, region, now).await?
        }
        AwsSource::PodIdentity => {
            let url = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")?;
            let token = match variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
                Ok(path) => read_file(&path).await?,
                Err(missing) => variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map_err(|_| missing)?,
            };
            let response = issuer::json(&issuer::send(Request::get(url).header(AUTHORIZATION, token), Bytes::new()).await?)?;
            temporary(|name| response[if name == "SessionToken" { "Token" } else { name }].as_str(), region)?
        }
    };
    if let Some(AssumeRole { arn, external_id }) = role {
        let mut fields = vec![("Action", "AssumeRole"), ("RoleArn", arn.as_str())];
        fields.extend(external_id.as_deref().map(|id| ("ExternalId", id)));
        (keys, expires_at) = sts(&fields, Some(&keys), region, now).await?;
    }
    Ok(Token::new(Credential::Aws(AwsKeys { service, ..keys }), expires_at))
}

/// Calls the region's STS, with a signature if there are `keys`.
async fn sts(fields: &[(&str, &str)], keys: Option<&AwsKeys>, region: &str, now: u64) -> Result<(AwsKeys, u64), String> {
    let url = sts_url(region, |name| variable(name).ok());
    // As in the SDKs, the variable names only the session of a web identity, which is the call without keys.
    let session = variable("AWS_ROLE_SESSION_NAME").ok().filter(|_| keys.is_none()).unwrap_or_else(|| "tidegate".to_owned());
    let uri: Uri = url.parse().map_err(|_| format!("`{url}` is not the address of STS"))?;
    let body = issuer::form(&[fields, &[("Version", "2011-06-15"), ("RoleSessionName", &session)]].concat());
    let mut headers = vec![(CONTENT_TYPE, HeaderValue::from_static(FORM))];
    if let Some(keys) = keys {
        let host = uri.authority().map_or("", |authority| authority.as_str());
        let unsigned = Unsigned { method: &Method::POST, host, path: uri.path(), headers: &headers, body: std::slice::from_ref(&body) };
        headers.extend(sigv4::sign(keys, &unsigned, now).ok_or("the keys have characters that a header cannot have")?);
    }
    let request = headers.into_iter().fold(Request::post(uri), |request, (name, value)| request.header(name, value));
    let response = issuer::send(request, body).await?;
    temporary(|name| element(&response, name), region)
}

/// The address of STS by the variables of AWS's SDKs.
fn sts_url(region: &str, variable: impl Fn(&str) -> Option<String>) -> String {
    let is_on = |name| variable(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let configured = variable("AWS_ENDPOINT_URL_STS").or_else(|| variable("AWS_ENDPOINT_URL"));
    // In GovCloud, the usual endpoint is the FIPS one.
    let host = if is_on("AWS_USE_FIPS_ENDPOINT") && !region.starts_with("us-gov-") { "sts-fips" } else { STS };
    configured
        .filter(|_| !is_on("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"))
        .unwrap_or_else(|| format!("https://{host}.{region}.{}", domain(region)))
}

fn temporary<'a>(field: impl Fn(&'static str) -> Option<&'a str>, region: &str) -> Result<(AwsKeys, u64), String> {
    let required = |name| field(name).ok_or_else(|| format!("the response has no `{name}`"));
    let keys = AwsKeys {
        access_key_id: required("AccessKeyId")?.to_owned(),
        secret_access_key: required("SecretAccessKey")?.into(),
        session_token: Some(required("SessionToken")?.into()),
        region: region.to_owned(),
        service: STS,
    };
    Ok((keys, unix_seconds(field("Expiration"))?))
}

fn domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    }
}

const STS: &str = "sts";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_of_the_sdks_decide_the_address_of_sts() {
        let all = ("AWS_ENDPOINT_URL", "https://all.test");
        let own = ("AWS_ENDPOINT_URL_STS", "https://sts.test");
        for (set, expected) in [
            (&[all][..], all.1),
            (&[all, own], own.1),
            (&[own, ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")], "https://sts.us-east-1.amazonaws.com"),
            (&[("AWS_USE_FIPS_ENDPOINT", "True")], "https://sts-fips.us-east-1.amazonaws.com"),
        ] {
            let variable = |name: &str| set.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
            assert_eq!(sts_url("us-east-1", variable), expected);
        }
        let fips = |name: &str| (name == "AWS_USE_FIPS_ENDPOINT").then(|| "true".to_owned());
        assert_eq!(sts_url("us-gov-west-1", fips), "https://sts.us-gov-west-1.amazonaws.com");
    }
}
