"""What the vendor bills reaches the totals although an edge's disk ends with it."""

import random
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest
from caching_vendor import CLAUDE, GPT
from people import Agent
from regions import EDGES
from test_budgets import Company, is_whole

from server import wait_until

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def company(tmp_path):
    """Each edge has a small disk of its own, as a pod has."""
    company = Company(tmp_path)
    with ExitStack() as ends:
        for edge in EDGES:
            (tmp_path / edge).mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", tmp_path / edge], check=True)
            ends.callback(subprocess.run, ["umount", "--lazy", tmp_path / edge])
        ends.callback(company.vendor.stop)
        ends.callback(company.regions.close)
        company.regions.open(company.config)
        yield company


def delete_disk(regions, edge):
    # The mount point stays.
    shutil.rmtree(regions.folder / edge, ignore_errors=True)
    shutil.rmtree(regions.folder / f"{edge}-state")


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
    delete_disk(regions, "eu-2")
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


@pytest.mark.parametrize("seed", range(6 if is_whole else 1))
def test_budgets_and_totals_have_the_invoice_after_a_random_day_of_faults(company, seed):
    rng = random.Random(seed)
    regions = company.regions
    agents = [Agent(company.person("global-30"), model, 5_000) for model in (GPT, CLAUDE)]

    def work():
        assert {agent.ask(edge) for agent in agents for edge in rng.sample(EDGES, len(EDGES))} == {200}

    def await_totals():
        for agent in agents:
            wait_until("totals", lambda person=agent.person: usage_of(company, person)[0] != pytest.approx(person.billed()), 60)

    def replace(edge):
        delete_disk(regions, edge)
        regions.restart_edge(edge)

    def lose_pod(edge):
        # It would take its last 2 s along.
        await_totals()
        regions.processes[edge].kill()
        replace(edge)

    def drain_pod(edge):
        regions.processes[edge].stop()
        replace(edge)

    def fill_disk(edge):
        ballast = regions.folder / edge / "ballast"
        with suppress(OSError):
            ballast.write_bytes(bytes(128 << 20))
        for _ in range(5):
            work()
            await_totals()
        ballast.unlink()

    def wipe_redis(edge):
        subprocess.run(["redis-cli", "-p", regions.address(f"redis-{edge[:2]}").partition(":")[2], "flushall"], check=True)

    for fault in rng.sample([lose_pod, drain_pod, fill_disk, wipe_redis], 4):
        work()
        edge = rng.choice(EDGES)
        print(fault.__name__, edge)
        fault(edge)
    work()
    await_totals()
    for agent in agents:
        for edge in EDGES:
            agent.person.await_count(edge=edge)
