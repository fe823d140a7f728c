"""Providers that demand a client certificate: nginx, which rejects one with a page, and servers that do so with an alert of TLS."""

import shutil
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import httpx
import pytest

import loopback
from conftest import Server, until
from processes import Process
from world import OWN_MODEL, Handler, World

URL = "https://localhost:4443/alpha/v1"
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def issue(server: Server, name: str, ca: str | None = None) -> None:
    """Writes `NAME.pem` and `NAME.key`."""
    leaf = f"-CA {ca}.pem -CAkey {ca}.key -addext basicConstraints=CA:false -addext subjectAltName=DNS:{name}" if ca else ""
    command = f"openssl req -x509 {NEW_KEY} -keyout {name}.key -out {name}.pem -subj /CN={name} {leaf}"
    subprocess.run(command.split(), cwd=server.folder, check=True, capture_output=True)


def install(server: Server, name: str) -> None:
    for suffix in ("pem", "key"):
        shutil.copy(server.folder / f"{name}.{suffix}", server.folder / f"client.{suffix}")


def resources(server: Server, **more: Any) -> dict[str, Any]:
    resources = server.resources("alpha")
    tls = {"extra_roots": ["ca.pem"], "cert": "client.pem", "key": "client.key"}
    resources["endpoints"][0]["upstream_model"] = OWN_MODEL
    # Each request then has a handshake of its own.
    resources["providers"]["alpha"] |= {"base_url": URL, "tls": tls, "idle_connections": 0} | more
    return resources


@pytest.fixture(autouse=True)
def certificates(server: Server) -> None:
    for name, ca in [("ca", None), ("other", None), ("localhost", "ca"), ("first", "ca"), ("renewed", "ca"), ("stranger", "other")]:
        issue(server, name, ca)


@pytest.fixture
def nginx(server: Server, world: World) -> Iterator[None]:
    folders = "".join(f"{name}_temp_path {server.folder}/{name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    site = f"""listen 127.0.0.1:4443 ssl; ssl_certificate localhost.pem; ssl_certificate_key localhost.key;
        ssl_client_certificate ca.pem; ssl_verify_client on;
        location = /token {{ return 200 '{{"access_token": "for $ssl_client_s_dn"}}'; }}
        location / {{ proxy_set_header x-client $ssl_client_s_dn; proxy_pass {world.url}; }}"""
    text = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders} server {{ {site} }} }}"
    command = ["nginx", "-e", "stderr", "-p", str(server.folder), "-c", server.write("nginx.conf", text)]
    process = Process(command, server.environment, server.folder / "nginx.log", server.folder)
    until(lambda: httpx.get(URL, verify=False))
    yield
    process.stop()


def blocked(server: Server) -> list[str]:
    return [labels["reason"] for labels, _ in server.metrics("tidegate_edge_credential_out")]


@pytest.mark.usefixtures("nginx")
def test_a_renewed_certificate_is_presented_once_both_of_its_files_are_there(server: Server, world: World) -> None:
    install(server, "first")
    file = server.write("server.yaml", resources(server, http="http1"))
    assert "good, lists 1 models" in server.run("check", file, "--probe")
    server.start("--config", file)
    key = server.new_key()

    def presented() -> str:
        assert server.chat(key, "acme/alpha").status_code == 200
        return str(world.headers["alpha"]["x-client"])

    assert presented() == "CN=first"
    [seconds] = (value for labels, value in server.metrics("tidegate_cert_expiry_seconds") if "client.pem" in labels["certificate"])
    assert seconds > 29 * 86_400

    shutil.copy(server.folder / "renewed.pem", server.folder / "client.pem")
    until(lambda: presented() == "CN=first" and "the previous one stays in use" in server.log())
    install(server, "renewed")
    until(lambda: presented() == "CN=renewed")


@pytest.mark.usefixtures("nginx")
def test_the_certificate_authenticates_an_oauth_client(server: Server, world: World) -> None:
    install(server, "first")
    identity = {"type": "oauth", "token_url": "https://localhost:4443/token", "client_id": "gateway"}
    server.start("--config", server.write("server.yaml", resources(server, identity=identity, credentials=[])))
    assert server.chat(server.new_key(), "acme/alpha").status_code == 200
    assert world.credentials["alpha"] == "for CN=first"


def assert_rejected_until_it_is_replaced(server: Server, **provider: str) -> None:
    install(server, "stranger")
    file = server.write("server.yaml", resources(server, **provider))
    probed = server.attempt("check", file, "--probe")
    assert probed.returncode != 0 and "client certificate" in probed.stdout + probed.stderr
    server.start("--config", file)
    key = server.new_key()
    response = server.chat(key, "acme/alpha")
    assert response.status_code == 502
    assert until(lambda: blocked(server)) == ["unauthorized"]
    until(lambda: "client certificate" in server.console().text(f"/requests/{response.headers['x-generation-id']}"))

    install(server, "first")
    until(lambda: server.chat(key, "acme/alpha").status_code == 200)


@pytest.mark.usefixtures("nginx")
def test_a_rejection_by_nginx_is_a_fault_of_the_account(server: Server) -> None:
    assert_rejected_until_it_is_replaced(server)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_rejection_in_the_handshake_is_a_fault_of_the_account(server: Server, world: World, version: ssl.TLSVersion) -> None:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=server.folder / "ca.pem")
    context.load_cert_chain(server.folder / "localhost.pem", server.folder / "localhost.key")
    context.verify_mode, context.maximum_version = ssl.CERT_REQUIRED, version
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT

    class OverTls(loopback.Handler):
        def handle(self) -> None:
            with suppress(OSError), context.wrap_socket(self.connection, server_side=True) as connection:
                Handler(connection, self.client_address, world)

    with loopback.Server(OverTls, port=4443):
        assert_rejected_until_it_is_replaced(server)
