//! Overrides (drain, pin, disable), which are stored apart from the configuration.

use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{LiftOverride, Override, OverrideAction, PutOverride, Rejected, RejectionCode, Resource, ResourceId};

use super::draft::{Draft, reject};
use super::resources::Reach;
use super::{Id, State};

/// Most overrides at once.
const OVERRIDES: usize = 10_000;

/// Name of the resource that holds an override: `provider/groq`, `endpoint/NAME@eu`, `region/eu`.
pub fn override_name(target: &ResourceId, region: &str) -> String {
    let at = if region.is_empty() { String::new() } else { format!("@{region}") };
    format!("{}/{}{at}", target.kind, target.name)
}

/// The overrides in force, each with the time since which it holds, in Unix seconds. When an override does not have this time, it is taken from the
/// audit log, or is the oldest time in that log.
pub fn overrides(state: &State) -> impl Iterator<Item = (&Id, &Resource, Override)> {
    state.newest().of_kind(Kind::Override).filter_map(move |(id, resource)| {
        let mut value = Override::decode(resource.body.clone()).ok()?;
        if value.started_at == 0 {
            let began = state.audit().entries().find(|entry| entry.index >= resource.revision);
            value.started_at = began.map_or(0, |entry| entry.time_ms / 1000);
        }
        Some((id, &**resource, value))
    })
}

pub(super) fn put(draft: &mut Draft<'_>, asked: &PutOverride) -> Result<String, Rejected> {
    let Some((value, target)) = asked.value.as_ref().and_then(|value| Some((value, value.target.as_ref()?))) else {
        return Err(reject(RejectionCode::Malformed, "an override has a target"));
    };
    let target_id = Id::from(target);
    if value.drained_region().is_some() {
        if value.action() != OverrideAction::Drain || !value.region.is_empty() {
            return Err(reject(RejectionCode::Malformed, "a region can only be drained, and as a whole"));
        }
    } else if !matches!(target_id.kind(), Some(Kind::Provider | Kind::Endpoint)) {
        return Err(reject(RejectionCode::Malformed, format!("{target_id} cannot be overridden: providers, endpoints and regions can")));
    } else if value.action() == OverrideAction::Unspecified {
        return Err(reject(RejectionCode::Malformed, "an override says what to do: drain, pin or disable"));
    } else if draft.body(&target_id).is_none() {
        return Err(reject(RejectionCode::NotFound, format!("{target_id} is not configured")));
    }
    if draft.state.newest().of_kind(Kind::Override).take(OVERRIDES).count() == OVERRIDES {
        return Err(reject(RejectionCode::Limit, format!("more than {OVERRIDES} overrides: lift some")));
    }
    let name = override_name(target, &value.region);
    let value = Override { actor: draft.actor().to_owned(), ..value.clone() };
    draft.put(&Id::new(Kind::Override, &name), Some(value.encode_to_vec().into()), Reach::All);
    Ok(name)
}

pub(super) fn lift(draft: &mut Draft<'_>, asked: &LiftOverride) -> Result<(), Rejected> {
    let id = Id::new(Kind::Override, &asked.name);
    if draft.body(&id).is_none() {
        return Err(reject(RejectionCode::NotFound, format!("no such override: {}", asked.name)));
    }
    draft.put(&id, None, Reach::All);
    Ok(())
}

pub(super) fn expire(draft: &mut Draft<'_>, names: &[String]) {
    let now = draft.now_seconds();
    for name in names {
        let id = Id::new(Kind::Override, name);
        let expires_at = draft.body(&id).and_then(|body| Override::decode(body.clone()).ok()).map_or(0, |value| value.expires_at);
        if expires_at != 0 && expires_at <= now {
            draft.put(&id, None, Reach::All);
        }
    }
}
