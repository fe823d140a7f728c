//! Requests, batches and experiments within a scope. Without [`Right::AllDetails`], a viewer sees only the requests of their own keys and tokens.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};

use tidegate_admin::read::{BatchList, ExperimentList, Explanation, RequestList, RequestQuery};
use tidegate_admin::{AdminError, Result};

use super::Reader;
use crate::access::{Right, Scope, require};
use crate::archive::Archived;
use crate::source::KeyInfo;

impl Reader<'_> {
    /// Whether the viewer may see this key's settings and requests.
    pub(crate) fn shows_details(&self, key: &KeyInfo) -> bool {
        self.scope.contains(&key.scope()) && (self.rights.has(Right::AllDetails) || self.scope.key.is_some() || self.is_own(key))
    }

    /// The ids of the keys and tokens whose requests the viewer may see; `None` for all in the scope.
    pub(crate) fn own_keys(&self) -> Option<Vec<String>> {
        let mut ids = self.own_api_keys()?;
        ids.extend(self.own_tokens());
        Some(ids)
    }

    /// The ids under which requests have the viewer's tokens.
    pub(crate) fn own_tokens(&self) -> Vec<String> {
        let (Some(person), Ok(catalog)) = (&self.viewer.person, self.catalog()) else { return Vec::new() };
        catalog.token_ids(person).collect()
    }

    /// [`Reader::own_keys`] without tokens.
    pub(crate) fn own_api_keys(&self) -> Option<Vec<String>> {
        if self.rights.has(Right::AllDetails) || self.scope.key.is_some() {
            return None;
        }
        let mut ids = Vec::new();
        self.keys(None, &mut |key| {
            ids.extend(self.is_own(&key).then_some(key.id));
            ControlFlow::Continue(())
        });
        Some(ids)
    }

    pub(crate) async fn requests(&self, query: &RequestQuery) -> Result<RequestList> {
        let mut list = self.data.source.requests(self.narrowed(query)?).await?;
        // It counts the requests of all clients.
        if !self.rights.has(Right::ReadMesh) {
            list.omitted = 0;
        }
        Ok(list)
    }

    pub(crate) async fn archived(&self, query: &RequestQuery, time: Range<u64>) -> Result<RequestList> {
        let absent = || AdminError::not_found("There is no archive. An operator can set `console.clickhouse`.");
        self.app.archive.as_ref().ok_or_else(absent)?.list(&self.narrowed(query)?, time).await
    }

    /// From an edge's memory, or from the list.
    pub(crate) async fn request(&self, id: &str) -> Result<Option<Explanation>> {
        let visible = self.narrowed(&RequestQuery::default())?;
        match self.data.source.explain(id).await {
            Err(error) if error.status == http::StatusCode::NOT_FOUND => Ok(None),
            found => Ok(Some(found?).filter(|found| visible.matches(&found.request))),
        }
    }

    pub(crate) async fn archived_request(&self, id: &str) -> Result<Option<Archived>> {
        let visible = self.narrowed(&RequestQuery::default())?;
        let Some(archive) = &self.app.archive else { return Ok(None) };
        Ok(archive.get(id).await?.filter(|found| visible.matches(&found.request)))
    }

    pub(crate) fn has_archive(&self) -> bool {
        self.app.archive.is_some()
    }

    /// The newest batches, and how many the whole mesh has listed.
    pub(crate) async fn batches(&self) -> Result<(BatchList, usize)> {
        require(&self.rights, Right::AllDetails)?;
        let mut list = self.data.source.batches().await?;
        let listed = list.batches.len();
        list.batches.retain(|batch| self.scope.contains(&Scope::of(batch.organisation.as_deref(), batch.workspace.as_deref())));
        Ok((list, listed))
    }

    pub(crate) fn experiments(&self) -> Result<ExperimentList> {
        require(&self.rights, Right::AllDetails)?;
        let catalog = self.catalog()?;
        let teams =
            catalog.teams.iter().filter(|team| self.scope.contains(&Scope::of(Some(&team.organisation), team.workspace.as_deref())));
        let only: Option<BTreeSet<String>> = (!self.scope.is_mesh()).then(|| teams.filter_map(|team| team.workspace.clone()).collect());
        self.data.source.experiments(only.as_ref())
    }

    fn narrowed(&self, query: &RequestQuery) -> Result<RequestQuery> {
        require(&self.rights, Right::Details)?;
        let Scope { organisation, workspace, key } = self.scope.clone();
        let keys = match (query.keys.clone(), self.own_keys()) {
            (Some(asked), Some(own)) => Some(asked.into_iter().filter(|id| own.contains(id)).collect()),
            (asked, own) => asked.or(own),
        };
        let workspace = workspace.or_else(|| query.workspace.clone());
        Ok(RequestQuery { organisation, workspace, key: key.or_else(|| query.key.clone()), keys, ..query.clone() })
    }
}
