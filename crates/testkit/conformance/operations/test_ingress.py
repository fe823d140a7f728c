"""`tidegate serve` behind a real nginx that ends TLS at a sub-path, and behind HAProxy in TCP mode."""

import json
import re
import socket
import ssl
import subprocess
from pathlib import Path

import httpx
import pytest

from conftest import Console, until
from processes import Process

PUBLIC = "https://localhost:4443"
OFFICE, HOME, PROXY = "127.0.0.9", "127.0.0.66", "127.0.0.1"
GUIDE = Path(__file__).parents[4] / "docs/operate/ingress.md"
CHAT = {"model": "acme/alpha", "max_tokens": 100, "messages": [{"role": "user", "content": "Hello"}]}


@pytest.fixture
def start_proxy(server):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out chain.pem -subj /CN=localhost"
    subprocess.run([*command.split(), "-addext", "subjectAltName=DNS:localhost"], cwd=server.folder, check=True, capture_output=True)
    processes = []

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex((PROXY, 4443)) == 0

    def start(*command):
        processes.append(Process(command, None, server.folder / "proxy.log", server.folder))
        processes[-1].wait_until(is_listening)

    yield start
    for process in processes:
        process.stop()
        print(process.log_end())


def client_at(server, address, key=None, **headers):
    trust = ssl.create_default_context(cafile=server.folder / "chain.pem")
    headers |= {"sec-fetch-site": "same-origin"} | ({"authorization": f"Bearer {key}"} if key else {})
    return httpx.Client(transport=httpx.HTTPTransport(local_address=address, verify=trust), headers=headers, timeout=30)


def events(server, kind):
    lines = map(json.loads, (server.folder / "security.log").read_text().splitlines())
    return [line for line in lines if line["event"] == kind]


def settings(server, **more):
    teams = {"organisations": {"acme": {"rules": {"allowed_addresses": [OFFICE]}}}}
    logs = {"access_log": "file:access.log", "log": {"security_file": "security.log"}}
    return server.resources("alpha") | teams | logs | {"trusted_proxies": [PROXY]} | more


def behind_nginx(server, start_proxy, strips, **more):
    directives = re.search(r"```nginx\n(.*?)```", GUIDE.read_text(), re.S)[1]
    if strips:
        directives = re.sub(r"(proxy_pass \S+);", r"\1/;", directives)
    folders = "".join(f"{name}_temp_path {server.folder}/{name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    listen = f"listen {PROXY}:4443 ssl; ssl_certificate chain.pem; ssl_certificate_key key.pem;"
    text = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders} server {{ {listen} {directives} }} }}"
    start_proxy("nginx", "-e", "stderr", "-p", str(server.folder), "-c", server.write("nginx.conf", text))
    file = server.write("server.yaml", settings(server, **more))
    server.start("--config", file, "--public-url", f"{PUBLIC}/llm", "--console-url", f"{PUBLIC}/console")


@pytest.mark.parametrize("strips", [False, True], ids=["keeps the path", "strips the path"])
def test_every_link_leads_through_nginx(server, world, start_proxy, strips):
    login = {"issuer": f"{world.url}/login", "audiences": ["tidegate"], "login": {"client_id": "cli"}, "mappings": [{}]}
    oidc = {"oidc": {"issuer": f"{world.url}/login", "client_id": "tidegate"}}
    roles = {"staff": {"role": "viewer", "groups": ["staff"]}}
    behind_nginx(server, start_proxy, strips, issuers={"company": login}, console=oidc, role_bindings=roles)
    client = client_at(server, OFFICE, server.new_key("--organisation", "none"))
    assert client.post(f"{PUBLIC}/llm/v1/chat/completions", json=CHAT | {"stream": True}).text.endswith("[DONE]\n\n")

    unknown = client.post(f"{PUBLIC}/llm/v1/chat/completions", json=CHAT | {"model": "acme/none"}).text
    links = [
        client.get(f"{PUBLIC}/llm/").json()["openapi"],
        client.get(f"{PUBLIC}/llm/v1/models").json()["data"][0]["links"]["details"],
        re.search(r'"docs_url":"([^"]+)"', unknown)[1],
    ]
    assert [client.get(PUBLIC + link).status_code for link in links] == [200] * 3
    assert client.get(PUBLIC + links[0]).json()["servers"] == [{"url": f"{PUBLIC}/llm"}]
    stranger = client_at(server, HOME)
    metadata = re.search(r'resource_metadata="([^"]+)"', stranger.post(f"{PUBLIC}/llm/mcp", json={}).headers["www-authenticate"])[1]
    assert stranger.get(metadata).json()["resource"] == f"{PUBLIC}/llm/mcp"

    console = Console(f"{PUBLIC}/console").sign_in("ann", "staff")
    page = console.client.get("/models/acme/alpha").text
    assert f"{PUBLIC}/llm/v1" in page
    targets = set(re.findall(r'(?:href|src)="(/[^"#]*)', page))
    assert len(targets) > 10
    assert {target: console.client.get(PUBLIC + target.replace("&amp;", "&")).status_code for target in targets} == dict.fromkeys(
        targets, 200
    )
    assert [(event["operation"], event["actor"].split()[0]) for event in events(server, "sign_in")] == [("oidc", "ann@example.org")]


def test_a_key_works_only_from_its_addresses_and_leaves_a_trace(server, start_proxy):
    behind_nginx(server, start_proxy, False)
    key = server.run("keys", "create", "--name", "app", "--organisation", "acme")
    name = f"key {key[8:18]}"
    office, home = client_at(server, OFFICE, key), client_at(server, HOME, key, **{"x-forwarded-for": OFFICE})
    served = until(lambda: office.post(f"{PUBLIC}/llm/v1/chat/completions", json=CHAT).json().get("id"))

    for method, path in [
        ("POST", "v1/chat/completions"),
        ("POST", "v1/messages"),
        ("POST", "v1/batches"),
        ("POST", "mcp"),
        ("GET", "v1/key"),
    ]:
        denied = home.request(method, f"{PUBLIC}/llm/{path}", json=CHAT if method == "POST" else None)
        assert denied.status_code == 403 and HOME in denied.text, path
    assert home.post("http://127.0.0.1:8080/v1/chat/completions", json=CHAT).status_code == 403
    assert [client.post(f"{PUBLIC}/console/sign-in", data={"secret": key}).status_code for client in (home, office)] == [403, 303]
    assert {(event["actor"], event["client_address"]) for event in events(server, "denied") + events(server, "sign_in_failed")} == {
        (name, HOME)
    }

    assert f"client: {HOME}, {name}" in server.run(
        "explain", home.post(f"{PUBLIC}/llm/v1/chat/completions", json=CHAT).headers["x-request-id"]
    )

    server.run("keys", "edit", "app", "--expires-in-days", "2")
    server.run("edges", "--wait", "30")
    assert json.loads(server.run("keys", "show", "app"))["last_used"]["exact"]
    until(lambda: f'"id":"{served}","client_address":"{OFFICE}"' in (server.folder / "access.log").read_text())
    office.get(f"{PUBLIC}/llm/v1/key")
    until(lambda: f'"client_address":"{OFFICE}","status":200,"key":"app"' in (server.folder / "access.log").read_text())
    line = json.dumps({"custom_id": "1", "method": "POST", "url": "/v1/chat/completions", "body": CHAT})
    file = office.post(f"{PUBLIC}/llm/v1/files", data={"purpose": "batch"}, files={"file": ("lines.jsonl", line)}).json()["id"]
    new = {"input_file_id": file, "endpoint": "/v1/chat/completions", "completion_window": "24h"}
    batch = office.post(f"{PUBLIC}/llm/v1/batches", json=new).json()["id"]
    output = until(lambda: office.get(f"{PUBLIC}/llm/v1/batches/{batch}").json()["output_file_id"])
    of_batch = office.get(f"{PUBLIC}/llm/v1/files/{output}/content").json()["response"]["body"]["id"]
    until(lambda: f"client: {OFFICE}, {name}" in server.attempt("explain", of_batch).stdout)
    server.start("--config", "server.yaml")
    assert f"client: {OFFICE}, {name}" in server.run("explain", served)
    assert f"Client address {OFFICE}" in server.console().text(f"/requests/{served}")
    assert not until(lambda: json.loads(server.run("keys", "show", "app")).get("last_used"))["exact"]


def test_haproxy_names_the_client_by_the_proxy_protocol(server, start_proxy):
    routes = [("api", 4443, 8443, "send-proxy-v2"), ("console", 4444, 7204, "send-proxy")]
    text = "defaults\n mode tcp\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n" + "".join(
        f"listen {name}\n bind {PROXY}:{port}\n server one {PROXY}:{to} {protocol}\n" for name, port, to, protocol in routes
    )
    start_proxy("haproxy", "-f", server.write("haproxy.cfg", text))
    listener = {"address": f"{PROXY}:8443", "proxy_protocol": True, "tls": {"certificates": [{"cert": "chain.pem", "key": "key.pem"}]}}
    console = {"url": "https://localhost:4444", "proxy_protocol": True}
    server.start("--config", server.write("server.yaml", settings(server, listeners=[listener], console=console)))
    key = server.run("keys", "create", "--name", "app", "--organisation", "acme")
    office, home = client_at(server, OFFICE, key), client_at(server, HOME, key, **{"x-forwarded-for": OFFICE})
    until(lambda: office.post(f"{PUBLIC}/v1/chat/completions", json=CHAT).status_code == 200)
    assert home.post(f"{PUBLIC}/v1/chat/completions", json=CHAT).status_code == 403
    assert [client.post("https://localhost:4444/sign-in", data={"secret": key}).status_code for client in (home, office)] == [403, 303]

    assert office.get("https://localhost:8443/v1/key").status_code == 200
    with pytest.raises(httpx.TransportError):
        client_at(server, PROXY, key).get("https://localhost:8443/v1/key")
    with socket.create_connection((PROXY, 8443), timeout=30, source_address=(HOME, 0)) as liar:
        liar.sendall(f"PROXY TCP4 {OFFICE} {PROXY} 1 8443\r\n".encode())
        with pytest.raises(OSError):
            ssl.create_default_context(cafile=server.folder / "chain.pem").wrap_socket(liar, server_hostname="localhost")


def test_a_balancer_that_keeps_the_clients_address_passes_its_checks_and_requests(server):
    listener = {"address": f"{PROXY}:8443", "proxy_protocol": True}
    server.start("--config", server.write("server.yaml", settings(server, listeners=[listener], console={"proxy_protocol": True})))
    key = server.run("keys", "create", "--name", "app", "--organisation", "acme")

    def status(source, header, port, path):
        with socket.create_connection((PROXY, port), timeout=30, source_address=(source, 0)) as connection:
            connection.sendall(header + f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {key}\r\n\r\n".encode())
            return int(connection.makefile("rb").readline().split()[1])

    def naming(client):
        return f"PROXY TCP4 {client} {PROXY} 1 8443\r\n".encode()

    until(lambda: status(OFFICE, naming(OFFICE), 8443, "/v1/key") == 200)
    assert status(HOME, naming(HOME), 8443, "/v1/key") == 403
    for header in (b"", b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", naming(HOME)):
        assert [status(HOME, header, 9090, "/readyz"), status(HOME, header, 7204, "/livez")] == [200, 200]


def test_events_are_one_stream_without_addresses_if_so_configured(server):
    log = {"security_file": "security.log", "client_addresses": False}
    server.start("--config", server.write("server.yaml", settings(server, log=log)))
    key = server.new_key("--organisation", "none")
    served = server.chat(key, "acme/alpha").json()["id"]
    limited = server.run("keys", "create", "--name", "limited", "--organisation", "acme")
    denied = until(lambda: next((one for one in [server.chat(limited, "acme/alpha")] if one.status_code == 403), None))
    assert PROXY in denied.text and PROXY not in server.run("explain", denied.headers["x-request-id"], "--json")
    server.run("control", "backup", "--output", "server.backup")
    server.run("keys", "revoke", "app", "--reason", "leaked", "--wait")
    revision = server.run("history", "--json")
    assert {server.chat(key, "acme/alpha").status_code for _ in range(50)} == {401, 429}

    revoked = events(server, "change")[-1]
    assert (revoked["operation"], revoked["reason"], revoked["resources"]) == ("revokeKey", "leaked", f"key/{key[8:18]}")
    assert "backup" in [event["operation"] for event in events(server, "download")]
    assert [event["actor"] for event in events(server, "authentication_failed")] == [f"key {key[8:18]}"] * 20
    assert [count for _, count in server.metrics("tidegate_security_events_suppressed_total")] == [30]
    assert server.run("history", "--json") == revision
    until(lambda: served in (server.folder / "access.log").read_text())
    written = (server.folder / "security.log").read_text() + (server.folder / "access.log").read_text()
    assert "client_address" not in written and "client:" not in server.run("explain", served) and key not in written + server.log()
    server.write("server.yaml", settings(server, log=log, bogus=1))
    assert until(lambda: events(server, "change_failed"))[0]["source"] == "file"
    server.stop()
    assert [(event["of"], event["count"]) for event in events(server, "suppressed")] == [("authentication_failed", 30)]


def test_no_secret_outlives_the_longest_life_of_keys(server):
    server.start("--config", server.write("server.yaml", server.resources("alpha") | {"defaults": {"max_key_lifetime": "30d"}}))
    key = server.new_key()

    def days_left():
        shown = json.loads(server.run("keys", "show", "app"))
        return round((shown["expires_at"] - shown["created_at"]) / 86_400)

    assert days_left() == 30
    for words in ["create --name long --expires-in-days 31", "edit app --never-expires", "rotate app --expires-in-days 31"]:
        assert "max_key_lifetime" in server.attempt("keys", *words.split()).stderr, words
    server.run("keys", "edit", "app", "--expires-in-days", "2")
    assert days_left() == 2
    assert "The key expires at" in server.console().submit(f"/keys/{key[8:18]}/rotate", expires="7").text
    assert days_left() in (6, 7)
    rotated = json.loads(server.run("keys", "rotate", "app", "--overlap-hours", "2000", "--expires-in-days", "1", "--json"))
    assert rotated["previous_until"] == rotated["expires_at"]


def test_a_blocked_response_and_a_provider_policy_are_events_and_a_clients_own_choice_is_not(server):
    teams = {"guarded": {"rules": {"guardrails": ["secret"]}}, "european": {"preferences": {"data_region": "eu"}}, "free": {}}
    guardrails = {"secret": {"action": "block", "patterns": {"word": "ok"}}}
    server.start("--config", server.write("server.yaml", settings(server, organisations=teams, guardrails=guardrails)))

    def denials(team, **fields):
        key = server.run("keys", "create", "--name", "app", "--organisation", team)
        server.run("edges", "--wait", "30")
        headers = {"authorization": f"Bearer {key}"}
        assert "error" in httpx.post("http://127.0.0.1:8080/v1/chat/completions", json=CHAT | fields, headers=headers).text
        return lambda: [event["reason"] for event in events(server, "denied") if event["actor"] == f"key {key[8:18]}"]

    own_choice = denials("free", provider={"zdr": True})
    for team, fields, reason in [
        ("guarded", {"messages": [{"role": "user", "content": "ok"}]}, "blocked the request"),
        ("guarded", {}, "blocked the response"),
        ("guarded", {"stream": True}, "blocked the response"),
        ("european", {}, "data_region"),
    ]:
        [found] = until(denials(team, **fields))
        assert reason in found
    assert own_choice() == []
