from contextlib import ExitStack

import pytest
from servers import Scripted, providers, sdk_server

import edge as harness


@pytest.fixture(scope="session")
def sdk_servers():
    with (
        sdk_server("current_server.py") as both,
        sdk_server("current_server.py", "--stateless-only") as stateless,
        sdk_server("sessions_server.py") as sessions,
    ):
        yield providers(both=both, stateless=stateless, sessions=sessions)


@pytest.fixture
def scripted():
    with Scripted() as server:
        yield server
        server.released.set()


@pytest.fixture
def start():
    """Starts an edge. All edges have the same secret and the same key, whose settings are in `key`. It is granted all servers."""
    with ExitStack() as stack:

        def start(servers, key=None, granted=True, **config):
            if granted:
                defaults = config.get("defaults", {})
                config["defaults"] = {**defaults, "rules": {"mcp_tools": ["*"], **defaults.get("rules", {})}}
            keys = {"test": {"digest": harness.new_key()[1], **(key or {})}, **config.pop("keys", {})}
            config = {"providers": servers, "keys": keys, "storage": {"secret": "env:SECRET"}, **config}
            return stack.enter_context(harness.configured(config, {"SECRET": "s" * 32, "TOKEN": "the-servers-token"}))

        yield start
