//! The routes that an edge adds to its operations port.
//!
//! Those below `/admin/v1` are the read side of the admin API and need authentication. The others are public, and the CLI uses them.

mod health;
mod requests;
mod shares;
mod status;
mod usage;

use std::sync::Arc;

use tidegate_admin::Permission::Public;
use tidegate_admin::operations::OpsResult;
use tidegate_admin::read::{
    self, Explanation, Health, Model, ModelEndpoint, ModelList, ReadSource, RequestId, RequestList, RequestQuery, UsageQuery, UsageReport,
};
use tidegate_admin::{Json, Path, Query, Result, Routes, State};
use tidegate_routing::EndpointIndex;
use tidegate_runtime::ops::Readiness;

use crate::shared::Shared;

pub(crate) fn routes(shared: &Arc<Shared>, readiness: &Readiness) -> Routes {
    Routes::new()
        .get("/status", status::status, Public.to("getEdgeStatus", "whether this edge serves, and whether what it depends on responds"))
        .get("/explain/{id}", explain, Public.to("explainGeneration", "how a generation was routed"))
        .get("/usage", usage, Public.to("getRegionUsage", "usage totals of the region, grouped ?by=model,key,…; ?scope=edge: of this edge"))
        .get("/quota/shares", shares::shares, Public.to("getShares", "shares of limits that span regions, by ?key="))
        .merge(read::routes())
        .with_state(EdgeSource { shared: Arc::clone(shared), readiness: readiness.clone() })
}

/// The state of the handlers.
#[derive(Clone)]
struct EdgeSource {
    shared: Arc<Shared>,
    readiness: Readiness,
}

impl ReadSource for EdgeSource {
    fn health(&self) -> Result<Health> {
        Ok(health::health(&self.shared))
    }

    fn models(&self) -> Result<ModelList> {
        let state = self.shared.state.load();
        let models = state.models().iter().map(|model| Model::new(&model.slug, Some(&model.config.name), model.config.aliases.clone()));
        let endpoints = state.targets().iter().zip(0..).map(|(target, index)| {
            let shown = ModelEndpoint {
                name: target.name.to_string(),
                provider: target.provider.info.slug.to_string(),
                region: target.region.as_deref().map(str::to_owned),
                context_length: state.endpoint(EndpointIndex::new(index)).context_length,
                prompt_usd_per_million: target.prices.prompt.usd_per_million(),
                completion_usd_per_million: target.prices.completion.usd_per_million(),
            };
            (target.model.to_string(), shown)
        });
        Ok(ModelList::new(state.snapshot.revision(), models, endpoints))
    }

    async fn usage(&self, query: UsageQuery) -> Result<UsageReport> {
        usage::report(&self.shared, &query).await
    }

    async fn requests(&self, query: RequestQuery) -> Result<RequestList> {
        Ok(requests::list(&self.shared, &query))
    }

    async fn explain(&self, id: &str) -> Result<Explanation> {
        requests::explain(&self.shared, id)
    }
}

async fn explain(State(edge): State<EdgeSource>, path: Result<Path<RequestId>>) -> OpsResult<Explanation> {
    Ok(Json(edge.explain(&path?.0.id).await?))
}

async fn usage(State(edge): State<EdgeSource>, query: Result<Query<UsageQuery>>) -> OpsResult<UsageReport> {
    Ok(Json(edge.usage(query?.0).await?))
}
