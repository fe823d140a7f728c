"""Personal keys follow the identity provider: by refreshes, by tokens, and by the time that passes without either."""

import json
import urllib.parse

import httpx
import pytest
from movable_clock import DAY, HOUR, MovableClock

from conftest import CONSOLE, Console, until

SMALL, LARGE = "acme/small", "acme/large"


class Company:
    """Engineers have both models and interns the small one, in the same workspace. Ann is an engineer with a personal key."""

    def __init__(self, server, world, **issuer):
        self.server = server
        self.world = world
        self.clock = MovableClock(server.folder)
        server.environment |= self.clock.environment
        world.ahead = self.clock.offset
        mappings = [
            {"claims": {"groups": "interns"}, "workspace": "eng", "policy": {"allowed_models": [SMALL]}},
            {"claims": {"groups": "engineers"}, "workspace": "eng"},
        ]
        self.settings = server.resources("small", "large") | {
            "organisations": {"acme": {}},
            "workspaces": {"eng": {"organisation": "acme"}},
            "issuers": {"company": {"issuer": f"{world.url}/login", "audiences": ["tidegate"], "mappings": mappings, **issuer}},
            "role_bindings": {"eng": {"role": "member", "groups": ["engineers", "interns"], "workspace": "eng"}},
            "console": {"oidc": {"issuer": f"{world.url}/login", "client_id": "tidegate"}},
        }
        self.start()

    def start(self, *options):
        self.server.start("--config", self.server.write("server.yaml", self.settings), *options)

    def key_of(self, name):
        Console().sign_in(name, "engineers")
        return self.server.new_key("--workspace", "eng", "--person", f"{name}@example.org")

    def wait(self, seconds):
        self.clock.advance(seconds)
        self.world.ahead += seconds

    def wait_for_refresh(self, seconds=HOUR // 2):
        before = self.world.requests["refresh"]
        self.wait(seconds)
        until(lambda: self.world.requests["refresh"] > before)

    def token(self, *groups, **claims):
        return self.world.token({"sub": "ann", "email": "ann@example.org", "groups": groups} | claims)

    def status(self, secret, model=LARGE):
        return self.server.chat(secret, model).status_code

    def person(self, name):
        return next(person for person in json.loads(self.server.run("people", "list", "--json"))["people"] if name in person["name"])


@pytest.fixture
def company(server, world):
    return Company(server, world)


def test_a_leavers_key_stops_and_only_a_later_token_or_sign_in_brings_it_back(company, world):
    session = Console().sign_in("ann", "engineers")
    key = company.server.new_key("--workspace", "eng", "--person", "ann@example.org")
    last_token = company.token("engineers")
    del world.people["ann"]
    company.wait_for_refresh()
    until(lambda: company.status(key) == 403)
    assert "Sign in to the console again" in company.server.chat(key, LARGE).text
    assert session.client.get("/keys").status_code != 200
    assert "suspended" in company.server.run("people", "list")

    assert company.status(last_token) == 200
    until(lambda: "jwt:company:ann" in company.server.run("usage", "--by", "key"))
    assert company.status(key) == 403, "the token is from before the refusal"
    assert company.status(company.token("engineers")) == 200
    until(lambda: company.status(key) == 200)


def test_an_outage_of_the_issuer_locks_nobody_out_and_each_refresh_token_is_used_once(company, world):
    key = company.key_of("ann")
    for fault in (503, 429, 400):
        world.faults["login"] = fault
        company.wait_for_refresh()
        assert company.status(key) == 200, fault
    world.faults["login"] = None
    for group, status in (("interns", 403), ("engineers", 200), ("interns", 403)):
        world.people["ann"]["groups"] = [group]
        company.wait_for_refresh()
        until(lambda status=status: company.status(key) == status)
    assert company.status(key, SMALL) == 200
    assert not any(token.encode() in file.read_bytes() for token in world.refresh_tokens for file in files_of(company.server))


def files_of(server):
    return [path for path in (server.folder / "data").rglob("*") if path.is_file() and path.name != "ballast"]


def test_claims_lapse_after_30_days_unless_a_token_confirms_them(company, world):
    ann, bob = company.key_of("ann"), company.key_of("bob")
    world.faults["login"] = 503
    company.wait(20 * DAY)
    signed_in = company.person("ann")["confirmed_at"]
    until(lambda: company.status(company.token("engineers")) == 200)
    until(lambda: company.person("ann")["confirmed_at"] > signed_in)
    assert company.status(bob) == 200

    company.wait(11 * DAY)
    until(lambda: company.status(bob) == 403)
    until(lambda: company.status(ann) == 200)
    Console().sign_in("bob", "engineers")
    until(lambda: company.status(bob) == 200)


def test_a_token_moves_the_keys_of_its_person(company):
    key = company.key_of("ann")
    company.wait(10)
    until(lambda: company.status(company.token("interns"), SMALL) == 200)
    until(lambda: company.status(key) == 403)
    assert company.status(key, SMALL) == 200
    company.wait(10)
    assert company.status(company.token("sales"), SMALL) == 403
    until(lambda: company.status(key, SMALL) == 403)


def test_somebody_who_has_only_used_tokens_stays_disabled_under_a_new_address(server, world):
    company = Company(server, world, subject_claim="email")
    until(lambda: company.status(company.token("engineers")) == 200)
    until(lambda: "ann@example.org" in server.run("people", "list"))
    server.run("people", "disable", "ann@example.org")
    assert company.status(company.token("engineers", email="ann.new@example.org")) == 401
    assert company.status(company.token("engineers", email="bob@example.org", sub="bob")) == 200


def test_a_listed_address_is_disabled_in_any_letter_case_and_under_any_subject_claim(server, world):
    company = Company(server, world, disabled_subjects=["Ann@example.org"])
    until(lambda: company.status(company.token("engineers", email="bob@example.org", sub="bob")) == 200)
    assert company.status(company.token("engineers")) == 401


def test_a_session_ends_with_its_group_or_its_person_also_without_a_key(company, world):
    sessions = [Console().sign_in(name, "engineers") for name in ("ann", "bob", "cy")]
    Console().sign_in("ann", "sales")
    del world.people["bob"]
    company.wait_for_refresh()
    until(lambda: [session.client.get("/keys").status_code == 200 for session in sessions] == [False, False, True])


def test_a_restore_keeps_a_change_of_team_and_goes_on_asking_the_issuer(company, server, world):
    ann, bob = company.key_of("ann"), company.key_of("bob")
    server.run("control", "backup", "--output=night.backup")
    Console().sign_in("ann", "interns")
    until(lambda: company.status(ann) == 403)
    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
    company.start("--restore=night.backup", "--sealing-key=data/secrets/sealing-key")
    assert [company.status(ann), company.status(ann, SMALL), company.status(bob)] == [403, 200, 200]
    del world.people["bob"]
    company.wait_for_refresh()
    until(lambda: company.status(bob) == 403)


def test_a_mapping_on_an_address_must_say_whether_it_is_verified(company, server):
    issuer = company.settings["issuers"]["company"] | {"audiences": ["other"], "mappings": [{"claims": {"email": "*@example.org"}}]}

    def apply(**settings):
        return server.attempt(
            "apply", "--yes", "--manager=other", "-f", server.write("more.yaml", {"issuers": {"other": issuer | settings}})
        )

    assert "email_verification" in apply().stderr
    for verification, unstated in (("required", 403), ("waived", 200)):
        assert apply(email_verification=verification).returncode == 0
        until(lambda: company.status(company.token(aud="other", email_verified=True)) == 200)
        assert company.status(company.token(aud="other")) == unstated


@pytest.mark.usefixtures("company")
def test_a_sign_in_asks_for_a_refresh_token_unless_the_client_may_not():
    def asked(response):
        return dict(urllib.parse.parse_qsl(httpx.URL(response.headers["location"]).query.decode()))

    with httpx.Client(base_url=CONSOLE) as browser:
        first = asked(browser.get("/sign-in/oidc"))
        assert first["scope"] == "openid email profile offline_access"
        second = asked(browser.get("/sign-in/callback", params={"error": "invalid_scope", "state": first["state"]}))
        assert second["scope"] == "openid email profile"
        assert browser.get("/sign-in/callback", params={"error": "invalid_scope", "state": second["state"]}).status_code == 401
