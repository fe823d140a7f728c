"""The calls of a small company: people with coding agents, one application, and one person who tries something else."""

import random
from dataclasses import dataclass, field, replace
from typing import Any

# The last call is due then. Seconds, as all times here.
END = 420
PEOPLE = 6
APPLICATION = "application"
ODD_ONE = "odd-one"
KEYS = [APPLICATION, ODD_ONE, *(f"person-{number}" for number in range(PEOPLE))]
TOKENS_PER_SECOND = 80


@dataclass(frozen=True)
class Client:
    """`timeout` limits each silence. An agent also retries a broken stream."""

    timeout: float
    header: str | None = None
    retries: int = 2
    is_agent: bool = False
    ignores_comments: bool = False


@dataclass(frozen=True)
class Family:
    """A vendor's models, and how the company uses them."""

    providers: tuple[str, ...]
    models: tuple[str, str, str]
    agent: Client
    agent_api: str
    agent_fields: dict[str, Any]
    application_api: str
    other_tier: dict[str, Any]


FAMILIES = {
    "claude": Family(
        providers=("anthropic", "google-vertex", "azure-foundry"),
        models=("anthropic/claude-sonnet-5.5", "anthropic/claude-haiku-4.5", "anthropic/claude-opus-5.5"),
        agent=Client(600, "x-stainless-timeout", retries=10, is_agent=True),
        agent_api="messages",
        agent_fields={"max_tokens": 64_000, "thinking": {"type": "adaptive"}, "output_config": {"effort": "medium"}},
        application_api="messages",
        other_tier={"speed": "fast"},
    ),
    "gpt": Family(
        providers=("openai", "azure"),
        models=("openai/gpt-5.5", "openai/gpt-5.4-mini", "openai/gpt-6.1-sol"),
        agent=Client(300, retries=4, is_agent=True, ignores_comments=True),
        agent_api="responses",
        agent_fields={"reasoning": {"effort": "medium"}, "store": False},
        application_api="chat",
        other_tier={"service_tier": "flex"},
    ),
}


@dataclass(frozen=True)
class Call:
    """It takes equally long at every healthy vendor."""

    name: str
    due: float
    key: str
    client: Client
    api: str
    model: str
    prompt: int
    output: int
    thinking: float = 0
    is_streamed: bool = True
    has_image: bool = False
    conversation: str | None = None
    fields: dict[str, Any] = field(default_factory=dict)


def application(family: Family, rate: float, client: Client, rng: random.Random) -> list[Call]:
    calls: list[Call] = []
    due = 0.0
    while (due := due + rng.expovariate(rate)) < END:
        sizes = rng.randint(300, 4_000), rng.randint(20, 300)
        call = Call(f"app-{len(calls)}", due, APPLICATION, client, family.application_api, family.models[1], *sizes)
        calls.append(replace(call, is_streamed=rng.random() < 0.7))
    return calls


def conversation(family: Family, key: str, name: str, due: float, rng: random.Random) -> list[Call]:
    turns: list[Call] = []
    prompt = min(250_000, int(30_000 * rng.paretovariate(3)))
    while due < END:
        turn = Call(f"{name}-{len(turns)}", due, key, family.agent, family.agent_api, family.models[0], prompt, rng.randint(50, 600))
        thinking = min(90, rng.lognormvariate(1.4, 1.1)) * (rng.random() < 0.5)
        turns.append(replace(turn, thinking=thinking, conversation=name, fields=family.agent_fields))
        due += thinking + turn.output / TOKENS_PER_SECOND + rng.uniform(3, 25)
        prompt += turn.output + 500
    return turns


def agents(family: Family, rng: random.Random) -> list[list[Call]]:
    """One conversation for each person, and a few turns of six subagents."""
    people = [conversation(family, key, key, rng.uniform(0, 20), rng) for key in KEYS[2:]]
    return people + [conversation(family, KEYS[2], f"subagent-{number}", END / 2, rng)[:3] for number in range(6)]


def extremes(family: Family, turn: Call) -> list[Call]:
    """A thought of 330 s, a stream of 11 minutes, and an image of 4 MB in one event."""
    calls = [replace(turn, name="thought", thinking=330), replace(turn, name="long", output=660 * TOKENS_PER_SECOND)]
    calls += [replace(turn, name="image", has_image=True)] * (family.agent_api == "responses")
    return [replace(call, due=END / 2, conversation=call.name) for call in calls]


def odd_calls(family: Family, by: str) -> list[Call]:
    """They differ from the application's by their model, tier or API."""
    call = Call("", 0, ODD_ONE, Client(600), family.application_api, family.models[1], 500, 50)
    call = {
        "model": replace(call, model=family.models[2]),
        "tier": replace(call, fields=family.other_tier),
        "api": replace(call, api="responses"),
    }[by]
    return [replace(call, name=f"odd-{due}", due=due) for due in range(0, END, 4)]
