"""A provider with OpenAI's and Anthropic's APIs, their own batches included. It repeats the prompt, and lists what it would bill."""

import email
import itertools
import json
import re
import threading
import time
from datetime import UTC, datetime

import loopback

PROMPT_TOKENS, COMPLETION_TOKENS = 10, 5


class Vendor(loopback.Server):
    def __init__(self):
        super().__init__(Handler)
        # The beginning of each prompt, by the price that it is billed at.
        self.billed, self.billed_in_batches = [], []
        self.files, self.batches, self.ids, self.polls = {}, {}, itertools.count(), 0
        # All requests but the first `holds_after` wait while this is clear.
        self.responds, self.holds_after, self.numbers = threading.Event(), 0, itertools.count()
        self.responds.set()
        # How its batches behave: creations whose response is lost, and a word that makes a line fail.
        self.lost_responses, self.rejects_batches, self.ends_batches, self.fails = 0, False, True, "\0"
        # So many batches find its queue full.
        self.full_queues = 0
        self.denies_deletion = False
        self.cost_centers = set()

    def add_file(self, name, content):
        file = {"id": f"file-vendor{next(self.ids)}", "filename": name}
        self.files[file["id"]] = {**file, "content": content}
        return file

    def add_batch(self, requests, **fields):
        batch = {"id": f"vendor{next(self.ids)}", "requests": requests, "results": None, **fields}
        self.batches[batch["id"]] = batch
        self.lost_responses -= 1
        return shown(batch) if self.lost_responses < 0 else None

    def end(self, batch, serves=True):
        if batch["results"] is not None:
            return
        is_openai, lines = "input_file_id" in batch, []
        for request in reversed(batch["requests"]):
            body = request.get("body") or request["params"]
            served = serves and self.fails not in prompt(body)
            self.billed_in_batches += [prompt(body)] * served
            if is_openai:
                result = {"response": {"status_code": 200, "body": completion(body)} if served else {"status_code": 500, "body": {}}}
            else:
                result = {"result": {"type": "succeeded", "message": message(body)} if served else {"type": "errored"}}
            lines.append(json.dumps({"custom_id": request["custom_id"], **result}))
        batch["results"] = "\n".join(lines).encode()
        if is_openai:
            batch["output_file_id"] = self.add_file("output.jsonl", batch["results"])["id"]


def shown(batch):
    fields, has_ended = {name: value for name, value in batch.items() if name not in ("requests", "results")}, batch["results"] is not None
    if "input_file_id" in batch:
        return {"status": "completed" if has_ended else "in_progress", **fields}
    return {
        **fields,
        "processing_status": "ended" if has_ended else "in_progress",
        "request_counts": {"processing": len(batch["requests"])},
    }


def prompt(request):
    content = request["messages"][-1]["content"]
    return (content if isinstance(content, str) else content[0]["text"])[:60]


def completion(request):
    choice = {"index": 0, "message": {"role": "assistant", "content": prompt(request)}, "finish_reason": "stop"}
    usage = {"prompt_tokens": PROMPT_TOKENS, "completion_tokens": COMPLETION_TOKENS, "total_tokens": PROMPT_TOKENS + COMPLETION_TOKENS}
    return {"id": "vendor-chat", "object": "chat.completion", "created": 1, "model": request["model"], "choices": [choice], "usage": usage}


def message(request):
    fields = {"id": "vendor-message", "type": "message", "role": "assistant", "model": request["model"], "stop_reason": "end_turn"}
    usage = {"input_tokens": PROMPT_TOKENS, "output_tokens": COMPLETION_TOKENS}
    return {**fields, "content": [{"type": "text", "text": prompt(request)}], "stop_sequence": None, "usage": usage}


class Handler(loopback.Handler):
    def do_POST(self):
        response = self.route(self.path.partition("?")[0].replace("/messages/batches", "/batches").split("/")[2:], self.read_body())
        if response is None:
            self.close_connection = True
            return
        response = (response, {"error": {"message": "no"}}) if isinstance(response, int) else response
        status, response = response if isinstance(response, tuple) else (200, response)
        streams = isinstance(response, bytes) and response.startswith(b"data:")
        self.respond(response, status, loopback.SSE if streams else loopback.JSON)

    do_GET = do_DELETE = do_POST

    def route(self, path, body):
        vendor = self.server
        if path == ["token"]:
            return {"access_token": "issued-for-vendor-key"}
        vendor.cost_centers.add(self.headers["x-cost-center"])
        if "vendor-key" not in self.headers.get("authorization", "") + self.headers.get("x-api-key", ""):
            return 401
        match self.command, *path:
            case "POST", "chat" | "messages", *_:
                return self.generate(json.loads(body), message if path == ["messages"] else completion)
            case "POST", "files":
                form = email.message_from_bytes(f"content-type: {self.headers['content-type']}\r\n\r\n".encode() + body)
                return next(
                    vendor.add_file(part.get_filename(), part.get_payload(decode=True)) for part in form.walk() if part.get_filename()
                )
            case "POST", "batches" if vendor.rejects_batches:
                return 400
            case "POST", "batches" if vendor.full_queues:
                vendor.full_queues -= 1
                if "requests" in json.loads(body):
                    return 429
                if vendor.full_queues:
                    return 400, {"error": {"code": "token_limit_exceeded"}}
                return vendor.add_batch([], status="failed", errors={"data": [{"code": "token_limit_exceeded"}]}, **json.loads(body))
            case "POST", "batches" if "requests" in (request := json.loads(body)):
                return vendor.add_batch(request["requests"], created_at=datetime.now(UTC).isoformat().replace("+00:00", "Z"))
            case "POST", "batches":
                lines = vendor.files[request["input_file_id"]]["content"].splitlines()
                return vendor.add_batch([json.loads(line) for line in lines], created_at=int(time.time()), **request)
            case "GET", "files":
                return {"data": [{"id": file["id"], "filename": file["filename"]} for file in vendor.files.values()]}
            case "GET", "batches":
                return {"data": [shown(batch) for batch in reversed(vendor.batches.values())], "has_more": False}
            case "DELETE", *_ if vendor.denies_deletion:
                return 403
            case "DELETE", kind, name:
                return {} if getattr(vendor, kind).pop(name, None) else 404
            case "GET", "files", name, "content":
                return vendor.files[name]["content"]
            case _, "batches", name, *action if batch := vendor.batches.get(name):
                vendor.polls += 1
                if action == ["cancel"] or vendor.ends_batches:
                    vendor.end(batch, serves=action != ["cancel"])
                return batch["results"] if action == ["results"] else shown(batch)
        return 404

    def generate(self, request, respond):
        vendor = self.server
        vendor.billed.append(prompt(request))
        if next(vendor.numbers) >= vendor.holds_after:
            vendor.responds.wait()
        response = respond(request)
        if padding := re.search(r"padding=(\d+)", prompt(request)):
            response["choices"][0]["message"]["content"] += "x" * int(padding[1])
        if not request.get("stream"):
            return response
        deltas = [{"delta": {"content": word}} for word in re.findall(r"\S+\s*", prompt(request))] + [
            {"delta": {}, "finish_reason": "stop"}
        ]
        chunks = [{**response, "object": "chat.completion.chunk", "choices": [{"index": 0, **delta}]} for delta in deltas]
        return loopback.sse(*chunks, "[DONE]")
