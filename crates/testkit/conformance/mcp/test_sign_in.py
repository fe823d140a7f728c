"""The official SDK's OAuth client finds the identity provider through the gateway, signs in and calls a tool."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import anyio
import httpx2
import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from mcp import Client
from mcp.client.auth import OAuthClientProvider
from mcp.client.streamable_http import streamable_http_client
from mcp.shared.auth import AuthorizationCodeResult, OAuthClientInformationFull, OAuthClientMetadata
from servers import rpc

from edge import until

PRIVATE = ec.generate_private_key(ec.SECP256R1())
CALLBACK = "http://127.0.0.1/callback"


class Issuer(BaseHTTPRequestHandler):
    def do_GET(self):
        url = self.server.url
        key = {**jwt.algorithms.ECAlgorithm.to_jwk(PRIVATE.public_key(), as_dict=True), "kid": "1", "alg": "ES256"}
        endpoints = {"authorization_endpoint": f"{url}/authorize", "token_endpoint": f"{url}/token", "jwks_uri": f"{url}/jwks"}
        metadata = {"issuer": url, **endpoints, "response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"]}
        self.respond({"keys": [key]} if self.path == "/jwks" else metadata)

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.respond({"access_token": token(self.server.url), "token_type": "Bearer"})

    def respond(self, body):
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


class RegisteredClient:
    """The token storage of a client that the company has registered."""

    tokens = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens

    async def get_client_info(self):
        return OAuthClientInformationFull(client_id="cli", redirect_uris=[CALLBACK], token_endpoint_auth_method="none")

    async def set_client_info(self, _):
        pass


def token(issuer):
    return jwt.encode({"iss": issuer, "aud": "gateway", "sub": "ada", "exp": int(time.time()) + 600}, PRIVATE, "ES256", {"kid": "1"})


@pytest.fixture
def issuer():
    with ThreadingHTTPServer(("127.0.0.1", 0), Issuer) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.url
        server.shutdown()


@pytest.mark.filterwarnings("ignore:.*OAuthClientProvider")
@pytest.mark.parametrize(("path", "tool"), [("/mcp", "stateless__add"), ("/mcp/stateless", "add")])
def test_the_sdk_signs_in_with_the_scopes_of_the_login(start, sdk_servers, issuer, path, tool):
    login = {"client_id": "cli", "scopes": ["openid", "api://gateway/llm"]}
    edge = start(sdk_servers, issuers={"company": {"issuer": issuer, "audiences": ["gateway"], "login": login, "mappings": [{}]}})
    until(lambda: rpc(edge, "/mcp", "ping", {"authorization": f"Bearer {token(issuer)}"}).status == 200)
    asked = {}

    async def open_browser(url):
        asked.update(parse_qsl(urlsplit(url).query))

    async def come_back():
        return AuthorizationCodeResult(code="code", state=asked["state"])

    async def run():
        metadata = OAuthClientMetadata(redirect_uris=[CALLBACK])
        auth = OAuthClientProvider(edge.url + path, metadata, RegisteredClient(), open_browser, come_back)
        async with (
            httpx2.AsyncClient(auth=auth, timeout=30) as http,
            Client(streamable_http_client(edge.url + path, http_client=http)) as client,
        ):
            return (await client.call_tool(tool, {"a": 1, "b": 2})).structured_content

    assert anyio.run(run) == {"result": 3}
    assert (asked["scope"], asked["resource"]) == ("openid api://gateway/llm", edge.url + path)
