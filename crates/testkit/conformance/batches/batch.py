"""A batch by OpenAI's SDK, in which each line's prompt begins with its number."""

import json

from conftest import CHAT, openai_at
from edge import until

PATH = "/v1/chat/completions"


def line(number, model=CHAT, text=""):
    body = {"model": model, "messages": [{"role": "user", "content": f"{number} {text}"}], "max_tokens": 100}
    return json.dumps({"custom_id": str(number), "method": "POST", "url": PATH, "body": body}).encode() + b"\n"


def create(edge, lines, **more):
    client = openai_at(edge)
    file = client.files.create(file=("input.jsonl", b"".join(lines)), purpose="batch")
    return client.batches.create(input_file_id=file.id, endpoint=PATH, completion_window="24h", **more)


def ended(edge, batch):
    """The batch, and the lines of its output file and its error file, sorted."""
    client = openai_at(edge)
    until(lambda: client.batches.retrieve(batch.id).status in ("completed", "failed", "cancelled", "expired"))
    batch = client.batches.retrieve(batch.id)
    files = [client.files.content(file).text.splitlines() if file else [] for file in (batch.output_file_id, batch.error_file_id)]
    return batch, *(sorted(map(json.loads, lines), key=lambda result: int(result["custom_id"])) for lines in files)


def texts(output):
    return [result["response"]["body"]["choices"][0]["message"]["content"] for result in output]
