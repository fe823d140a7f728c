//! Replicated features that need a setting in the file of each edge. An edge logs what it lacks, and `tidegate apply` asks all edges.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidegate_admin::api::{EdgeSettingsList, GuardrailOutline, IssuerOutline, PolicyOutline, ProviderOutline};
use tidegate_admin::read::{EdgeSettings, StorageBackend};
use tidegate_config::resources::ResourceFile;
use tidegate_proto::Kind;

use crate::admin_client::AdminClient;
use crate::output::Output;

/// The features of a configuration that depend on the settings of edges.
#[derive(Debug, Default)]
pub(crate) struct Needs(BTreeSet<Feature>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    Masking,
    Mcp,
    StoredResponses,
    Cache,
    Limits,
    StoredContent,
}

impl Needs {
    /// Takes the kind and the JSON body of each resource.
    pub(crate) fn of_resources<'a>(resources: impl Iterator<Item = (Kind, &'a [u8])>) -> Self {
        let mut needs = Self::default();
        for (kind, body) in resources {
            let body = || serde_json::from_slice::<Value>(body).unwrap_or_default();
            match kind {
                Kind::Guardrail if GuardrailOutline::of(&body()).action == "mask" => needs.0.extend([Feature::Masking]),
                Kind::Provider if ProviderOutline::of(&body()).service.as_deref() == Some("mcp") => needs.0.extend([Feature::Mcp]),
                Kind::Defaults | Kind::Organisation | Kind::Workspace => needs.add_policy(&PolicyOutline::of(&body())),
                Kind::Issuer => IssuerOutline::of(&body()).mappings.iter().for_each(|mapping| needs.add_policy(&mapping.policy)),
                _ => {}
            }
        }
        needs
    }

    pub(crate) fn of_file(file: &ResourceFile) -> Self {
        Self::of_resources(file.resources.iter().map(|resource| (resource.kind, &*resource.body)))
    }

    /// Takes the policy of an API key.
    pub(crate) fn of_policy(policy: &Value) -> Self {
        let mut needs = Self::default();
        needs.add_policy(&PolicyOutline::of(policy));
        needs
    }

    /// Of a top-up.
    pub(crate) fn of_credits() -> Self {
        Self([Feature::Limits].into())
    }

    fn add_policy(&mut self, policy: &PolicyOutline) {
        // A configuration file may quote a boolean.
        let is_on = |value: &Value| *value == true || value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let used = [
            (Feature::StoredResponses, is_on(&policy.rules.store_responses)),
            (Feature::Cache, policy.rules.cache == "always"),
            (Feature::Limits, !policy.limits.is_empty() || !policy.credits.is_null()),
            (Feature::StoredContent, is_on(&policy.store_content)),
        ];
        self.0.extend(used.into_iter().filter_map(|(feature, is_used)| is_used.then_some(feature)));
    }

    /// What cannot take effect on this edge, whatever other edges there are.
    pub(crate) fn unmet_on(&self, edge: &EdgeSettings) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter_map(|feature| feature.problem_on(edge))
    }

    /// Asks the edges of the mesh, and prints a warning for each feature that cannot take effect.
    pub(crate) fn warn(&self, client: &AdminClient, output: &mut Output) {
        if self.0.is_empty() {
            return;
        }
        // The change is made already, so a failure here must not fail the command.
        let Ok(response) = client.get::<EdgeSettingsList>("/edges/settings") else { return };
        for warning in self.warnings(&response.edges) {
            output.note(format_args!("warning: {}", tidegate_config::visible(&warning)));
        }
    }

    /// Each names the edges that it is about.
    fn warnings(&self, edges: &[EdgeSettings]) -> Vec<String> {
        let mut regions: BTreeMap<&str, Vec<&EdgeSettings>> = BTreeMap::new();
        edges.iter().for_each(|edge| regions.entry(&edge.region).or_default().push(edge));
        let mut warnings = Vec::new();
        for feature in &self.0 {
            for (region, edges) in &regions {
                let lacking: Vec<_> = edges.iter().filter_map(|edge| Some((&edge.edge, feature.problem_on(edge)?))).collect();
                warnings.extend(match lacking.as_slice() {
                    [] if edges.len() == 1 => None,
                    [] => feature.problem_among(edges).map(|problem| format!("the {} edges of region {region}: {problem}", edges.len())),
                    [(edge, problem)] => Some(format!("edge {edge}: {problem}")),
                    [(edge, problem), more @ ..] => Some(format!("edge {edge} and {} more in region {region}: {problem}", more.len())),
                });
            }
        }
        warnings
    }
}

impl Feature {
    fn problem_on(self, edge: &EdgeSettings) -> Option<&'static str> {
        match self {
            Self::Masking => edge.storage_secret_id.is_none().then_some(PLACEHOLDERS),
            Self::Mcp => edge.storage_secret_id.is_none().then_some(MCP),
            Self::StoredResponses => (edge.storage == StorageBackend::Memory).then_some(NOT_STORED),
            Self::StoredContent => (!edge.stores_content).then_some(NO_CONTENT),
            Self::Cache | Self::Limits => None,
        }
    }

    /// What goes wrong only because these edges share the requests of a region.
    fn problem_among(self, edges: &[&EdgeSettings]) -> Option<&'static str> {
        let has_one_secret = edges.windows(2).all(|pair| pair[0].storage_secret_id == pair[1].storage_secret_id);
        let has_one_store = has_one_secret && edges.iter().all(|edge| edge.storage == StorageBackend::Redis);
        match self {
            Self::Masking => (!has_one_secret).then_some(PLACEHOLDERS),
            Self::Mcp => (!has_one_secret).then_some(MCP),
            Self::StoredResponses => (!has_one_store).then_some(STORED_APART),
            Self::Cache => (!has_one_store).then_some(CACHED_APART),
            Self::Limits => edges.iter().any(|edge| !edge.shares_limits).then_some(COUNTED_APART),
            Self::StoredContent => None,
        }
    }
}

const PLACEHOLDERS: &str = "a guardrail masks, and its placeholders will differ between edges, which defeats prompt caches; set \
                            `storage.secret` to the same random text in the file of every edge";
const MCP: &str = "MCP sessions will not work across edges; set `storage.secret` to the same random text in the file of every edge";
const NOT_STORED: &str = "`store_responses` has no effect, because the next turn may reach another edge; set `storage.redis` and \
                          `storage.secret` in the file of every edge, or `storage.directory` if the region has only one";
const STORED_APART: &str =
    "a stored response can be continued only on the edge that stored it; give all of them the same `storage.redis` and `storage.secret`";
const CACHED_APART: &str =
    "each has its own response cache, so fewer requests hit; give all of them the same `storage.redis` and `storage.secret`";
const COUNTED_APART: &str = "each allows the full amount of every limit that is not global; give all of them the same `quota.redis`";
const NO_CONTENT: &str = "`store_content` has no effect; set `ledger.content` in the file of every edge";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_feature_warns_until_the_edges_of_a_region_have_what_it_needs() {
        let complete = EdgeSettings {
            edge: "a".into(),
            region: "eu".into(),
            storage: StorageBackend::Redis,
            storage_secret_id: Some(1),
            shares_limits: true,
            stores_content: true,
        };
        let with = |change: fn(&mut EdgeSettings)| {
            let mut edge = EdgeSettings { edge: "b".into(), ..complete.clone() };
            change(&mut edge);
            edge
        };
        let storing = json!({ "rules": { "store_responses": true } });
        let masking = json!({ "action": "mask" });
        let content = json!({ "mappings": [{ "policy": { "store_content": "true" } }] });
        // The last value says whether the edge has the problem on its own too.
        let cases = [
            (Kind::Guardrail, masking.clone(), with(|edge| edge.storage_secret_id = None), PLACEHOLDERS, true),
            (Kind::Guardrail, masking, with(|edge| edge.storage_secret_id = Some(2)), PLACEHOLDERS, false),
            (Kind::Provider, json!({ "service": "mcp" }), with(|edge| edge.storage_secret_id = Some(2)), MCP, false),
            (Kind::Defaults, storing.clone(), with(|edge| edge.storage = StorageBackend::Memory), NOT_STORED, true),
            (Kind::Workspace, storing.clone(), with(|edge| edge.storage = StorageBackend::Disk), STORED_APART, false),
            (Kind::Organisation, storing, with(|edge| edge.storage_secret_id = Some(2)), STORED_APART, false),
            (
                Kind::Defaults,
                json!({ "rules": { "cache": "always" } }),
                with(|edge| edge.storage = StorageBackend::Memory),
                CACHED_APART,
                false,
            ),
            (Kind::Workspace, json!({ "limits": [{ "spend_per_day": 1 }] }), with(|edge| edge.shares_limits = false), COUNTED_APART, false),
            (Kind::Organisation, json!({ "credits": 10 }), with(|edge| edge.shares_limits = false), COUNTED_APART, false),
            (Kind::Issuer, content, with(|edge| edge.stores_content = false), NO_CONTENT, true),
        ];
        for (kind, body, lacking, problem, is_own) in cases {
            let needs = Needs::of_resources([(kind, body.to_string().as_bytes())].into_iter());
            assert_eq!(needs.warnings(&[complete.clone(), complete.clone()]), [""; 0]);
            let subject = if is_own { "edge b" } else { "the 2 edges of region eu" };
            assert_eq!(needs.warnings(&[complete.clone(), lacking.clone()]), [format!("{subject}: {problem}")]);
            assert_eq!(needs.unmet_on(&lacking).count(), usize::from(is_own), "{problem}");
            let elsewhere = EdgeSettings { region: "us".into(), ..lacking };
            assert_eq!(needs.warnings(&[complete.clone(), elsewhere]).len(), usize::from(is_own), "{problem}");
        }
    }
}
