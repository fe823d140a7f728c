//! The shared read routes on a control node. They show this node's state and need no leader.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;
use tidegate_admin::read::{
    BatchList, BudgetList, CapacityReport, ExperimentList, Explanation, FailureList, FailureQuery, FileList, Health, Model, ModelEndpoint,
    ModelList, Owner, ReadSource, RequestList, RequestQuery, UptimeQuery, UptimeReport, UsageQuery, UsageReport,
};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Rate;
use tidegate_proto::Kind;
use tidegate_runtime::BoxFuture;
use tidegate_spec::{catalog, replicated};

use super::{Admin, edge_queries, usage};
use crate::sync::discovered::Discovered;

impl Admin {
    /// The models that edges have discovered.
    pub fn discovered(&self) -> &Discovered {
        self.parts.edges.discovered()
    }

    fn fleet(&self) -> Result<&crate::health::FleetService> {
        self.parts
            .fleet
            .get()
            .ok_or_else(|| AdminError::unavailable("no_health", "this node gathers no health yet: it has no place in a cluster"))
    }
}

impl ReadSource for Admin {
    fn health(&self) -> Result<Health> {
        let fleet = self.fleet()?;
        let state = self.parts.published.load();

        Ok(Health { table: fleet.table(), overrides: super::overrides::shown(&state) })
    }

    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        let state = self.parts.published.load();
        query.report(state.health().archive(), self.parts.clock.unix_millis())
    }

    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList> {
        Ok(self.fleet()?.experiments(only))
    }

    fn capacity(&self) -> BoxFuture<'_, CapacityReport> {
        Box::pin(edge_queries::capacity(self))
    }

    fn batches(&self) -> BoxFuture<'_, Result<BatchList>> {
        Box::pin(async move { Ok(edge_queries::batches(self).await) })
    }

    fn files(&self) -> BoxFuture<'_, Result<FileList>> {
        Box::pin(async move { Ok(edge_queries::files(self).await) })
    }

    fn models(&self) -> Result<ModelList> {
        let state = self.parts.published.load();
        let discovered = self.discovered().resources(&state);
        let specs = |kind: Kind| {
            let configured = state.newest().of_kind(kind).map(|(id, resource)| (id.name(), &resource.body));
            let discovered = discovered.iter().filter_map(|resource| Some((resource.id.as_ref()?, &resource.body)));
            let discovered = discovered.filter(move |(id, _)| id.kind == kind.as_str()).map(|(id, body)| (id.name.as_str(), body));
            configured.chain(discovered).map(|(name, body)| (name, serde_json::from_slice::<Value>(body).unwrap_or_default()))
        };
        let now = self.parts.clock.unix_seconds();
        let mut names: HashMap<String, Vec<String>> = HashMap::new();
        for (id, resource) in state.newest().of_kind(Kind::Name) {
            if let Some(name) = replicated::name(&resource.body) {
                names.entry(name.model_at(now).to_owned()).or_default().push(id.name().to_owned());
            }
        }
        let models = specs(Kind::Model).map(|(slug, spec)| {
            let list = |spec: &Value, field: &str| spec[field].as_array().into_iter().flatten().filter_map(scalar).collect::<Vec<_>>();
            let aliases = [names.remove(slug).unwrap_or_default(), list(&spec, "aliases")].concat();
            let outputs = if spec["output_modalities"].is_null() { catalog::outputs_of(slug) } else { list(&spec, "output_modalities") };
            Model::new(slug, scalar(&spec["name"]).as_deref(), aliases, outputs)
        });
        let endpoints = specs(Kind::Endpoint).map(|(name, spec)| (scalar(&spec["model"]).unwrap_or_default(), endpoint(name, &spec)));
        Ok(ModelList::new(state.revision(), models, endpoints))
    }

    fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<UsageReport>> {
        Box::pin(usage::report(self, query))
    }

    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>> {
        Box::pin(super::requests::list(self, query))
    }

    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>> {
        Box::pin(super::requests::explain(self, id))
    }

    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>> {
        Box::pin(async move { Ok(edge_queries::failures(self, query).await) })
    }

    fn budgets(&self, owners: Vec<Owner>) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(async move { Ok(edge_queries::budgets(self, owners).await) })
    }
}

/// `spec` is an entry of `endpoints` in a configuration file. It was validated when it was applied.
fn endpoint(name: &str, spec: &Value) -> ModelEndpoint {
    let price = |name: &str| {
        let text = scalar(&spec["prices"][name]).unwrap_or_default();
        Rate::per_million_usd(&text).map_or(text, Rate::usd_per_million)
    };
    ModelEndpoint {
        name: name.to_owned(),
        provider: scalar(&spec["provider"]).unwrap_or_default(),
        region: scalar(&spec["region"]),
        context_length: scalar(&spec["context_length"]).and_then(|text| text.parse().ok()).unwrap_or_default(),
        prompt_usd_per_million: price("prompt"),
        completion_usd_per_million: price("completion"),
    }
}

/// Configuration files accept a number as text, and text that looks like a number.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
