"""What the vendor bills reaches the totals although an edge's disk ends with it."""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from caching_vendor import CLAUDE
from people import Agent
from test_budgets import Company

from server import wait_until

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def company(tmp_path):
    company = Company(tmp_path)
    try:
        company.regions.open(company.config)
        yield company
    finally:
        company.regions.close()
        company.vendor.stop()


def usage_of(company, person):
    """What the totals charge this person, and the progress of `eu`."""
    report = company.regions.json("admin", "/admin/v1/usage?period=all&from=0&by=key")
    charged = sum(float(row["charged_usd"]) for row in report["rows"] if person.name.encode().hex() in row["key"])
    return charged, next(region for region in report["regions"] if region["region"] == "eu")


def test_a_pod_that_is_drained_without_control_nodes_loses_nothing(company):
    regions = company.regions
    person = company.person("regional-30")
    regions.processes["control"].kill()
    assert {Agent(person).ask("eu-2") for _ in range(3)} == {200}
    regions.processes["eu-2"].stop()
    shutil.rmtree(regions.folder / "eu-2")
    regions.restart_control()
    wait_until("totals", lambda: usage_of(company, person)[0] != pytest.approx(person.billed()), 60)


def test_the_open_stream_of_a_lost_pod_is_charged_and_counts_once_if_its_disk_returns(company):
    regions = company.regions
    person = company.person("regional-30")
    agent = Agent(person, CLAUDE, 100_000)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(agent.ask, "eu-2", pause="text")
        wait_until("stream", lambda: not (agent.turn and agent.turn.paused.is_set()))
        reported_by = time.strftime("%FT%T", time.gmtime(time.time() + 2))
        wait_until("report", lambda: (usage_of(company, person)[1]["complete_until"] or "") < reported_by)
        assert "gaps" not in usage_of(company, person)[1]
        regions.processes["eu-2"].kill()
        agent.turn.released.set()
    agent.turn.billed.wait(30)

    wait_until("charge", lambda: not usage_of(company, person)[0], 120)
    charged, region = usage_of(company, person)
    assert 0.7 * person.billed() <= charged <= 1.001 * person.billed()
    assert [gap["edge"] for gap in region["gaps"]] == ["eu-2"]

    regions.restart_edge("eu-2")
    wait_until("return", lambda: "gaps" in usage_of(company, person)[1])
    wait_until("one charge", lambda: usage_of(company, person)[0] != pytest.approx(charged))
