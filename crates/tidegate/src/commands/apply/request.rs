//! The request of `/plan` and `/apply` for a file.

use std::ops::Not;

use http::Method;
use secrecy::ExposeSecret;
use serde::Serialize;
use serde_json::{Value, json};
use tidegate_admin::api::{ChangeResponse, IdView, Received};
use tidegate_config::resources::ResourceFile;

use crate::admin_client::{AdminClient, encode};

/// It has secrets, and so no `Debug`.
#[derive(Clone, Default, Serialize)]
pub(crate) struct ChangeRequest {
    pub(crate) upserts: Vec<Upsert>,
    pub(crate) removes: Vec<IdView>,
    pub(crate) secrets: Vec<Value>,
    pub(crate) prune: bool,
    pub(crate) immediate: bool,
    pub(crate) reason: String,
    pub(crate) expected_revision: Option<u64>,
    pub(crate) manager: Option<String>,
    pub(crate) force_conflicts: bool,
    /// Where people can edit what is applied.
    #[serde(skip)]
    pub(crate) source: String,
}

#[derive(Clone, Serialize)]
pub(crate) struct Upsert {
    kind: &'static str,
    name: String,
    spec: Value,
    #[serde(skip_serializing_if = "Not::not")]
    from_catalog: bool,
}

impl ChangeRequest {
    pub(crate) fn of(file: &mut ResourceFile) -> Self {
        file.date_prices();
        let upserts = file.resources.iter().map(|resource| Upsert {
            kind: resource.kind.as_str(),
            name: resource.name.clone(),
            spec: serde_json::from_slice(&resource.body).unwrap_or_default(),
            from_catalog: resource.shipped,
        });
        let secrets = file.secrets.iter().map(|secret| {
            let text = secret.secret.as_ref().map(ExposeSecret::expose_secret);
            json!({ "provider": secret.provider, "credential": secret.credential, "secret": text, "reference": secret.reference })
        });
        Self { upserts: upserts.collect(), secrets: secrets.collect(), ..Self::default() }
    }

    /// Its resources without `from_catalog`, as the digest in the stored record of `kubernetes reconcile` covers them.
    pub(crate) fn content(&self) -> Value {
        self.upserts.iter().map(|upsert| json!(Upsert { from_catalog: false, ..upsert.clone() })).collect()
    }

    pub(crate) fn plan(&self, client: &AdminClient) -> anyhow::Result<Received<ChangeResponse>> {
        self.send("plan", client)
    }

    pub(crate) fn apply(&self, client: &AdminClient) -> anyhow::Result<Received<ChangeResponse>> {
        self.send("apply", client)
    }

    fn send(&self, route: &str, client: &AdminClient) -> anyhow::Result<Received<ChangeResponse>> {
        client.send_json(Method::POST, &format!("/{route}?source={}", encode(&self.source)), self)
    }
}
