"""Stores that lack the conditional writes which batches need."""

import json

import anthropic
import openai
import pytest
from batch import create, line

import loopback
from conftest import anthropic_at, openai_at


@pytest.fixture(params=[200, 501], ids=["ignores the condition", "rejects the condition"])
def objects(request):
    stored = {}

    class Store(loopback.Http10Handler):
        def send(self, status, body=b""):
            self.send_response(status)
            for name, value in {"etag": '"1"', "last-modified": "Fri, 01 Jan 2027 00:00:00 GMT", "content-length": len(body)}.items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(body)

        def do_PUT(self):
            stored[self.path] = self.rfile.read(int(self.headers["content-length"]))
            self.send(request.param if "if-none-match" in self.headers else 200)

        def do_GET(self):
            if "list-type" in self.path:
                self.send(200, b"<ListBucketResult></ListBucketResult>")
            else:
                self.send(200 if self.path in stored else 404, stored.get(self.path, b""))

    with loopback.Server(Store) as store:
        secrets = {"access_key_id": "env:MADE_UP", "secret_access_key": "env:MADE_UP"}
        yield {"bucket": "files", "endpoint": store.url, "allow_plain_http": True, **secrets}


def test_batches_are_refused_and_files_are_kept(start):
    edge = start()
    with pytest.raises(openai.BadRequestError, match="conditional writes"):
        create(edge, [line(0)])
    with pytest.raises(anthropic.BadRequestError, match="conditional writes"):
        anthropic_at(edge).messages.batches.create(requests=[{"custom_id": "0", "params": json.loads(line(0))["body"]}])
    files = openai_at(edge).files
    assert files.retrieve(files.create(file=("lines.jsonl", b"{}\n"), purpose="batch").id).bytes == 3
