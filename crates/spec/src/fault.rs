//! Restrictions that do not do what they say.
//!
//! A fault is an error when it is written. One that is stored, or that arises because a model is retired, must not stop the rest of the
//! configuration, so it is only reported.

use std::collections::{BTreeMap, HashMap};

use tidegate_proto::Problem;
use tidegate_proto::v1::{Key, Resource};

use crate::document::{Node, Place, Report};
use crate::resource::section_of;

/// One restriction that does not do what it says.
#[derive(Debug, Clone, PartialEq)]
pub struct Fault {
    /// Where it is, and what to do.
    pub problem: Problem,
    /// What follows from it.
    pub effect: FaultEffect,
}

/// What follows from a [`Fault`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultEffect {
    /// Edges reject the keys that it applies to.
    RejectsKeys,
    /// It contradicts another resource or a setting of edges, so a change of either one causes it.
    Conflicts,
    /// A provider names an organization that does not exist. Whoever gets that name next would get the provider.
    LacksOwner,
    /// It matches nothing, or allows everything.
    RestrictsNothing,
    /// It names a built-in provider that is not configured. An edge's environment may add that.
    LacksProvider,
    /// It works, but edges below feature level 8 do not resolve its name.
    NeedsLevel8,
    /// It resembles the name of a model, but a server whose models are not known may have it. Like [`Self::NeedsLevel8`] otherwise.
    MayBeDiscovered,
}

impl FaultEffect {
    /// Whether a change that causes it is rejected even if it writes another resource. A name that no longer matches is not: vendors retire models.
    #[must_use]
    pub fn blocks_any_change(self) -> bool {
        matches!(self, Self::RejectsKeys | Self::Conflicts | Self::LacksOwner)
    }
}

/// What running edges know beyond their configuration. What is not known rejects nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EdgeFacts {
    /// The slugs of the models of each inference server that has listed any, by the slug of its provider.
    pub discovered: BTreeMap<String, Vec<String>>,
    /// `telemetry.receiver_region`.
    pub receiver_region: Option<String>,
}

/// The faults of a configuration, as the code of edges finds them.
pub struct Findings {
    /// Those of its own resources.
    pub faults: Vec<Fault>,
    /// Finds those of an API key under this configuration.
    pub of_key: Box<AuditKey>,
}

type AuditKey = dyn Fn(&Key) -> Vec<Fault> + Send + Sync;

/// Audits a set of resources. `None` if edges would reject it as a whole.
pub type AuditResources = fn(&[Resource], &EdgeFacts) -> Option<Findings>;

/// Those of `after` that `before` lacks. A fault that has only moved within its resource is not new.
pub fn introduced(before: &[Fault], mut after: Vec<Fault>) -> Vec<Fault> {
    let identity = |Fault { problem, .. }: &Fault| {
        let resource = problem.resource.as_ref().map(|id| (id.kind.clone(), id.name.clone()));
        (resource, problem.message.clone())
    };
    let mut known: HashMap<_, usize> = HashMap::new();
    for fault in before {
        *known.entry(identity(fault)).or_default() += 1;
    }
    after.retain(|fault| match known.get_mut(&identity(fault)) {
        Some(left) if *left > 0 => {
            *left -= 1;
            false
        }
        Some(_) | None => true,
    });
    after
}

/// Adds the faults of a file's resources to its report, each at its place.
pub fn add_to_report(faults: &[Fault], report: &mut Report) {
    // The tree was freed. Only a file with faults is parsed again.
    if !faults.is_empty()
        && let Some(tree) = report.sources.first().and_then(|source| Node::read(&source.text, 0, &mut Vec::new()))
    {
        add_at(faults, &tree, report);
    }
}

/// The same for the resources in a tree.
pub fn add_at(faults: &[Fault], tree: &Node, report: &mut Report) {
    for Fault { problem, effect } in faults.iter().filter(|fault| fault.effect != FaultEffect::NeedsLevel8) {
        let Some(id) = &problem.resource else { continue };
        let Ok(kind) = id.kind.parse() else { continue };
        let resource = Place::of(tree).get(section_of(kind)).get(&id.name);
        let steps = problem.path.split(['.', '[', ']']).filter(|step| !step.is_empty());
        let place = steps.fold(resource, |place, step| step.parse().map_or_else(|_| place.get(step), |index| place.item(index)));
        let found = problem.help.iter().fold(place.problem(&problem.message), |found, help| found.help(help));
        let found = if *effect == FaultEffect::MayBeDiscovered { found.warning() } else { found.fault() };
        let is_unknown_name = !matches!(effect, FaultEffect::RejectsKeys | FaultEffect::Conflicts);
        report.problems.push(crate::document::Problem { is_unknown_name, ..found });
    }
    report.tidy();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_may_move_but_not_multiply() {
        let fault = |path: &str, message: &str| Fault {
            problem: Problem { resource: None, path: path.to_owned(), message: message.to_owned(), help: Vec::new() },
            effect: FaultEffect::RestrictsNothing,
        };
        let before = [fault("limits[0]", "no model `a`")];
        assert_eq!(introduced(&before, vec![fault("limits[1]", "no model `a`")]), []);
        assert_eq!(introduced(&before, vec![fault("limits[0]", "no model `b`")]), [fault("limits[0]", "no model `b`")]);
        let twice = vec![fault("limits[0]", "no model `a`"), fault("limits[1]", "no model `a`")];
        assert_eq!(introduced(&before, twice), [fault("limits[1]", "no model `a`")]);
    }
}
