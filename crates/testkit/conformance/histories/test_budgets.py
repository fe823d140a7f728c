"""The other direction: whoever has budget left is served, and pays what the vendor bills. All tests share one company, and have people of their own."""

import itertools
import json
import os
import random
import re
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, nullcontext

import pytest
from caching_vendor import CLAUDE, GPT, CachingVendor
from people import Agent, Person
from regions import EDGES, Regions

from server import wait_until

pytestmark = pytest.mark.timeout(300)
is_whole = bool(os.environ.get("TIDEGATE_WHOLE"))
both_agents = pytest.mark.parametrize("model", [GPT, CLAUDE])
numbers = itertools.count()


def offset_for_midnight_in(minutes):
    return (720 - int(time.time()) // 60 - minutes) % 1440 - 720


class Company:
    def __init__(self, folder):
        self.vendor = CachingVendor()
        self.regions = Regions(folder)
        url = self.vendor.url
        self.daily = {"per_user": True, "utc_offset_minutes": offset_for_midnight_in(720)}
        self.limits = {
            f"{reach}-{dollars}": self.daily
            | {"spend_per_day": dollars, "max_grant": 100}
            | ({"global": False} if reach == "regional" else {})
            for reach in ("regional", "global", "changing")
            for dollars in (1, 5, 30)
        }
        mappings = [{"claims": {"groups": team}, "workspace": team} for team in self.limits]
        mappings.append({"claims": {"groups": "guests"}, "policy": {"limits": [{"spend_per_week": 1}]}})
        self.config = {
            "catalog": "shipped",
            "defaults": {"rules": {"alerts": ["chat"]}},
            "providers": {
                "openai": {"base_url": f"{url}/v1", "credentials": ["none"]},
                "anthropic": {"base_url": url, "credentials": ["none"]},
                "chat": {"service": "webhook", "base_url": f"{url}/webhook", "credentials": ["none"]},
            },
            "organisations": {"acme": {}},
            "workspaces": {team: {"organisation": "acme", "limits": [limit]} for team, limit in self.limits.items()}
            | {"team": {"organisation": "acme", "limits": [{"spend_per_week": 5}]}},
            "issuers": {"company": {"issuer": url, "jwks": f"{url}/keys", "audiences": ["tidegate"], "mappings": mappings}},
        }

    def person(self, team):
        name = f"person-{next(numbers)}"
        person = Person(self.vendor, self.regions, name, self.vendor.token(name, team), self.limits[team]["spend_per_day"])
        wait_until("token", lambda: any(person.counted(edge) for edge in EDGES))
        return person

    def key(self, policy, *flags):
        (self.regions.folder / "policy.json").write_text(json.dumps(policy))
        output = self.regions.change("keys", "create", "--name", f"app-{next(numbers)}", "--policy", "policy.json", *flags)
        return re.search(r"tg_live_\w{40,}", output)[0]

    def customer(self, key, budget=1, **naming):
        return Person(self.vendor, self.regions, f"customer-{next(numbers)}", key, budget, **naming)

    def await_address(self, person):
        wait_until("name", lambda: f"{person.name}@" not in self.regions.get("admin", "/admin/v1/people?limit=1000"))

    def grant(self, person, team, dollars):
        self.await_address(person)
        until = time.strftime("%F", time.gmtime(time.time() + 2 * 86_400))
        self.regions.change("people", "grant", f"{person.name}@example.org", "--workspace", team, f"--amount={dollars}", "--until", until)
        person.budget = self.limits[team]["spend_per_day"] + dollars

    def events(self, kind, about=""):
        return [event for event in self.vendor.events if event["type"] == kind and about in json.dumps(event)]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    company = Company(tmp_path_factory.mktemp("company"))
    try:
        company.regions.open(company.config)
        yield company
    finally:
        company.regions.close()
        company.vendor.stop()


def at_once(agents, edges=("eu-1", "eu-2")):
    """No response ends before each request is either running or rejected."""
    with ThreadPoolExecutor(len(agents)) as pool:
        for agent in agents:
            agent.turn = None
        runs = [(agent, pool.submit(agent.ask, edge, pause="text")) for agent, edge in zip(agents, itertools.cycle(edges))]
        wait_until("admission", lambda: not all(run.done() or (agent.turn and agent.turn.paused.is_set()) for agent, run in runs))
        for agent in agents:
            agent.turn.released.set()
        return Counter(run.result() for _, run in runs)


@pytest.mark.parametrize(
    ("team", "model"),
    list(itertools.product(["regional-5", "global-5", "regional-30", "global-30"], [GPT, CLAUDE]))
    if is_whole
    else [("regional-5", CLAUDE), ("global-5", GPT)],
)
def test_an_agent_spends_nearly_all_of_its_budget(company, team, model):
    person = company.person(team)
    # Conversations stay below the price of long contexts.
    while person.billed() < person.budget - 6:
        agent = Agent(person, model)
        assert {agent.ask(output=4_000) for _ in range(10)} == {200}
    Agent(person, model, 60_000).work_until_402()
    print(f"{team}, {model}: {person.billed() / person.budget:.1%} spent")
    assert 0.99 * person.budget <= person.billed() <= person.budget + 0.15
    wait_until("alert", lambda: not company.events("budget.exhausted", person.name.encode().hex()))
    users = company.regions.json("admin", f"/admin/v1/budgets?workspace={team}")["users"]
    assert any(user["rejecting"] for user in users if person.name.encode().hex() in user["user"])


@pytest.mark.parametrize("naming", ["user", "safety_identifier", "header"])
def test_a_customer_who_has_spent_everything_keeps_nobody_else_out(company, naming):
    header = {"user_header": "X-OpenWebUI-User-Email"} if naming == "header" else {}
    key = company.key({"limits": [company.daily | {"spend_per_day": 1}], "rules": {"trust_user": True, **header}})

    def customer(name):
        named = {"headers": {"x-openwebui-user-email": name}, "fields": {"user": "all"}} if header else {"fields": {naming: name}}
        return company.customer(key, **named)

    Agent(customer("a@example.org"), context=100).work_until_402(output=4_000)
    assert Agent(customer("b@example.org"), context=100).ask() == 200


@both_agents
@pytest.mark.parametrize(("team", "has_chatted"), [("regional-5", False), ("global-5", True)])
def test_a_budget_bounds_a_burst_and_the_rest_waits_until_it_is_spent(company, team, model, has_chatted):
    person = company.person(team)
    edges = EDGES if team.startswith("global") else EDGES[:2]
    if has_chatted:
        assert {Agent(person, model, 100).ask(edge, output=20) for edge in edges * 5} == {200}
    agents = [Agent(person, model, 2_000) for _ in range(1_000 if is_whole else 100)]
    with ThreadPoolExecutor(len(agents)) as pool:
        runs = [pool.submit(agent.ask, edge, 6_000, "text") for agent, edge in zip(agents, itertools.cycle(edges))]
        # No response ends before the whole burst has arrived.
        wait_until("arrival", lambda: sum(company.regions.metric(edge, "tidegate_edge_requests_active") for edge in edges) < len(agents))
        for agent in agents:
            agent.turn.released.set()
        statuses = Counter(run.result() for run in runs)
    each = person.billed() / statuses[200]
    print(f"{team}, {model}: {statuses}, {person.billed() / person.budget:.1%} spent")
    assert set(statuses) == {200, 402}
    assert 0.99 * person.budget <= person.billed() <= person.budget + 8 * each


def burst(agents, outputs, edges=("eu-1",)):
    """Long responses end only when nothing else can."""
    regions = agents[0].person.regions
    with ThreadPoolExecutor(len(agents)) as pool:
        asked = list(zip(agents, outputs, itertools.cycle(edges), strict=False))
        runs = [pool.submit(agent.ask, edge, output, "text" if output > 1_000 else None) for agent, output, edge in asked]
        seen = None
        while not all(run.done() for run in runs):
            wait(runs, 1)
            paused = [agent.turn for agent in agents if agent.turn and agent.turn.paused.is_set()]
            now = (sum(run.done() for run in runs), len(paused), regions.metric(edges[0], "tidegate_edge_requests_active"))
            for turn in paused if now == seen else ():
                turn.released.set()
            seen = now
        return Counter(run.result() for run in runs)


def test_a_change_of_a_person_gives_their_burst_no_further_places(company):
    person = company.person("regional-1")
    agents = [Agent(person, GPT, 100) for _ in range(16)]
    with ThreadPoolExecutor(len(agents)) as pool:
        runs = [pool.submit(agent.ask, "eu-1", 6_000, "text") for agent in agents[:8]]
        wait_until("admission", lambda: not all(agent.turn and agent.turn.paused.is_set() for agent in agents[:8]))
        company.grant(person, "regional-1", 0.25)
        runs += [pool.submit(agent.ask, "eu-1", 6_000, "text") for agent in agents[8:]]
        wait_until("arrival", lambda: company.regions.metric("eu-1", "tidegate_edge_requests_active") < len(agents))
        for agent in agents:
            agent.turn.released.set()
        assert Counter(run.result() for run in runs) == {200: 8, 402: 8}


def test_short_responses_do_not_let_a_burst_of_long_ones_in(company):
    person = company.person("regional-5")
    statuses = burst([Agent(person, GPT, 100) for _ in range(250)], itertools.cycle([100, 100, 100, 100, 6_000]))
    print(f"{statuses}, {person.billed() / person.budget:.1%} spent")
    assert 0.99 * person.budget <= person.billed() <= person.budget + 8 * 0.19


@pytest.mark.parametrize("own, team", [([{"spend_per_week": 5}], []), ([], ["--workspace", "team"])], ids=["key", "team"])
def test_budgets_per_user_leave_the_bound_of_a_common_budget(company, own, team):
    limits = [company.daily | {"spend_per_day": 1}, *own]
    key = company.key({"limits": limits, "rules": {"trust_user": True}}, *team)
    # Without a budget, an agent accepts any 402.
    people = [company.customer(key, 0, fields={"user": f"user-{number}"}) for number in range(100)]
    statuses = burst([Agent(person, GPT, 100) for person in people], itertools.repeat(6_000))
    assert set(statuses) == {200, 402}
    assert 0.99 * 5 <= sum(person.billed() for person in people) <= 5 + 8 * 0.19

    key = company.key({"limits": [limits[0], {"spend_per_week": 1_000}], "rules": {"trust_user": True}})
    assert at_once([Agent(company.customer(key, fields={"user": f"user-{number}"}), GPT, 100) for number in range(40)], ["eu-1"]) == {
        200: 40
    }


@pytest.mark.parametrize(("budget", "output", "statuses"), [(30, 100, {200}), (5, 6_000, {200, 402, 429})])
def test_the_budget_of_a_provider_bounds_a_burst_and_serves_small_requests(company, budget, output, statuses):
    customer = company.customer(company.key({"limits": [{"spend_per_week": budget, "provider": "openai"}]}), 0)
    got = burst([Agent(customer, GPT, 100) for _ in range(60)], itertools.repeat(output))
    assert 200 in got and set(got) <= statuses
    assert customer.billed() <= budget + 8 * 0.19


@both_agents
def test_subagents_fit_where_their_cached_cost_does(company, model):
    person = company.person("regional-1")
    assert at_once([Agent(person, model, 150_000, is_warm=True) for _ in range(6)]) == {200: 6}


@pytest.mark.parametrize(("model", "moment"), [(GPT, "text"), (CLAUDE, "head")])
@pytest.mark.parametrize("edges", [("eu-1", "eu-2"), ("eu-1",)])
def test_one_interruption_in_20_is_charged_as_it_is_billed(company, model, moment, edges):
    person = company.person("regional-30")
    agent = Agent(person, model, 100_000)
    assert {agent.ask(edges[number % len(edges)]) for number in range(19)} == {200}
    assert agent.ask("eu-2", pause=moment, leaves=True) == 499
    usage = "/admin/v1/usage?period=all&from=0&by=key"
    own = {"key": f"jwt:{next(iter(company.config['issuers']))}:{person.name.encode().hex()}", "requests": 20}.items()
    wait_until("record", lambda: not any(own <= row.items() for row in company.regions.json("admin", usage)["rows"]))
    person.await_count(0.98, 1.02)
    print(f"{model} on {edges}: charged {person.counted() / person.billed():.2%}")


@both_agents
def test_a_client_that_leaves_after_the_output_pays_the_reported_usage(company, model):
    person = company.person("regional-30")
    assert Agent(person, model, is_warm=True).ask(pause="usage", leaves=True) == 499
    person.await_count()


def test_interrupting_every_fresh_prompt_saves_nothing(company):
    person = company.person("regional-30")
    warm = Agent(person)
    assert {warm.ask() for _ in range(3)} == {200}
    assert {Agent(person).ask(pause="text", leaves=True) for _ in range(10)} == {499}
    person.await_count(0.999, 1.02)


@both_agents
def test_tries_in_a_vendors_outage_cost_less_than_served_ones(company, model):
    person = company.person("regional-30")
    agent = Agent(person, model, 100_000)
    assert {agent.ask() for _ in range(3)} == {200}
    assert {agent.ask(pause="head", leaves=True) for _ in range(9)} == {499}
    person.await_count(0.98, 1.02)


def test_one_long_response_rejects_no_short_request(company):
    agent = Agent(company.person("regional-1"), context=100)
    assert [agent.ask(output=20_000), Agent(agent.person, context=100).ask()] == [200, 200]
    customer = company.customer(company.key({"limits": [{"output_tokens_per_minute": 100_000}]}))
    assert Agent(customer, context=100).ask(output=20_000) == 200
    assert at_once([Agent(customer, context=100) for _ in range(20)], ["eu-1"]) == {200: 20}


def test_cache_reads_can_be_left_out_of_a_rate(company):
    for excludes, statuses in ((True, {200}), (False, {200, 429})):
        key = company.key({"limits": [{"tokens_per_minute": 100_000, "exclude_cache_reads": excludes}]})
        agent = Agent(company.customer(key), context=50_000)
        assert {agent.ask() for _ in range(5)} == statuses


def test_a_global_budget_neither_waits_for_the_leader_nor_fills_its_log(company):
    person = company.person("global-30")
    agent = Agent(person)

    def counts():
        waits = sum(company.regions.metric(edge, "tidegate_quota_share_waits_total") for edge in EDGES)
        return Counter(waits=waits, entries=company.regions.metric("control", "tidegate_grant_entries_total"))

    before = counts()
    assert {agent.ask(EDGES[number % 3]) for number in range(100)} == {200}
    for edge in EDGES:
        person.await_count(edge=edge)
    added = counts() - before
    print(f"100 turns for ${person.billed():.2f}: {added}")
    assert added["waits"] == 0
    assert added["entries"] == 0


def test_the_budget_of_a_mapping_is_one_amount_in_all_regions(company):
    person = Person(company.vendor, company.regions, "guest", company.vendor.token("guest", "guests"), 1)
    agent = Agent(person, context=100)
    assert {agent.ask(output=4_000) for _ in range(5)} == {200}
    person.await_count(edge="us-1")
    agent.work_until_402(("us-1",))
    assert person.billed() < 1.1


def test_a_grant_and_a_raised_limit_work_at_once_and_a_renamed_issuer_refills_nothing(company):
    person = company.person("changing-1")
    agent = Agent(person)
    agent.work_until_402()
    company.grant(person, "changing-1", 1)
    agent.work_until_402()
    company.limits["changing-1"]["spend_per_day"] += 1
    company.regions.apply(company.config)
    person.budget += 1
    agent.work_until_402()
    company.config["issuers"] = {"renamed": company.config["issuers"]["company"]}
    company.regions.apply(company.config)
    for edge in EDGES:
        person.await_count(edge=edge)


def test_a_renamed_issuer_refills_nothing_at_a_standalone_edge(company, tmp_path):
    entry = company.config["issuers"][next(iter(company.config["issuers"]))] | {
        "mappings": [{"policy": {"limits": [{"spend_per_week": 1}]}}]
    }
    with closing(Regions(tmp_path)) as alone:
        person = Person(company.vendor, alone, "lonely", company.vendor.token("lonely", "guests"), 1)
        for name in ("first", "second", "third"):
            providers = {"openai": company.config["providers"]["openai"]}
            alone.start_node(
                "edge",
                "eu-1",
                {"listeners": [{"address": alone.address("eu-1")}], "catalog": "shipped", "providers": providers, "issuers": {name: entry}},
            )
            alone.await_response("eu-1", "eu-1 operations", "/readyz")
            assert Agent(person, context=100).ask(output=4_000) == 200
            person.await_count()
            alone.processes["eu-1"].stop()


def test_a_key_in_use_announces_its_expiry(company):
    used, later, _unused = (company.key({}, "--expires-in-days", days) for days in ("6", "8", "6"))
    assert [Agent(company.customer(key), context=10).ask() for key in (later, used)] == [200, 200]
    wait_until("expiry", lambda: not company.events("key.expiring"))
    assert [event["data"]["key"] in used for event in company.events("key.expiring")] == [True]
    assert company.regions.metric("eu-1", "tidegate_edge_keys_expiring") == 1


@pytest.mark.parametrize("seed", range(10 if is_whole else 1))
def test_a_random_day_serves_everybody_and_charges_the_invoice(company, seed):
    rng = random.Random(seed)
    teams = ["regional-30", "global-30"] * 2
    agents = [Agent(company.person(team), rng.choice([GPT, CLAUDE]), rng.randrange(30_000, 150_000)) for team in teams]
    for away in [None, *rng.sample([None, None, "redis-eu", "control"], 4), None]:
        with company.regions.without(away) if away else nullcontext():
            for team, agent in zip(teams, agents, strict=True):
                edges = EDGES if team.startswith("global") else EDGES[:2]
                if away is None and rng.random() < 0.3:
                    subagents = [Agent(agent.person, agent.model, is_warm=True) for _ in range(6)]
                    assert at_once(subagents, edges) == {200: 6}
                assert {agent.ask(edge) for edge in rng.sample(edges, len(edges))} == {200}, away
        wait_until("recovery", lambda: not all(company.regions.metric(edge, "tidegate_quota_store_up") for edge in EDGES))
    for agent in agents:
        agent.person.await_count(0.999, 1.02)


def test_an_edge_that_starts_without_the_control_plane_knows_what_is_left(company):
    agent = Agent(company.person("global-30"))
    assert {agent.ask(output=20_000) for _ in range(4)} == {200}
    assert agent.person.billed() > 30 / 40, "more than the region's allowance"
    with company.regions.without("control"):
        company.regions.restart_edge(EDGES[0])
        wait_until("token", lambda: not agent.person.counted(EDGES[0]))
        assert agent.ask() == 200


if is_whole:

    def test_a_new_period_begins_without_the_control_plane(company):
        offset = offset_for_midnight_in(2)
        midnight = (int(time.time()) // 60 + 2) * 60
        company.limits["changing-5"]["utc_offset_minutes"] = offset
        company.regions.apply(company.config)
        person = company.person("changing-5")
        agent = Agent(person)
        agent.work_until_402()
        with company.regions.without("control"):
            wait_until("midnight", lambda: time.time() < midnight, 130)
            person.name += " on the next day"
            agent = Agent(person)
            agent.work_until_402()
            assert 5 <= person.billed() <= 5.15
        assert agent.ask() == 402
