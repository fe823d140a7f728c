"""Entries from the catalog follow the release that runs."""

import json
import urllib.request
from contextlib import closing

import pytest
from regions import Regions

from server import wait_until

pytestmark = pytest.mark.timeout(300)


@pytest.mark.parametrize(("listed_on", "follows"), [("2020-01-01", True), ("2999-01-01", False)])
def test_prices_of_an_earlier_catalog_are_replaced_and_own_or_newer_ones_stay(tmp_path, listed_on, follows):
    def endpoints():
        resources = regions.json("admin", "/admin/v1/resources?kind=endpoint")["resources"]
        return {one["name"]: one["spec"] for one in resources}

    def pretend(name, spec):
        """As the command of another release applies it."""
        upsert = {"kind": "endpoint", "name": name, "spec": spec, "from_catalog": True}
        body = json.dumps({"upserts": [upsert], "immediate": True, "reason": "a test"}).encode()
        token = (tmp_path / "control/secrets/admin-token").read_text().strip()
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        urllib.request.urlopen(urllib.request.Request(f"http://{regions.address('admin')}/admin/v1/apply", body, headers)).close()

    with closing(Regions(tmp_path)) as regions:
        own = {"catalog": {"openai/gpt-4o-mini": {"prices": {"prompt": 7}}}, "credentials": ["none"], "prices_updated": listed_on}
        regions.open({"catalog": "shipped", "providers": {"openai": own, "anthropic": {"credentials": ["none"]}}})
        shipped = endpoints()
        old, witness = "openai/gpt-4o@openai", "anthropic/claude-haiku-4.5@anthropic"
        for name in (old, witness):
            pretend(name, shipped[name] | {"prices": {"prompt": "99", "completion": "99"}})
        regions.restart_control()

        wait_until("refresh", lambda: endpoints()[witness] != shipped[witness])
        now = endpoints()
        assert (now.pop(old) == shipped.pop(old)) == follows
        assert now == shipped
