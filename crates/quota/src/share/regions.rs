//! Which regions share global limits. Edges and the leader decide it alike.

use crate::clock::Micros;

/// What the control plane has learned of its regions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownRegions {
    /// Those that have edges.
    pub names: Vec<String>,
    /// An operator has removed a region. What that has spent still counts, which only the leader knows.
    pub has_removed: bool,
    /// Since when budgets are global by default: 0 in a cluster that has never had regional ones, and `None` below feature level 8.
    pub global_budgets_since: Option<Micros>,
}

/// The regions that share global limits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharingRegions {
    /// Empty if limits are not shared.
    pub names: Vec<String>,
    /// Each of them keeps a part of all credits, also while it does not use them.
    pub has_standing_parts: bool,
}

impl SharingRegions {
    /// `configured` is `quota_regions`. `known` is `None` outside a mesh. `present` are regions that have edges now.
    pub fn of<'a>(configured: &[String], known: Option<&KnownRegions>, present: impl IntoIterator<Item = &'a str>) -> Self {
        let mut names = configured.to_vec();
        let mut is_joining = false;
        if let Some(known) = known.filter(|_| configured.is_empty()) {
            names.clone_from(&known.names);
            for region in present {
                if !names.iter().any(|name| name == region) {
                    // Its edges cannot know yet whether it is the only one.
                    is_joining = true;
                    names.push(region.to_owned());
                }
            }
        }
        if names.len() < 2 && !is_joining && !known.is_some_and(|known| known.has_removed) {
            names.clear();
        }
        Self { names, has_standing_parts: known.is_some() }
    }

    /// Whether limits are shared at all.
    pub fn is_sharing(&self) -> bool {
        !self.names.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configured_regions_win_over_the_known_ones() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (configured, known, has_removed, expected) in [
            ("", None, false, ""),
            ("eu us", None, false, "eu us"),
            ("", Some("eu"), false, ""),
            ("", Some("eu us"), false, "eu us"),
            ("", Some("us"), false, "us eu"),
            ("", Some(""), false, "eu"),
            ("eu", Some("eu us"), false, ""),
            ("eu ap", Some("eu us"), false, "eu ap"),
            ("", Some("eu"), true, "eu"),
            ("eu", Some("eu"), true, "eu"),
        ] {
            let known = known.map(|known| KnownRegions { names: names(known), has_removed, ..KnownRegions::default() });
            assert_eq!(SharingRegions::of(&names(configured), known.as_ref(), ["eu"]).names, names(expected), "{configured}, {known:?}");
        }
    }
}
