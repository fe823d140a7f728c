//! Issuers of tokens.

use tidegate_edge::config::{ClaimMapping, IssuerConfig, KeySource, LoginClient};
use tidegate_identity::{PersonId, is_confidential};

use super::{Lowering, Names, Place};
use crate::file::issuer::{Issuer, Login, Mapping};
use crate::scalar::Named;

impl Lowering<'_> {
    pub(super) fn issuers(&mut self, issuers: &Named<Issuer>, names: &Names, place: Place<'_>) -> Vec<IssuerConfig> {
        let each = issuers.0.iter().map(|(name, raw)| {
            self.slug_of(name, "an issuer", place);
            self.issuer(name, raw, names, place.get(name))
        });
        each.collect()
    }

    fn issuer(&mut self, name: &str, raw: &Issuer, names: &Names, place: Place<'_>) -> IssuerConfig {
        let (keys, fetched) = match raw.jwks.as_deref() {
            None => (KeySource::Discovery, Some(("issuer", &*raw.issuer))),
            Some("kubernetes") => (KeySource::Kubernetes, None),
            Some(url) => (KeySource::Url(url.to_owned()), Some(("jwks", url))),
        };
        if let Some((field, url)) = fetched.filter(|(_, url)| !is_confidential(url)) {
            self.error(
                place.get(field),
                format!("keys cannot be fetched safely from `{url}`"),
                "use `https://`; plain HTTP is for loopback only",
            );
        }
        if raw.audiences.is_empty() || raw.audiences.iter().any(String::is_empty) {
            self.error(place.get("audiences"), "no audience", "name the `aud` of the tokens that are meant for this gateway");
        }
        if raw.mappings.is_empty() {
            self.error(
                place.get("mappings"),
                "no mappings: every token would be rejected",
                "add one, such as `{claims: {groups: ai-users}}`",
            );
        }
        let is_subject = |text: &String| !text.contains('*') && PersonId::split_usage_key(text).is_none_or(|(issuer, _)| issuer != name);
        if let Some(index) = raw.disabled_subjects.iter().position(|text| !is_subject(text)) {
            let help = format!("write one exact subject, without `*` and without `jwt:{name}:`");
            self.error(place.get("disabled_subjects").item(index), "this would disable nobody", help);
        }
        IssuerConfig {
            name: name.to_owned(),
            issuer: raw.issuer.clone(),
            audiences: raw.audiences.clone(),
            keys,
            ca: raw.ca.as_ref().and_then(|path| self.ca_file(path, place.get("ca"))),
            subject_claim: raw.subject_claim.clone().unwrap_or_else(|| "sub".to_owned()),
            disabled_subjects: raw.disabled_subjects.clone(),
            login: raw.login.as_ref().map(|login| self.login(login, place.get("login"))),
            mappings: raw
                .mappings
                .iter()
                .enumerate()
                .map(|(index, raw)| self.mapping(raw, names, place.get("mappings").item(index)))
                .collect(),
        }
    }

    fn login(&mut self, raw: &Login, place: Place<'_>) -> LoginClient {
        if raw.client_secret.as_ref().is_some_and(|secret| ["env:", "file:"].iter().any(|prefix| secret.starts_with(prefix))) {
            let help = "write the value itself if it may be public; otherwise people set TIDEGATE_CLIENT_SECRET for `tidegate login`";
            self.error(place.get("client_secret"), "edges publish this value, so it cannot refer to a secret", help);
        }
        let usual_scopes = || ["openid", "profile", "email", "offline_access"].map(str::to_owned).into();
        LoginClient {
            id: raw.client_id.clone(),
            secret: raw.client_secret.clone(),
            scopes: raw.scopes.clone().unwrap_or_else(usual_scopes),
        }
    }

    fn mapping(&mut self, raw: &Mapping, names: &Names, place: Place<'_>) -> ClaimMapping {
        // The leader finds a global limit by its owner, and the holder of a token is no resource.
        if let Some(index) = raw.policy.limits.iter().position(|limit| limit.global) {
            let help = "put it on the workspace, with `per_user: true`";
            self.error(place.get("policy").get("limits").item(index).get("global"), "a limit of a mapping cannot be global", help);
        }
        let policy = self.key_policy(&raw.policy, Some(names), place.get("policy"));
        ClaimMapping { claims: raw.claims.0.clone(), workspace: raw.workspace.clone(), policy }
    }
}
