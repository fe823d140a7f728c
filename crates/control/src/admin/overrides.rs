//! Admin routes for overrides: drain, pin and disable.

use std::collections::BTreeSet;

use http::StatusCode;
use prost::Message;
use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_admin::api::requests::{Action, NewOverride};
use tidegate_admin::api::{Configured, OverrideList, OverrideWritten, TargetKind};
use tidegate_admin::read::{OverrideEntry, RegionState};
use tidegate_admin::{AdminError, Json, Query, Result};
use tidegate_proto::Kind;
use tidegate_proto::v1::{LiftOverride, Override, OverrideAction, PutOverride, ResourceId, command};

use super::Admin;
use super::request::{Consistency, ReasonOnly, Write};
use super::validation::{Connected, Secrets};
use crate::health::{FleetService, without_provider};
use crate::log::state::{Id, State, override_name, overrides};

pub(super) async fn list(admin: Admin, consistency: Consistency) -> Result<Json<OverrideList>> {
    let state = admin.read(consistency).await?;
    Ok(Json(OverrideList { revision: state.revision(), overrides: shown(&state) }))
}

/// The overrides that are in force.
pub(super) fn shown(state: &State) -> Vec<OverrideEntry> {
    overrides(state)
        .map(|(id, resource, value)| OverrideEntry {
            kind: id.kind_name().to_owned(),
            name: id.name().to_owned(),
            revision: Some(resource.revision),
            spec: (&value).into(),
        })
        .collect()
}

pub(super) async fn put(admin: Admin, Write(context, body): Write<NewOverride>) -> Result<Json<OverrideWritten>> {
    context.needs_reason()?;
    let now = admin.parts.clock.unix_seconds();
    let from_now = body.expires_in_seconds.map(|seconds| now.saturating_add(seconds));
    if body.kind == TargetKind::Unknown {
        return Err(AdminError::bad_request("`kind` must be `provider`, `endpoint` or `region`"));
    }
    let target = ResourceId { kind: body.kind.to_string(), name: body.target };
    let action = match body.action {
        Action::Drain => OverrideAction::Drain,
        Action::Pin => OverrideAction::Pin,
        Action::Disable => OverrideAction::Disable,
    };
    let started_at = began(&admin, &target, &body.region, action).unwrap_or(now);
    let id = Id::new(Kind::Override, &override_name(&target, &body.region));
    let value = Override {
        target: Some(target),
        action: action.into(),
        region: body.region,
        reason: context.reason.clone(),
        expires_at: body.expires_at.or(from_now).unwrap_or_default(),
        started_at,
        ..Override::default()
    };
    let edges = admin.connected().await;
    check_regions(&admin, &value, &edges)?;
    // Only this action removes endpoints, and so can make edges reject their configuration.
    if action == OverrideAction::Disable {
        let state = admin.read(context.consistency).await?;
        let changes = [(id, Some(value.encode_to_vec().into()))].into();
        admin.check(edges.proposal(state.newest(), &changes, &Secrets::new())).await?;
    }
    let models_without_provider = left_without_provider(&admin, &value, &edges);
    let applied = admin.write(&context, command::Body::PutOverride(PutOverride { value: Some(value) })).await?;
    let configured = Configured { written: (&applied).into(), rejecting_edges: edges.rejecting };
    Ok(Json(OverrideWritten { configured, name: applied.name, models_without_provider }))
}

/// The models that a drain leaves without a provider in some region.
fn left_without_provider(admin: &Admin, value: &Override, edges: &Connected) -> Vec<String> {
    let (OverrideAction::Drain, Some(target)) = (value.action(), &value.target) else { return Vec::new() };
    let state = admin.parts.published.load();
    let discovered = admin.discovered().resources(&state);
    let regions = if value.region.is_empty() && !edges.regions.is_empty() { edges.regions.iter().collect() } else { vec![&value.region] };
    let models: BTreeSet<_> = regions.into_iter().flat_map(|region| without_provider(&state, &discovered, region, target)).collect();
    models.into_iter().collect()
}

/// Rejects an unknown region, and the drain of the last one that takes clients.
fn check_regions(admin: &Admin, value: &Override, edges: &Connected) -> Result<()> {
    let Some(named) = value.drained_region().or(Some(&*value.region).filter(|region| !region.is_empty())) else { return Ok(()) };
    let table = admin.parts.fleet.get().map(FleetService::table).unwrap_or_default();
    let members = admin.consensus().map(|consensus| consensus.status().members).unwrap_or_default();
    let of_health = table.regions.iter().map(|row| &row.region).chain(table.rows.iter().map(|row| &row.region)).chain([&table.region]);
    let known = members.iter().map(|member| &member.region).chain(&edges.regions).chain(of_health);
    let known: BTreeSet<&str> = known.map(String::as_str).filter(|region| !region.is_empty()).collect();
    if !known.contains(named) {
        let known = Vec::from_iter(known).join(", ");
        return Err(AdminError::not_found(format!("there is no region `{named}`. The regions are: {known}")));
    }
    let state = admin.parts.published.load();
    let is_drained = |region: &str| overrides(&state).any(|(_, _, one)| one.drained_region() == Some(region));
    let is_withdrawn = |region: &str| table.regions.iter().any(|row| row.region == region && row.state == RegionState::Withdrawn);
    let has_alternative = edges.regions.iter().any(|other| other != named && !is_drained(other) && !is_withdrawn(other));
    if value.drained_region().is_some() && value.action() == OverrideAction::Drain && !has_alternative {
        let message = format!("`{named}` cannot be drained: no other region takes clients. `tidegate health` shows their states");
        return Err(AdminError::new(StatusCode::CONFLICT, "last_region", message));
    }
    Ok(())
}

/// When the same override began, if it is in force already and the new one only changes its end or its reason.
fn began(admin: &Admin, target: &ResourceId, region: &str, action: OverrideAction) -> Option<u64> {
    let state = admin.parts.published.load();
    let name = override_name(target, region);
    let known = overrides(&state).find(|(id, _, _)| id.name() == name).map(|(_, _, value)| value);
    known.filter(|known| known.action() == action && known.started_at != 0).map(|known| known.started_at)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct LiftQuery {
    /// As `PUT` returned it: `provider/groq` or `provider/groq@eu`.
    #[schemars(required)]
    name: Option<String>,
}

pub(super) async fn lift(
    admin: Admin,
    Query(query): Query<LiftQuery>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<Configured>> {
    context.needs_reason()?;
    let Some(name) = query.name else {
        return Err(AdminError::bad_request("say which: `?name=provider/groq` or `?name=provider/groq@eu`"));
    };
    let lift = LiftOverride { name };
    let edges = admin.connected().await;
    let applied = admin.write(&context, command::Body::LiftOverride(lift)).await?;
    Ok(Json(Configured { written: (&applied).into(), rejecting_edges: edges.rejecting }))
}
