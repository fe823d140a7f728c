//! Checks a change before it is stored, so that no edge has to reject it.
//!
//! What only an edge can know, such as whether its key opens a secret, is not checked. Responses name the edges that reject their configuration.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use http::StatusCode;
use secrecy::SecretString;
use tidegate_admin::api::RejectingEdge;
use tidegate_admin::{AdminError, Result};
use tidegate_proto::v1::Resource;
use tidegate_proto::{Kind, Problem};
pub use tidegate_spec::replicated::Proposal;

use super::{Admin, Validate};
use crate::cluster::upgrade::ResourceChange;
use crate::log::state::{Id, ResourceSet, State, is_risky};

pub(super) type Secrets = BTreeMap<String, SecretString>;
/// New bodies; `None` removes a resource.
pub(super) type Changes = BTreeMap<Id, Option<Bytes>>;

/// What a change needs to know of the connected edges.
pub(super) struct Connected {
    pub(super) regions: BTreeSet<String>,
    pub(super) rejecting: Vec<RejectingEdge>,
}

impl Connected {
    pub(super) fn proposal(&self, set: &ResourceSet, changes: &Changes, secrets: &Secrets) -> Proposal {
        let serving = (!self.regions.is_empty()).then(|| with(set, &Changes::new()));
        Proposal { resources: with(set, changes), secrets: secrets.clone(), serving, regions: self.regions.clone() }
    }
}

impl Admin {
    pub(super) async fn connected(&self) -> Connected {
        let edges = self.parts.edges.everywhere().await.edges;
        let regions = edges.iter().map(|edge| edge.region.clone()).collect();
        let rejecting = edges.into_iter().filter_map(|edge| Some(RejectingEdge { reason: edge.rejected?.reason, edge: edge.edge }));
        Connected { regions, rejecting: rejecting.collect() }
    }

    /// Checks whether the state with these changes can be used: by the edges that get it first and, when all get it at once, by the others too.
    /// Their settings must also be within the feature level.
    pub(super) async fn validate(
        &self,
        state: &State,
        edges: &Connected,
        changes: &Changes,
        secrets: &Secrets,
        immediate: bool,
    ) -> Result<()> {
        if changes.is_empty() {
            return self.validate_secrets(state, edges, secrets).await;
        }
        let is_rolling_out = state.newest().digest() != state.settled().digest();
        self.check(edges.proposal(state.newest(), changes, secrets)).await?;
        if is_rolling_out {
            let at_once = if immediate { changes.clone() } else { never_staged(changes) };
            if at_once.is_empty() {
                // Secrets are never staged.
                self.validate_secrets_in(state.settled(), edges, secrets).await?;
            } else {
                let problems = self.problems(edges.proposal(state.settled(), &at_once, secrets)).await?;
                if !problems.is_empty() {
                    let explained = problems.into_iter().map(|problem| Problem { help: vec![ROLLOUT_HELP.to_owned()], ..problem });
                    return Err(AdminError::invalid(explained.collect()));
                }
            }
        }
        self.upgrades().check_settings(resource_changes(state, changes)).await.map_err(AdminError::invalid)
    }

    /// Whether the part of a change that is never staged refers to the other part, as a team does to its new webhook. Edges that a rollout has
    /// not reached would reject that part alone.
    pub(super) async fn is_inseparable(&self, state: &State, edges: &Connected, changes: &Changes, secrets: &Secrets) -> Result<bool> {
        let at_once = never_staged(changes);
        let is_mixed = !at_once.is_empty() && at_once.len() < changes.len();
        Ok(is_mixed && !self.problems(edges.proposal(state.settled(), &at_once, secrets)).await?.is_empty())
    }

    /// Rejects the empty restrictions and broken patterns that the changes introduce. Stored ones stay, so that an unchanged file still applies.
    pub(super) fn reject_permissive(&self, state: &State, changes: &Changes) -> Result<()> {
        self.reject_introduced(resource_changes(state, changes))
    }

    /// The same for the policy of a key.
    pub(super) fn reject_permissive_policy(&self, before: &[u8], after: &[u8]) -> Result<()> {
        self.reject_introduced(vec![ResourceChange { kind: Kind::Key, name: None, before, after }])
    }

    fn reject_introduced(&self, changes: Vec<ResourceChange<'_>>) -> Result<()> {
        let mut problems = Vec::new();
        for ResourceChange { kind, name, before, after } in changes {
            let found = (self.parts.inspect)(kind, after).permissive;
            if found.is_empty() {
                continue;
            }
            let new = introduced((self.parts.inspect)(kind, before).permissive, found).into_iter();
            problems.extend(new.map(|problem| Problem { resource: name.map(|name| (&Id::new(kind, name)).into()), ..problem }));
        }
        if problems.is_empty() { Ok(()) } else { Err(AdminError::invalid(problems)) }
    }

    /// Rejects only the problems that these secrets cause, so that several missing ones can be put one by one.
    pub(super) async fn validate_secrets(&self, state: &State, edges: &Connected, secrets: &Secrets) -> Result<()> {
        self.validate_secrets_in(state.newest(), edges, secrets).await?;
        if state.newest().digest() != state.settled().digest() {
            self.validate_secrets_in(state.settled(), edges, secrets).await?;
        }
        Ok(())
    }

    async fn validate_secrets_in(&self, set: &ResourceSet, edges: &Connected, secrets: &Secrets) -> Result<()> {
        if secrets.is_empty() {
            return Ok(());
        }
        let present: Changes = secrets.keys().map(|name| (Id::new(Kind::Credential, name), Some(Bytes::new()))).collect();
        let mut problems = self.problems(edges.proposal(set, &present, secrets)).await?;
        if !problems.is_empty() {
            let known = self.problems(edges.proposal(set, &present, &Secrets::new())).await?;
            let known: BTreeSet<String> = known.iter().map(ToString::to_string).collect();
            problems.retain(|problem| !known.contains(&problem.to_string()));
        }
        if problems.is_empty() { Ok(()) } else { Err(AdminError::invalid(problems)) }
    }

    pub(super) async fn check(&self, proposal: Proposal) -> Result<()> {
        let problems = self.problems(proposal).await?;
        if problems.is_empty() { Ok(()) } else { Err(AdminError::invalid(problems)) }
    }

    async fn problems(&self, proposal: Proposal) -> Result<Vec<Problem>> {
        let validate = Validate::clone(&self.parts.validate);
        in_background(move || validate(&proposal).err().unwrap_or_default()).await
    }
}

/// A large mesh takes a while to compile.
pub(super) async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    tidegate_runtime::spawn_blocking(work).await.map_err(|error| {
        tracing::error!(%error, "configuration validation failed with an internal error; nothing was changed. Please report this bug");
        let message = "the rules failed on this set of resources; nothing was changed. Please report this";
        AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", message)
    })
}

fn never_staged(changes: &Changes) -> Changes {
    changes.iter().filter(|(id, _)| !is_risky(id)).map(|(id, body)| (id.clone(), body.clone())).collect()
}

const ROLLOUT_HELP: &str = "this holds for the edges that the running rollout has not reached: try again when it has ended";

/// The resources that the changes create or update, before and after.
fn resource_changes<'a>(state: &'a State, changes: &'a Changes) -> Vec<ResourceChange<'a>> {
    let change = |(id, after): (&'a Id, &'a Option<Bytes>)| {
        let before = state.newest().get(id).map_or(&[][..], |resource| &resource.body);
        Some(ResourceChange { kind: id.kind()?, name: Some(id.name()), before, after: after.as_ref()? })
    };
    changes.iter().filter_map(change).collect()
}

/// The resources of a set with changes, as the rules take them: without keys, which are many and have rules of their own.
pub(super) fn with(set: &ResourceSet, changes: &Changes) -> Vec<Resource> {
    let kept = set.iter().filter(|(id, _)| !id.kind().is_some_and(Kind::is_client) && !changes.contains_key(id));
    let mut resources: Vec<Resource> = kept.map(|(_, resource)| resource.as_ref().clone()).collect();
    resources.extend(changes.iter().filter_map(|(id, body)| Some(Resource { id: Some(id.into()), body: body.clone()?, revision: 0 })));
    resources
}

/// The findings that are not among the stored ones. One that has only moved within its list is not new.
fn introduced(stored: Vec<Problem>, mut found: Vec<Problem>) -> Vec<Problem> {
    let setting = |path: &str| path.split('[').map(|part| part.split_once(']').map_or(part, |(_, rest)| rest)).collect::<String>();
    let mut stored: BTreeSet<String> = stored.into_iter().map(|problem| problem.path).collect();
    found.retain(|problem| !stored.remove(&problem.path));
    let mut moved = BTreeMap::<String, usize>::new();
    for path in &stored {
        *moved.entry(setting(path)).or_default() += 1;
    }
    found.retain(|problem| moved.get_mut(&setting(&problem.path)).filter(|left| **left > 0).map(|left| *left -= 1).is_none());
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_finding_may_move_but_not_multiply() {
        let problem = |path: &&str| Problem { resource: None, path: (*path).to_owned(), message: String::new(), help: Vec::new() };
        let at = |paths: &[&str]| paths.iter().map(problem).collect::<Vec<_>>();
        for (found, new) in [
            (&["m[0].claims"][..], &[][..]),
            (&["m[0].claims", "m[1].claims"], &["m[0].claims"]),
            (&["m[2].claims", "m[3].claims"], &["m[3].claims"]),
            (&["m[1].only"], &["m[1].only"]),
        ] {
            let paths: Vec<_> = introduced(at(&["m[1].claims"]), at(found)).into_iter().map(|problem| problem.path).collect();
            assert_eq!(paths, new);
        }
    }
}
