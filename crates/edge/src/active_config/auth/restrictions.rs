//! The models and providers that a client may use. Each level narrows what the levels above it allow: defaults, organization, workspace, key.

use std::sync::Arc;

use tidegate_routing::{Intent, ModelIndex, Plan, Preferences, Snapshot, TierChoice, Timestamp};

use super::model_list::ModelList;
use crate::active_config::known_names::KnownNames;
use crate::config::{KeyPolicy, MeshConfig, OrganisationConfig, WorkspaceConfig};

/// All levels together. Keys that add nothing share the value of their owner.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Restrictions {
    /// A model must be on each. None is empty.
    model_lists: Vec<ModelList>,
    /// Resolves the entries of the lists that lower levels add.
    known: Arc<KnownNames>,
    /// Residency, retention and the other provider preferences.
    pub preferences: Arc<Preferences>,
    pub(crate) deny_premium_tiers: bool,
    pub(crate) deny_paid_tools: bool,
}

/// The models and providers of an organization or a workspace. Lower levels can only narrow them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OwnerPolicy {
    /// Slugs, names, classes and patterns; empty means all.
    pub allowed_models: Vec<String>,
    /// Residency, retention and the other provider preferences.
    pub preferences: Preferences,
}

impl From<&OrganisationConfig> for OwnerPolicy {
    fn from(owner: &OrganisationConfig) -> Self {
        Self { allowed_models: owner.allowed_models.clone(), preferences: owner.preferences.clone() }
    }
}

impl From<&WorkspaceConfig> for OwnerPolicy {
    fn from(owner: &WorkspaceConfig) -> Self {
        Self { allowed_models: owner.allowed_models.clone(), preferences: owner.preferences.clone() }
    }
}

impl Restrictions {
    /// The top level.
    #[must_use]
    pub fn of_defaults(config: &MeshConfig) -> Arc<Self> {
        Self::with_names(&config.defaults.preferences, Arc::new(KnownNames::of(config, config.models.len())))
    }

    pub(super) fn with_names(preferences: &Preferences, known: Arc<KnownNames>) -> Arc<Self> {
        Arc::new(Self { preferences: Arc::new(binding(preferences)), known, ..Self::default() })
    }

    /// With the level of an organization or a workspace.
    #[must_use]
    pub fn with_owner(self: &Arc<Self>, owner: &OwnerPolicy) -> Arc<Self> {
        self.with(&owner.allowed_models, &owner.preferences, [false; 2])
    }

    /// With the level of a key or a person.
    pub(crate) fn with_policy(self: &Arc<Self>, policy: &KeyPolicy) -> Arc<Self> {
        self.with(&policy.allowed_models, &policy.preferences, [policy.deny_premium_tiers, policy.deny_paid_tools])
    }

    fn with(self: &Arc<Self>, models: &[String], preferences: &Preferences, [tiers, tools]: [bool; 2]) -> Arc<Self> {
        let mut next = Self::clone(self);
        let slugs: Vec<String> = models.iter().map(|name| self.known.allowed(name)).collect();
        let list = ModelList::new(&slugs);
        next.model_lists.extend((!models.is_empty() && !self.model_lists.contains(&list)).then_some(list));
        if *preferences != Preferences::default() {
            next.preferences = Arc::new(Preferences::merge(&self.preferences, binding(preferences)));
        }
        next.deny_premium_tiers |= tiers;
        next.deny_paid_tools |= tools;
        if next == **self { Arc::clone(self) } else { Arc::new(next) }
    }

    /// Whether any level has a list of models.
    pub(crate) fn limits_models(&self) -> bool {
        !self.model_lists.is_empty()
    }

    /// Whether a model may be out of reach.
    pub(crate) fn is_any(&self) -> bool {
        self.limits_models() || *self.preferences != Preferences::default()
    }

    /// Whether the model is allowed under some name, and has an endpoint that the preferences leave in some service tier.
    pub(crate) fn can_reach(&self, snapshot: &Snapshot, model: ModelIndex) -> bool {
        let routes = |tier| {
            let preferences = Arc::clone(&self.preferences);
            let eligible_tiers = TierChoice::resolve(tier, None);
            Plan::new(snapshot, Intent { preferences, eligible_tiers, ..Intent::new(model, Timestamp(u64::MAX), 0) }).is_ok()
        };
        self.allows_any_name(snapshot, model) && [None, Some("flex")].into_iter().any(routes)
    }

    /// Whether every list has the model, or the `name` under which it is asked for. That is empty if it is asked for directly.
    #[inline]
    pub(crate) fn allows(&self, snapshot: &Snapshot, model: ModelIndex, name: &str) -> bool {
        self.model_lists.iter().all(|list| list.contains(snapshot, model, name))
    }

    /// Whether there is any way to ask for the model. That is enough where the gateway chooses it, as for a fallback.
    #[must_use]
    pub fn allows_any_name(&self, snapshot: &Snapshot, model: ModelIndex) -> bool {
        self.allows(snapshot, model, "") || snapshot.models()[model.get()].aliases().iter().any(|name| self.allows(snapshot, model, name))
    }

    /// What to ask for to get the model: its slug, or else its allowed names.
    pub fn usable_names<'s>(&self, snapshot: &'s Snapshot, model: ModelIndex) -> Vec<&'s str> {
        let facts = &snapshot.models()[model.get()];
        if self.allows(snapshot, model, "") {
            return vec![facts.slug()];
        }
        facts.aliases().iter().map(String::as_str).filter(|name| self.allows(snapshot, model, name)).collect()
    }

    /// Whether a member of `class` is allowed. A list that names the class allows its members, but only through the class.
    pub(crate) fn allows_in_class(&self, snapshot: &Snapshot, model: ModelIndex, class: &str) -> bool {
        self.model_lists.iter().all(|list| list.contains_class(class) || list.contains(snapshot, model, ""))
    }

    /// The entries of each level's list of models.
    pub(crate) fn model_lists(&self) -> impl Iterator<Item = &[String]> {
        self.model_lists.iter().map(ModelList::entries)
    }

    /// The list, if only one level has one.
    pub(crate) fn only_list(&self) -> Option<&ModelList> {
        self.model_lists.first().filter(|_| self.model_lists.len() == 1)
    }
}

/// An order without fallbacks is a filter, and a lower level or a request could replace either setting.
fn binding(preferences: &Preferences) -> Preferences {
    let mut preferences = preferences.clone();
    if !preferences.fallbacks_allowed() && !preferences.order.is_empty() {
        preferences.only.push(preferences.order.clone());
    }
    preferences
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lower_level_cannot_lift_a_restriction() {
        let owner = |json| OwnerPolicy { preferences: Preferences::parse(json).unwrap(), ..OwnerPolicy::default() };
        let organization =
            Restrictions::with_names(&Preferences::default(), Arc::default()).with_owner(&owner(r#"{"zdr":true,"data_region":"eu"}"#));
        let workspace = organization.with_owner(&owner(r#"{"zdr":false,"data_region":"us"}"#));
        assert!(workspace.preferences.zdr);
        assert_eq!(workspace.preferences.data_regions, ["eu", "us"]);
        let ordered = organization.with_owner(&owner(r#"{"order":["a"],"allow_fallbacks":false}"#));
        assert_eq!(ordered.with_owner(&owner(r#"{"order":["b"],"allow_fallbacks":true}"#)).preferences.only, [["a"]]);
        assert!(Arc::ptr_eq(&workspace, &workspace.with_policy(&KeyPolicy::default())), "a key that adds nothing takes no memory");
    }
}
