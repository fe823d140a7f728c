"""What lives in one account of a vendor, and the fields that only that vendor can honor."""

import pytest
from anthropic.types.beta.message_create_params import MessageCreateParamsBase
from openai.types.responses.response_create_params import ResponseCreateParamsBase

from scripted import chat, message, scripted, user

MESSAGES, RESPONSES = "/v1/messages", "/v1/responses"
ACCOUNTS = ["one", "two", "three", "four"]


def error(status, kind, text):
    return status, {"type": "error", "error": {"type": kind, "message": text}}


@pytest.fixture
def gateway(tmp_path):
    """Anthropic with three accounts, the same model in a fourth account, and a model of another dialect."""
    for account in ACCOUNTS:
        (tmp_path / account).write_text(account)

    def config(url):
        credentials = [f"file:{tmp_path / account}" for account in ACCOUNTS]
        providers = {
            "anthropic": {"base_url": url, "credentials": credentials[:3]},
            "second": {"inherits": "anthropic", "base_url": url, "credentials": credentials[3:]},
            "other": {"base_url": f"{url}/v1", "credentials": ["none"]},
        }
        models = {"anthropic": "house/claude", "second": "house/claude", "other": "house/other"}
        names = {"house/claude": "claude-haiku-4-5", "house/other": "other"}
        offer = {"context_length": 100_000, "prices": {"prompt": 1, "completion": 1}}
        endpoints = [{"provider": provider, "model": model, "upstream_model": names[model], **offer} for provider, model in models.items()]
        return {"providers": providers, "models": {model: {} for model in models.values()}, "endpoints": endpoints}

    with scripted(config) as script:
        yield script


def ask(gateway, respond, model="house/claude", text="Hi", **fields):
    return gateway.post(MESSAGES, {"model": model, "max_tokens": 100, "messages": [user(text)], **fields}, respond)


def only_at(home, there):
    missing = error(404, "not_found_error", "Container not found: c1")
    return lambda request: there if request.headers["x-api-key"] == home else missing


def test_a_container_is_found_in_whichever_account_has_it(gateway):
    for home in ACCOUNTS * 5:
        assert ask(gateway, only_at(home, message()), text=home, container="c1").status == 200


def test_a_container_that_no_account_has_keeps_the_vendors_words(gateway):
    answer = ask(gateway, only_at("nobody", None), container="c1")
    assert (answer.status, answer.json()["error"]["message"]) == (404, "Container not found: c1")
    assert sorted(request.headers["x-api-key"] for request in gateway.requests) == sorted(ACCOUNTS)


@pytest.mark.parametrize("home", ACCOUNTS)
def test_a_container_is_not_missing_while_its_account_is_throttled(gateway, home):
    assert ask(gateway, only_at(home, error(429, "rate_limit_error", "Slow down.")), container="c1").status == 429


def test_a_missing_model_is_asked_for_once_at_each_provider(gateway):
    answer = ask(gateway, error(404, "not_found_error", "model: claude"))
    assert (answer.json()["error"]["availability"]["code"], len(gateway.requests)) == ("model_unavailable_upstream", 2)


FILE = {"type": "document", "source": {"type": "file", "file_id": "file_1"}}


@pytest.mark.parametrize(
    ("fields", "words", "is_missing_object"),
    [
        ({}, "Requested entity was not found.", False),
        ({"tools": [{"name": "look", "input_schema": {"type": "object"}}]}, "Requested entity was not found.", False),
        ({}, "Skill not found.", True),
        ({"container": "c1"}, "Requested entity was not found.", True),
        ({"messages": [user([FILE])]}, "Requested entity was not found.", True),
    ],
)
def test_a_404_that_names_nothing_is_the_endpoints_unless_the_request_names_an_object(gateway, fields, words, is_missing_object):
    answer = ask(gateway, error(404, "not_found_error", words), **fields)
    assert (answer.status, answer.json()["error"]["message"] == words) == (404, is_missing_object)
    assert len(gateway.requests) == (4 if is_missing_object else 2)


@pytest.mark.parametrize("thread", [{"type": "create"}, {"type": "continue", "previous_message_id": "m"}])
def test_a_thread_gets_the_error_by_which_the_sdks_recover(gateway, thread):
    answer = ask(gateway, message(), thread=thread)
    assert (answer.status, answer.json()["error"]["details"]) == (400, {"error_code": "thread_unsupported_request"})
    assert not gateway.requests
    assert ask(gateway, message(), thread=None).status == 200


@pytest.mark.parametrize(
    ("field", "value", "is_needed"),
    [
        ("compaction", {"type": "summarize"}, True),
        ("resumption", {"type": "enabled", "token": "t"}, True),
        ("resumption", {"type": "enabled"}, False),
        ("billing_policy", {"type": "billing_policy", "bill_to": "user_profile"}, True),
        ("billing_policy", {"type": "billing_policy", "bill_to": "self"}, False),
        ("server_timeout_minutes", 20, False),
    ],
)
def test_a_translation_is_refused_only_if_it_would_mean_something_else(gateway, field, value, is_needed):
    assert (ask(gateway, message(), **{field: value}).status, gateway.sent[field]) == (200, value)
    answer = ask(gateway, chat(), "house/other", **{field: value})
    assert (answer.status, [field in request.body for request in gateway.requests]) == ((400, []) if is_needed else (200, [False]))


@pytest.mark.parametrize(
    ("path", "fields", "prompt"),
    [
        (MESSAGES, MessageCreateParamsBase, {"max_tokens": 100, "messages": [user("Hi")]}),
        (RESPONSES, ResponseCreateParamsBase, {"input": "Hi"}),
    ],
)
def test_no_field_of_an_sdk_is_copied_into_a_translation_unread(gateway, path, fields, prompt):
    # The SDK sends the first two as headers, and the third has the same meaning in chat completions.
    names = fields.__annotations__.keys() - {"betas", "workspace_id", "moderation", "model", *prompt}
    answers = {name: gateway.post(path, {"model": "house/other", **prompt, name: {"new": True}}, chat()) for name in names}
    assert not {name for name, answer in answers.items() if answer.headers["x-tidegate-unknown"] == name}


@pytest.mark.parametrize(("signature", "asks_again", "thinks"), [("own", False, True), ("foreign", False, False), ("foreign", True, True)])
def test_a_thinking_budget_pauses_for_a_turn_whose_reasoning_was_signed_elsewhere(gateway, signature, asks_again, thinks):
    def respond(request):
        blocks = request.body["messages"][1]["content"]
        is_foreign = any(block.get("signature") == "foreign" for block in blocks)
        return error(400, "invalid_request_error", "Invalid `signature` in `thinking` block") if is_foreign else message()

    call = {"type": "tool_use", "id": "toolu_1", "name": "read", "input": {}}
    turns = [
        user("Hi"),
        {"role": "assistant", "content": [{"type": "thinking", "thinking": "Read it.", "signature": signature}, call]},
        user([{"type": "tool_result", "tool_use_id": "toolu_1", "content": "tide"}]),
        *([{"role": "assistant", "content": "Done."}, user("More")] if asks_again else []),
    ]
    tools = [{"name": "read", "input_schema": {"type": "object"}}, {"type": "bash_20250124", "name": "bash"}]
    clearing = {"edits": [{"type": "clear_thinking_20251015"}]}
    thinking = {"thinking": {"type": "enabled", "budget_tokens": 2000}, "context_management": clearing}
    answer = ask(gateway, respond, messages=turns, tools=tools, max_tokens=4000, **thinking)
    assert (answer.status, gateway.sent["tools"]) == (200, tools)
    assert {name: gateway.sent[name] for name in thinking if name in gateway.sent} == (thinking if thinks else {})
