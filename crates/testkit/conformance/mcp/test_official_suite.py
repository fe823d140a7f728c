"""The official conformance suite, against a server directly and through `/mcp/NAME`. It needs `npm ci` in this folder."""

import json
import re
import subprocess
from collections import Counter

from servers import HERE


def results(url, folder):
    """The status of each check of each scenario."""
    suite = HERE / "node_modules/@modelcontextprotocol/conformance/dist/index.js"
    subprocess.run(["node", suite, "server", "--url", url, "--suite", "all", "--output-dir", folder], capture_output=True, timeout=100)
    checks = {re.sub(r"-\d{4}-\d\d-\d\dT.*", "", file.parent.name): json.loads(file.read_text()) for file in folder.glob("*/checks.json")}
    return {
        name: [(check["id"], check["status"], check.get("errorMessage")) for check in of if check["status"] != "INFO"]
        for name, of in checks.items()
    }


def test_the_results_are_the_same_directly_and_through_the_gateway(start, sdk_servers, tmp_path):
    direct = results(sdk_servers["sessions"]["base_url"], tmp_path / "direct")
    # The suite cannot send a key.
    edge = start(sdk_servers, defaults={"anonymous": True})
    assert results(f"{edge.url}/mcp/sessions", tmp_path / "gateway") == direct
    checks = [check for of in direct.values() for check in of]
    # The scenario on polling sends the version 2025-03-26, for which the server rightly does not prime its streams.
    assert {name for name, of in direct.items() if any(check[1] != "SUCCESS" for check in of)} == {"server-server-sse-polling"}
    assert [check for check in checks if check[1] == "FAILURE"] == []
    assert len(direct) == 32
    print(f"{len(direct)} scenarios, {Counter(check[1] for check in checks)}")
