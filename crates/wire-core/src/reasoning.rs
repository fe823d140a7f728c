//! Reasoning effort: effort names, token budgets, and the conversion between them.
//!
//! Clients ask for an effort (`low`, `high`, ...) or a number of tokens; upstreams accept one or the other, and rarely all names. This file has
//! the tables, and nothing that belongs to a single dialect. A dialect asks it for a budget within its bounds, or for the nearest name on its own
//! list.

/// Whether the client receives the model's reasoning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReasoningVisibility {
    /// Reasoning is shown next to the response.
    #[default]
    Shown,
    /// Readable reasoning is removed: some upstreams can be asked not to send it, and many send it anyway. Chunks are still sent while the
    /// model thinks, and signatures are kept, because a vendor wants them back with the results of its calls.
    Hidden,
}

/// One step of the effort scale, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Effort {
    /// No thinking at all.
    None,
    /// The least that still is thinking.
    Minimal,
    /// Short deliberation.
    Low,
    /// What `enabled: true` means.
    Medium,
    /// Long deliberation.
    High,
    /// Longer still; the same token share as `Max`.
    Xhigh,
    /// As much as the upstream allows.
    Max,
}

impl Effort {
    /// Every step, lowest first.
    pub const ALL: [Effort; 7] = [Effort::None, Effort::Minimal, Effort::Low, Effort::Medium, Effort::High, Effort::Xhigh, Effort::Max];

    /// The step that a client named, if it is a name we know.
    pub fn parse(name: &str) -> Option<Effort> {
        Effort::ALL.into_iter().find(|effort| effort.as_str() == name)
    }

    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Effort::None => "none",
            Effort::Minimal => "minimal",
            Effort::Low => "low",
            Effort::Medium => "medium",
            Effort::High => "high",
            Effort::Xhigh => "xhigh",
            Effort::Max => "max",
        }
    }

    /// Share of the output limit that thinking may use, in percent.
    fn percent(self) -> u64 {
        match self {
            Effort::None => 0,
            Effort::Minimal => 10,
            Effort::Low => 20,
            Effort::Medium => 50,
            Effort::High => 80,
            Effort::Xhigh | Effort::Max => 95,
        }
    }

    /// The thinking tokens for an output limit of `max_tokens`, kept within `bounds` (tokens, inclusive).
    pub fn budget(self, max_tokens: u32, bounds: Bounds) -> u32 {
        let share = u64::from(max_tokens) * self.percent() / 100;
        bounds.clamp(u32::try_from(share).unwrap_or(u32::MAX))
    }

    /// The lowest effort whose share of `max_tokens` covers `budget`: for an upstream that knows only names.
    pub fn covering(budget: u32, max_tokens: u32) -> Effort {
        let wanted = u64::from(budget) * 100;
        Effort::ALL.into_iter().find(|effort| u64::from(max_tokens) * effort.percent() >= wanted).unwrap_or(Effort::Max)
    }

    /// The entry of `supported` that is the fewest steps away. If two are equally near, the higher one, because a client notices too little
    /// thinking sooner than too much. An effort other than `none` becomes `none` only if there is no other choice. `None` when the list is empty.
    pub fn nearest(self, supported: &[Effort]) -> Option<Effort> {
        let steps = |other: Effort| (other as i8 - self as i8).unsigned_abs();
        let turned_off = |other: Effort| self != Effort::None && other == Effort::None;
        supported.iter().copied().min_by_key(|&other| (turned_off(other), steps(other), std::cmp::Reverse(other)))
    }
}

/// The least and the most thinking tokens an upstream accepts.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Fewest tokens, inclusive.
    pub least: u32,
    /// Most tokens, inclusive; never below `least`.
    pub most: u32,
}

impl Bounds {
    /// `tokens`, or the nearer bound if it is outside.
    pub fn clamp(self, tokens: u32) -> u32 {
        tokens.max(self.least).min(self.most)
    }
}

/// What the client asked for, after the several spellings were combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thinking {
    /// The client said nothing: the upstream's default applies.
    Unset,
    /// The client wants no thinking.
    Off,
    /// An effort, by its name.
    Effort(Effort),
    /// A number of tokens.
    Budget(u32),
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANTHROPIC: Bounds = Bounds { least: 1024, most: 128_000 };

    #[test]
    fn budget_is_the_effort_share_within_bounds() {
        assert_eq!(Effort::High.budget(10_000, ANTHROPIC), 8_000);
        assert_eq!(Effort::Minimal.budget(4_000, ANTHROPIC), 1_024);
        assert_eq!(Effort::Max.budget(1_000_000, ANTHROPIC), 128_000);
        assert_eq!(Effort::Xhigh.budget(10_000, ANTHROPIC), Effort::Max.budget(10_000, ANTHROPIC));
        assert_eq!(Effort::Max.budget(u32::MAX, Bounds { least: 0, most: u32::MAX }), 4_080_218_930);
    }

    #[test]
    fn budget_maps_back_to_the_lowest_covering_effort() {
        assert_eq!(Effort::covering(0, 10_000), Effort::None);
        assert_eq!(Effort::covering(1_000, 10_000), Effort::Minimal);
        assert_eq!(Effort::covering(5_001, 10_000), Effort::High);
        assert_eq!(Effort::covering(20_000, 10_000), Effort::Max);
    }

    #[test]
    fn unsupported_effort_moves_to_the_nearest_and_ties_go_up() {
        let levels = [Effort::Low, Effort::High];
        assert_eq!(Effort::Medium.nearest(&levels), Some(Effort::High));
        assert_eq!(Effort::Minimal.nearest(&levels), Some(Effort::Low));
        assert_eq!(Effort::Max.nearest(&levels), Some(Effort::High));
        assert_eq!(Effort::Minimal.nearest(&[Effort::None, Effort::High]), Some(Effort::High));
        assert_eq!(Effort::None.nearest(&[Effort::Minimal, Effort::Low]), Some(Effort::Minimal));
        assert_eq!(Effort::Max.nearest(&[]), None);
    }

    #[test]
    fn every_name_parses_back() {
        for effort in Effort::ALL {
            assert_eq!(Effort::parse(effort.as_str()), Some(effort));
        }
        assert_eq!(Effort::parse("extreme"), None);
    }
}
