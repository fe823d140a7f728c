"""What is around a server: providers, a webhook's receiver and an OpenID provider, all on one port."""

import json
import threading
import time
import urllib.parse
import uuid
from collections import Counter
from email.message import Message
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

import loopback

OWN_MODEL = "Qwen/Qwen3-32B"


class World(loopback.Server):
    """`/NAME/v1` is a provider, `/services` a webhook, `/teams` a workflow of Teams, `/pagerduty` the Events API, and `/login` the OpenID provider."""

    def __init__(self) -> None:
        super().__init__(Handler)
        # By provider: a status, "hang", "cut", "reset" or "sometimes".
        self.faults: dict[str, int | str] = {}
        self.recovers = threading.Event()
        self.requests: Counter[str] = Counter()
        self.credentials: dict[str, str] = {}
        self.headers: dict[str, Message] = {}
        self.events: list[dict[str, Any]] = []
        # Each with the path and query that it was sent to.
        self.cards: list[tuple[str, dict[str, Any]]] = []
        self.pages: list[dict[str, Any]] = []
        self.signing_key = ec.generate_private_key(ec.SECP256R1())
        # By `sub`, the claims that a refresh returns. Whoever is missing has left.
        self.people: dict[str, dict[str, Any]] = {}
        # Each refresh token works once.
        self.refresh_tokens: dict[str, str] = {}
        # How far the server's clock is ahead, in seconds.
        self.ahead = 0

    def token(self, claims: dict[str, Any]) -> str:
        now = int(time.time()) + self.ahead
        return jwt.encode(
            {"iss": f"{self.url}/login", "aud": "tidegate", "iat": now, "exp": now + 3_600} | claims, self.signing_key, "ES256"
        )


class Handler(loopback.Handler):
    server: World

    def do_GET(self) -> None:
        issuer = f"{self.server.url}/login"
        if self.path.endswith("/openid-configuration"):
            addresses = {"authorization_endpoint": "/authorize", "token_endpoint": "/token", "jwks_uri": "/keys"}
            self.respond(
                {"issuer": issuer, "scopes_supported": ["openid", "offline_access"]}
                | {name: issuer + path for name, path in addresses.items()}
            )
        elif self.path == "/login/keys":
            self.respond({"keys": [jwt.algorithms.ECAlgorithm.to_jwk(self.server.signing_key.public_key(), as_dict=True)]})
        elif isinstance(fault := self.server.faults.get(self.path.split("/")[1]), int):
            self.respond({"error": {"message": "Loading model"}}, fault)
        else:
            self.respond({"object": "list", "data": [{"id": OWN_MODEL, "object": "model", "max_model_len": 32768}]})

    def do_POST(self) -> None:
        body = self.read_body()
        name = self.path.split("/")[1]
        if name == "login":
            self.issue_tokens(dict(urllib.parse.parse_qsl(body.decode())))
        elif name == "services":
            self.server.events.append(json.loads(body))
            self.respond({})
        elif name == "teams":
            self.server.cards.append((self.path, json.loads(body)))
            self.respond({}, 202)
        elif name == "pagerduty":
            self.server.pages.append(json.loads(body))
            self.respond({"status": "success"}, 202)
        else:
            self.complete(name, json.loads(body))

    def issue_tokens(self, form: dict[str, str]) -> None:
        world = self.server
        if form.get("grant_type") == "client_credentials":
            self.respond({"access_token": f"for-{form['scope']}", "token_type": "Bearer", "expires_in": 3_600})
            return
        if "code" in form:
            # The test passes the claims as the code.
            claims = json.loads(form["code"])
            world.people[claims["sub"]] = {name: value for name, value in claims.items() if name != "nonce"}
        else:
            world.requests["refresh"] += 1
            if isinstance(fault := world.faults.get("login"), int):
                self.respond({"error": "temporarily_unavailable"}, fault)
                return
            claims = world.people.get(world.refresh_tokens.pop(form["refresh_token"], ""))
            if claims is None:
                self.respond({"error": "invalid_grant"}, 400)
                return
        refresh_token = uuid.uuid4().hex
        world.refresh_tokens[refresh_token] = claims["sub"]
        self.respond({"access_token": "opaque", "token_type": "Bearer", "id_token": world.token(claims), "refresh_token": refresh_token})

    def complete(self, provider: str, request: dict[str, Any]) -> None:
        self.server.requests[provider] += 1
        self.server.credentials[provider] = self.headers.get("authorization", "").removeprefix("Bearer ")
        self.server.headers[provider] = self.headers
        fault = self.server.faults.get(provider)
        if fault == "sometimes":
            fault = 404 if self.server.requests[provider] % 4 == 0 else None
        if fault == "hang":
            self.server.recovers.wait()
        head = {"id": "resp_1", "created": 1, "model": "m"}
        usage = {"prompt_tokens": 1000, "completion_tokens": 100, "total_tokens": 1100}
        if fault == "reset":
            self.close_connection = True
        elif isinstance(fault, int):
            self.respond({"error": {"message": "It has failed.", "type": "error"}}, fault)
        elif self.path.endswith("/responses"):
            message = {"type": "message", "id": "msg_1", "role": "assistant", "content": [{"type": "output_text", "text": "ok"}]}
            tokens = {"input_tokens": 1000, "output_tokens": 100, "total_tokens": 1100}
            self.respond(head | {"object": "response", "status": "completed", "output": [message], "usage": tokens})
        elif request.get("stream"):
            first = {"choices": [{"index": 0, "delta": {"role": "assistant", "content": "ok"}}]}
            last = {"choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}], "usage": usage}
            events = [head | first, head | last, "[DONE]"][: 1 if fault == "cut" else None]
            self.respond(loopback.sse(*events), headers=loopback.SSE)
        else:
            choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "ok"}}
            self.respond(head | {"object": "chat.completion", "choices": [choice], "usage": usage})
