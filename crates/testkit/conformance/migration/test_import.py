"""`tidegate import litellm` and `tidegate keys import`, judged by what an edge does with the result."""

import base64
import json
import re
import textwrap
import time
import urllib.request
from contextlib import ExitStack, contextmanager

import pytest
import yaml
from stand_ins import CONFIG, MASTER_KEY, chat, post, providers, serving, sha256, tidegate

import edge as harness
from processes import free_port, started

TABLES = ["key", "key_budget", "team", "member", "member_budget", "user", "organization", "organization_budget", "permissions"]
TEAM = {"team_id": "t1", "team_alias": "search", "models": ["premium", "team/*"], "max_budget": 50.0, "budget_duration": "30d"}
MODEL = "model_list:\n  - {model_name: chat, litellm_params: {model: openai/gpt-4o}}\n"


def row(name, tables=None, **columns):
    tables = tables or {}
    owners = {"team_id": tables.get("team", {}).get("team_id"), "user_id": tables.get("user", {}).get("user_id")}
    return {**dict.fromkeys(TABLES), **tables, "key": {"token": sha256(f"sk-{name}"), "key_alias": name, **owners, **columns}}


class World:
    def __init__(self, folder, environment, seen):
        self.folder, self.environment, self.seen, self.result = folder, environment, seen, folder / "tidegate.yaml"

    def run(self, config=None, rows=None, more=()):
        (self.folder / "config.yaml").write_text(config or CONFIG.read_text())
        (self.folder / "keys.jsonl").write_text(rows if isinstance(rows, str) else "".join(json.dumps(one) + "\n" for one in rows or []))
        keys = ["--keys", self.folder / "keys.jsonl"] if rows else []
        return tidegate("import", "litellm", self.folder / "config.yaml", *keys, *more, "-o", self.result, environment=self.environment)

    def imported(self, config=None, rows=None, more=()):
        done = self.run(config, rows, more)
        assert done.returncode == 0, done.stderr
        assert tidegate("check", self.result, environment={}).returncode == 0
        return yaml.safe_load(self.result.read_text()), done.stderr


@pytest.fixture
def world(tmp_path):
    with providers() as (environment, seen):
        yield World(tmp_path, environment, seen)


def test_clients_keep_their_model_names_and_their_key(world):
    world.imported()
    with serving(world.result, world.environment) as url:
        for name, expected in {
            "gpt-4o": ("/first/v1/chat/completions", "first-secret", "gpt-4o"),
            "gpt-4": ("/first/v1/chat/completions", "first-secret", "gpt-4o"),
            "claude": ("/anthropic/v1/messages", "second-secret", "claude-sonnet-4-6"),
            "groq/openai/gpt-oss-120b": ("/first/v1/chat/completions", "second-secret", "openai/gpt-oss-120b"),
            "flaky": ("/own/v1/chat/completions", "literal-provider-secret", "meta-llama/Llama-3.3-70B-Instruct"),
        }.items():
            assert chat(url, MASTER_KEY, name).status == 200, name
            assert (world.seen[-1].path, world.seen[-1].credential, world.seen[-1].body["model"]) == expected
        assert post(f"{url}/v1/embeddings", MASTER_KEY, {"model": "embedder", "input": "x"}).status == 200
        costs = [chat(url, MASTER_KEY, name).json()["usage"]["cost"] for name in ["team/llama", "gpt-4o"]]
        assert costs == [0.00026, 0.0035]
        assert chat(url, MASTER_KEY, "gpt-4o-mini").status == 400


def test_a_private_deployment_stays_private_and_an_unknown_key_keeps_one_off(world):
    world.imported()
    with serving(world.result, world.environment) as url:
        assert chat(url, MASTER_KEY, "House Writer (EU)").status == 200
    assert (world.seen[-1].path, world.seen[-1].body["chat_template_kwargs"]) == ("/own/v1/chat/completions", {"enable_thinking": False})
    world.result.unlink()
    config, findings = world.imported(MODEL + "  - {model_name: odd, litellm_params: {model: openai/gpt-4.1, proxy_base: elsewhere}}\n")
    assert len(config["endpoints"]) == 1
    assert re.search("todo: .*`proxy_base` is not known", findings)
    world.result.unlink()
    assert "a default `api_base`" in world.run(MODEL + "litellm_settings: {api_base: 'https://llm.example.org'}\n").stderr


def test_chat_interfaces_find_their_names_and_get_the_default_parameters(world):
    deployment = "model: openai/gpt-4o, api_base: os.environ/OWN_BASE, api_key: none"
    world.imported(f"""model_list:
  - {{model_name: house-default, litellm_params: {{{deployment}}}}}
  - {{model_name: house-writer, litellm_params: {{{deployment}, temperature: 0.2, max_tokens: 77, stop: END}}}}
general_settings: {{master_key: {MASTER_KEY}}}
""")
    with serving(world.result, world.environment) as url:
        listed = harness.exchange(urllib.request.Request(f"{url}/v1/models", headers={"authorization": f"Bearer {MASTER_KEY}"})).json()[
            "data"
        ]
        assert sorted((model["id"], model["name"]) for model in listed) == [("house-default",) * 2, ("house-writer",) * 2]
        request = {"model": "house-writer", "messages": [{"role": "user", "content": "Hi"}]}
        for own, expected in [({}, [0.2, 77, None]), ({"temperature": 1, "max_completion_tokens": 5}, [1, None, 5])]:
            assert post(f"{url}/v1/chat/completions", MASTER_KEY, request | own).status == 200
            sent = world.seen[-1].body
            assert ([sent.get(name) for name in ("temperature", "max_tokens", "max_completion_tokens")], sent["stop"]) == (
                expected,
                ["END"],
            )


@pytest.mark.parametrize(
    ("params", "identity"),
    [
        ("client_secret: os.environ/SECRET", {"type": "azure-client-secret", "scope": "api://llm/.default"}),
        ("client_id: c", {"type": "azure-workload", "client_id": "c", "scope": "api://llm/.default"}),
        ("api_key: os.environ/SECRET", None),
    ],
)
def test_azures_scope_goes_to_the_identity(world, params, identity):
    deployment = f"model: azure/gpt-4o, api_base: 'https://apim.example.com', azure_scope: 'api://llm/.default', {params}"
    result, findings = world.imported(f"model_list:\n  - {{model_name: a, litellm_params: {{{deployment}}}}}\n")
    assert result["providers"]["azure"].get("identity") == identity
    assert len(result["endpoints"]) == 1 and "extra_body" not in findings


def test_another_host_does_not_get_the_data_policy_of_a_vendor(world):
    result, _ = world.imported(
        """model_list:
  - {model_name: a, litellm_params: {model: anthropic/claude-sonnet-4-6, api_base: "https://reseller.example.com"}}
  - {model_name: b, litellm_params: {model: azure/gpt-4o, api_base: "https://acme.openai.azure.com"}}
"""
    )
    resold, at_cloud = result["endpoints"]
    assert resold["data_policy"] == {"trains": True}
    assert at_cloud["data_policy"] == {"trains": False}


def test_prices_come_from_the_price_list_or_from_another_host(world):
    entry = {"mode": "chat", "input_cost_per_token": 7e-7, "output_cost_per_token": 9e-7, "max_input_tokens": 8000}
    image = {"mode": "image_generation", "input_cost_per_token": 5e-6, "output_cost_per_image_token": 4e-5}
    (world.folder / "prices.json").write_text(json.dumps({"groq/retired": entry, "gpt-image-1": image}))
    result, report = world.imported(
        """model_list:
  - {model_name: a, litellm_params: {model: groq/retired}}
  - {model_name: b, litellm_params: {model: openai/gpt-4o, api_base: "https://reseller.example.com/v1"}}
  - {model_name: c, litellm_params: {model: openai/Llama-3.3-70B-Instruct, api_base: "https://reseller.example.com/v1"}}
  - {model_name: d, litellm_params: {model: hosted_vllm/Llama-3.3-70B-Instruct, api_base: "http://gpu:8000/v1"}}
  - {model_name: e, litellm_params: {model: openai/gpt-image-1}}
""",
        more=["--prices", world.folder / "prices.json"],
    )
    listed, same, elsewhere, own, drawing = result["endpoints"]
    assert drawing["prices"]["units"] == {"image_output_tokens": "40"}
    assert [float(one["prices"]["prompt"]) for one in (listed, same, own)] == [0.7, 2.5, 0]
    assert float(elsewhere["prices"]["prompt"]) > 0 and "`c` has the prices of `meta-llama/llama-3.3-70b-instruct`" in report
    assert listed["context_length"] > listed["max_input"] == 8000


def test_images_and_audio_keep_their_prices(world):
    result, _ = world.imported("""model_list:
  - {model_name: dictate, litellm_params: {model: azure/whisper-1, api_base: "https://acme.openai.azure.com"}}
  - {model_name: draw, litellm_params: {model: dall-e-3}, model_info: {output_cost_per_image: 0.04}}
""")
    assert sorted(model["output_modalities"] for model in result["models"].values()) == [["image"], ["transcription"]]
    assert [one["prices"]["units"] for one in result["endpoints"]] == [{"input_seconds": "0.0001"}, {"output_images": "0.04"}]


def test_a_wildcard_stands_for_the_vendors_with_a_key(world):
    world.environment |= {"ANTHROPIC_API_KEY": "x", "GROQ_API_KEY": "x"}
    result, _ = world.imported('model_list:\n  - {model_name: "*", litellm_params: {model: "*"}}\n')
    assert set(result["providers"]) == {"anthropic", "groq"}
    assert result["models"]["anthropic/claude-sonnet-4-6"]["aliases"] == ["claude-sonnet-4-6"]
    assert "groq/openai/gpt-oss-120b" in result["models"]


def test_a_bedrock_guardrail_and_a_spent_model_budget_are_not_lost(world):
    config = MODEL.replace(
        "openai/gpt-4o}",
        "bedrock/amazon.nova-pro-v1:0, aws_region_name: us-east-1, extra_body: {guardrailConfig: {guardrailIdentifier: g}}}",
    )
    result, report = world.imported(config, [row("a", model_max_budget={"chat": 5}, model_spend={"chat": 3.5})])
    assert "todo: `guardrailConfig`" in report
    assert result["keys"]["a"]["limits"] == [{"spend_total": "1.5", "models": ["chat", result["endpoints"][0]["model"]]}]


def test_restrictions_and_budgets_follow_a_name_that_is_moved_after_the_import(world):
    rows = [row("restricted", models=["claude"]), row("spent", model_max_budget={"claude": 5}, model_spend={"claude": 5})]
    result, _ = world.imported(rows=rows)
    [old] = [slug for slug, model in result["models"].items() if "claude" in model.get("aliases", [])]
    result["models"][old] = {}
    result["names"] = {"claude": {"model": "team/llama"}}
    world.result.write_text(yaml.safe_dump(result))
    with serving(world.result, world.environment) as url:
        assert [chat(url, "sk-restricted", model).status for model in ["claude", "team/llama"]] == [200, 403]
        assert [chat(url, "sk-spent", "claude").status for _ in range(2)][-1] == 402


def test_a_model_name_that_is_a_slug_keeps_its_aliases_in_a_restriction_and_reports_a_lost_fallback(world):
    config = f"""{MODEL}  - {{model_name: company/smart, litellm_params: {{model: openai/gpt-4.1}}}}
router_settings: {{model_group_alias: {{best: company/smart}}, fallbacks: [{{company/smart: [chat]}}, {{chat: [company/smart]}}]}}
"""
    result, report = world.imported(config, [row("a", models=["best"]), row("b", models=["chat"]), row("c")])
    assert result["keys"]["a"]["allowed_models"] == ["best", "company/smart"]
    assert [name for name in "abc" if f"`{name}` gets no fallback" in report] == ["a"]


def test_the_spend_of_the_present_period_is_carried_over(world):
    budget = {"max_budget": 10, "budget_duration": "30d", "budget_reset_at": "2027-02-01T00:00:00"}
    by_model = row("c", spend=4, model_max_budget={"chat": {"budget_limit": 5, "time_period": "30d"}})
    result, report = world.imported(MODEL, [row("a", spend=3.5, **budget), row("b", spend=0, **budget), by_model])
    assert [name for name in "abc" if f"`{name}` starts from 0" in report] == ["c"]
    assert result["keys"]["a"]["limits"] == [{"spend_per_month": "10", "already_spent": "3.5", "already_spent_until": "2027-02-01"}]
    assert result["keys"]["b"]["limits"] == [{"spend_per_month": "10"}]


def test_a_model_without_a_price_is_free_only_at_an_own_host(world):
    for model, is_free in [("anthropic/unheard-of", False), ("hosted_vllm/unheard-of, api_base: 'https://models.test/v1'", True)]:
        result, _ = world.imported(MODEL.replace("openai/gpt-4o", model))
        assert (float(result["endpoints"][0]["prices"]["completion"]) == 0) == is_free
        world.result.unlink()


def test_what_is_not_carried_over_is_listed_by_line_and_no_secret_is_copied(world):
    config = """model_list:
  - model_name: chat
    litellm_params:
      model: openai/unlisted
      api_key: SECRET1
      extra_headers: {x-token: SECRET2}
      description: SECRET3
  - {model_name: film, litellm_params: {model: openai/sora-2}}
  - {model_name: far, litellm_params: {model: sagemaker/x}}
  - {model_name: password, litellm_params: {model: openai/x, api_base: "https://user:SECRET4@example.org"}}
  - {model_name: unset, litellm_params: {model: azure/x, api_base: os.environ/UNSET}}
  - {model_name: negative, litellm_params: {model: gpt-4o, input_cost_per_token: -1}}
  - {model_name: half, litellm_params: {model: openai/unlisted, input_cost_per_token: 1e-6}}
litellm_settings:
  fallbacks: [{chat: [far]}]
general_settings:
  master_key: sk-SECRET5
  database_url: postgresql://user:SECRET6@example.org/litellm
environment_variables: {OTHER: SECRET7}
guardrails:
  - {guardrail_name: lakera, litellm_params: {guardrail: lakera_v2, mode: pre_call, api_key: SECRET8}}
"""
    result, report = world.imported(config)
    found = {(int(line), outcome) for line, outcome in re.findall(r"config.yaml:(\d+): (\w+)", report)}
    todo, dropped = [2, 5, 8, 9, 10, 11, 12, 13, 17, 19, 21], [6, 7, 15, 18]
    assert found == {(line, "todo") for line in todo} | {(line, "dropped") for line in dropped} | {(17, "changed")}, report
    assert not re.search(r"SECRET\d", report + world.result.read_text())
    assert list(result["models"]) == ["litellm/chat", "litellm/half"]


def test_clouds_keep_their_region_identity_and_regional_price(world):
    world.environment["AWS_ID"] = "AKIAEXAMPLE"
    result, _ = world.imported("""model_list:
  - model_name: claude
    litellm_params:
      {model: bedrock/eu.anthropic.claude-sonnet-4-6, aws_region_name: eu-west-1,
       aws_access_key_id: os.environ/AWS_ID, aws_secret_access_key: os.environ/AWS_SECRET}
  - model_name: claude
    litellm_params: {model: vertex_ai/claude-sonnet-4-6, vertex_project: p, vertex_location: global, vertex_credentials: /run/key.json}
  - model_name: gpt
    litellm_params: {model: azure/mine, api_base: "https://acme.openai.azure.com/", api_version: "2024-10-21"}
    model_info: {base_model: azure/gpt-4o}
""")
    aws, google, azure = result["providers"].values()
    assert (aws["identity"], aws["credentials"]) == ({"type": "aws-keys", "access_key_id": "AKIAEXAMPLE"}, ["env:AWS_SECRET"])
    assert (google["region"], google["credentials"]) == ("global", ["file:/run/key.json"])
    assert azure["base_url"] == "https://acme.openai.azure.com/openai/v1"
    endpoints = [(one["upstream_model"], one.get("region"), float(one["prices"]["prompt"])) for one in result["endpoints"]]
    assert endpoints == [("eu.anthropic.claude-sonnet-4-6", "eu", 3.3), ("claude-sonnet-4-6", None, 3), ("mine", None, 2.5)]


def test_included_files_extend_the_lists(world):
    (world.folder / "more.yaml").write_text("model_list:\n  - {model_name: more, litellm_params: {model: gpt-4o-mini, rpm: 1}}\n")
    result, report = world.imported(f"include: [more.yaml]\n{MODEL}")
    assert [model["aliases"] for model in result["models"].values()] == [["chat"], ["more"]]
    assert "more.yaml:2: dropped: `rpm`" in report


def test_guardrails_keep_checking(world):
    config = """guardrails:
  - guardrail_name: Policy
    litellm_params: {guardrail: generic_guardrail_api, mode: pre_call, api_base: os.environ/OWN_BASE, default_on: true}
  - {guardrail_name: secrets, litellm_params: {guardrail: hide-secrets, mode: pre_call}}
  - guardrail_name: people
    litellm_params:
      {guardrail: presidio, mode: pre_call, presidio_analyzer_api_base: "http://presidio:3000",
       pii_entities_config: {PERSON: MASK, US_SSN: BLOCK}}
"""
    result, _ = world.imported(CONFIG.read_text() + config, [row("careful", metadata={"guardrails": ["secrets"]})])
    assert [(one["action"], one["entities"]) for one in list(result["guardrails"].values())[2:]] == [
        ("block", ["US_SSN"]),
        ("mask", ["PERSON"]),
    ]
    secret = "ghp_" + "Zq8xT3mK9vB2nL7cR4wY6hD1sF5gJ0aE8uPi"
    with serving(world.result, world.environment) as url:
        assert chat(url, MASTER_KEY, "gpt-4o", "forbidden").status in (400, 403)
        for key, is_sent in [(MASTER_KEY, True), ("sk-careful", False)]:
            assert chat(url, key, "gpt-4o", f"use {secret} now").status == 200
            assert (secret in json.dumps(world.seen[-1].body)) == is_sent


def test_keys_keep_their_expiry_state_models_and_budgets(world):
    rows = [
        row("plain", models=[], aliases={}, blocked=None, allowed_routes=["llm_api_routes"], expires="2999-01-01T00:00:00.123"),
        row("expired", expires="2020-01-01T00:00:00"),
        row("blocked", blocked=True),
        row("blocked-team", {"team": {"team_id": "t2", "blocked": True}}),
        row("team", {"team": TEAM}, models=["all-team-models"]),
        row("both", {"team": TEAM}, models=["gpt-4", "gemini"]),
        row("budget", max_budget=10.0, spend=9.997),
        row("rate", rpm_limit=1),
        row("personal", {"user": {"user_id": "ann", "max_budget": 5, "budget_duration": "1d", "models": ["gemini"]}}),
        row(
            "per-model",
            model_max_budget={"gpt-4o": {"budget_limit": 1.5, "time_period": "7d"}},
            metadata={"model_tpm_limit": {"claude": 9}},
        ),
    ]
    result, _ = world.imported(rows=rows)
    assert [workspace.get("limits") for workspace in result["workspaces"].values()] == [
        None,
        [{"spend_per_month": "50"}],
        [{"spend_per_day": "5"}],
    ]
    assert result["keys"]["per-model"]["limits"] == [
        {"spend_per_week": "1.5", "models": ["gpt-4", "gpt-4o", "openai/gpt-4o"]},
        {"tokens_per_minute": 9, "models": ["anthropic/claude-sonnet-4.6", "claude"]},
    ]
    with serving(world.result, world.environment) as url:
        for name, models, statuses in [
            ("plain", ["gemini"], [200]),
            ("unknown", ["gemini"], [401]),
            ("expired", ["gemini"], [401]),
            ("blocked", ["gemini"], [401]),
            ("blocked-team", ["gemini"], [401]),
            ("team", ["claude", "team/llama", "gemini"], [200, 200, 403]),
            ("both", ["gpt-4o", "claude", "gemini"], [200, 403, 403]),
            ("budget", ["gpt-4o", "gpt-4o"], [200, 402]),
            ("rate", ["gpt-4o", "gpt-4o"], [200, 429]),
            ("personal", ["gemini", "claude"], [200, 403]),
        ]:
            assert [chat(url, f"sk-{name}", model).status for model in models] == statuses, name
        assert chat(url, sha256("sk-plain"), "gemini").status == 401


def test_a_key_whose_restrictions_cannot_be_carried_over_is_disabled(world):
    member = {"team": TEAM, "user": {"user_id": "bob"}, "member_budget": {"max_budget": 3}}
    rows = {
        "per `12h`": row("a", max_budget=1, budget_duration="12h"),
        "none of its models": row("b", models=["gone"]),
        "key.allowed_routes": row("c", allowed_routes=["/key/info"]),
        "key.future_limit": row("d", future_limit=0),
        "guardrail `gone`": row("e", metadata={"guardrails": ["gone"]}),
        "spent budget": row("f", max_budget=1, spend=1.2),
        "`team` does not exist": row("g", team_id="gone"),
        "team member has limits that 2 keys share": row("h", member),
        "2 keys share": row("i", member),
        "`expires`": row("j", expires="01/02/2027"),
        "key.enforced_params": row("k", metadata='{"enforced_params": ["user"]}'),
        "its models was imported": row("m", {"user": {"user_id": "eve", "models": ["no-default-models", "claude"]}}),
        "`team` has a spent budget": row("l", {"team": {"team_id": "t3", "max_budget": 0}}),
    }
    result, report = world.imported(rows=[*rows.values(), row("session", team_id="litellm-dashboard")])
    for line, (reason, one) in enumerate(rows.items(), 1):
        assert result["keys"][one["key"]["key_alias"]]["disabled"]
        assert re.search(rf"keys.jsonl:{line}: todo: .*{re.escape(reason)}", report), report
    assert "session" not in result["keys"]


@pytest.mark.parametrize(
    ("config", "rows", "message"),
    [
        ("model_list: [\n", None, r"config.yaml:\d: "),
        ("providers: {}\n", None, "no list of models"),
        ("model_list: [{model_name: a}]\n", None, "no model could be imported"),
        (f"include: [gone.yaml]\n{MODEL}", None, "cannot read .*gone.yaml"),
        (MODEL, " to_jsonb \n------\n", "keys.jsonl:1: not a JSON object.*psql -At"),
        (MODEL, [row("a"), {"key": row("b")["key"]}], "keys.jsonl:2: `key_budget` is missing"),
        (MODEL, [row("a", token="sk-not-a-digest")], "keys.jsonl:1: `key.token` is not"),
    ],
)
def test_input_that_cannot_be_read_writes_nothing(world, config, rows, message):
    done = world.run(config, rows)
    assert (done.returncode, world.result.exists()) == (2, False)
    assert re.search(message, done.stderr), done.stderr


def test_an_existing_file_is_not_overwritten(world):
    world.result.write_text("mine")
    assert "--force" in world.run().stderr
    assert world.result.read_text() == "mine"


def test_a_control_plane_takes_the_keys_once(world):
    world.imported(rows=[row("team", {"team": TEAM}, rpm_limit=100, expires="2999-01-01T00:00:00"), row("blocked", blocked=True)])
    with mesh(world.folder) as (admin, url):
        environment = {**world.environment, "TIDEGATE_CONTROL": admin, "TIDEGATE_DATA_DIR": f"{world.folder}/c1", "IMPORTED_SECRET_1": "x"}

        def keys(*arguments):
            return tidegate("keys", *arguments, "--json", environment=environment)

        assert "is not configured" in keys("import", world.result).stderr
        applied = tidegate("apply", "--file", world.result, "--yes", "--immediate", environment=environment)
        assert applied.returncode == 0, applied.stderr
        for created in [3, 0]:
            assert json.loads(keys("import", world.result).stdout) == {"created": created, "unchanged": 3 - created, "failed": 0}
        listed = {key["name"]: key for key in json.loads(keys("list").stdout)["keys"]}
        assert (len(listed), listed["team"]["workspace"], listed["team"]["expires_at"]) == (3, "search", 32472144000)
        deadline = time.monotonic() + 30
        while "disabled" not in chat(url, "sk-blocked", "claude").body:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert [chat(url, "sk-team", model).status for model in ["claude", "gemini"]] == [200, 403]

        assert keys("disable", listed["team"]["id"]).returncode == 0
        again = keys("import", world.result)
        assert (again.returncode, json.loads(again.stdout)["failed"]) == (1, 1)
        assert json.loads(keys("show", listed["team"]["id"]).stdout)["disabled"]


@contextmanager
def mesh(folder):
    """One control node and one edge: the URLs of the admin API and of the edge."""
    raft, sync, admin, listener = (f"127.0.0.1:{free_port()}" for _ in range(4))
    anywhere = {"address": "127.0.0.1:0"}
    assert tidegate("kek", "new", "--out", folder / "kek", environment={}).returncode == 0
    (folder / "kek.pub").write_text(tidegate("kek", "public", folder / "kek", environment={}).stdout)
    ports = {"raft": {"listen": raft}, "sync": {"listen": sync}, "admin": {"listen": admin}}
    files = {
        "control": {"name": "c1", "region": "eu", "data_dir": f"{folder}/c1", **ports, "sealing": {"key_file": f"{folder}/kek.pub"}},
        "edge": {"listeners": [{"address": listener}], "control": {"endpoints": [f"http://{sync}"], "kek": f"{folder}/kek"}},
    }
    with ExitStack() as stack:
        for role, config in files.items():
            (folder / f"{role}.yaml").write_text(json.dumps({**config, "operations": anywhere}))
            process = stack.enter_context(started([harness.find_binary(), role, "--config", f"{folder}/{role}.yaml"], {}))
            if role == "control":
                done = tidegate("control", "init", "--cluster-id", "test", "--data-dir", folder / "c1", environment={})
                assert done.returncode == 0, done.stderr + process.log.read_text()
        process.wait_for(re.compile("listening").search)
        yield f"http://{admin}", f"http://{listener}"


ODD = "model_list:\n  - model_name: chat\n    litellm_params: {model: openai/gpt-4o}\nodd_section: {a: 1}\n"
CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\ndata:\n  config.yaml: |\n" + textwrap.indent(ODD, "    ")


@pytest.mark.parametrize(
    "text",
    [
        CONFIG_MAP,
        "kind: Service\n--- # models\n" + CONFIG_MAP + "---\nkind: Deployment\n",
        "replicaCount: 2\nproxy_config:\n" + textwrap.indent(ODD, "  "),
        CONFIG_MAP + "    include: [more.yaml]\n  more.yaml: |\n    router_settings: {num_retries: 2}\n",
        "data:\n  config.yaml: |\n    include: [models.yaml]\n    odd_section: {a: 1}\n  models.yaml: |\n" + textwrap.indent(MODEL, "    "),
        "kind: Application\nspec:\n  source:\n    helm:\n      values: |\n        proxy_config:\n" + textwrap.indent(ODD, " " * 10),
    ],
    ids=["config map", "manifests", "helm values", "included file", "included models", "argo cd"],
)
def test_a_configuration_is_found_where_it_is_deployed(world, text):
    config, findings = world.imported(text)
    line = next(number for number, line in enumerate(text.splitlines(), 1) if "odd_section" in line)
    assert [endpoint["upstream_model"] for endpoint in config["endpoints"]] == ["gpt-4o"]
    assert re.search(f"config.yaml:{line}: .*odd_section", findings), findings


@pytest.mark.parametrize(("inner", "line"), [(ODD, 4), ("proxy_config:\n" + textwrap.indent(ODD, "  "), 5)], ids=["file", "helm values"])
def test_a_configuration_is_found_in_a_secret(world, inner, line):
    secret = f"kind: Secret\ndata:\n  a.yaml: {base64.b64encode(inner.encode()).decode()}\n  password: aHVudGVyMg==\n"
    config, findings = world.imported("kind: Service\n---\n" + secret)
    assert [endpoint["upstream_model"] for endpoint in config["endpoints"]] == ["gpt-4o"]
    assert f"config.yaml:5 (decoded):{line}: dropped: `odd_section`" in findings


def test_two_configurations_in_one_file_are_rejected(world):
    for text in (CONFIG_MAP + "---\n" + CONFIG_MAP, CONFIG_MAP + CONFIG_MAP.split("data:\n")[1].replace("config.yaml", "other.yaml")):
        done = world.run(text)
        assert done.returncode != 0
        assert "import one at a time" in done.stderr


@pytest.mark.parametrize(
    ("params", "extra_body", "finding"),
    [
        ("extra_body: {think: false, seed: 1}", {"seed": 1, "reasoning_effort": "none"}, None),
        ("think: low", {"reasoning_effort": "low"}, None),
        ("extra_body: {think: true, options: {num_ctx: 8192}}", {}, "todo: `options`"),
    ],
)
def test_ollamas_own_fields_keep_their_meaning_or_are_named(world, params, extra_body, finding):
    config, findings = world.imported(f"model_list:\n  - {{model_name: local, litellm_params: {{model: ollama/gemma4:26b, {params}}}}}\n")
    written = config["endpoints"][0].get("extra_body", {})
    assert (json.loads(written) if isinstance(written, str) else written) == extra_body
    assert finding is None or finding in findings


def deployments(*params, rest=""):
    """A file in which the name `chat` has a deployment with each of these `litellm_params`."""
    listed = "".join(f"  - {{model_name: chat, litellm_params: {{{one}}}}}\n" for one in params)
    return f"model_list:\n{listed}general_settings: {{master_key: {MASTER_KEY}}}\n{rest}"


@pytest.mark.parametrize(
    ("model", "base", "is_server", "cancels", "is_trusted"),
    [
        ("hosted_vllm/m", "http://vllm.ml:8000/v1", True, None, True),
        ("ollama_chat/m", "http://10.0.0.7:11434", True, None, True),
        ("hosted_vllm/m", "https://gpus.example.com/v1", True, None, False),
        ("ollama/m", "https://ollama.com", False, None, None),
        ("openai/m", "https://llm.corp/v1", False, True, None),
        ("openai/m", "https://reseller.example.com/v1", False, None, None),
        ("litellm_proxy/m", "http://litellm:4000", False, None, None),
    ],
)
def test_an_own_server_is_marked_as_one(world, model, base, is_server, cancels, is_trusted):
    result, _ = world.imported(deployments(f"model: {model}, api_base: '{base}', input_cost_per_token: 1e-7"))
    [provider] = result["providers"].values()
    assert ("server" in provider, provider.get("cancels_billing")) == (is_server, cancels)
    assert not is_server or ("data_policy" not in result["endpoints"][0]) == is_trusted


def test_an_own_server_serves_only_the_models_of_the_file(world):
    world.imported(deployments("model: hosted_vllm/m, api_base: os.environ/OWN_BASE"))
    with serving(world.result, world.environment) as url:
        assert [chat(url, MASTER_KEY, name).status for name in ("chat", "vllm/not-in-the-file")] == [200, 400]
    world.result.write_text(world.result.read_text().replace("only_configured: true", "only_configured: false"))
    with serving(world.result, world.environment) as url:
        assert chat(url, MASTER_KEY, "vllm/not-in-the-file").status == 200


def test_a_standby_serves_only_when_the_first_choice_fails(world):
    own = "api_base: os.environ/OWN_BASE, api_key: none"
    dear = f"{own}, input_cost_per_token: 1e-5, output_cost_per_token: 1e-5"
    standbys = [f"model: openai/unordered, {own}", f"model: openai/second, {dear}, order: '20 '"]
    for first, serves in [("first", "first"), ("always-down", "second")]:
        result, _ = world.imported(
            deployments(*standbys, f"model: openai/{first}, {dear}, order: 10", rest="router_settings: {num_retries: 0}")
        )
        assert [endpoint.get("standby", 0) for endpoint in result["endpoints"]] == [2, 1, 0]
        with serving(world.result, world.environment) as url:
            for number in range(10):
                assert chat(url, MASTER_KEY, "chat", f"Question {number}").status == 200
                assert world.seen[-1].body["model"] == serves
        world.result.unlink()


@pytest.mark.parametrize(
    ("types", "is_cached"),
    [
        ("[embedding, aembedding, arerank]", False),
        ("[]", False),
        ("[acompletion]", True),
        ("'aembedding, acompletion'", True),
        ("null", True),
    ],
)
def test_chat_is_cached_only_where_it_was(world, types, is_cached):
    result, findings = world.imported(MODEL + f"litellm_settings: {{cache: true, cache_params: {{supported_call_types: {types}}}}}\n")
    assert (result["defaults"].get("rules", {}).get("cache") == "always") == is_cached
    assert ("`supported_call_types` lacks chat" in findings) != is_cached


@pytest.mark.parametrize(
    ("name", "model", "kind"),
    [
        ("a", "black-forest-labs/FLUX.1-schnell", "image"),
        ("a", "Qwen/Qwen-Image", "image"),
        ("a", "house, output_cost_per_image: 0.01", "image"),
        ("a", "speaches-ai/Kokoro-82M-v1.0-ONNX", "speech"),
        ("tts-1", "house", "speech"),
        ("a", "nvidia/parakeet-tdt-0.6b-v3", "transcription"),
        ("a", "faster_whisper", "transcription"),
        ("image-describer", "house", None),
        ("a", "house, input_cost_per_second: 0.0004", None),
        ("tts-script-writer", "house, output_cost_per_token: 1e-6", None),
    ],
)
def test_a_model_without_a_mode_keeps_its_kind(world, name, model, kind):
    result, _ = world.imported(
        f"model_list: [{{model_name: {name}, litellm_params: {{api_base: 'http://gpu/v1', model: openai/{model}}}}}]"
    )
    assert [one.get("output_modalities") for one in result["models"].values()] == [kind and [kind]]


def test_a_space_after_a_value_changes_nothing(world):
    def config(space):
        values = {"model": "openai/gpt-4o", "api_base": "https://llm.example.org/v1", "api_key": "os.environ/OPENAI_API_KEY"}
        deployment = {"litellm_params": {name: value + space for name, value in values.items()}, "model_info": {"mode": "chat" + space}}
        return yaml.safe_dump({"model_list": [{"model_name": "chat", **deployment}]})

    clean, _ = world.imported(config(""))
    world.result.unlink()
    assert world.imported(config(" "))[0] == clean
