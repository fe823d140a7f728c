//! The address of a provider at AWS, Google Cloud or Azure, and the identity of any provider.

pub mod identity;

use tidegate_cloud::IdentityConfig;
use tidegate_wire_core::{Cloud, ProviderInfo};

use self::identity::{Audience, Identity, IdentityKind, is_plain};
use super::credential::CredentialConfig;
use super::settings::{ProviderConfig, ServiceKind};
use crate::document::Place;
use crate::validator::Validator;

pub const BEDROCK: &str = "amazon-bedrock";
pub const MANTLE: &str = "amazon-bedrock-mantle";
pub const VERTEX: &str = "google-vertex";
pub const AZURE: &str = "azure";
pub const FOUNDRY: &str = "azure-foundry";

impl Validator<'_> {
    /// Fills in the placeholders of `info.base_url`, and notes the cloud.
    pub(crate) fn cloud(&mut self, raw: &ProviderConfig, info: &mut ProviderInfo, place: Place<'_>) {
        let vendor = info.inherits.as_deref().unwrap_or_default();
        let settings: [(&str, bool, &[&str]); 5] = [
            ("region", raw.region.is_some(), &[BEDROCK, MANTLE, VERTEX]),
            ("project", raw.project.is_some(), &[VERTEX]),
            ("resource", raw.resource.is_some(), &[AZURE, FOUNDRY]),
            ("deployments", !raw.deployments.0.is_empty(), &[AZURE, FOUNDRY]),
            ("global_profiles", raw.global_profiles, &[BEDROCK]),
        ];
        for (key, _, vendors) in settings.into_iter().filter(|(_, is_set, vendors)| *is_set && !vendors.contains(&vendor)) {
            self.error(place.get(key), format!("`{key}` has no effect for this provider"), format!("it is for `{}`", vendors.join("`, `")));
        }
        for (key, value) in [("region", &raw.region), ("project", &raw.project), ("resource", &raw.resource)] {
            let Some(value) = value else { continue };
            if !is_plain(value, b"-") {
                self.error(place.get(key), format!("`{value}` is not the name of a {key}"), "use letters, digits and `-`");
            }
            info.base_url = info.base_url.replace("{location}", "{region}").replace(&format!("{{{key}}}"), value);
        }
        // AWS has other domains in China and in the European Sovereign Cloud.
        for (partition, usual, own) in [
            ("cn-", ".amazonaws.com/", ".amazonaws.com.cn/"),
            ("cn-", ".api.aws/", ".api.amazonwebservices.com.cn/"),
            ("eusc-", ".amazonaws.com/", ".amazonaws.eu/"),
            ("eusc-", ".api.aws/", ".api.amazonwebservices.eu/"),
        ] {
            if raw.region.as_ref().is_some_and(|region| region.starts_with(partition)) {
                info.base_url = info.base_url.replace(usual, own);
            }
        }
        // Only a single region is the first word of Google's host.
        for (written, host) in
            [("global-aiplatform", "aiplatform"), ("eu-aiplatform", "aiplatform.eu.rep"), ("us-aiplatform", "aiplatform.us.rep")]
        {
            info.base_url = info.base_url.replace(&format!("://{written}."), &format!("://{host}."));
        }
        let clouds = [(BEDROCK, Cloud::Bedrock), (MANTLE, Cloud::BedrockMantle), (VERTEX, Cloud::Vertex)];
        info.cloud = clouds.into_iter().find(|(slug, _)| *slug == vendor && raw.region.is_some()).map(|(_, cloud)| cloud);
    }

    /// The identity, and the one credential that stands for it in health and metrics. `None` is a reported error.
    pub(crate) fn provider_identity(
        &mut self,
        raw: &ProviderConfig,
        identity: &Identity,
        info: &ProviderInfo,
        place: Place<'_>,
    ) -> Option<(IdentityConfig, CredentialConfig)> {
        let audience = match (info.inherits.as_deref().unwrap_or_default(), raw.region.as_deref()) {
            (BEDROCK, Some(region)) => Audience::Aws { service: "bedrock", region },
            (MANTLE, Some(region)) => Audience::Aws { service: "bedrock-mantle", region },
            (VERTEX, _) => Audience::Google,
            (AZURE, _) => Audience::Azure { scope: "https://cognitiveservices.azure.com/.default" },
            (FOUNDRY, _) => Audience::Azure { scope: "https://ai.azure.com/.default" },
            _ if matches!(raw.service, Some(ServiceKind::Webhook | ServiceKind::Teams | ServiceKind::Pagerduty)) => {
                self.error(place.get("identity"), "a webhook takes no `identity`", "give it `credentials`, or a secret in `headers`");
                return None;
            }
            _ => Audience::Api { vendor: info.inherits.as_deref(), base_url: &info.base_url },
        };
        let mut credential = match raw.credentials.len() {
            0 => CredentialConfig::new("identity", None),
            1 => self.credentials(raw, info, place)?.pop()?,
            _ => {
                self.error(
                    place.get("credentials"),
                    "an identity has at most one secret",
                    "add a provider with `inherits` for each account",
                );
                return None;
            }
        };
        if identity.kind == IdentityKind::Oauth && credential.secret.is_none() && raw.tls.cert.is_none() {
            self.error(place.get("identity"), "the client has no secret", "add `credentials: [env:NAME]`, or a certificate under `tls`");
            return None;
        }
        Some((self.identity(identity, audience, credential.secret.take(), place.get("identity"))?, credential))
    }
}

#[cfg(test)]
mod tests {
    use tidegate_runtime::proxy::Proxy;

    use super::*;
    use crate::document::Severity;
    use crate::resource::ProxyChoice;
    use crate::tests::parse;
    use crate::{Environment, Secrets};

    /// The provider, or the paths of the errors.
    fn validated(provider: &str) -> Result<ProviderConfig, Vec<String>> {
        let environment = Environment([("SECRET".to_owned(), "hunter2".to_owned())].into());
        let (config, report) = parse("test.yaml", format!("providers: {{ p: {{ {provider} }} }}"), &environment, Secrets::Required);
        let errors = report.problems.into_iter().filter(|problem| problem.severity == Severity::Error);
        config.map(|mut config| config.mesh.providers.remove(0)).ok_or_else(|| errors.map(|problem| problem.path).collect())
    }

    #[test]
    fn region_project_and_resource_complete_the_address() {
        let vertex = |host: &str, region: &str| format!("https://{host}.googleapis.com/v1/projects/x/locations/{region}/publishers/google");
        for (provider, url) in [
            ("amazon-bedrock, region: eusc-de-east-1", "https://bedrock-runtime.eusc-de-east-1.amazonaws.eu/openai/v1".to_owned()),
            ("amazon-bedrock, region: cn-north-1", "https://bedrock-runtime.cn-north-1.amazonaws.com.cn/openai/v1".to_owned()),
            (
                "amazon-bedrock-mantle, region: eusc-de-east-1",
                "https://bedrock-mantle.eusc-de-east-1.api.amazonwebservices.eu/openai/v1".to_owned(),
            ),
            ("amazon-bedrock, region: eu-north-1", "https://bedrock-runtime.eu-north-1.amazonaws.com/openai/v1".to_owned()),
            ("azure-foundry, resource: r", "https://r.services.ai.azure.com/anthropic".to_owned()),
            ("google-vertex, project: x, region: europe-west4", vertex("europe-west4-aiplatform", "europe-west4")),
            ("google-vertex, project: x, region: eu", vertex("aiplatform.eu.rep", "eu")),
            ("google-vertex, project: x, region: global", vertex("aiplatform", "global")),
        ] {
            assert_eq!(validated(&format!("credentials: [env:SECRET], inherits: {provider}")).unwrap().info.base_url, url);
        }
    }

    #[test]
    fn the_secret_of_an_identity_is_never_a_credential_that_is_sent() {
        let provider = validated("inherits: azure, resource: r, identity: {type: azure-client-secret}, credentials: [env:SECRET]").unwrap();
        assert!(provider.credentials[0].secret.is_none() && !format!("{provider:?}").contains("hunter2"));
        assert!(matches!(provider.identity, Some(IdentityConfig::Azure { client_secret: Some(_), .. })));
    }

    #[test]
    fn a_setting_that_would_have_no_effect_is_an_error() {
        let aws = "inherits: amazon-bedrock, region: r";
        let key = "credentials: [env:SECRET]";
        let oauth = "type: oauth, client_id: c";
        for (provider, path) in [
            (format!("inherits: openai, {key}, region: eu"), "region"),
            (format!("inherits: azure, {key}, resource: other.test/x"), "resource"),
            ("inherits: openai, identity: {type: aws-web-identity}".to_owned(), "identity"),
            (format!("{aws}, identity: {{type: google-metadata}}"), "identity"),
            (format!("{aws}, identity: {{type: aws-keys, access_key_id: A}}"), "identity"),
            (format!("{aws}, {key}, identity: {{type: aws-keys}}"), "identity"),
            (format!("{aws}, {key}, identity: {{type: aws-pod-identity}}"), "identity"),
            (format!("{aws}, identity: {{type: aws-pod-identity, external_id: e}}"), "identity"),
            (format!("inherits: google-vertex, project: x, region: eu, {key}, identity: {{type: google-service-account}}"), "identity"),
            ("inherits: openai, identity: {type: azure-workload}".to_owned(), "identity"),
            ("inherits: groq, identity: {type: openai-federation, identity_provider_id: a, service_account_id: b}".to_owned(), "identity"),
            ("inherits: anthropic, identity: {type: anthropic-federation, federation_rule_id: a}".to_owned(), "identity"),
            (format!("inherits: openai, identity: {{{oauth}, token_url: 'https://idp.test/t'}}"), "identity"),
            (format!("inherits: openai, {key}, identity: {{{oauth}}}"), "identity"),
            (format!("inherits: openai, {key}, identity: {{{oauth}, token_url: 'https://idp.test/t', tenant_id: t}}"), "identity"),
            (format!("inherits: openai, {key}, identity: {{{oauth}, token_url: 'http://idp.test/t'}}"), "identity.token_url"),
            (format!("inherits: openai, {key}, identity: {{{oauth}, token_url: 'https://10.0.0.1/t'}}"), "identity.token_url"),
            (format!("{aws}, {key}, proxy: 'http://user:password@proxy:3128'"), "proxy"),
            (format!("{aws}, {key}, proxy: 'socks5://proxy:1080'"), "proxy"),
            (format!("{aws}, {key}, proxy: direct"), "proxy"),
        ] {
            assert_eq!(validated(&provider).unwrap_err(), [format!("providers.p.{path}")], "{provider}");
        }
    }

    #[test]
    fn the_token_url_of_an_internal_provider_keeps_the_proxy_of_the_environment() {
        let identity = "identity: {type: oauth, client_id: c, token_url: 'https://idp.test/token'}";
        let provider = |more: &str| {
            validated(&format!(
                "base_url: 'https://llm.test', allow_private_addresses: true, credentials: [env:SECRET], {identity}, {more}"
            ))
        };
        assert_eq!(provider("").unwrap().token_endpoint.unwrap().proxy, ProxyChoice::Environment);
        assert_eq!(provider("proxy: none").unwrap().token_endpoint.unwrap().proxy, ProxyChoice::Direct);
    }

    #[test]
    fn an_internal_provider_has_no_proxy_unless_it_names_one() {
        let proxy = |more: &str| validated(&format!("base_url: 'https://llm.test', credentials: [none], {more}")).unwrap().proxy;
        assert_eq!([proxy(""), proxy("allow_private_addresses: true")], [ProxyChoice::Environment, ProxyChoice::Direct]);
        assert_eq!(proxy("allow_private_addresses: true, proxy: 'http://p:1'"), ProxyChoice::Through(Proxy::parse("p:1").unwrap()));
    }
}
