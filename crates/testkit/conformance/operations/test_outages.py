"""Every fault against every surface. Each model of one server has a provider with a fault of its own, and gets a request a second.

With TIDEGATE_WHOLE, traffic is healthy for 2 minutes before, the alert must fire and not just be pending, and the seconds are printed.
"""

import json
import os
import re
import threading
import time
from collections import defaultdict
from contextlib import contextmanager, suppress

import httpx
import pytest

import edge as harness
from conftest import until
from processes import started

IS_WHOLE = bool(os.environ.get("TIDEGATE_WHOLE"))
OUTAGES = {"e500": 500, "e404": 404, "e405": 405, "e429": 429, "e401": 401, "reset": "reset", "cut": "cut", "hang": "hang"}
# Its clients give up after 8 s; two of its three requests are cache hits.
OUTAGES |= {"left": "hang", "cached": 404}
# A client's mistake, a minority of failures, a spent budget, the key's own rate limit, and nothing.
NO_OUTAGES = {"e400": 400, "sometimes": "sometimes", "spent": None, "limited": None, "sound": None}
# What clients ask own servers for, and the name of the outage. `new` has never listed its models.
OWN = {"known/qwen3-32b": "known/qwen3-32b", "new/qwen3-32b": "new/*"}
UNAVAILABLE = {f"acme/{name}" for name in OUTAGES} | set(OWN.values())
PROMETHEUS = "127.0.0.1:9099"


@contextmanager
def prometheus(server):
    scrape = {"job_name": "tidegate", "static_configs": [{"targets": ["127.0.0.1:9090"]}]}
    rules = str(harness.ROOT / "helm/tidegate/monitoring/rules.yaml")
    file = server.write("prometheus.yml", {"global": {"scrape_interval": "15s"}, "rule_files": [rules], "scrape_configs": [scrape]})
    paths = [f"--config.file={server.folder / file}", f"--storage.tsdb.path={server.folder / 'tsdb'}"]
    with started(["prometheus", *paths, f"--web.listen-address={PROMETHEUS}"], None) as process:
        process.wait_for(lambda log: re.search("ready to receive", log))
        yield


@contextmanager
def patient_clients(server, keys):
    """Yields the statuses that each model has got."""
    statuses = defaultdict(list)
    is_over = threading.Event()

    def send(model, key):
        with suppress(httpx.TransportError):
            for _ in range(2 if model == "acme/cached" else 0):
                server.chat(key, model, headers={"x-openrouter-cache": "true"})
            timeout = 8 if model == "acme/left" else None
            statuses[model].append(server.chat(key, model, timeout=timeout, stream=model == "acme/cut").status_code)

    def each_second():
        while not is_over.wait(1):
            for model, key in keys.items():
                threading.Thread(target=send, args=(model, key), daemon=True).start()

    threading.Thread(target=each_second, daemon=True).start()
    try:
        yield statuses
    finally:
        is_over.set()


def surfaces(server, console):
    """The models that each surface calls unavailable."""

    def among(failing):
        return {model for one in failing for model in one["unavailable_models"]}

    recent = defaultdict(lambda: defaultdict(float))
    for labels, value in server.metrics("tidegate_edge_model_recent_requests"):
        recent[labels["model"]][labels["outcome"]] = value
    alerts = httpx.get(f"http://{PROMETHEUS}/api/v1/alerts").json()["data"]["alerts"]
    alerts = [alert for alert in alerts if alert["labels"]["alertname"] == "TidegateModelUnavailable"]
    return {
        "console": among(console.client.get("/?format=json").json()["data"]["failing"]),
        "status": among(json.loads(server.attempt("status", "--json").stdout)[0]["status"]["failing"]),
        "health": among(json.loads(server.run("health", "--json"))["failing"]),
        "gauges": {model for model, of in recent.items() if 5 <= of["failed"] + of["waiting"] > of["served"]},
        "alert": {alert["labels"]["model"] for alert in alerts if alert["state"] == "firing" or not IS_WHOLE},
        "webhook": announced(server, "model.unavailable"),
    }


def announced(server, kind):
    return {model for event in server.world.events if event["type"] == kind for model in event["data"]["models"]}


@pytest.mark.timeout(600 if IS_WHOLE else 300)
def test_every_outage_is_on_every_surface_and_nothing_else_is(server, world):
    resources = server.resources(*OUTAGES, *NO_OUTAGES)
    resources["providers"] |= {name: {"inherits": "vllm", "base_url": f"{world.url}/{name}", "server": {}} for name in ("known", "new")}
    resources["organisations"] = {"spent": {"limits": [{"spend_total": 0.004}]}, "limited": {"limits": [{"requests_per_minute": 2}]}}
    file = server.write("server.yaml", server.with_webhook(resources))
    world.faults["new"] = 503
    server.start("--config", file)
    keys = dict.fromkeys([*resources["models"], *OWN], server.new_key("--organisation", "none"))
    keys |= {f"acme/{name}": server.new_key("--organisation", name) for name in resources["organisations"]}
    until(lambda: server.chat(keys["acme/sound"], "known/qwen3-32b").status_code == 200)
    world.faults["known"] = 503
    server.start("--config", file)
    console = server.console()
    seconds = defaultdict(dict)

    with prometheus(server):
        with patient_clients(server, {model: key for model, key in keys.items() if model not in OWN}) as statuses:
            until(lambda: len(statuses["acme/sound"]) >= (120 if IS_WHOLE else 3))
        assert not any(surfaces(server, console).values())
        assert server.status()[0] == 0, server.status()[1]

        world.faults |= OUTAGES | NO_OUTAGES
        began = time.monotonic()
        with patient_clients(server, keys) as statuses:

            def is_everywhere():
                seen = surfaces(server, console)
                for surface, models in seen.items():
                    assert models <= UNAVAILABLE, surface
                    for model in models:
                        seconds[model].setdefault(surface, round(time.monotonic() - began))
                time.sleep(1)
                return all(models == UNAVAILABLE for models in seen.values())

            try:
                until(is_everywhere)
            finally:
                print(*(f"{model}: {seconds[model]}" for model in sorted(UNAVAILABLE)), sep="\n")

    assert [set(statuses[model]) for model in OWN] == [{503}, {503}]
    assert {400, 402, 429} <= {status for name in NO_OUTAGES for status in statuses[f"acme/{name}"]}
    code, text = server.status()
    assert code == 1
    for shown in (text, server.run("health"), console.text("/")):
        assert "Requests fail: the rate limit at e429 is reached." in shown
        assert re.search(r"acme/hang (is|and acme/left are) unavailable\.", shown)
    assert announced(server, "model.recovered") == set()
    for event in world.events:
        assert ("e404" in event["text"].partition("Requests fail")[2]) <= ("acme/e404" in event["data"]["models"])


@pytest.mark.timeout(120)
def test_a_webhook_hears_of_an_outage_once_and_then_of_its_end(server, world):
    server.start("--config", server.write("server.yaml", server.with_webhook(server.resources("alpha"))))
    key = server.new_key()
    world.faults["alpha"] = 404
    for _ in range(6):
        server.chat(key, "acme/alpha")
    until(lambda: world.events)
    world.faults.clear()
    until(lambda: server.chat(key, "acme/alpha") and len(world.events) > 1)
    assert [(event["type"], event["text"]) for event in world.events] == [
        ("model.unavailable", "Unavailable: acme/alpha. Requests fail: errors at alpha."),
        ("model.recovered", "Available again: acme/alpha."),
    ]
    assert server.status()[0] == 0
