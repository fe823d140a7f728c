//! What is read of the objects of the Kubernetes API.

use std::collections::BTreeMap;

use serde::Deserialize;

/// A `ConfigMap`, or a Secret, whose values are in Base64.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct WithData {
    pub(super) data: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ConfigMapList {
    pub(super) items: Vec<WithData>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StatefulSet {
    pub(super) metadata: Metadata,
    pub(super) spec: StatefulSetSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Metadata {
    #[serde(rename = "deletionTimestamp")]
    pub(super) deletion_timestamp: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StatefulSetSpec {
    pub(super) replicas: Option<u64>,
    pub(super) ordinals: Ordinals,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Ordinals {
    pub(super) start: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub(super) status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PodStatus {
    #[serde(rename = "podIP")]
    pub(super) pod_ip: String,
}

/// A part of a list. `items` is required, because a response that is no list must not pass for an empty one.
#[derive(Deserialize)]
pub(super) struct Page<T> {
    pub(super) metadata: PageMetadata,
    pub(super) items: Vec<T>,
}

#[derive(Deserialize)]
pub(super) struct PageMetadata {
    #[serde(default, rename = "continue")]
    pub(super) next: String,
}

#[derive(Deserialize)]
pub(super) struct Failure {
    pub(super) message: String,
}
