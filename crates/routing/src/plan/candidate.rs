//! A plan's candidate endpoints, their order, and the selection method that the intent asks for.

use crate::gate::Gate;
use crate::health::prompt_class;
use crate::preferences::{DataCollection, Partition, SortBy};
use crate::record::Considered;
use crate::{EndpointIndex, Intent, Mode, Placement, Settings, Snapshot, Strategy, Tier, TierChoice};

/// An endpoint that can serve the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) endpoint: EndpointIndex,
    /// Position of its model in the intent.
    pub(super) model: u8,
    pub(super) rank: Rank,
    pub(super) price: f64,
    pub(super) state: CandidateState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CandidateState {
    Untried,
    Tried,
    /// Its model cannot serve the request, or must leave the remaining attempts to the next model.
    ModelClosed,
    /// Another endpoint was the first choice, and the client wants no other.
    NotAllowed,
}

/// The order of candidates, apart from the strategy.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rank {
    model: u8,
    /// Position in `order`; present only if the client gave one.
    listed: Option<u16>,
    standby: u8,
    /// See [`rank_by_training`].
    pub(super) may_train: bool,
    tier: u8,
    /// Whether some of the request would be left out or replaced.
    pub(super) nearly: bool,
    is_last_resort: bool,
    provisioned: bool,
}

impl Candidate {
    pub(super) fn new(snapshot: &Snapshot, intent: &Intent, model: usize, index: EndpointIndex) -> Candidate {
        let endpoint = snapshot.endpoint(index);
        let model = u8::try_from(model).unwrap_or(u8::MAX);
        // If the size of the request is unknown, the cheaper endpoint is still preferred.
        let prompt = intent.needs.prompt_tokens.max(1);
        let output = intent.needs.expected_output.max(1);
        Candidate {
            endpoint: index,
            model,
            rank: Rank::new(snapshot, intent, index, model),
            price: if intent.needs.reuses_prompt {
                endpoint.price.expected_with_cache(prompt, output)
            } else {
                endpoint.price.expected(prompt, output)
            },
            state: CandidateState::Untried,
        }
    }

    pub(super) fn gate(&self) -> Gate {
        match self.state {
            CandidateState::Untried => Gate::Open,
            CandidateState::Tried => Gate::Tried,
            CandidateState::ModelClosed => Gate::ModelClosed,
            CandidateState::NotAllowed => Gate::NoFallback,
        }
    }
}

impl Rank {
    pub(super) fn new(snapshot: &Snapshot, intent: &Intent, index: EndpointIndex, model: u8) -> Rank {
        let endpoint = snapshot.endpoint(index);
        let order = &intent.preferences.order;
        let provider = snapshot.provider(endpoint.provider());
        let listed = (!order.is_empty()).then(|| {
            let at = order.iter().position(|slug| endpoint.matches(slug, provider));
            at.and_then(|at| u16::try_from(at).ok()).map_or(UNLISTED, |at| at.min(UNLISTED))
        });
        let tier = match (intent.eligible_tiers, endpoint.tier) {
            (TierChoice::Priority, Tier::Default | Tier::Flex) => 1,
            (TierChoice::Priority, Tier::Priority)
            | (TierChoice::Default | TierChoice::Flex | TierChoice::Nitro | TierChoice::Floor, _) => 0,
        };
        let missing = intent.needs.parameters.required().missing_from(endpoint.parameters);
        let nearly = !missing.is_empty() || intent.only_nearly.contains(&index);
        Rank {
            model: if is_unpartitioned(intent) { 0 } else { model },
            listed,
            standby: endpoint.standby.min(crate::MAX_STANDBY),
            may_train: false,
            tier,
            nearly,
            is_last_resort: intent.last_resort.contains(&index),
            provisioned: endpoint.provisioned,
        }
    }

    pub(super) fn value_without_training(self) -> u32 {
        self.value(false) & !MAY_TRAIN
    }

    /// Whether two [values](Self::value) differ only in what health outranks: provisioned throughput, or training on prompts.
    pub(super) fn is_alike(one: u32, other: u32) -> bool {
        let differences = one ^ other;
        // If training decides between them, the lower bits do not.
        let outranked = if differences & MAY_TRAIN == 0 { 1 } else { MAY_TRAIN | BELOW_ORDER };
        differences & !outranked == 0
    }

    /// Whether they differ at most in that, and in whether all of the request is served. An unusable response is worse than a changed request.
    pub(super) fn can_replace(one: u32, other: u32) -> bool {
        Self::is_alike(one | NEARLY, other | NEARLY)
    }

    /// The rank as one number; lower numbers go first. An endpoint that was pushed to the end comes after those of all other models, unless the
    /// client gave an explicit order.
    pub(super) fn value(self, pushed_to_the_end: bool) -> u32 {
        let model = u32::from(self.model) << 20;
        let may_train = if self.may_train { MAY_TRAIN } else { 0 };
        let standby = u32::from(self.standby) << 4;
        let tier = u32::from(self.tier) << 2;
        let nearly = if self.nearly { NEARLY } else { 0 };
        let end = u32::from(pushed_to_the_end || self.is_last_resort);
        let on_demand = u32::from(!self.provisioned);
        match self.listed {
            Some(listed) => model | may_train | u32::from(listed) << 9 | standby | nearly | tier | end << 1 | on_demand,
            None => end << 28 | model | may_train | standby | nearly | tier | on_demand,
        }
    }
}

impl Considered {
    /// Whether it ranks behind another endpoint of its model because it may train on prompts.
    pub(crate) fn is_behind_for_training(&self) -> bool {
        self.rank & MAY_TRAIN != 0
    }
}

/// The bits of a rank's value.
const NEARLY: u32 = 1 << 3;
const BELOW_ORDER: u32 = 0b1111;
const MAY_TRAIN: u32 = 1 << 19;
/// The position of an endpoint that `order` does not name. It ends below [`MAY_TRAIN`] in a rank's value.
const UNLISTED: u16 = 0x3ff;

/// Puts those `candidates` of one model that may train on prompts behind the others. An order, standbys, a sort or `data_collection: allow`
/// override that.
pub(super) fn rank_by_training(snapshot: &Snapshot, intent: &Intent, candidates: &mut [Candidate]) {
    let preferences = &intent.preferences;
    let is_sorted = preferences.sort.and_then(|sort| sort.by).or(intent.variant_sort).is_some();
    if is_sorted || intent.mode == Mode::Order || preferences.data_collection == Some(DataCollection::Allow) {
        return;
    }
    let trains = |candidate: &Candidate| snapshot.endpoint(candidate.endpoint).data.trains;
    if candidates.iter().all(trains) || candidates.iter().any(|candidate| candidate.rank.standby != candidates[0].rank.standby) {
        return;
    }
    for candidate in candidates {
        let is_listed = candidate.rank.listed.is_some_and(|position| position != UNLISTED);
        candidate.rank.may_train = trains(candidate) && !is_listed;
    }
}

pub(super) fn is_unpartitioned(intent: &Intent) -> bool {
    intent.preferences.sort.is_some_and(|sort| sort.partition == Partition::None)
}

/// See [`Plan::is_comparable`](super::Plan::is_comparable).
pub(super) fn is_comparable(settings: &Settings, intent: &Intent, candidates: &[Candidate]) -> bool {
    let of_model = |model| candidates.iter().filter(|one| one.model == model).count();
    intent.needs.parameters.has_tools()
        && intent.preferences.order.is_empty()
        && candidates.iter().any(|one| of_model(one.model) >= settings.exacto_endpoints)
}

/// An explicit sort wins, then that of the slug, then that of the tier, then the mode. The default mode compares quality if the request has tools
/// and there are enough endpoints to compare.
pub(super) fn strategy_of(intent: &Intent, is_comparable: bool) -> Strategy {
    let by_tier = match intent.eligible_tiers {
        TierChoice::Priority => Some(SortBy::Throughput),
        TierChoice::Flex => Some(SortBy::Price),
        TierChoice::Default | TierChoice::Nitro | TierChoice::Floor => None,
    };
    let sort = intent.preferences.sort.and_then(|sort| sort.by).or(intent.variant_sort).or(by_tier);
    match sort {
        Some(by) => Strategy::of_sort(by),
        // Without a conversation there is nothing to stick to.
        None if intent.mode == Mode::Sticky && intent.affinity.is_none() => Strategy { mode: Mode::Balanced, strict: false },
        None if intent.mode == Mode::Balanced && is_comparable => Strategy::of_sort(SortBy::Exacto),
        None => Strategy { mode: intent.mode, strict: false },
    }
}

/// Whether the conversation has been served before. An edge with peers cannot know, and assumes it of prompts above 8,192 tokens.
pub(super) fn has_cache_to_lose(intent: &Intent) -> bool {
    let is_long = prompt_class(intent.needs.prompt_tokens) > 1;
    intent.affinity.is_some_and(|one| if one.placement == Placement::Hash { is_long } else { one.endpoint.is_some() })
}

/// The key of the conversation, if its hash takes the place of random draws.
pub(super) fn hashed_conversation(snapshot: &Snapshot, intent: &Intent, strategy: Strategy, candidates: &[Candidate]) -> Option<u64> {
    let conversation = intent.affinity?;
    let is_hashed = strategy.mode == Mode::Sticky
        || (conversation.placement != Placement::MemoryThenRandom
            && strategy.shares_by_price()
            && candidates.iter().any(|one| snapshot.endpoint(one.endpoint).price.rewards_stickiness()));
    is_hashed.then_some(conversation.key)
}

/// The conversation's endpoint, if it is worth going back to: not if the client or the configuration gives an order, not if the provider
/// charges the full price for a cached prompt, and not if other edges place the same conversation by its hash.
pub(super) fn sticky_endpoint(snapshot: &Snapshot, intent: &Intent, strategy: Strategy) -> Option<EndpointIndex> {
    let conversation = intent.affinity?;
    let endpoint = conversation.endpoint?;
    if conversation.placement == Placement::Hash && (strategy.shares_by_price() || strategy.mode == Mode::Sticky) {
        return None;
    }
    if !intent.preferences.order.is_empty() || strategy.mode == Mode::Order {
        return None;
    }
    let pays = snapshot.endpoints().get(endpoint.get())?.price.rewards_stickiness();
    (pays || strategy.mode == Mode::Sticky).then_some(endpoint)
}
