"""A Kubernetes API server that issues tokens, and the token exchanges of OpenAI and Anthropic, which accept each of them once."""

import secrets
import shlex
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import jwt
from clouds import CHAT, MESSAGES, simulated
from network import Authority, Request, Response

import loopback

SIGNING_KEY = "a made-up key of the cluster, 32 bytes or more"
SUBJECT = "system:serviceaccount:llm:tidegate-edge"
ACCOUNT = {"namespace": "llm", "serviceaccount": {"name": "tidegate-edge", "uid": "1"}}
POD = {"name": "tidegate-edge-0", "uid": "2"}
MOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def token_for(audience: str, seconds: int = 3600, **bound: object) -> str:
    claims = {"sub": SUBJECT, "aud": [audience], "exp": int(time.time()) + seconds, "jti": secrets.token_hex(8)}
    return jwt.encode(claims | {"kubernetes.io": ACCOUNT | bound}, SIGNING_KEY)


@dataclass
class Cluster:
    """`launcher` runs a command as in a pod, with the service account's files and variables."""

    launcher: list[str]
    allows_token_requests: bool = True


@contextmanager
def cluster(folder: Path) -> Iterator[Cluster]:
    folder.mkdir()
    authority = Authority(folder)
    own = token_for("kubernetes", pod=POD)
    (folder / "token").write_text(own)
    (folder / "ca.crt").write_bytes(authority.path.read_bytes())

    class Handler(loopback.Handler):
        def do_POST(self) -> None:
            spec = self.read_json()["spec"]
            is_own = self.path == "/api/v1/namespaces/llm/serviceaccounts/tidegate-edge/token"
            if not (is_own and state.allows_token_requests and self.headers["authorization"] == f"Bearer {own}"):
                self.respond({"kind": "Status", "message": 'cannot create resource "serviceaccounts/token"'}, 403)
                return
            pod = {name: spec["boundObjectRef"][name] for name in POD}
            self.respond({"status": {"token": token_for(spec["audiences"][0], spec["expirationSeconds"], pod=pod)}}, 201)

    server = loopback.Server(Handler)
    server.socket = authority.context("localhost").wrap_socket(server.socket, server_side=True)
    mount = f"mount -t tmpfs tmpfs /var/run && mkdir -p {MOUNT} && mount --bind {shlex.quote(str(folder))} {MOUNT}"
    variables = f"KUBERNETES_SERVICE_HOST=localhost KUBERNETES_SERVICE_PORT={server.server_port}"
    state = Cluster(["unshare", "--mount", "sh", "-c", f'{mount} && {variables} exec "$@"', "-"])
    with server:
        yield state


@dataclass
class Vendors:
    lifetime: int = 3600
    # So many exchanges use their identity token up, and then fail.
    lost_responses: int = 0
    used: set[str] = field(default_factory=set)
    reused: int = 0
    tokens: dict[str, str] = field(default_factory=dict)

    def anthropic(self, request: Request) -> Response:
        flags = (request.headers["anthropic-beta"] or "").split(",")
        if "oauth-2025-04-20" not in flags or "x-api-key" in request.headers:
            return self._denied()
        if request.path == "/v1/oauth/token":
            return self._exchange(request.json()["assertion"], "https://api.anthropic.com")
        return self._call(request, "https://api.anthropic.com", MESSAGES)

    def openai(self, request: Request) -> Response:
        if (request.host, request.path) == ("auth.openai.com", "/oauth/token"):
            return self._exchange(request.json()["subject_token"], "https://api.openai.com/v1")
        return self._call(request, "https://api.openai.com/v1", CHAT)

    def _exchange(self, token: str, audience: str) -> Response:
        claims: dict[str, Any] = jwt.decode(token, SIGNING_KEY, ["HS256"], audience=audience, subject=SUBJECT)
        if claims["jti"] in self.used:
            self.reused += 1
            return self._denied()
        self.used.add(claims["jti"])
        if self.lost_responses:
            self.lost_responses -= 1
            return Response("upstream connect error", 503)
        self.tokens[issued := f"issued-{secrets.token_hex(8)}"] = audience
        return Response({"access_token": issued, "token_type": "Bearer", "expires_in": self.lifetime})

    def _call(self, request: Request, audience: str, simulator: str) -> Response:
        if self.tokens.get((request.headers["authorization"] or "").removeprefix("Bearer ")) != audience:
            return self._denied()
        return Response({"object": "list"}) if request.method == "GET" else simulated(simulator + request.path, request.json())

    def _denied(self) -> Response:
        return Response({"type": "error", "error": {"type": "authentication_error", "message": "Authentication failed"}}, 401)
