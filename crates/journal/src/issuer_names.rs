//! The names that entries of `issuers` have had at an edge. Usage is recorded under the name, and must go on counting when an entry is renamed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tidegate_durable::Readers;

/// By the URL of the identity provider. The file has the same as JSON.
#[derive(Default)]
pub struct IssuerNames {
    path: Option<PathBuf>,
    by_url: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

impl IssuerNames {
    pub(crate) fn open(directory: &Path) -> Self {
        let path = directory.join("issuer-names");
        let by_url = std::fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        Self { path: Some(path), by_url: Mutex::new(by_url) }
    }

    /// Notes this name of an identity provider, and returns all that it has had.
    pub fn with(&self, url: &str, name: &str) -> BTreeSet<String> {
        let url = url.trim_end_matches('/');
        let mut by_url = self.by_url.lock();
        if by_url.entry(url.to_owned()).or_default().insert(name.to_owned())
            && let Some(path) = &self.path
            && let Err(error) = tidegate_durable::replace(path, &serde_json::to_vec(&*by_url).unwrap_or_default(), Readers::Owner)
        {
            tracing::warn!(%error, "cannot store the names of issuers; renaming one would restart its people's budgets");
        }
        by_url[url].clone()
    }
}
