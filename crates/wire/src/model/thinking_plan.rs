//! Translates the client's settings for reasoning into Claude's `thinking`, `output_config.effort` and a suitable output limit.

use crate::model::{
    canonical::{CLAUDE_FORMAT, Message, Request, Role},
    cloud::CloudApi,
    quirks::{Quirks, ThinkingOff, ThinkingStyle},
    reasoning::{Bounds, Effort, Thinking},
    target::Target,
};

/// The budgets that the API accepts; the output limit must be larger than the budget.
const BUDGET: Bounds = Bounds { least: 1024, most: 128_000 };

/// Output limit if neither the client nor the catalog gives one; the API demands a number. Every model since 3.5 can write this much.
const DEFAULT_MAX_TOKENS: u32 = 8192;

/// Output limit at Bedrock if the client gives none, not counting thinking. Bedrock reserves the whole limit from the account's quota, so a
/// model's own 128,000 would throttle after a few requests.
const RESERVED_OUTPUT: u32 = 16_384;

/// What to write.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) mode: Mode,
    pub(crate) max_tokens: u32,
    pub(crate) effort: Option<Effort>,
    /// Whether the client asked for reasoning and gets none.
    pub(crate) dropped: bool,
    /// Whether the model thinks more or less than the client asked for.
    pub(crate) changed: bool,
}

/// How many tokens there are for a response.
#[derive(Clone, Copy, Default)]
pub(crate) struct Room {
    /// Most tokens that the endpoint writes.
    pub(crate) most: Option<u32>,
    /// Tokens that the prompt leaves in the context, if prompt and response must fit into it together.
    pub(crate) left: Option<u32>,
    /// The provider reserves quota for the whole output limit.
    pub(crate) is_reserved: bool,
}

impl Room {
    pub(crate) fn of(target: &Target<'_>, left: Option<u32>) -> Self {
        let is_reserved = matches!(target.quirks.cloud_api, CloudApi::BedrockInvoke | CloudApi::BedrockConverse | CloudApi::MantleMessages);
        Self { most: target.max_output, left, is_reserved }
    }

    /// The output limit of a request that has none.
    pub(crate) fn unasked(self, thinking: Thinking) -> u32 {
        self.cap(None, thinking).unwrap_or(DEFAULT_MAX_TOKENS)
    }

    fn cap(self, asked: Option<u32>, thinking: Thinking) -> Option<u32> {
        let reserved = RESERVED_OUTPUT.saturating_add(match thinking {
            Thinking::Unset | Thinking::Off => 0,
            Thinking::Effort(_) => RESERVED_OUTPUT,
            Thinking::Budget(tokens) => tokens,
        });
        let most = self.most.map(|most| if self.is_reserved && asked.is_none() { most.min(reserved) } else { most });
        most.into_iter().chain(self.left).min()
    }
}

/// The `thinking` object.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Not written: the model's default applies. For models with budgets, that is not to think.
    Absent,
    /// `disabled`.
    Disabled,
    /// `enabled` with a budget in tokens.
    Enabled { budget: u32 },
    /// `adaptive`.
    Adaptive,
    /// `between_tools`.
    BetweenTools,
}

impl Plan {
    /// Whether the request makes the model think.
    pub(crate) fn thinks(&self) -> bool {
        matches!(self.mode, Mode::Enabled { .. } | Mode::Adaptive)
    }

    /// Decides how the model thinks. `able` is false if the endpoint does not reason; `forced` is true if a tool must be called. The API does not
    /// allow both, and the forced tool wins, because clients need it for a correct result.
    pub(crate) fn new(request: &Request<'_>, thinking: Thinking, quirks: &Quirks, room: Room, able: bool, forced: bool) -> Plan {
        let cap = room.cap(request.max_output, thinking);
        let stated = request.max_output.map(|stated| stated.min(cap.unwrap_or(u32::MAX)));
        let max_tokens = stated.or(cap).unwrap_or(DEFAULT_MAX_TOKENS);
        let plain = |mode, dropped| Plan { mode, max_tokens, effort: None, dropped, changed: false };
        let style = if able { quirks.thinking } else { ThinkingStyle::None };
        let by_effort = |effort: Effort| {
            let nearest = effort.nearest(&quirks.efforts).unwrap_or(effort);
            Plan { mode: Mode::Adaptive, max_tokens, effort: Some(nearest), dropped: false, changed: nearest != effort }
        };
        let by_budget = |budget: u32| {
            if !continues_reasoning(request) || is_prefilled(request) {
                return plain(Mode::Absent, true);
            }
            with_budget(BUDGET.clamp(budget), stated, cap)
        };
        match (thinking, style) {
            (Thinking::Unset, _) => plain(Mode::Absent, false),
            (Thinking::Off, ThinkingStyle::None | ThinkingStyle::Budget) => plain(Mode::Absent, false),
            (Thinking::Off, ThinkingStyle::EffortOrBudget | ThinkingStyle::Effort) => match quirks.thinking_off {
                ThinkingOff::Disabled => plain(Mode::Disabled, false),
                ThinkingOff::BetweenTools => plain(Mode::BetweenTools, false),
                ThinkingOff::Never => {
                    let least = quirks.efforts.iter().copied().min().or(Some(Effort::Low));
                    Plan { effort: least, changed: true, ..plain(Mode::Absent, false) }
                }
            },
            (Thinking::Effort(_) | Thinking::Budget(_), ThinkingStyle::None) => plain(Mode::Absent, true),
            (Thinking::Effort(_) | Thinking::Budget(_), _) if forced => plain(Mode::Absent, true),
            (Thinking::Effort(effort), ThinkingStyle::Budget) => by_budget(effort.budget(max_tokens, BUDGET)),
            (Thinking::Budget(budget), ThinkingStyle::Budget | ThinkingStyle::EffortOrBudget) => by_budget(budget),
            (Thinking::Effort(effort), ThinkingStyle::EffortOrBudget | ThinkingStyle::Effort) => by_effort(effort),
            (Thinking::Budget(budget), ThinkingStyle::Effort) => by_effort(Effort::covering(budget, max_tokens)),
        }
    }
}

/// Adjusts budget and output limit to each other. If the client gave a limit, it stays, and the budget is reduced to fit below it. If the limit is
/// too low even for the smallest budget, the model does not think.
fn with_budget(budget: u32, stated: Option<u32>, cap: Option<u32>) -> Plan {
    let max_tokens = match (stated, cap) {
        (Some(stated), _) => stated,
        (None, Some(cap)) => cap,
        (None, None) => DEFAULT_MAX_TOKENS.max(budget.saturating_add(DEFAULT_MAX_TOKENS / 2)),
    };
    if max_tokens <= BUDGET.least {
        return Plan { mode: Mode::Absent, max_tokens, effort: None, dropped: true, changed: false };
    }
    // The largest share that an effort can have, so that some room for the response remains.
    let most = Effort::Max.budget(max_tokens, BUDGET);
    Plan { mode: Mode::Enabled { budget: budget.min(most) }, max_tokens, effort: None, dropped: false, changed: false }
}

/// Whether the model may think in the rest of the current turn. With a budget, the API demands that a turn with tool calls begins with the
/// thinking block that led to them. If the client did not send it back, the model must not think until the next turn.
fn continues_reasoning(request: &Request<'_>) -> bool {
    let mut calls = false;
    for message in request.messages.iter().rev() {
        match message.role {
            Role::User => break,
            Role::Assistant if has_reasoning(message) => return true,
            Role::Assistant => calls |= !message.tool_calls().is_empty(),
            Role::System | Role::Developer | Role::Tool | Role::Function => {}
        }
    }
    !calls
}

/// Whether the client sends back a signed thinking block.
pub(crate) fn has_signed_reasoning(request: &Request<'_>) -> bool {
    request.messages.iter().any(has_reasoning)
}

fn has_reasoning(message: &Message<'_>) -> bool {
    message.reasoning_details().iter().any(|detail| detail.is_of(CLAUDE_FORMAT) && (detail.signature.is_some() || detail.data.is_some()))
}

/// Whether the client has already begun the assistant's response.
fn is_prefilled(request: &Request<'_>) -> bool {
    request.turns().last().is_some_and(|(_, last)| last.role == Role::Assistant)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        call::{ChatCall, ReadLimits},
        dialect::Dialect,
        provider::ProviderInfo,
        quirks::ModelName,
    };

    fn plan(body: &str, model: &str, cap: Option<u32>) -> Plan {
        let call = ChatCall::read(body.to_owned().into(), &ReadLimits::default()).unwrap();
        let request = Request::parse(&call).unwrap();
        let thinking = request.thinking().unwrap();
        let info = ProviderInfo::new("a", "A", "https://a.example", Dialect::AnthropicMessages);
        let quirks = info.quirks_of(ModelName { slug: model, upstream: model });
        Plan::new(&request, thinking, &quirks, Room { most: cap, ..Room::default() }, true, false)
    }

    #[test]
    fn effort_becomes_a_budget_below_the_limit() {
        let body = r#"{"messages":[{"role":"user","content":"x"}],"max_tokens":10000,"reasoning":{"effort":"high"}}"#;
        let plan = plan(body, "claude-sonnet-4-5", None);
        assert_eq!((plan.mode, plan.max_tokens), (Mode::Enabled { budget: 8000 }, 10_000));
    }

    #[test]
    fn explicit_budget_shrinks_under_a_stated_limit_and_grows_a_default_one() {
        let stated = r#"{"messages":[{"role":"user","content":"x"}],"max_tokens":2000,"reasoning":{"max_tokens":4000}}"#;
        assert_eq!(plan(stated, "claude-sonnet-4-5", None).mode, Mode::Enabled { budget: 1900 });
        let open = r#"{"messages":[{"role":"user","content":"x"}],"reasoning":{"max_tokens":30000}}"#;
        let plan = plan(open, "claude-sonnet-4-5", None);
        assert_eq!((plan.mode, plan.max_tokens), (Mode::Enabled { budget: 30_000 }, 34_096));
    }

    #[test]
    fn no_room_for_the_least_budget_means_no_thinking() {
        let body = r#"{"messages":[{"role":"user","content":"x"}],"max_tokens":1024,"reasoning":{"effort":"low"}}"#;
        let plan = plan(body, "claude-sonnet-4-5", None);
        assert_eq!((plan.mode, plan.dropped), (Mode::Absent, true));
    }

    #[test]
    fn newer_models_think_by_effort_and_map_unknown_names() {
        let body = r#"{"messages":[{"role":"user","content":"x"}],"reasoning_effort":"minimal"}"#;
        let plan = plan(body, "claude-opus-4-7", Some(32_000));
        assert_eq!((plan.mode, plan.effort, plan.max_tokens), (Mode::Adaptive, Some(Effort::Low), 32_000));
    }

    #[test]
    fn no_thinking_is_the_least_that_a_model_can_be_told() {
        let off = r#"{"messages":[{"role":"user","content":"x"}],"reasoning":{"enabled":false}}"#;
        for (model, mode, effort, changed) in [
            ("claude-haiku-4-5", Mode::Absent, None, false),
            ("claude-opus-5", Mode::Disabled, None, false),
            ("claude-sonnet-5-5", Mode::BetweenTools, None, false),
            ("claude-opus-5-5", Mode::Absent, Some(Effort::Low), true),
            ("anthropic.claude-fable-5-1", Mode::Absent, Some(Effort::Low), true),
        ] {
            let plan = plan(off, model, None);
            assert_eq!((plan.mode, plan.effort, plan.changed), (mode, effort, changed), "{model}");
        }
    }

    #[test]
    fn tool_turn_without_its_reasoning_pauses_a_budget() {
        let body = r#"{"messages":[{"role":"user","content":"x"},
            {"role":"assistant","tool_calls":[{"id":"a","function":{"name":"f","arguments":"{}"}}]},
            {"role":"tool","tool_call_id":"a","content":"1"}],"max_tokens":9000,"reasoning":{"enabled":true}}"#;
        assert!(plan(body, "claude-sonnet-4-5", None).dropped);
        assert_eq!(plan(body, "claude-opus-4-7", None).mode, Mode::Adaptive);
    }
}
