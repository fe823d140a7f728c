//! Google access tokens: of a service account's key, of the metadata server, and by workload identity federation.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use rustls_pki_types::PrivatePkcs8KeyDer;
use rustls_pki_types::pem::PemObject;
use serde_json::{Value, json};

use crate::config::Secret;
use crate::issuer::{self, post_form, read_file, variable};
use crate::token::{Credential, Token, unix_seconds};

pub(crate) struct ServiceAccount {
    key: RsaKeyPair,
    key_id: String,
    email: String,
    token_uri: String,
    quota_project: Option<String>,
}

impl ServiceAccount {
    pub(crate) fn parse(file: &Secret) -> Result<Self, String> {
        let file: Value = serde_json::from_str(file.expose()).map_err(|_| "the service account's key is not JSON")?;
        let field = |name| required(&file, name).map(str::to_owned);
        let der = PrivatePkcs8KeyDer::from_pem_slice(field("private_key")?.as_bytes()).ok();
        let key =
            der.and_then(|der| RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).ok()).ok_or("`private_key` is not an RSA key in PEM")?;
        Ok(Self {
            key,
            key_id: field("private_key_id")?,
            email: field("client_email")?,
            token_uri: field("token_uri")?,
            quota_project: field(QUOTA_PROJECT).ok(),
        })
    }

    pub(crate) async fn token(&self, now: u64) -> Result<Token, String> {
        let header = json!({ "alg": "RS256", "typ": "JWT", "kid": self.key_id });
        let claims = json!({ "iss": self.email, "scope": SCOPE, "aud": self.token_uri, "iat": now, "exp": now + 3_600 });
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let mut signature = vec![0; self.key.public_modulus_len()];
        self.key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature).map_err(|_| "the key cannot sign")?;
        let assertion = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
        let fields = [("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"), ("assertion", &assertion)];
        Ok(for_project(Token::of_oauth(&post_form(&self.token_uri, &fields).await?, now)?, self.quota_project.as_deref()))
    }
}

pub(crate) async fn metadata_token(now: u64) -> Result<Token, String> {
    let host = variable("GCE_METADATA_HOST").unwrap_or_else(|_| "metadata.google.internal".to_owned());
    let request = Request::get(format!("http://{host}/computeMetadata/v1/instance/service-accounts/default/token"));
    let response = issuer::json(&issuer::send(request.header("metadata-flavor", "Google"), Bytes::new()).await?)?;
    Ok(for_project(Token::of_oauth(&response, now)?, None))
}

/// Exchanges the pod's token (RFC 8693), and then impersonates a service account if the file names one.
pub(crate) async fn federated_token(now: u64) -> Result<Token, String> {
    let path = variable("GOOGLE_APPLICATION_CREDENTIALS")?;
    let file: Value = serde_json::from_str(&read_file(&path).await?).map_err(|_| format!("{path} is not JSON"))?;
    let source = &file["credential_source"];
    let unsupported =
        || format!("{path} is not an `external_account` with a `credential_source.file`; URLs and programs are not supported");
    let mut subject = read_file(source["file"].as_str().ok_or_else(unsupported)?).await?;
    if let Some(name) = source["format"]["subject_token_field_name"].as_str() {
        subject = required(&issuer::json(&subject)?, name)?.to_owned();
    }
    let options = file["workforce_pool_user_project"].as_str().map(|project| json!({ "userProject": project }).to_string());
    let mut fields = vec![
        ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
        ("audience", required(&file, "audience")?),
        ("scope", SCOPE),
        ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
        ("subject_token", &subject),
        ("subject_token_type", required(&file, "subject_token_type")?),
    ];
    fields.extend(options.as_deref().map(|options| ("options", options)));
    let quota_project = file[QUOTA_PROJECT].as_str();
    let federated = Token::of_oauth(&post_form(required(&file, "token_url")?, &fields).await?, now)?;
    let Some(url) = file["service_account_impersonation_url"].as_str() else { return Ok(for_project(federated, quota_project)) };
    let bearer = format!("Bearer {}", federated.sent_secret().unwrap_or_default());
    let request = Request::post(url).header(AUTHORIZATION, bearer).header(CONTENT_TYPE, "application/json");
    let response = issuer::json(&issuer::send(request, json!({ "scope": [SCOPE] }).to_string().into()).await?)?;
    let credential = Credential::Bearer(required(&response, "accessToken")?.into());
    Ok(for_project(Token::new(credential, unix_seconds(response["expireTime"].as_str())?), quota_project))
}

/// As in Google's libraries, the variable wins over the file.
fn for_project(token: Token, of_file: Option<&str>) -> Token {
    Token { quota_project: variable("GOOGLE_CLOUD_QUOTA_PROJECT").ok().or(of_file.map(str::to_owned)), ..token }
}

fn required<'a>(object: &'a Value, name: &str) -> Result<&'a str, String> {
    object[name].as_str().ok_or_else(|| format!("the field `{name}` is missing"))
}

const QUOTA_PROJECT: &str = "quota_project_id";
const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
