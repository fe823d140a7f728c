"""The file of `tidegate serve`."""

import socket
import subprocess

import pytest

from conftest import OPERATIONS, until


def with_certificate(server, folder):
    """A listener whose paths are relative."""
    (server.folder / folder).mkdir(exist_ok=True)
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out chain.pem -subj /CN=localhost"
    subprocess.run(command.split(), cwd=server.folder / folder, check=True, capture_output=True)
    return {"listeners": [{"address": "127.0.0.1:8443", "tls": {"certificates": [{"cert": "chain.pem", "key": "key.pem"}]}}]}


@pytest.mark.parametrize("by", ["console", "command"])
def test_a_replaced_credential_stays_until_the_file_has_a_new_one(server, world, by):
    resources = server.resources("alpha")
    resources["providers"]["alpha"]["credentials"] = [{"name": "main", "secret": "env:KEY"}]
    server.start("--config", server.write("server.yaml", resources))
    key = server.new_key()

    def sent():
        assert server.chat(key, "acme/alpha").status_code == 200
        return world.credentials["alpha"]

    if by == "console":
        assert server.console().submit("/settings/providers/secret?name=alpha", replaced="main", secret="second").status_code == 303
    else:
        server.run("providers", "set-credential", "alpha", "--name", "main", "--credential-file", server.write("secret", "second"))
    until(lambda: sent() == "second")
    # The model shows that the rest of the file was applied.
    resources["models"]["acme/more"] = {}
    resources["endpoints"].append(resources["endpoints"][0] | {"model": "acme/more"})
    server.start("--config", server.write("server.yaml", resources))
    until(lambda: server.chat(key, "acme/more").status_code == 200)
    assert sent() == "second"
    assert "replaced" in server.log()

    server.run("providers", "set-credential", "alpha", "--name", "main", "--credential-file", server.write("secret", "again"))
    server.start("--config", "server.yaml")
    assert sent() == "again"

    resources["providers"]["alpha"]["credentials"][0]["name"] = "renamed"
    server.start("--config", server.write("renamed.yaml", resources))
    assert sent() == "again"
    assert "was replaced in `alpha/main`" in server.log()

    server.environment["KEY"] = "third"
    server.start("--config", "server.yaml")
    until(lambda: sent() == "third")


def test_paths_are_relative_to_the_file(server):
    resources = server.resources("alpha")
    resources["providers"]["alpha"]["credentials"] = ["file:secret"]
    server.write("etc/secret", "of-the-file")
    file = server.write("etc/server.yaml", resources | with_certificate(server, "etc"))
    server.run("check", file)
    server.start("--config", file)
    assert server.client.get("https://127.0.0.1:8443/health/region").status_code == 200


def test_a_path_that_exists_only_in_the_working_directory_is_an_error(server):
    done = server.attempt("check", server.write("etc/server.yaml", server.resources("alpha") | with_certificate(server, ".")))
    assert done.returncode == 2
    assert "`chain.pem` is in the working directory" in done.stdout + done.stderr


def test_neither_the_flag_nor_the_variable_drops_tls(server):
    file = server.write("server.yaml", with_certificate(server, "."))
    server.start("--config", file, "--listen", "127.0.0.1:8081")
    assert server.client.get("https://127.0.0.1:8081/health/region").status_code == 200
    server.environment["TIDEGATE_LISTEN"] = "127.0.0.1:8082"
    server.start("--config", file)
    assert server.client.get("https://127.0.0.1:8082/health/region").status_code == 200


def test_check_takes_the_file_and_an_export_and_finds_their_mistakes(server):
    bindings = {"role_bindings": {"finance": {"role": "finance", "groups": ["controlling"]}}}
    content = server.resources("alpha") | bindings | {"console": {"listen": "127.0.0.1:7204"}, "backups": {"keep": 3}}
    server.run("check", server.write("server.yaml", content))
    server.start("--config", "server.yaml")
    exported = server.run("export")
    server.run("check", server.write("exported.yaml", exported))
    for wrong, message in [
        (content | {"backups": {"keep": 0}}, "backups.keep"),
        (exported.replace("context_length", "context"), "context"),
    ]:
        done = server.attempt("check", server.write("wrong.yaml", wrong))
        assert done.returncode == 2
        assert message in done.stdout + done.stderr


def test_the_console_shows_the_file_s_bindings_and_its_rejection(server, world):
    oidc = {"issuer": f"{world.url}/login", "client_id": "tidegate"}
    content = server.resources("alpha") | {"console": {"oidc": oidc, "bindings": [{"role": "finance", "groups": ["controlling"]}]}}
    server.start("--config", server.write("server.yaml", content))
    console = server.console()
    assert "controlling" in console.text("/settings/role-bindings")
    server.write("server.yaml", content | {"workspaces": {"search": {"organisation": "nobody"}}})
    until(lambda: "nobody" in console.text("/"))
    server.write("server.yaml", content)
    until(lambda: "nobody" not in console.text("/"))


def test_a_server_says_that_it_is_ready_only_after_the_wait_for_its_issuers(server):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        issuer = {"issuer": url, "audiences": ["tidegate"], "mappings": [{}]}
        server.start("--config", server.write("server.yaml", server.resources("alpha") | {"issuers": {"company": issuer}}))
        until(lambda: "Tidegate is ready" in server.log())
        assert server.client.get(f"{OPERATIONS}/readyz").status_code == 200
