"""A reseller's prepaid customers in two regions that no `quota_regions` names."""

import itertools
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
from caching_vendor import CLAUDE, GPT, CachingVendor
from people import Agent, Person
from regions import EDGES, Regions

from server import ViolationError, wait_until

pytestmark = pytest.mark.timeout(300)
names = (f"customer-{number}" for number in itertools.count())
FEE = 1.05


class Reseller:
    def __init__(self, folder):
        self.vendor = CachingVendor()
        self.regions = Regions(folder)
        self.config = {
            "catalog": "shipped",
            "providers": {
                "openai": {"base_url": f"{self.vendor.url}/v1", "credentials": ["none"]},
                "anthropic": {"base_url": self.vendor.url, "credentials": ["none"]},
            },
            "organisations": {f"customer-{number}": {"fee": {"markup_percent": 5}} for number in range(9)},
        }

    def customer(self, dollars):
        name = next(names)
        self.pay(name, dollars, "first")
        output = self.regions.change("keys", "create", "--name", name, "--organisation", name)
        # Without a budget, an agent accepts any 402. The tests check the balance.
        person = Person(self.vendor, self.regions, name, re.search(r"tg_live_\w{40,}", output)[0], 0)
        self.await_edges(person, is_prepaid=True)
        return person

    def await_edges(self, person, is_prepaid):
        """An entry makes no revision, which is all that `change` waits for."""

        def has_credits(edge):
            return self.regions.json(edge, "/v1/credits", person.key)["data"]["total_credits"] > 0

        wait_until("terms", lambda: [edge for edge in EDGES if has_credits(edge) != is_prepaid], 90)

    def pay(self, name, dollars, payment):
        return self.regions.change("credits", "add", name, str(dollars), "--id", payment)

    def statement(self, name):
        [row] = self.regions.json("admin", f"/admin/v1/credits?organisation={name}")["organisations"]
        return [Decimal(row[f"{column}_usd"]) for column in ("opening", "purchases", "usage", "fee", "closing")]


@pytest.fixture(scope="module")
def reseller(tmp_path_factory):
    reseller = Reseller(tmp_path_factory.mktemp("reseller"))
    try:
        reseller.regions.open(reseller.config)
        yield reseller
    finally:
        reseller.regions.close()
        reseller.vendor.stop()


@pytest.mark.parametrize(("model", "field"), [(GPT, "max_output_tokens"), (CLAUDE, "max_tokens")])
def test_an_agent_spends_all_but_one_uncached_prompt_and_is_told_of_a_lower_limit(reseller, model, field):
    person = reseller.customer(1)
    agent = Agent(person, model, 20_000)
    lowered = []
    for edge in itertools.islice(itertools.cycle(EDGES), 100):
        if agent.ask(edge, 4_000) == 402:
            break
        lowered.append((field in agent.changed, agent.turn.limit not in (None, 32_000)))
    assert (True, True) in lowered
    assert all(is_reported == is_lowered for is_reported, is_lowered in lowered)
    assert 0 <= 1 - FEE * person.billed() < FEE * (1.1 * agent.turn.prompt * 5 + 1_024 * 30) / 1e6
    assert {agent.ask(edge) for edge in EDGES} == {402}


def test_a_job_with_50_workers_and_long_outputs_overdraws_nothing(reseller):
    person = reseller.customer(5)

    def work(number):
        agent = Agent(person, CLAUDE, 500)
        statuses = (agent.ask(EDGES[number % 3], 30_000) for _ in range(20))
        return next(status for status in statuses if status not in (200, 429))

    with ThreadPoolExecutor(50) as pool:
        assert Counter(pool.map(work, range(50))) == {402: 50}
    assert 4.9 < FEE * person.billed() <= 5


def test_a_payment_counts_once_and_no_rollback_takes_it_back(reseller):
    before = reseller.regions.json("admin", "/admin/v1/status")["revision"]
    person = reseller.customer(10)
    name = person.name
    assert "was added before" in reseller.pay(name, 10, "first")
    with pytest.raises(ViolationError, match="another ID"):
        reseller.pay(name, 11, "first")
    reseller.pay(name, -4, "refund")
    reseller.config["organisations"][name] |= {"credits": 20, "allowed_models": [GPT]}
    reseller.regions.apply(reseller.config)
    reseller.regions.change("rollback", "--to", str(before), "--yes", "--reason", "a wrong list of models")

    assert Agent(person, CLAUDE).ask("us-1") == 200
    assert reseller.regions.json("us-1", "/v1/credits", person.key)["data"]["total_credits"] == 26
    usage = Decimal(f"{person.billed():.6f}")
    wait_until("statement", lambda: reseller.statement(name) != [0, 26, usage, usage / 20, 26 - usage - usage / 20])

    with_credits = reseller.regions.json("admin", "/admin/v1/status")["revision"]
    del reseller.config["organisations"][name]["credits"]
    reseller.regions.apply(reseller.config)
    reseller.regions.change("rollback", "--to", str(with_credits), "--yes", "--reason", "a wrong list of models")
    assert reseller.statement(name)[1] == 6


def test_each_region_serves_an_idle_customer_without_the_leader(reseller):
    person = reseller.customer(100)
    shares = f"/quota/shares?key={person.name}"
    assert Agent(person).ask("eu-1") == 200

    def has_part(edge):
        return any(limit["share"] for limit in reseller.regions.json(f"{edge} operations", shares)["limits"])

    wait_until("parts", lambda: [edge for edge in ("eu-1", "us-1") if not has_part(edge)])
    with reseller.regions.without("control"):
        assert {Agent(person).ask(edge) for edge in EDGES} == {200}


def test_credits_pay_only_for_the_time_in_which_a_customer_is_prepaid(reseller):
    regions = reseller.regions
    name = next(names)
    output = regions.change("keys", "create", "--name", name, "--organisation", name)
    person = Person(reseller.vendor, regions, name, re.search(r"tg_live_\w{40,}", output)[0], 0)

    def work(requests):
        """What so many requests in all regions are charged, once the totals have them."""
        before = person.billed()
        assert {Agent(person, GPT, 20_000).ask(edge) for edge in itertools.islice(itertools.cycle(EDGES), requests)} == {200}
        total = pytest.approx(FEE * person.billed(), abs=1e-5)
        report = f"/admin/v1/usage?period=all&from=0&by=key&organisation={name}"
        wait_until("totals", lambda: sum(float(row["charged_usd"]) for row in regions.json("admin", report)["rows"]) != total)
        return FEE * (person.billed() - before)

    def assert_statement(balance, invoiced):
        [row] = regions.json("admin", f"/admin/v1/credits?organisation={name}")["organisations"]
        assert [float(row[f"{column}_usd"]) for column in ("opening", "closing", "invoiced")] == pytest.approx(
            [0, balance, invoiced], abs=1e-5
        )

    invoiced = work(30)
    assert invoiced > 1
    reseller.pay(name, 1, "first")
    reseller.await_edges(person, is_prepaid=True)
    balance = 1 - work(3)
    assert_statement(balance, invoiced)

    regions.change("credits", "end", name, "--id", "contract")
    reseller.pay(name, -0.1, "refund")
    reseller.await_edges(person, is_prepaid=False)
    balance -= 0.1
    invoiced += work(30)
    assert_statement(balance, invoiced)

    reseller.pay(name, 0.5, "second")
    reseller.await_edges(person, is_prepaid=True)
    balance += 0.5 - work(3)
    assert_statement(balance, invoiced)
    before = person.billed()
    Agent(person, GPT, 2_000).work_until_402(EDGES, 4_000)
    assert balance - 0.4 < FEE * (person.billed() - before) <= balance
