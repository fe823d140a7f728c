"""A server that is applied to a mesh with control nodes: its sealed credential, its health by region, and the console."""

import json
import subprocess
import urllib.request

from servers import message, rpc

import edge as harness
from edge import until
from processes import Process, free_port, started


def test_a_mesh_serves_a_server_and_shows_its_health(scripted, tmp_path):
    binary, ready = harness.find_binary(), tmp_path / "ready.json"
    options = ["--port", str(free_port(100)), "--edges", "1", "--traffic", "0", "--data-dir", tmp_path / "mesh", "--ready-file", ready]
    # A mesh that is killed cannot stop its own children.
    with started([binary, "dev", "mesh", *options], {}, end=Process.stop) as process:
        mesh = json.loads(process.wait_until(ready.read_text))
        admin = ["--control", mesh["control"], "--identity", mesh["identity"]]
        server = {"service": "mcp", "base_url": scripted.url, "credentials": ["env:TOKEN"]}
        (tmp_path / "mcp.yaml").write_text(json.dumps({"providers": {"docs": server}, "defaults": {"rules": {"mcp_tools": ["docs/*"]}}}))
        subprocess.run([binary, "apply", "-f", tmp_path / "mcp.yaml", "--yes", "--immediate", *admin], env={"TOKEN": "sealed"}, check=True)
        eu, us, _ = (harness.ConfiguredEdge(edge["http"], edge["ops"], mesh["key"], None) for edge in mesh["edges"])

        def call(edge):
            return message(rpc(edge, "/mcp", "tools/call", name="docs__read"))

        until(lambda: "result" in call(eu) and "result" in call(us))
        assert scripted.calls()[0][0]["authorization"] == "Bearer sealed"
        scripted.fault = 500
        until(lambda: "circuit breaker" in call(eu)["error"]["message"])

        browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
        console = mesh["console"].split("/sign-in")[0]
        browser.open(mesh["console"]).close()

        def page(path):
            with browser.open(console + path) as response:
                return response.read().decode()

        def states():
            [endpoint] = json.loads(page("/health/docs?format=json"))["data"]["endpoints"]
            return sorted(cell["state"] for cell in endpoint["regions"])

        until(lambda: states() == ["down", "unknown", "up"])
        assert 'data-provider="docs"' in page("/health")
        assert "Uptime by endpoint" in page("/models/mcp%2Fdocs")
        for path in ("/models", "/playground", "/rankings?measure=requests"):
            assert "mcp/docs" not in page(path)
