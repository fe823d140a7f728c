//! A minimal Kubernetes API client, for Secrets, `ApiKey` resources, the size of a `StatefulSet` and the address of a pod. These 7 calls do
//! not justify a full client library.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidegate_admin::api::Received;
use tidegate_runtime::http_client::ClientLimits;

use super::Cluster;
use super::objects::{Failure, Page, Pod, StatefulSet, WithData};
use crate::admin_client::encode;
use crate::blocking_client::BlockingClient;

/// The content of a Secret, by key.
pub(super) type Content = BTreeMap<String, String>;

/// The API server of a cluster.
pub(super) struct ApiServer {
    client: BlockingClient,
    /// File of the service account's token; it is renewed while the pod runs.
    token: Option<PathBuf>,
    namespace: String,
}

/// A Secret as it was read, or as it will be created.
pub(super) struct Secret {
    pub(super) content: Content,
    /// The whole object. A change keeps what others have put there, and is rejected when the Secret has another version by then.
    object: Value,
}

impl Secret {
    /// One that does not exist yet.
    pub(super) fn new(namespace: &str, name: &str) -> Secret {
        let metadata = json!({ "name": name, "namespace": namespace, "labels": { "app.kubernetes.io/managed-by": "tidegate" } });
        Secret { content: Content::new(), object: json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque" }) }
    }

    /// Values that are not text are left out.
    fn of(response: Received<WithData>, name: &str) -> anyhow::Result<Secret> {
        let mut content = Content::new();
        for (key, value) in &response.data {
            let bytes = STANDARD.decode(value).with_context(|| format!("`{key}` of the Secret `{name}`"))?;
            content.extend(String::from_utf8(bytes).map(|text| (key.clone(), text)));
        }
        Ok(Secret { content, object: response.json })
    }

    /// Its labels, owners and the like. The next write stores changes of them.
    pub(super) fn metadata(&mut self) -> &mut Value {
        &mut self.object["metadata"]
    }

    /// The next [`ApiServer::put`] removes the keys that begin so, unless it writes them.
    pub(super) fn forget(&mut self, start: &str) {
        self.content.retain(|key, _| !key.starts_with(start));
        self.object["data"].as_object_mut().into_iter().for_each(|data| data.retain(|key, _| !key.starts_with(start)));
    }
}

impl ApiServer {
    /// The server that the arguments name, or that of the pod's own cluster. `timeout` is for each call.
    pub(super) fn of(cluster: &Cluster, timeout: Duration) -> anyhow::Result<ApiServer> {
        let namespace = cluster.namespace.clone();
        let limits = ClientLimits { timeout, max_response_bytes: MAX_RESPONSE_BYTES };
        if let Some(url) = &cluster.api {
            return Ok(ApiServer { client: BlockingClient::new(url, None, limits)?, token: None, namespace });
        }
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let (Some(host), Some(port)) = (variable("KUBERNETES_SERVICE_HOST"), variable("KUBERNETES_SERVICE_PORT")) else {
            bail!("this is no pod of a Kubernetes cluster: run `kubectl proxy` and give `--api http://127.0.0.1:8001`");
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let client = BlockingClient::new(&format!("https://{host}:{port}"), Some(&Path::new(ACCOUNT).join("ca.crt")), limits)?;
        Ok(ApiServer { client, token: Some(Path::new(ACCOUNT).join("token")), namespace })
    }

    /// The server of the pod's own cluster, for the pod's own namespace.
    pub(super) fn of_own_pod(timeout: Duration) -> anyhow::Result<ApiServer> {
        let namespace = std::fs::read_to_string(Path::new(ACCOUNT).join("namespace")).context("read the namespace of the pod")?;
        Self::of(&Cluster { namespace: namespace.trim().to_owned(), name: String::new(), api: None }, timeout)
    }

    /// A Secret of the release, if there is one.
    pub(super) fn secret(&self, name: &str) -> anyhow::Result<Option<Secret>> {
        self.secret_in(&self.namespace, name)
    }

    pub(super) fn secret_in(&self, namespace: &str, name: &str) -> anyhow::Result<Option<Secret>> {
        let (status, response) = self.call(Method::GET, &format!("/api/v1/namespaces/{namespace}/secrets/{name}"), &Value::Null)?;
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        Secret::of(good(status, response, &format!("read the Secret `{name}`"))?, name).map(Some)
    }

    /// Makes a Secret of the release, or changes the one that was read.
    pub(super) fn put(&self, name: &str, before: Option<&Secret>, content: &Content) -> anyhow::Result<()> {
        self.write(before.unwrap_or(&Secret::new(&self.namespace, name)), content).map(drop)
    }

    /// Stores a Secret with `content` added to what it has, and returns the new version.
    pub(super) fn write(&self, secret: &Secret, content: &Content) -> anyhow::Result<Secret> {
        let metadata = &secret.object["metadata"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let all = format!("/api/v1/namespaces/{}/secrets", metadata["namespace"].as_str().unwrap_or_default());
        let mut object = secret.object.clone();
        // The API server merges this into `data`.
        object["stringData"] = json!(content);
        let (status, response) = if metadata["resourceVersion"].is_null() {
            self.call(Method::POST, &all, &object)?
        } else {
            self.call(Method::PUT, &format!("{all}/{name}"), &object)?
        };
        Secret::of(good(status, response, &format!("write the Secret `{name}`"))?, name)
    }

    /// All objects at a path, as they were at one moment.
    pub(super) fn list<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<Vec<T>> {
        let mut items = Vec::new();
        let mut next = String::new();
        loop {
            let response = self.send(Method::GET, &format!("{path}?limit={PAGE}&continue={}", encode(&next)), &Value::Null)?;
            if !response.status().is_success() {
                bail!("list {path}: {}", failure(response.status(), &serde_json::from_slice(response.body()).unwrap_or_default()));
            }
            // Not through a `Value`, so that what `T` leaves out is never built.
            let page: Page<T> = serde_json::from_slice(response.body()).with_context(|| format!("list {path}"))?;
            items.extend(page.items);
            next = page.metadata.next;
            if next.is_empty() {
                return Ok(items);
            }
        }
    }

    /// Replaces the status of the object at a path, unless that has changed since the `resourceVersion` in `object`.
    pub(super) fn put_status(&self, path: &str, object: &Value) -> anyhow::Result<()> {
        let (status, response) = self.call(Method::PUT, &format!("{path}/status"), object)?;
        good::<Value>(status, response, "write the status").map(drop)
    }

    /// A StatefulSet, as the API server shows it.
    pub(super) fn stateful_set(&self, name: &str) -> anyhow::Result<Received<StatefulSet>> {
        let path = format!("/apis/apps/v1/namespaces/{}/statefulsets/{name}", self.namespace);
        let (status, response) = self.call(Method::GET, &path, &Value::Null)?;
        good(status, response, &format!("read the StatefulSet `{name}`"))
    }

    /// The address of a pod; `None` until it has one.
    pub(super) fn pod_address(&self, name: &str) -> anyhow::Result<Option<IpAddr>> {
        let (status, response) = self.call(Method::GET, &format!("/api/v1/namespaces/{}/pods/{name}", self.namespace), &Value::Null)?;
        let pod = good::<Pod>(status, response, &format!("read the pod `{name}`"))?;
        Ok(pod.status.pod_ip.parse().ok())
    }

    fn call(&self, method: Method, path: &str, body: &Value) -> anyhow::Result<(StatusCode, Value)> {
        let response = self.send(method, path, body)?;
        Ok((response.status(), serde_json::from_slice(response.body()).unwrap_or_default()))
    }

    fn send(&self, method: Method, path: &str, body: &Value) -> anyhow::Result<Response<Bytes>> {
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        let mut request = Request::builder().method(method).header(header::CONTENT_TYPE, "application/json");
        if let Some(path) = &self.token {
            let token = std::fs::read_to_string(path).with_context(|| format!("read the token {}", path.display()))?;
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        self.client.send(request, path, body)
    }
}

/// The name of this process's pod, if the pod has a service account.
pub(super) fn own_pod() -> Option<String> {
    std::env::var("POD_NAME").ok().filter(|_| Path::new(ACCOUNT).exists())
}

fn good<T: DeserializeOwned>(status: StatusCode, response: Value, what: &str) -> anyhow::Result<Received<T>> {
    if status.is_success() {
        return Received::read(response).context(what.to_owned());
    }
    bail!("{what}: {}", failure(status, &response))
}

fn failure(status: StatusCode, response: &Value) -> String {
    Failure::deserialize(response).map_or_else(|_| format!("the API server returned {status}"), |failure| failure.message)
}

/// Folder where a pod finds its service account.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Longest time for one call of a command.
pub(super) const CALL: Duration = Duration::from_secs(30);
/// Objects in one response. So many of the largest that Kubernetes stores, 1.5 MiB, stay below [`MAX_RESPONSE_BYTES`].
const PAGE: usize = 40;
/// Far above the 1 MiB that a Secret may hold.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
