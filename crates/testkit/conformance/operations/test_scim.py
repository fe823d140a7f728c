"""The SCIM server, judged by `scim2-tester`, and called as Entra's and Okta's documentation shows."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import httpx2
import jwt
import pytest
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import Status, check_server
from test_recovery import mesh  # noqa: F401

from conftest import API, Console, until

SCIM = f"{API}/scim/v2"
USER = "urn:ietf:params:scim:schemas:core:2.0:User"
ENTERPRISE = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"
GROUP = "urn:ietf:params:scim:schemas:core:2.0:Group"


class Directory:
    """The identity provider: it calls the SCIM server, and signs tokens. Engineers may use `acme/alpha`, and interns `acme/beta`."""

    def __init__(self, server):
        self.server = server
        self.issuer = f"{server.world.url}/login"
        made = server.attempt("key", "new")
        self.token = made.stdout.strip()
        self.digest = re.search(r"blake3:\w+", made.stderr)[0]
        self.headers = {"authorization": f"Bearer {self.token}"}
        self.client = httpx.Client(base_url=SCIM, headers=self.headers | {"content-type": "application/scim+json"}, timeout=30)

    def resources(self, name="company", scim=None):
        mappings = [
            {"claims": {"groups": group}, "workspace": "staff", "policy": {"allowed_models": [model]}}
            for group, model in [("engineers", "acme/alpha"), ("interns", "acme/beta")]
        ]
        scim = {"token_digest": self.digest} | (scim or {})
        issuer = {"issuer": self.issuer, "audiences": ["tidegate"], "mappings": mappings, "scim": scim}
        return {
            "organisations": {"acme": {}},
            "workspaces": {"staff": {"organisation": "acme"}},
            "issuers": {name: issuer},
        }

    def start(self, name="company", scim=None, **settings):
        console = {
            "console": {"oidc": {"issuer": self.issuer, "client_id": "tidegate"}},
            "role_bindings": {"engineers": {"role": "viewer", "groups": ["engineers"]}},
        }
        log = {"log": {"security_file": "security.log"}}
        file = self.server.resources("alpha", "beta") | self.resources(name, scim) | console | log | settings
        self.server.start("--config", self.server.write("server.yaml", file))
        until(lambda: self.client.get("/ServiceProviderConfig").status_code == 200)

    def send(self, method, path, body=None, status=200, **parameters):
        response = self.client.request(method, path, json=body, params=parameters or None)
        assert response.status_code == status, response.text
        if status == 204:
            return None
        assert response.headers["content-type"] == "application/scim+json"
        return response.json()

    def create(self, endpoint, **attributes):
        return self.send("POST", endpoint, {"schemas": [USER if endpoint == "/Users" else GROUP], **attributes}, 201)["id"]

    def patch(self, path, *operations, status=200):
        return self.send("PATCH", path, {"schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": operations}, status)

    def find(self, endpoint, condition, **parameters):
        return [resource["id"] for resource in self.send("GET", endpoint, filter=condition, **parameters)["Resources"]]

    def members(self, group):
        return {member["value"] for member in self.send("GET", f"/Groups/{group}")["members"]}

    def sign(self, sub, **claims):
        now = int(time.time())
        claims |= {"iss": self.issuer, "aud": "tidegate", "sub": sub, "iat": now, "exp": now + 600}
        return jwt.encode(claims, self.server.world.signing_key, "ES256")

    def models(self, token):
        """The models that answer the holder of a token or key."""
        return [name for name in ("alpha", "beta") if self.server.chat(token, f"acme/{name}").status_code == 200]

    def sign_in(self, name):
        """A session, a token and a personal key of somebody whom the issuer calls an engineer."""
        console = Console().sign_in(name, "engineers")
        key = self.server.run("keys", "create", "--name", name, "--person", f"{name}@example.org", "--workspace", "staff")
        return console, self.sign(name, email=f"{name}@example.org", groups=["engineers"]), key

    def events(self, kind):
        lines = map(json.loads, (self.server.folder / "security.log").read_text().splitlines())
        return [line for line in lines if line["event"] == kind]


@pytest.fixture
def directory(server):
    return Directory(server)


@pytest.mark.timeout(180)
def test_scim2_tester_finds_no_error_or_deviation(directory):
    directory.start()
    results = check_server(SyncSCIMClient(httpx2.Client(base_url=SCIM, headers=directory.headers, timeout=30)), seed=1)
    faults = [result for result in results if result.status not in (Status.SUCCESS, Status.COMPLIANT)]
    assert [(fault.status, fault.title, fault.reason) for fault in faults] == []
    assert {result.resource_type for result in results} >= {"User", "Group"}


def test_entra_provisions_a_user_and_a_group(directory):
    directory.start()
    nobody = directory.send("GET", "/Users?aadOptscim062020&filter=userName+eq+%227f1e%22")
    assert (nobody["totalResults"], nobody["startIndex"], nobody["Resources"]) == (0, 1, [])
    assert directory.find("/Groups", 'displayName eq "7f1e"', excludedAttributes="members") == []

    sent = {
        "schemas": [USER, ENTERPRISE],
        "externalId": "ann",
        "userName": "Ann+AI@Example.org",
        "active": True,
        "emails": [{"primary": True, "type": "work", "value": "Ann@example.org"}],
        "name": {"formatted": "Ann Lee", "familyName": "Lee", "givenName": "Ann"},
        ENTERPRISE: {"department": "Research"},
    }
    created = directory.client.post("/Users", json=sent | {"roles": [], "meta": {"resourceType": "User"}})
    ann = created.json()["id"]
    assert (created.status_code, created.headers["location"]) == (201, f"{SCIM}/Users/{ann}")
    assert {name: created.json()[name] for name in sent} == sent
    for condition in ['userName eq "ann+ai@example.org"', 'externalId eq "ann"', 'emails[type eq "work"].value eq "ann@example.org"']:
        assert directory.find("/Users", condition) == [ann], condition
    assert directory.send("GET", '/Users?filter=userName%20eq%20"ann+ai@example.org"')["totalResults"] == 1

    bob = directory.create("/Users", userName="bob@example.org")
    changed = directory.patch(
        f"/Users/{ann}",
        {"op": "Replace", "path": 'emails[type eq "work"].value', "value": "lee@example.org"},
        {"op": "Add", "path": 'phoneNumbers[type eq "mobile"].value', "value": "555"},
        {"op": "Add", "path": f"{ENTERPRISE}:manager", "value": bob},
        {"op": "replace", "value": {"name.givenName": "Anne"}},
        {"op": "Replace", "path": "active", "value": "False"},
    )
    assert (changed["emails"][0]["value"], changed["name"]["givenName"], changed["active"]) == ("lee@example.org", "Anne", False)
    assert directory.find("/Users", f'id eq "{ann}" and manager eq "{bob}"', attributes="id") == [ann], "an inactive user stays visible"
    assert directory.find("/Users", 'emails[type eq "work"].value eq "ann@example.org"') == []

    nested = directory.create("/Groups", displayName="Nested")
    group = directory.create("/Groups", displayName="Staff", externalId="8aa1", members=[])
    values = [{"$ref": None, "value": member} for member in (ann, bob, nested, "unknown")]
    directory.patch(f"/Groups/{group}", {"op": "Add", "path": "members", "value": values})
    assert directory.members(group) == {ann, bob}
    assert directory.send("GET", "/Users")["totalResults"] == 2
    directory.patch(f"/Groups/{group}", {"op": "Remove", "path": "members", "value": values[:1]})
    assert directory.members(group) == {bob}
    assert directory.find("/Groups", f'id eq "{group}" and members[value eq "{bob}"]') == [group]
    assert "members" not in directory.send("GET", f"/Groups/{group}", excludedAttributes="members")
    assert directory.send("POST", "/Groups", {"displayName": "staff"}, 409)["scimType"] == "uniqueness"

    directory.send("DELETE", f"/Users/{bob}", status=204)
    assert directory.send("GET", f"/Users/{bob}", status=404)["status"] == "404"
    assert directory.members(group) == set()


def test_okta_provisions_users_and_pushes_a_group(directory):
    directory.start()
    assert directory.send("GET", "/Users", startIndex=1, count=2)["totalResults"] == 0
    profile = {"schemas": [USER], "userName": "ann@example.org", "externalId": "00u1", "locale": "en-US", "groups": [], "active": True}
    ann = directory.create("/Users", **profile, password="1mz050nq")
    assert directory.send("POST", "/Users", profile | {"locale": "de-DE"}, 409)["scimType"] == "uniqueness"
    stored = directory.send("GET", f"/Users/{ann}")
    assert (stored["locale"], "password" in stored) == ("en-US", False)
    files = [path for path in directory.server.folder.rglob("*") if path.is_file()]
    assert [path for path in files if b"1mz050nq" in path.read_bytes() or directory.token.encode() in path.read_bytes()] == []

    assert directory.send("PUT", f"/Users/{ann}", stored | {"active": False})["active"] is False
    replaced = directory.send("PUT", f"/Users/{ann}", {"schemas": [USER], "userName": "ann@example.org"})
    assert (replaced["active"], "locale" in replaced) == (False, False)
    assert directory.patch(f"/Users/{ann}", {"op": "replace", "value": {"active": True}})["active"] is True

    users = [ann] + [directory.create("/Users", userName=f"user{number}") for number in range(4)]
    pages = [directory.send("GET", "/Users", startIndex=start, count=2) for start in (1, 3, 5)]
    assert [user["id"] for page in pages for user in page["Resources"]] == users
    assert [(page["totalResults"], page["itemsPerPage"]) for page in pages] == [(5, 2), (5, 2), (5, 1)]

    group = directory.create("/Groups", displayName="Staff", members=[])
    path = f"/Groups/{group}"
    assert directory.patch(path, {"op": "replace", "value": {"id": group, "displayName": "Everyone"}})["displayName"] == "Everyone"
    directory.patch(path, {"op": "replace", "path": "members", "value": [{"value": user, "display": "x"} for user in users[:2]]})
    directory.patch(
        path, {"op": "remove", "path": f'members[value eq "{ann}"]'}, {"op": "add", "path": "members", "value": [{"value": users[2]}]}
    )
    assert directory.members(group) == set(users[1:3])
    directory.send("PUT", path, {"schemas": [GROUP], "id": group, "displayName": "Everyone", "members": [{"value": ann}]})
    assert directory.members(group) == {ann}
    directory.send("DELETE", path, status=204)
    assert directory.send("GET", f"/Users/{ann}")["groups"] == []


def test_a_rejected_request_changes_nothing_and_says_why(directory):
    directory.start()
    ann = "/Users/" + directory.create("/Users", userName="ann", title="Editor")
    title = {"op": "replace", "path": "title", "value": "Author"}
    assert (
        directory.patch(ann, title, {"op": "add", "path": 'emails[type sw "w"].value', "value": "a"}, status=400)["scimType"] == "noTarget"
    )
    assert "512 bytes" in directory.patch(ann, title, {"op": "add", "path": "externalId", "value": "a" * 513}, status=400)["detail"]
    assert directory.patch(ann, title | {"value": "a" * (3 << 20)}, status=413)["status"] == "413"
    assert directory.send("GET", "/Users", status=400, filter='login eq "ann"')["scimType"] == "invalidFilter"
    directory.patch("/Users/unknown", title, status=404)
    assert directory.send("GET", ann)["title"] == "Editor"


def test_concurrent_requests_for_one_group_all_count(directory):
    directory.start()
    group = directory.create("/Groups", displayName="Staff")

    def join(number):
        user = directory.create("/Users", userName=f"user{number}")
        operation = {"op": "add", "path": "members", "value": [{"value": user}]}
        directory.client.patch(f"/Groups/{group}", json={"Operations": [operation]}).raise_for_status()
        return user

    with ThreadPoolExecutor(8) as pool:
        users = set(pool.map(join, range(104)))
    assert directory.members(group) == users
    # The response does not list the members of a large group.
    directory.patch(f"/Groups/{group}", {"op": "remove", "path": f'members[value eq "{users.pop()}"]'}, status=204)
    assert directory.members(group) == users


def test_only_the_token_of_the_directory_opens_it_and_opens_nothing_else(directory, server):
    directory.start(public_url=f"{API}/llm")
    assert directory.send("GET", SCIM)["totalResults"] == 2, "the base URL responds"
    ann = directory.send("POST", f"{API}/llm/scim/v2/Users", {"userName": "ann"}, 201)
    assert ann["meta"]["location"] == f"{API}/llm/scim/v2/Users/{ann['id']}"
    assert [event["actor"] for event in until(lambda: directory.events("change")) if event["source"] == "api"] == ["scim:company"]
    assert server.chat(directory.token, "acme/alpha").status_code == 401

    for headers in [{}, {"authorization": f"Bearer {server.new_key()}"}, {"authorization": f"Bearer {directory.digest}"}]:
        response = server.client.get(f"{SCIM}/Users", headers=headers)
        assert (response.status_code, response.json()["status"], response.headers["www-authenticate"]) == (401, "401", "Bearer")
    until(lambda: [event for event in directory.events("authentication_failed") if "scim.token_digest" in event["reason"]])
    assert any(server.client.get(f"{SCIM}/Users", headers={"authorization": "Bearer guess"}).status_code == 429 for _ in range(500))
    assert directory.send("GET", "/Users")["totalResults"] == 1, "guesses from its address do not lock the directory out"


def test_operators_see_the_last_call_and_who_matches_nobody(directory, server):
    directory.start()
    directory.create("/Users", userName="ann@example.org")
    directory.create("/Users", userName="cy@example.org", active=False)
    for name in ("ann", "bob"):
        until(lambda name=name: directory.models(directory.sign(name, email=f"{name}@example.org", groups=["engineers"])))
    until(lambda: len(json.loads(server.run("people", "list", "--json"))["people"]) == 2)

    # Neither a restart nor a new name of the issuer loses anything.
    directory.start("renamed")
    [report] = json.loads(server.run("people", "directory", "--json"))["directories"]
    assert 0 <= time.time() - report.pop("last_call_ms") / 1000 < 120
    unmatched = [{"id": f"{directory.issuer}#bob", "name": "bob@example.org"}]
    counts = {"users": 2, "active_users": 1, "groups": 0, "unmatched_count": 1}
    assert report == {"name": "renamed", "issuer": directory.issuer, "unmatched": unmatched} | counts
    assert "bob@example.org" in server.run("people", "directory")


def is_signed_in(console):
    return console.client.get("/models").status_code == 200


@pytest.mark.parametrize("authority", ["directory", "token"])
def test_a_leaver_is_stopped_when_the_request_returns(directory, authority):
    directory.start(scim={"authority": authority})
    ann = "/Users/" + directory.create("/Users", userName="Ann@example.org")
    console, token, key = directory.sign_in("ann")
    stranger = directory.sign("bob", groups=["engineers"])
    until(lambda: directory.models(token) == directory.models(key) == ["alpha"])
    assert is_signed_in(console)

    rename = {"op": "Replace", "path": "userName", "value": "0f3aAnn@example.org"}
    directory.patch(ann, rename, {"op": "Replace", "path": "active", "value": "False"})
    assert (directory.models(token), directory.models(key), is_signed_in(console)) == ([], [], False)
    assert not is_signed_in(Console().sign_in("ann", "engineers"))
    assert directory.models(stranger) == ["alpha"], "somebody whom the directory does not have is judged by their token"

    directory.patch(ann, {"op": "Replace", "path": "active", "value": "True"})
    assert (directory.models(token), directory.models(key), is_signed_in(console)) == (["alpha"], ["alpha"], False)

    directory.send("DELETE", ann, status=204)
    assert (directory.models(token), directory.models(key)) == ([], [])
    directory.start(scim={"authority": authority})
    until(lambda: directory.models(stranger))
    assert (directory.models(token), directory.models(key)) == ([], []), "also after a restart"


def test_a_reactivation_revives_nothing_that_an_administrator_has_blocked(directory, server):
    directory.start()
    users = [directory.create("/Users", userName=f"{name}@example.org") for name in ("ann", "bob")]
    _, anns_token, anns_key = directory.sign_in("ann")
    _, bobs_token, bobs_key = directory.sign_in("bob")
    until(lambda: directory.models(anns_token) and directory.models(anns_key) and directory.models(bobs_key))
    [anns_key_id] = json.loads(server.run("people", "show", "ann@example.org"))["keys"]
    server.run("keys", "disable", anns_key_id)
    server.run("people", "disable", "bob@example.org")
    for active in (False, True):
        for user in users:
            directory.patch(f"/Users/{user}", {"op": "replace", "value": {"active": active}})
    assert [directory.models(credential) for credential in (anns_token, anns_key, bobs_token, bobs_key)] == [["alpha"], [], [], []]


def test_a_restore_brings_no_leaver_back(directory, server):
    directory.start()
    ann = "/Users/" + directory.create("/Users", userName="ann@example.org")
    server.run("control", "backup", "--output=night.backup")
    bob = "/Users/" + directory.create("/Users", userName="bob@example.org")
    for user in (ann, bob):
        directory.patch(user, {"op": "replace", "value": {"active": False}})
    server.stop()

    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
    server.start("--config", "server.yaml", "--restore=night.backup", "--sealing-key=data/secrets/sealing-key")
    tokens = [directory.sign(name, email=f"{name}@example.org", groups=["engineers"]) for name in ("ann", "bob", "cy")]
    until(lambda: directory.models(tokens[2]))
    assert [directory.models(token) for token in tokens] == [[], [], ["alpha"]]
    assert directory.send("GET", ann)["active"] is False

    directory.patch(ann, {"op": "replace", "value": {"active": True}})
    directory.send("GET", bob, status=404)
    directory.create("/Users", userName="bob@example.org")
    until(lambda: directory.models(directory.sign("bob", email="bob@example.org", groups=["engineers"])))
    assert directory.models(tokens[0]) == ["alpha"]


def test_a_restore_keeps_later_changes_of_groups_and_deletions(directory, server):
    directory.start()
    ann, bob = (directory.create("/Users", userName=f"{name}@example.org") for name in ("ann", "bob"))
    _, _, dis_key = directory.sign_in("di")
    engineers = directory.create("/Groups", displayName="engineers", members=[{"value": ann}])
    server.run("control", "backup", "--output=night.backup")
    directory.patch(f"/Groups/{engineers}", {"op": "remove", "path": f'members[value eq "{ann}"]'})
    directory.send("DELETE", f"/Users/{bob}", status=204)
    cy, _, ed = (directory.create("/Users", userName=f"{name}@example.org") for name in ("cy", "di", "ed"))
    directory.create("/Groups", displayName="interns", members=[{"value": ann}])
    directory.patch(f"/Groups/{engineers}", {"op": "add", "path": "members", "value": [{"value": ed}]})
    server.stop()

    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
    server.start("--config", "server.yaml", "--restore=night.backup", "--sealing-key=data/secrets/sealing-key")
    tokens = [directory.sign(name, email=f"{name}@example.org", groups=["engineers"]) for name in ("ann", "bob", "cy", "di", "ed")]
    until(lambda: directory.models(tokens[3]))
    assert [directory.models(token) for token in tokens] == [[], [], ["alpha"], ["alpha"], []]
    assert directory.members(engineers) == set()
    directory.send("GET", f"/Users/{bob}", status=404)

    # The backup has neither of these users.
    directory.patch(f"/Users/{cy}", {"op": "replace", "value": {"active": False}}, status=404)
    directory.create("/Users", userName="di@example.org")
    until(lambda: not directory.models(tokens[2]))
    assert directory.models(tokens[3]) == directory.models(dis_key) == ["alpha"]


def test_erasing_a_leaver_drops_their_attributes(directory, server):
    directory.start()
    ann = "/Users/" + directory.create("/Users", userName="ann@example.org", title="Editor")
    directory.sign_in("ann")
    directory.patch(ann, {"op": "replace", "value": {"active": False}})
    server.run("people", "disable", "ann@example.org")
    server.run("people", "erase", "ann@example.org")
    directory.send("GET", ann, status=404)


@pytest.mark.parametrize(("authority", "moved", "without_groups"), [("directory", ["beta"], []), ("token", ["alpha"], ["alpha"])])
def test_a_change_of_group_moves_a_person_if_the_directory_decides(directory, authority, moved, without_groups):
    directory.start(scim={"authority": authority})
    ann = directory.create("/Users", userName="lee", externalId="ann")
    engineers = directory.create("/Groups", displayName="engineers", members=[{"value": ann}])
    interns = directory.create("/Groups", displayName="Summer", externalId="interns")
    _, token, key = directory.sign_in("ann")
    until(lambda: directory.models(token) == directory.models(key) == ["alpha"])

    directory.patch(f"/Groups/{interns}", {"op": "add", "path": "members", "value": [{"value": ann}]})
    directory.patch(f"/Groups/{engineers}", {"op": "remove", "path": f'members[value eq "{ann}"]'})
    assert directory.models(token) == directory.models(key) == moved

    Console().sign_in("ann", "engineers")
    assert directory.models(token) == directory.models(key) == moved, "a sign-in overwrites nothing that the directory has set"
    assert (directory.members(engineers), directory.members(interns)) == (set(), {ann})

    directory.send("DELETE", f"/Groups/{interns}", status=204)
    assert directory.models(token) == directory.models(key) == without_groups


@pytest.mark.timeout(120)
def test_an_edge_of_a_mesh_serves_it_and_asks_for_a_retry_without_a_quorum(mesh, directory, server):  # noqa: F811
    file = server.resources("alpha", "beta") | directory.resources()
    for provider in file["providers"].values():
        provider["credentials"] = ["none"]
    mesh.run("eu", f"apply --yes -f {server.write('mesh.yaml', file)}")
    mesh.start_edge()
    until(lambda: directory.client.get("/Users").status_code == 200)
    ann = "/Users/" + directory.create("/Users", userName="ann")
    token = directory.sign("ann", groups=["engineers"])
    until(lambda: directory.models(token))
    directory.patch(ann, {"op": "replace", "value": {"active": False}})
    assert directory.models(token) == []
    assert json.loads(mesh.run("ap", "people directory --json"))["directories"][0]["users"] == 1

    mesh.kill("us", "ap")
    response = directory.client.patch(ann, json={"Operations": [{"op": "replace", "value": {"active": True}}]})
    assert (response.status_code, response.json()["status"], response.headers["retry-after"]) == (503, "503", "5")
    assert directory.models(token) == []
