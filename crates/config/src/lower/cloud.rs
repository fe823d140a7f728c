//! A provider at a cloud: its address, its identity and its forward proxy.

use secrecy::SecretString;
use tidegate_cloud::{AssumeRole, AwsSource, IdentityConfig, Secret};
use tidegate_edge::config::{CredentialConfig, ProxyChoice};
use tidegate_runtime::proxy::Proxy;
use tidegate_wire::{Cloud, ProviderInfo};

use super::credential::is_placeholder;
use super::{Lowering, Place};
use crate::file::Provider;
use crate::file::cloud::{Identity, IdentityKind};

/// What an identity's tokens are for.
#[derive(Clone, Copy)]
pub(super) enum Audience<'a> {
    Aws { service: &'static str, region: &'a str },
    Google,
    Azure { scope: &'static str },
}

pub(crate) const BEDROCK: &str = "amazon-bedrock";
pub(crate) const MANTLE: &str = "amazon-bedrock-mantle";
pub(crate) const VERTEX: &str = "google-vertex";
pub(crate) const AZURE: &str = "azure";
pub(crate) const FOUNDRY: &str = "azure-foundry";

impl Lowering<'_> {
    /// Fills in the placeholders of `info.base_url`, and notes the cloud.
    pub(super) fn cloud(&mut self, raw: &Provider, info: &mut ProviderInfo, place: Place<'_>) {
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
    pub(super) fn provider_identity(
        &mut self,
        (raw, identity): (&Provider, &Identity),
        info: &ProviderInfo,
        place: Place<'_>,
    ) -> Option<(IdentityConfig, CredentialConfig)> {
        let audience = match (info.inherits.as_deref().unwrap_or_default(), raw.region.as_deref()) {
            (BEDROCK, Some(region)) => Audience::Aws { service: "bedrock", region },
            (MANTLE, Some(region)) => Audience::Aws { service: "bedrock-mantle", region },
            (VERTEX, _) => Audience::Google,
            (AZURE, _) => Audience::Azure { scope: "https://cognitiveservices.azure.com/.default" },
            (FOUNDRY, _) => Audience::Azure { scope: "https://ai.azure.com/.default" },
            _ => {
                let help = "it is for Bedrock with a `region`, Vertex AI and Azure; `inherits` names one of them";
                self.error(place.get("identity"), "this provider takes no `identity`", help);
                return None;
            }
        };
        let mut credential = match raw.credentials.len() {
            0 => CredentialConfig { name: "identity".to_owned(), weight: 1, secret: None, own_key: false },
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
        Some((self.identity(identity, audience, credential.secret.take(), place.get("identity"))?, credential))
    }

    /// `None` is a reported error.
    pub(super) fn identity(
        &mut self,
        raw: &Identity,
        audience: Audience<'_>,
        secret: Option<SecretString>,
        place: Place<'_>,
    ) -> Option<IdentityConfig> {
        let is_unread = secret.as_ref().is_some_and(is_placeholder);
        let config = identity_of(raw, audience, secret.map(Secret)).map_err(str::to_owned);
        let config = config.and_then(|config| if is_unread { Ok(config) } else { config.validate().map(|()| config) });
        config.inspect_err(|problem| self.error(place, problem, "docs/clouds.md lists what each `type` needs")).ok()
    }

    pub(super) fn proxy(&mut self, raw: &Provider, base_url: &str, place: Place<'_>) -> ProxyChoice {
        let proxy = match raw.proxy.as_deref() {
            None if raw.allow_private_addresses => return ProxyChoice::Direct,
            None | Some("environment") => return ProxyChoice::Environment,
            Some("none") => return ProxyChoice::Direct,
            Some(url) if url.contains('@') => Err("a password here would be stored in the clear".to_owned()),
            Some(_) if base_url.starts_with("http://") => Err("only HTTPS goes through a proxy".to_owned()),
            Some(url) if !url.contains("://") => Err("not the address of a proxy".to_owned()),
            Some(url) => Proxy::parse(url),
        };
        proxy.map(ProxyChoice::Through).unwrap_or_else(|problem| {
            self.error(place, problem, "write `http://host:port`, `none`, or `environment` for the proxy and password in HTTPS_PROXY");
            ProxyChoice::Direct
        })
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

fn is_plain(text: &str, others: &[u8]) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

#[cfg(test)]
mod tests {
    use tidegate_edge::config::ProviderConfig;

    use super::*;
    use crate::{Environment, Secrets};

    /// The provider, or the paths of the errors.
    fn lowered(provider: &str) -> Result<ProviderConfig, Vec<String>> {
        let environment = Environment([("SECRET".to_owned(), "hunter2".to_owned())].into());
        let reading = crate::read::read("test.yaml", format!("providers: {{ p: {{ {provider} }} }}"), &environment).unwrap();
        let (config, report) = crate::lower::lower(reading, &environment, Secrets::Required);
        let errors = report.problems.into_iter().filter(|problem| problem.severity == crate::problem::Severity::Error);
        config.map(|mut config| config.mesh.providers.remove(0)).ok_or_else(|| errors.map(|problem| problem.path).collect())
    }

    #[test]
    fn region_project_and_resource_complete_the_address() {
        let vertex = |host: &str, region: &str| format!("https://{host}.googleapis.com/v1/projects/x/locations/{region}/publishers/google");
        for (provider, url) in [
            ("amazon-bedrock, region: eu-north-1", "https://bedrock-runtime.eu-north-1.amazonaws.com/openai/v1".to_owned()),
            ("azure-foundry, resource: r", "https://r.services.ai.azure.com/anthropic".to_owned()),
            ("google-vertex, project: x, region: europe-west4", vertex("europe-west4-aiplatform", "europe-west4")),
            ("google-vertex, project: x, region: eu", vertex("aiplatform.eu.rep", "eu")),
            ("google-vertex, project: x, region: global", vertex("aiplatform", "global")),
        ] {
            assert_eq!(lowered(&format!("credentials: [env:SECRET], inherits: {provider}")).unwrap().info.base_url, url);
        }
    }

    #[test]
    fn the_secret_of_an_identity_is_never_a_credential_that_is_sent() {
        let provider = lowered("inherits: azure, resource: r, identity: {type: azure-client-secret}, credentials: [env:SECRET]").unwrap();
        assert!(provider.credentials[0].secret.is_none() && !format!("{provider:?}").contains("hunter2"));
        assert!(matches!(provider.identity, Some(IdentityConfig::Azure { client_secret: Some(_), .. })));
    }

    #[test]
    fn a_setting_that_would_have_no_effect_is_an_error() {
        let (aws, key) = ("inherits: amazon-bedrock, region: r", "credentials: [env:SECRET]");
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
            (format!("{aws}, {key}, proxy: 'http://user:password@proxy:3128'"), "proxy"),
            (format!("{aws}, {key}, proxy: 'socks5://proxy:1080'"), "proxy"),
            (format!("{aws}, {key}, proxy: direct"), "proxy"),
        ] {
            assert_eq!(lowered(&provider).unwrap_err(), [format!("providers.p.{path}")], "{provider}");
        }
    }

    #[test]
    fn an_internal_provider_has_no_proxy_unless_it_names_one() {
        let proxy = |more: &str| lowered(&format!("base_url: 'https://llm.test', credentials: [none], {more}")).unwrap().proxy;
        assert_eq!([proxy(""), proxy("allow_private_addresses: true")], [ProxyChoice::Environment, ProxyChoice::Direct]);
        assert_eq!(proxy("allow_private_addresses: true, proxy: 'http://p:1'"), ProxyChoice::Through(Proxy::parse("p:1").unwrap()));
    }
}
