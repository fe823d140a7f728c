"""An edge with TLS in front of one simulated provider of each dialect."""

import json
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import edge as harness

SIMS = 25000
# The model `sim/DIALECT` is at the simulated provider of this name, with its path and its way to authenticate.
DIALECTS = {
    "openai-chat": ("brightwater", "/v1", "bearer"),
    "openai-responses": ("kelpforge", "/v1", "bearer"),
    "anthropic-messages": ("saltmarsh", "", "header:x-api-key"),
    "gemini": ("gulfstream", "/v1beta", "header:x-goog-api-key"),
}
MODELS = [f"sim/{dialect}" for dialect in DIALECTS]
EMBEDDINGS, TRANSCRIPTION = "sim/embeddings", "sim/transcription"


@dataclass
class Gateway:
    edge: harness.ConfiguredEdge
    config: dict[str, Any]

    @property
    def url(self) -> str:
        return self.edge.url

    @property
    def key(self) -> str:
        return self.edge.key

    def send(self, method: str, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> harness.Response:
        return harness.exchange(urllib.request.Request(self.url + path, body, {**self.edge.headers, **(headers or {})}, method=method))

    def change(self, **config: Any) -> None:
        """Rewrites the edge's file, which it then reads again."""
        file = Path(str(self.edge.process.child.args[-1]))  # type: ignore[index]
        file.write_text(json.dumps(merged(json.loads(file.read_text()), config)))


def merged(base: Any, more: Any) -> Any:
    if isinstance(base, dict) and isinstance(more, dict):
        return {**base, **{name: merged(base.get(name), value) for name, value in more.items()}}
    return base + more if isinstance(base, list) else more


@contextmanager
def start(more: dict[str, Any]) -> Iterator[Gateway]:
    config: dict[str, Any] = {"providers": {}, "models": {}, "endpoints": []}
    for number, (dialect, (name, path, auth)) in enumerate(DIALECTS.items()):
        address = f"http://127.0.0.1:{SIMS + 10 + number}{path}"
        config["providers"][name] = {"dialect": dialect, "base_url": address, "auth": auth, "credentials": ["env:SIMULATED"]}
    served = [(f"sim/{dialect}", name, "harbor", "text") for dialect, (name, _, _) in DIALECTS.items()]
    served += [(EMBEDDINGS, "brightwater", "chart-embed", "embeddings"), (TRANSCRIPTION, "brightwater", "sounder", "transcription")]
    for model, provider, upstream, output in served:
        config["models"][model] = {"output_modalities": [output]}
        limits = {"context_length": 100_000, "inputs": ["text", "image", "file"], "prices": {"prompt": 1, "completion": 2}}
        config["endpoints"].append({"model": model, "provider": provider, "upstream_model": upstream, **limits})
    config |= {
        "listeners": [harness.tls_listener()],
        "storage": {"secret": "env:STORAGE"},
        "organisations": {"acme": {}},
        "workspaces": {"lab": {"organisation": "acme"}, "other": {"organisation": "acme"}},
        "keys": {"test": {"digest": harness.new_key()[1], "workspace": "lab"}},
    }
    config = merged(config, more)
    with harness.configured(config, {"SIMULATED": "simulated-provider-key", "VENDOR": "the-vendors-key", "STORAGE": "s" * 32}) as edge:
        yield Gateway(edge, config)


def tell(provider: str, script: str) -> None:
    """Tells a simulated provider what to do with its next request."""
    harness.exchange(urllib.request.Request(f"http://127.0.0.1:{SIMS}/sims/{provider}/next?script={urllib.parse.quote(script)}", b""))


def requests_at(provider: str) -> int:
    """How many requests a simulated provider has got."""
    return int(harness.exchange(f"http://127.0.0.1:{SIMS}/sims/{provider}").json()["requests"])
