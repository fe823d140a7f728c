//! The one path by which `/apply`, `PUT` and `DELETE` change the configuration: plan, validate, check roles, seal secrets, write.

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;
use prost::Message;
use schemars::JsonSchema;
use secrecy::SecretString;
use serde::Deserialize;
use tidegate_admin::api::{ChangeResponse, ConflictView, CredentialName, NotPruned, PlanView, UsedOwner};
use tidegate_admin::{AdminError, Result};
use tidegate_proto::v1::{Change, RejectionCode, SealedCredential, command};
use tidegate_proto::{FeatureLevel, Kind, Problem};

use super::Admin;
use super::credentials::{fingerprint, seal};
use super::planning::{self, Intent, Plan};
use super::privileges::{Review, Staging, authorize};
use super::request::WriteContext;
use super::validation::{Changes, Secrets};
use super::views::change_view;
use crate::log::ownership::{Conflict, Mode, ROOT};
use crate::log::proposer::SubmitError;
use crate::log::state::{Id, ManagerChanges, State};

/// How a change is made.
pub(super) struct Options<'a> {
    pub(super) secrets: &'a [SecretInput],
    pub(super) immediate: bool,
    pub(super) dry_run: bool,
    pub(super) conflicts: Conflicts,
}

/// What happens when a change takes fields from another manager.
#[derive(Clone, Copy)]
pub(super) enum Conflicts {
    /// It fails, with this advice.
    Reject(&'static str),
    /// The response lists them.
    Report,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SecretInput {
    pub(super) provider: String,
    pub(super) credential: String,
    /// Without it the secret has to be there already.
    #[schemars(with = "Option<String>")]
    pub(super) secret: Option<SecretString>,
    /// Where the client looked for it, for messages.
    pub(super) reference: Option<String>,
}

impl Admin {
    /// Makes a change, or only plans it. `precondition` is asked about each state that the change is planned on.
    pub(super) async fn change(
        &self,
        context: &WriteContext,
        intent: &Intent,
        options: Options<'_>,
        precondition: impl Fn(&State) -> Result<()>,
    ) -> Result<ChangeResponse> {
        let edges = self.connected().await;
        let mut rejection = None;
        for _ in 0..ATTEMPTS {
            let state = self.read(context.consistency).await?;
            if !options.dry_run && state.has_applied(&context.request_id) {
                // The precondition of a repeated request no longer holds, and the state returns its first outcome.
                let applied = self.write(context, command::Body::Change(Change::default())).await?;
                let nothing = response_of(&state, &Plan::default(), options.dry_run);
                return Ok(ChangeResponse { written: Some((&applied).into()), rejecting_edges: edges.rejecting, ..nothing });
            }
            precondition(&state)?;
            let plan = planning::plan(&state, intent);
            if let (Conflicts::Reject(help), false) = (options.conflicts, plan.conflicts.is_empty()) {
                return Err(conflict_error(&plan.conflicts, help));
            }
            let (mut new_secrets, missing) = new_secrets(&state, options.secrets, |sealed| self.has_lost_key_of(sealed))?;
            let is_file = intent.writer.mode == Mode::Apply;
            let replaced: Vec<&SecretInput> = new_secrets.extract_if(.., |new| is_file && new.was_replaced(&state)).collect();
            new_secrets.iter().filter(|_| is_file).try_for_each(|new| new.reject_replaced_as_another(&state))?;
            let secrets: Secrets = new_secrets.iter().filter_map(|new| Some((new.name(), new.secret.clone()?))).collect();
            let review = Review { inspect: &self.parts.inspect, state: &state, changes: &plan.changes, secrets: &secrets };
            // The first configuration is not staged, because there is nothing before it to protect. Staged, it would leave most edges without a
            // model, and yet ready: an organisation in it, which is never staged, makes them so.
            let is_at_once = options.immediate || self.is_embedded() || state.settled().of_kind(Kind::Endpoint).next().is_none();
            let not_staged = match review.moves_with_new_secret() {
                _ if is_at_once => None,
                Some(id) => Some(format!("the new secret of {id} must not reach its old destination")),
                None => self.is_inseparable(&state, &edges, &plan.changes, &secrets).await?.then(|| INSEPARABLE.to_owned()),
            };
            let immediate = is_at_once || not_staged.is_some();
            review.reject_secrets_for_old_destinations(Staging::of(immediate))?;
            with_missing(missing, self.validate(&state, &edges, &plan.changes, &secrets, immediate).await)?;
            self.reject_permissive(&state, &plan.changes)?;
            self.reject_new_faults(&state, &plan.changes).await?;
            let name = |new: &&SecretInput| CredentialName { provider: new.provider.clone(), credential: new.credential.clone() };
            let mut response = ChangeResponse {
                secrets: new_secrets.iter().map(name).collect(),
                replaced_secrets: replaced.iter().map(name).collect(),
                not_staged,
                rejecting_edges: edges.rejecting.clone(),
                ..response_of(&state, &plan, options.dry_run)
            };
            response.plan.needs = review.needed_roles();
            if options.dry_run {
                return Ok(response);
            }
            authorize(&context.principal, &response.plan)?;
            let mut change = self.sealed_change(review, &plan.managers, &new_secrets, immediate)?;
            if is_file {
                change.credentials.iter_mut().for_each(|sealed| sealed.replaced.clear());
            }
            match self.write(context, command::Body::Change(change)).await {
                Ok(applied) => return Ok(ChangeResponse { written: Some((&applied).into()), ..response }),
                // Another change came first: plan again on the new state.
                Err(SubmitError::Rejected(rejected)) if rejected.code() == RejectionCode::Conflict => rejection = Some(rejected),
                Err(error) => return Err(error.into()),
            }
        }
        Err(rejection.unwrap_or_default().into())
    }

    /// As after a restore without the sealing key. In a mesh, edges may have a key that this node does not know.
    fn has_lost_key_of(&self, sealed: &SealedCredential) -> bool {
        self.is_embedded() && self.parts.keyring.as_ref().is_some_and(|keyring| keyring.ids().all(|id| id != sealed.kek_id))
    }

    fn sealed_change(&self, review: Review<'_>, managers: &ManagerChanges, secrets: &[&SecretInput], immediate: bool) -> Result<Change> {
        let state = review.state;
        let staging = Staging::of(immediate);
        let mut change = Change {
            bindings: review.bindings(review.changes.keys(), staging),
            ownership: state.ownership_of(managers.clone()),
            ..state.change_to(review.changes.clone(), immediate)
        };
        for new in secrets {
            let SecretInput { provider, credential, secret: Some(secret), .. } = new else { continue };
            let destinations = review.destinations_of_new(provider, credential, staging);
            change.credentials.push(SealedCredential { destinations, ..seal(&self.parts, state, provider, credential, secret)? });
        }
        Ok(change)
    }
}

/// A change is checked against this state, so it must not be written for another revision.
pub(super) fn expect_revision(state: &State, expected: Option<u64>) -> Result<()> {
    let Some(expected) = expected.filter(|expected| *expected != state.revision()) else { return Ok(()) };
    let message = format!("revision {expected} was expected, the state is at revision {}", state.revision());
    Err(AdminError { revision: Some(state.revision()), ..AdminError::new(StatusCode::CONFLICT, "conflict", message) })
}

/// `kept` are owners with the number of their keys.
pub(super) fn plan_view(
    state: &State,
    changes: &Changes,
    managers: &ManagerChanges,
    kept: &BTreeMap<Id, usize>,
    dry_run: bool,
) -> PlanView {
    let view = |(id, after): (&Id, &Option<_>)| change_view(id, state.newest().get(id).map(|stored| &stored.body), after.as_ref());
    PlanView {
        base_revision: state.revision(),
        dry_run,
        changes: changes.iter().map(view).collect(),
        ownership_changes: managers.iter().filter(|(id, new)| !changes.contains_key(id) && state.managers(id) != new.as_slice()).count(),
        kept: with_keys(kept),
        needs: Vec::new(),
    }
}

pub(super) fn revokes_keys_of_removed_owners(state: &State) -> bool {
    state.feature_level() >= FeatureLevel::V8
}

fn may_strand_batches(state: &State, id: &Id, after: Option<&[u8]>) -> bool {
    let read = |body: &[u8]| serde_json::from_slice::<serde_json::Value>(body).unwrap_or_default();
    let Some(before) = state.newest().get(id).filter(|_| id.kind() == Some(Kind::Provider)).map(|stored| read(&stored.body)) else {
        return false;
    };
    let after = after.map(read).unwrap_or_default();
    let is_kept = |credential| after["credentials"].as_array().is_some_and(|all| all.contains(credential));
    let keeps_account = ["base_url", "dialect", "identity"].iter().all(|name| before[name] == after[name])
        && before["credentials"].as_array().into_iter().flatten().all(is_kept);
    !before["native_batches"].is_null() && (after.is_null() || !keeps_account)
}

fn response_of(state: &State, plan: &Plan, dry_run: bool) -> ChangeResponse {
    let conflict = |(id, Conflict { field, manager }): (Id, Conflict)| ConflictView { id: (&id).into(), field, manager };
    let orphaned = with_keys(&state.keys_of_removed_owners(&plan.changes));
    ChangeResponse {
        plan: plan_view(state, &plan.changes, &plan.managers, &plan.kept_for_keys, dry_run),
        conflicts: plan.conflicts.iter().cloned().map(conflict).collect(),
        not_pruned: plan.not_pruned.iter().map(|(id, reason)| NotPruned { id: id.into(), reason: reason.clone() }).collect(),
        revokes_orphaned: !orphaned.is_empty() && revokes_keys_of_removed_owners(state),
        orphaned,
        needed_by_batches: plan
            .changes
            .iter()
            .filter(|(id, after)| may_strand_batches(state, id, after.as_deref()))
            .map(|(id, _)| id.into())
            .collect(),
        secrets: Vec::new(),
        replaced_secrets: Vec::new(),
        not_staged: None,
        rejecting_edges: Vec::new(),
        written: None,
    }
}

impl SecretInput {
    fn name(&self) -> String {
        format!("{}/{}", self.provider, self.credential)
    }

    /// Whether the credential had this secret before somebody replaced it.
    fn was_replaced(&self, state: &State) -> bool {
        self.was_replaced_as(&self.name(), state)
    }

    fn was_replaced_as(&self, name: &str, state: &State) -> bool {
        let present = state.get(Kind::Credential, name).and_then(|resource| SealedCredential::decode(resource.body.clone()).ok());
        present
            .zip(self.secret.as_ref())
            .is_some_and(|(present, secret)| present.replaced.iter().any(|old| old.fingerprint == fingerprint(&old.cluster, name, secret)))
    }

    /// A credential that is renamed, or moves from a variable into a file, would bring its replaced secret back.
    fn reject_replaced_as_another(&self, state: &State) -> Result<()> {
        let prefix = format!("{}/", self.provider);
        let mut others = state.newest().of_kind(Kind::Credential).map(|(id, _)| id.name()).filter(|name| name.starts_with(&prefix));
        let Some(other) = others.find(|name| self.was_replaced_as(name, state)) else { return Ok(()) };
        Err(AdminError::bad_request(format!("`{}` has the secret that was replaced in `{other}`: give it the new one", self.name())))
    }
}

fn conflict_error(conflicts: &[(Id, Conflict)], help: &str) -> AdminError {
    let problem = |(id, Conflict { field, manager }): &(Id, Conflict)| Problem {
        resource: Some(id.into()),
        path: if field == ROOT { String::new() } else { field.clone() },
        message: format!("it is managed by {manager}"),
        help: vec![help.to_owned()],
    };
    AdminError { status: StatusCode::CONFLICT, code: "ownership_conflict", ..AdminError::invalid(conflicts.iter().map(problem).collect()) }
}

/// Adds the missing secrets to what validation found, so that neither hides the other.
fn with_missing(missing: Vec<Problem>, validated: Result<()>) -> Result<()> {
    if missing.is_empty() {
        return validated;
    }
    let is_repeated = |found: &Problem| missing.iter().any(|known| known.resource == found.resource && found.path.starts_with(&known.path));
    let others: Vec<Problem> = validated.err().into_iter().flat_map(|error| error.problems).filter(|found| !is_repeated(found)).collect();
    Err(AdminError::invalid([others, missing].concat()))
}

/// The secrets that are not stored with this value, and a problem for each that is neither given nor stored.
fn new_secrets<'s>(
    state: &State,
    secrets: &'s [SecretInput],
    is_lost: impl Fn(&SealedCredential) -> bool,
) -> Result<(Vec<&'s SecretInput>, Vec<Problem>)> {
    let mut new = Vec::new();
    let mut problems = Vec::new();
    let mut seen = BTreeSet::new();
    for input in secrets {
        let name = input.name();
        if !seen.insert(name.clone()) {
            return Err(AdminError::bad_request(format!("secret `{name}` is given twice")));
        }
        let present = state.get(Kind::Credential, &name).and_then(|resource| SealedCredential::decode(resource.body.clone()).ok());
        match (&input.secret, present) {
            (Some(secret), Some(present)) if present.fingerprint == fingerprint(&present.cluster, &name, secret) && !is_lost(&present) => {}
            (Some(_), _) => new.push(input),
            (None, Some(_)) => {}
            (None, None) => problems.push(Problem {
                resource: Some((&Id::new(Kind::Provider, &input.provider)).into()),
                path: "credentials".to_owned(),
                message: format!("the secret `{}` is neither given nor in the agreed state", input.credential),
                help: vec![match input.reference.as_deref() {
                    Some("sealed") => "write `env:NAME` or `file:PATH` in place of `sealed`, and apply again".to_owned(),
                    Some(reference) => format!("make `{reference}` available where this is applied, and apply again"),
                    None => "give it with the change".to_owned(),
                }],
            }),
        }
    }
    Ok((new, problems))
}

fn with_keys(owners: &BTreeMap<Id, usize>) -> Vec<UsedOwner> {
    owners.iter().map(|(id, keys)| UsedOwner { id: id.into(), keys: *keys }).collect()
}

const INSEPARABLE: &str = "a team, guardrail or issuer, which is never staged, refers to another part of the change";
/// How often a change is planned again because the state has changed meanwhile.
pub(super) const ATTEMPTS: usize = 5;
