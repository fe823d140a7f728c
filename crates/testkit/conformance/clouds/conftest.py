import json
import os
import re
import subprocess
from contextlib import ExitStack

import pytest
from clouds import SIMS, Clouds
from issuers import Issuers
from network import network

import edge as harness
from processes import started

if not os.environ.get("TIDEGATE_LOOPBACK_ONLY"):
    pytest.exit("run `bash .ci/test clouds`, which starts these tests in a network namespace")

CLAUDE = "anthropic/claude-sonnet-5.5"
HELLO = [{"role": "user", "content": "Hello"}]
KEY = {"credentials": ["env:API_KEY"]}
PLACES = {
    "amazon-bedrock": {"region": "eu-central-1"},
    "amazon-bedrock-mantle": {"region": "us-east-1"},
    "google-vertex": {"project": "p", "region": "europe-west4"},
    "azure-foundry": {"resource": "r", "deployments": {"claude-sonnet-5-5": {"model": CLAUDE}}},
    "azure": {"resource": "r", "deployments": {"sol": {"model": "openai/gpt-6.1-sol", "data_zone": "eu"}}},
    "anthropic": {},
}


class World:
    def __init__(self, stack, folder):
        self.stack, self.issuers = stack, Issuers(folder)
        self.clouds = Clouds(self.issuers)
        # By a part of the host's name: what responds in place of the clouds.
        self.hosts = {}
        self.launcher = []
        self.folder = folder
        self.network = stack.enter_context(network(folder, self.serve))
        self.environment = {**self.network.environment, **self.issuers.environment(self.network.address)}

    def serve(self, request):
        return next((serve for host, serve in self.hosts.items() if host in request.host), self.clouds.serve)(request)

    def start(self, providers, **more):
        providers = {slug: {**PLACES.get(slug, {}), **settings} for slug, settings in providers.items()}
        config = {"catalog": "shipped", "providers": providers, **more}
        self.edge = self.stack.enter_context(harness.configured(config, self.environment, self.launcher))
        return self.edge

    def probe(self, providers):
        """The output of `tidegate check --probe`, which begins with `failed` if it has."""
        file = self.folder / "probed.yaml"
        file.write_text(json.dumps({"catalog": "shipped", "providers": providers}))
        command = [*self.launcher, harness.find_binary(), "check", file, "--probe"]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True)
        return ("failed " if done.returncode else "") + done.stdout + done.stderr

    def chat(self, model=CLAUDE, **more):
        return self.edge.post("/v1/chat/completions", {"model": model, "messages": HELLO, "max_tokens": 50, **more})


@pytest.fixture(scope="session", autouse=True)
def sims():
    with started([harness.find_binary(), "dev", "providers", "--reliable", "--address", f"127.0.0.1:{SIMS}"], {}) as process:
        process.wait_for(lambda log: re.search("driftwood", log, re.IGNORECASE))
        yield


@pytest.fixture
def world(tmp_path):
    with ExitStack() as stack:
        yield World(stack, tmp_path)
