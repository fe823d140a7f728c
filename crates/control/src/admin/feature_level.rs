//! Finalizes an upgrade.

use http::StatusCode;
use tidegate_admin::api::Finalized;
use tidegate_admin::api::requests::Finalize;
use tidegate_admin::{AdminError, Json, Result};
use tidegate_proto::{FeatureLevel, MIGRATE_HELP};

use super::Admin;
use super::request::Write;
use crate::cluster::upgrade::raise_to;

pub(super) async fn finalize(admin: Admin, Write(context, body): Write<Finalize>) -> Result<Json<Finalized>> {
    let to = body.level.map_or(Some(FeatureLevel::NEWEST), FeatureLevel::new);
    let to = to.ok_or_else(|| AdminError::bad_request("feature levels begin at 1"))?;
    let from = admin.read(context.consistency).await?.feature_level();
    if from < FeatureLevel::OLDEST {
        let message = format!("the cluster is at feature level {from}, and its data must be migrated: {MIGRATE_HELP}");
        return Err(AdminError::new(StatusCode::CONFLICT, "feature_level", message));
    }
    if to < from {
        let message = format!("the cluster is at feature level {from}, and a level never falls: to go back, restore an earlier backup");
        return Err(AdminError::new(StatusCode::CONFLICT, "feature_level", message));
    }
    if to > from {
        let supported = admin.upgrades().check_support(to).await;
        supported.map_err(|error| AdminError::new(StatusCode::CONFLICT, "feature_level", error.to_string()))?;
        if !body.dry_run {
            context.needs_reason()?;
            admin.write(&context, raise_to(to)).await?;
        }
    }
    Ok(Json(Finalized { from: from.get(), to: to.get(), dry_run: body.dry_run }))
}
