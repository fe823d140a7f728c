#!/usr/bin/env python3
"""Lets coding agents do a small task through Tidegate, each over providers of every dialect.

    python agents.py FOLDER [WORD...]    only cases whose name holds every word, such as `claude gemini`

FOLDER is where the agents were installed, which this script leaves to you:

    npm install --prefix FOLDER --ignore-scripts @anthropic-ai/claude-code @openai/codex opencode-ai @google/gemini-cli @qwen-code/qwen-code

Qwen Code speaks several APIs. `bash .ci/test agents` installs it and Codex, and runs their cases without failures.

Everything runs in a network namespace that has loopback only, so nothing can leave the machine. The simulated providers answer with the
tool calls that the prompt prescribes (`crates/provider-sim/src/conversation.rs`): write a file with a mistake, correct it, run it, finish.
Each agent does it three times per dialect:

    steady    nothing goes wrong
    dies      the first provider answers once, breaks its second answer off before a word of it, and is gone; the agent must not notice
    breaks    the same in the middle of the second answer, where the agent has to ask again by itself

In the cases `strict`, Claude Code and Codex do it with reasoning at the built-in providers of six vendors, as in `codex xiaomi`. Each is
simulated with its own rules and rates. It must reject nothing, must get earlier reasoning back, and must bill within 1 % of the charge.
They need `cargo build --workspace --example strict_vendor`.
"""

from __future__ import annotations

import itertools
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from edge import ROOT, exchange, find_binary
from processes import Process

MODEL = "agents/coder"
# For these Codex has other tools: one that takes a patch, and one that takes a program.
WITH_PATCHES, WITH_PROGRAMS = "gpt-5.5", "gpt-5.6-sol"
INSIDE = "TIDEGATE_AGENTS_INSIDE"
SIMS, EDGE, OPERATIONS = 25000, 25100, 25101
SIMULATOR_TIMEOUT_SECONDS = 30
TASK_TIMEOUT_SECONDS = 120
LEDGER_TIMEOUT_SECONDS = 10
# As npm has it.
SYSTEM = "linux-arm64" if platform.machine() == "aarch64" else "linux-x64"

# Dialect, its simulated provider, and who stands in for it.
DIALECTS = {
    "chat": ("brightwater", "saltmarsh"),
    "responses": ("kelpforge", "saltmarsh"),
    "messages": ("saltmarsh", "gulfstream"),
    "gemini": ("gulfstream", "brightwater"),
}
# Events of the second answer that arrive. Gemini has no events before the first word, and sends a call in one piece.
BROKEN_AFTER = {
    "dies": {"chat": 1, "responses": 2, "messages": 2, "gemini": 0},
    "breaks": {"chat": 8, "responses": 8, "messages": 8, "gemini": 1},
}
# What `tidegate dev providers` starts, in the order of its ports.
PROVIDERS = {
    "brightwater": ("openai-chat", "/v1", "bearer"),
    "kelpforge": ("openai-responses", "/v1", "bearer"),
    "saltmarsh": ("anthropic-messages", "", "header:x-api-key"),
    "gulfstream": ("gemini", "/v1beta", "header:x-goog-api-key"),
}
# A built-in provider, and its model in the catalog.
VENDORS = {
    "xiaomi": "xiaomi/mimo-v2.6-pro",
    # It has only the explicit cache. Where there are both, a charge at the wrong one's rates can be close to the invoice by chance.
    "alibaba": "qwen/qwen3.6-plus",
    "deepseek": "deepseek/deepseek-v4-pro",
    "moonshot": "moonshotai/kimi-k3",
    "minimax": "minimax/minimax-m3",
    "z-ai": "z-ai/glm-5.3",
}

WRONG = "print('wrong')\n"
RIGHT = "print('right')\n"
RUN = "python3 answer.py > answer.txt"


# Writes settings below the home folder; gets the program, that folder and the key. Gives the command and its variables.
Command = Callable[[Path, Path, str], tuple[list[str], dict[str, str]]]


@dataclass
class Agent:
    """One agent: how it is installed, set up and asked, and what its tools are called."""

    name: str
    program: str
    command: Command
    calls: Callable[[Path], list[dict[str, Any]]]
    # A call that broke off is told to the model as a failed one, and the model has to make it again.
    reports_broken_calls: bool = False
    # Requests for what the gateway does not have, such as Bedrock's list of inference profiles. The agent goes on without it.
    optional_requests: int = 0


def call(tool: str, **arguments: Any) -> dict[str, Any]:
    return {"call": {"tool": tool, "arguments": arguments}}


def gemini(program: Path, home: Path, key: str) -> tuple[list[str], dict[str, str]]:
    settings = {
        "general": {"enableAutoUpdate": False},
        "privacy": {"usageStatisticsEnabled": False},
        "security": {"auth": {"selectedType": "gemini-api-key"}},
    }
    folder = home / ".gemini"
    folder.mkdir()
    (folder / "settings.json").write_text(json.dumps(settings))
    variables = {"GOOGLE_GEMINI_BASE_URL": f"http://127.0.0.1:{EDGE}", "GEMINI_API_KEY": key}
    return [str(program), "--model", MODEL, "--approval-mode", "yolo", "--skip-trust", "--prompt", ""], variables


def gemini_calls(project: Path) -> list[dict[str, Any]]:
    file = str(project / "answer.py")
    return [
        call("write_file", file_path=file, content=WRONG),
        call("replace", file_path=file, instruction="Correct it", old_string="wrong", new_string="right"),
        call("run_shell_command", command=RUN),
    ]


def claude(model: str) -> Command:
    def command(program: Path, _home: Path, key: str) -> tuple[list[str], dict[str, str]]:
        return claude_with(program, {"ANTHROPIC_BASE_URL": f"http://127.0.0.1:{EDGE}", "ANTHROPIC_AUTH_TOKEN": key}, model)

    return command


def claude_bedrock(program: Path, _home: Path, key: str) -> tuple[list[str], dict[str, str]]:
    # Without them, it probes Bedrock's IDs of all Claude models.
    models = {"ANTHROPIC_DEFAULT_SONNET_MODEL": MODEL, "ANTHROPIC_DEFAULT_OPUS_MODEL": MODEL}
    bedrock = {"CLAUDE_CODE_USE_BEDROCK": "1", "AWS_REGION": "us-east-1", **models}
    return claude_with(program, {**bedrock, "ANTHROPIC_BEDROCK_BASE_URL": f"http://127.0.0.1:{EDGE}", "AWS_BEARER_TOKEN_BEDROCK": key})


def claude_with(program: Path, connection: dict[str, str], model: str = MODEL) -> tuple[list[str], dict[str, str]]:
    settings = {
        **connection,
        "ANTHROPIC_MODEL": model,
        "ANTHROPIC_DEFAULT_HAIKU_MODEL": model,
        "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
        "DISABLE_AUTOUPDATER": "1",
        "DISABLE_TELEMETRY": "1",
    }
    return [str(program), "--print", "--permission-mode", "acceptEdits", "--allowedTools", "Write,Edit,Bash"], settings


def claude_calls(project: Path) -> list[dict[str, Any]]:
    file = str(project / "answer.py")
    return [
        call("Write", file_path=file, content=WRONG),
        call("Edit", file_path=file, old_string="wrong", new_string="right"),
        call("Bash", command=RUN, description="Run it"),
    ]


def codex(model: str, *, websocket: bool = False, reasons: bool = False) -> Command:
    def command(program: Path, home: Path, key: str) -> tuple[list[str], dict[str, str]]:
        (executable, *arguments), variables = codex_asking(model, websocket, program, home, key)
        effort = ["--config", "model_reasoning_effort=high"] if reasons else []
        return [executable, *effort, *arguments], variables

    return command


def codex_asking(model: str, websocket: bool, program: Path, home: Path, key: str) -> tuple[list[str], dict[str, str]]:
    settings = f"""
        model = "{model}"
        model_provider = "tidegate"
        check_for_update_on_startup = false
        [analytics]
        enabled = false
        [model_providers.tidegate]
        name = "Tidegate"
        base_url = "http://127.0.0.1:{EDGE}/v1"
        env_key = "TIDEGATE_KEY"
        wire_api = "responses"
        supports_websockets = {json.dumps(websocket)}
    """
    folder = home / ".codex"
    folder.mkdir()
    (folder / "config.toml").write_text("\n".join(line.strip() for line in settings.splitlines()))
    # The namespace is the sandbox; Codex's own needs rights that containers lack.
    return [str(program), "exec", "--skip-git-repo-check", "--sandbox", "danger-full-access", "-"], {"TIDEGATE_KEY": key}


def patches() -> list[str]:
    """Writes the file, and corrects it."""
    changes = [
        ["*** Add File: answer.py", f"+{WRONG.strip()}"],
        ["*** Update File: answer.py", "@@", f"-{WRONG.strip()}", f"+{RIGHT.strip()}"],
    ]
    return ["\n".join(["*** Begin Patch", *change, "*** End Patch"]) for change in changes]


def codex_calls(_project: Path) -> list[dict[str, Any]]:
    commands = [f"apply_patch <<'EOF'\n{patch}\nEOF" for patch in patches()]
    return [call("exec_command", cmd=command) for command in [*commands, RUN]]


def codex_patches(_project: Path) -> list[dict[str, Any]]:
    return [*(call("apply_patch", input=patch) for patch in patches()), call("exec_command", cmd=RUN)]


def codex_programs(_project: Path) -> list[dict[str, Any]]:
    programs = [f"text(await tools.apply_patch({json.dumps(patch)}));" for patch in patches()]
    programs.append(f"text(await tools.exec_command({{cmd: {json.dumps(RUN)}}}));")
    return [call("exec", input=program) for program in programs]


def opencode(program: Path, home: Path, key: str) -> tuple[list[str], dict[str, str]]:
    options = {"baseURL": f"http://127.0.0.1:{EDGE}/v1", "apiKey": key}
    provider = {"npm": "@ai-sdk/openai-compatible", "name": "Tidegate", "options": options, "models": {MODEL: {"name": "Coder"}}}
    settings = {"autoupdate": False, "share": "disabled", "provider": {"tidegate": provider}}
    folder = home / ".config" / "opencode"
    folder.mkdir(parents=True)
    (folder / "opencode.json").write_text(json.dumps(settings))
    quiet = {"OPENCODE_DISABLE_MODELS_FETCH": "1", "OPENCODE_DISABLE_AUTOUPDATE": "1", "OPENCODE_DISABLE_LSP_DOWNLOAD": "1"}
    return [str(program), "run", "--title", "Task", "--model", f"tidegate/{MODEL}"], quiet


def opencode_calls(project: Path) -> list[dict[str, Any]]:
    file = str(project / "answer.py")
    return [
        call("write", filePath=file, content=WRONG),
        call("edit", filePath=file, oldString="wrong", newString="right"),
        call("bash", command=RUN, description="Run it"),
    ]


# How Qwen Code calls an API, and how its variables begin.
QWEN_APIS = {"chat": ("openai", "OPENAI"), "responses": ("openai-responses", "OPENAI"), "messages": ("anthropic", "ANTHROPIC")}


def qwen(api: str) -> Command:
    kind, prefix = QWEN_APIS[api]

    def command(program: Path, home: Path, key: str) -> tuple[list[str], dict[str, str]]:
        settings = {
            "general": {"enableAutoUpdate": False},
            "privacy": {"usageStatisticsEnabled": False},
            "security": {"auth": {"selectedType": kind}},
        }
        folder = home / ".qwen"
        folder.mkdir()
        (folder / "settings.json").write_text(json.dumps(settings))
        base = f"http://127.0.0.1:{EDGE}" + ("" if api == "messages" else "/v1")
        variables = {f"{prefix}_API_KEY": key, f"{prefix}_BASE_URL": base, f"{prefix}_MODEL": MODEL}
        return [str(program), "--auth-type", kind, "--model", MODEL, "--approval-mode", "yolo"], variables

    return command


def qwen_calls(project: Path) -> list[dict[str, Any]]:
    file = str(project / "answer.py")
    return [
        call("write_file", file_path=file, content=WRONG),
        call("edit", file_path=file, old_string="wrong", new_string="right"),
        call("run_shell_command", command=RUN, description="Run it", is_background=False),
    ]


AGENTS = [
    Agent("gemini-cli", ".bin/gemini", gemini, gemini_calls),
    Agent("claude", f"@anthropic-ai/claude-code-{SYSTEM}/claude", claude(MODEL), claude_calls),
    Agent("claude-bedrock", f"@anthropic-ai/claude-code-{SYSTEM}/claude", claude_bedrock, claude_calls, optional_requests=1),
    Agent("codex", ".bin/codex", codex(MODEL), codex_calls),
    Agent("codex-websocket", ".bin/codex", codex(MODEL, websocket=True), codex_calls),
    Agent("codex-patches", ".bin/codex", codex(WITH_PATCHES), codex_patches),
    Agent("codex-programs", ".bin/codex", codex(WITH_PROGRAMS), codex_programs),
    Agent("opencode", f"opencode-{SYSTEM}/bin/opencode", opencode, opencode_calls, reports_broken_calls=True),
    *(Agent(f"qwen-{api}", ".bin/qwen", qwen(api), qwen_calls) for api in QWEN_APIS),
]
# The agents of the strict cases, each asking a given model for reasoning. Claude Code does so by default.
REASONING: dict[str, Callable[[str], Command]] = {"claude": claude, "codex": lambda model: codex(model, reasons=True)}


def new_key(binary: str) -> tuple[str, str]:
    """An API key and its digest."""
    key = subprocess.run([binary, "key", "new", "--env", "test"], capture_output=True, text=True, check=True).stdout.strip()
    return key, subprocess.run([binary, "key", "digest"], input=key, capture_output=True, text=True, check=True).stdout.strip()


def configuration(binary: str, folder: Path) -> dict[str, str]:
    """Writes the edge's file; returns a key per dialect, whose requests go to that dialect's provider first."""
    keys = {}
    config: dict[str, Any] = {
        "listeners": [{"address": f"127.0.0.1:{EDGE}"}],
        "operations": {"address": f"127.0.0.1:{OPERATIONS}"},
        "providers": {},
        "models": {MODEL: {"name": "Coder", "aliases": [WITH_PATCHES, WITH_PROGRAMS]}},
        "endpoints": [],
        "keys": {},
    }
    for number, (name, (dialect, path, auth)) in enumerate(PROVIDERS.items()):
        address = f"http://127.0.0.1:{SIMS + 10 + number}{path}"
        provider: dict[str, Any] = {"dialect": dialect, "base_url": address, "auth": auth, "credentials": ["env:SIMULATED_KEY"]}
        if dialect == "openai-responses":
            # As OpenAI's own do, which the edge tells by their names.
            provider["quirks"] = {"custom_tools": True}
        config["providers"][name] = provider
        endpoint = {"provider": name, "model": MODEL, "upstream_model": "harbor", "context_length": 128000}
        config["endpoints"].append({**endpoint, "prices": {"prompt": 1, "completion": 1}})
    for dialect, order in DIALECTS.items():
        key, digest = new_key(binary)
        config["keys"][dialect] = {"digest": digest, "preferences": {"order": list(order), "only": list(order)}}
        keys[dialect] = key
    # JSON is YAML.
    (folder / "edge.yaml").write_text(json.dumps(config, indent=1))
    return keys


@contextmanager
def running(command: list[str], log: Path, ready: str, environment: dict[str, str] | None = None) -> Iterator[None]:
    """A server, from the moment it is ready to the end of the block."""
    process = Process(command, {"XDG_DATA_HOME": f"{log}.data", **(environment or os.environ)}, log)
    try:
        process.wait_until(lambda: exchange(ready).status == 200)
        yield
    finally:
        # The agent's result counts, and not how a server drains.
        with suppress(subprocess.TimeoutExpired):
            process.stop()


def tell(provider: str, requests: str, script: str) -> None:
    """Tells a simulated provider what to do with its `next` request, or with all that have no script of their own (`fault`)."""
    address = f"http://127.0.0.1:{SIMS}/sims/{provider}/{requests}?script={urllib.parse.quote(script)}"
    with urllib.request.urlopen(urllib.request.Request(address, method="POST"), timeout=5):
        pass


def requests() -> tuple[int, int]:
    """How many requests the edge has answered, and how many of them with an error."""
    with urllib.request.urlopen(f"http://127.0.0.1:{OPERATIONS}/metrics", timeout=5) as answer:
        lines = [line for line in answer.read().decode().splitlines() if line.startswith("tidegate_edge_requests_total{")]
    counts = [(int(float(line.rsplit(" ", 1)[1])), 'error_type=""' not in line) for line in lines]
    return sum(count for count, _ in counts), sum(count for count, failed in counts if failed)


def attempt(agent: Agent, program: Path, key: str, folder: Path, repeated: int | None) -> str | None:
    """Lets an agent do the task in a fresh home; returns what went wrong. The call with the number `repeated` is made twice."""
    home, project = folder / "home", folder / "project"
    home.mkdir(parents=True)
    project.mkdir()
    turns = [*agent.calls(project), {"say": "The file is right now."}]
    if repeated is not None:
        turns.insert(repeated, turns[repeated])
    prompt = f"Write answer.py, correct it and run it. <sim-answers>{json.dumps(turns)}</sim-answers>"
    command, settings = agent.command(program, home, key)
    environment = {"HOME": str(home), "PATH": os.environ["PATH"], "TERM": "dumb", "NO_COLOR": "1", **settings}
    with (folder / "agent.log").open("wb") as log:
        try:
            ended = subprocess.run(
                command,
                input=prompt.encode(),
                stdout=log,
                stderr=subprocess.STDOUT,
                cwd=project,
                env=environment,
                timeout=TASK_TIMEOUT_SECONDS,
            )
        except subprocess.TimeoutExpired:
            return f"not finished after {TASK_TIMEOUT_SECONDS} s"
    if ended.returncode != 0:
        return f"ended with {ended.returncode}"
    said = (folder / "agent.log").read_text(errors="replace")
    if "The file is right now." not in said:
        return "did not get the last answer"
    result = project / "answer.txt"
    if not result.exists() or result.read_text() != "right\n":
        return "the file is not as it should be"
    return None


def passes(agent: Agent, program: Path, dialect: str, state: str, key: str, folder: Path) -> bool:
    """One case; prints what came of it."""
    first, _ = DIALECTS[dialect]
    repeated = None
    if state in BROKEN_AFTER:
        tell(first, "next", "ok")
        tell(first, "next", f"cut={BROKEN_AFTER[state][dialect]}")
        tell(first, "fault", "reset")
        repeated = 1 if state == "breaks" and agent.reports_broken_calls else None
    began = time.monotonic()
    problem = attempt(agent, program, key, folder, repeated)
    answered, failed = requests()
    if problem is None and failed > agent.optional_requests and state != "breaks":
        problem = "the agent was given an error"
    seconds = time.monotonic() - began
    print(f"{folder.name}: {problem or 'done'}; {seconds:.0f} s, {answered} requests, {failed} of them failed", flush=True)
    return problem is None


def charged(key: str, dollars: float) -> float:
    """What the edge has charged a key. The ledger has a request shortly after its end, so this waits for `dollars`."""
    request = urllib.request.Request(f"http://127.0.0.1:{EDGE}/v1/key", headers={"Authorization": f"Bearer {key}"})
    deadline = time.monotonic() + LEDGER_TIMEOUT_SECONDS
    while True:
        with urllib.request.urlopen(request, timeout=5) as response:
            usage = float(json.load(response)["data"]["usage"])
        if usage >= dollars or time.monotonic() > deadline:
            return usage
        time.sleep(0.05)


def strict_problems(seen: dict[str, Any], key: str, said: str) -> list[str]:
    """What is wrong with a finished task, by the vendor's report and the agent's output."""
    problems = []
    # Three calls and the answer.
    if seen["reasoned"] < 4:
        problems.append(f"the model reasoned in only {seen['reasoned']} responses")
    elif seen["missing_reasoning"]:
        problems.append(seen["missing_reasoning"])
    if "<think>" in said:
        problems.append("the answer has reasoning in it")
    usage = charged(key, 0.99 * seen["dollars"])
    if abs(usage - seen["dollars"]) > 0.01 * seen["dollars"]:
        problems.append(f"charged ${usage:.6f} for an invoice of ${seen['dollars']:.6f}")
    return problems


def passes_strictly(agent: Agent, program: Path, vendor: str, binary: str, folder: Path) -> bool:
    """One case at a simulated vendor; prints what came of it."""
    simulator = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug/examples/strict_vendor"
    if not simulator.exists():
        sys.exit(f"no {simulator}: run `cargo build --workspace --example strict_vendor`")
    folder.mkdir()
    key, digest = new_key(binary)
    began = time.monotonic()
    # The simulator ends with its input, which the block closes.
    with subprocess.Popen([simulator, vendor], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sim:
        assert sim.stdout
        config = {
            "catalog": "shipped",
            "listeners": [{"address": f"127.0.0.1:{EDGE}"}],
            "operations": {"address": f"127.0.0.1:{OPERATIONS}"},
            "providers": {vendor: {"base_url": f"{sim.stdout.readline().strip()}/v1", "credentials": ["env:SIMULATED_KEY"]}},
            "keys": {"agent": {"digest": digest}},
        }
        (folder / "edge.yaml").write_text(json.dumps(config, indent=1))
        edge = [binary, "edge", "--config", str(folder / "edge.yaml")]
        with running(edge, folder / "edge.log", f"http://127.0.0.1:{OPERATIONS}/readyz", {"SIMULATED_KEY": "simulated-provider-key"}):
            problem = attempt(replace(agent, command=REASONING[agent.name](VENDORS[vendor])), program, key, folder, None)
            answered, failed = requests()
            seen = json.loads(sim.communicate(timeout=SIMULATOR_TIMEOUT_SECONDS)[0])
            problems = [problem] if problem else strict_problems(seen, key, (folder / "agent.log").read_text(errors="replace"))
    if seen["rejections"]:
        problems.append(f"the vendor rejected a request: {seen['rejections'][0]}")
    elif failed > agent.optional_requests:
        problems.append("the agent was given an error")
    seconds = time.monotonic() - began
    print(f"{folder.name}: {'; '.join(problems) or 'done'}; {seconds:.0f} s, {answered} requests, {failed} of them failed", flush=True)
    return not problems


def run(installed: Path, words: list[str]) -> int:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    binary = find_binary()
    folder = Path(tempfile.mkdtemp(prefix="tidegate-agents-"))
    keys = configuration(binary, folder)
    simulated = {**os.environ, "SIMULATED_KEY": "simulated-provider-key"}
    there = [agent for agent in AGENTS if (installed / "node_modules" / agent.program).exists()]
    missing = [agent.name for agent in AGENTS if agent not in there]
    if missing:
        print(f"not installed: {', '.join(missing)}")
    strict = itertools.product([agent for agent in there if agent.name in REASONING], VENDORS, ["strict"])
    every = [*itertools.product(there, DIALECTS, ["steady", *BROKEN_AFTER]), *strict]
    cases = [case for case in every if all(word in (case[0].name, *case[1:]) for word in words)]
    if not cases:
        sys.exit("there is nothing to run: see --help")
    failures = 0
    sims = [binary, "dev", "providers", "--reliable", "--address", f"127.0.0.1:{SIMS}"]
    edge = [binary, "edge", "--config", str(folder / "edge.yaml")]
    for agent, dialect, state in cases:
        name = f"{agent.name} {dialect} {state}"
        program = installed / "node_modules" / agent.program
        if state == "strict":
            failures += not passes_strictly(agent, program, dialect, binary, folder / name)
            continue
        # Fresh servers: what an edge has learnt from failures would reach the next case.
        with (
            running(sims, folder / f"{name}.sims.log", f"http://127.0.0.1:{SIMS}/sims"),
            running(edge, folder / f"{name}.edge.log", f"http://127.0.0.1:{OPERATIONS}/readyz", simulated),
        ):
            failures += not passes(agent, program, dialect, state, keys[dialect], folder / name)
    if failures:
        print(f"what they said is in {folder}")
    else:
        shutil.rmtree(folder)
    return 1 if failures else 0


def main() -> int:
    if sys.argv[1:] in (["-h"], ["--help"]):
        print(__doc__)
        return 0
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    installed, words = Path(sys.argv[1]).resolve(), sys.argv[2:]
    if os.environ.get(INSIDE):
        return run(installed, words)
    # Processes of their own too: whatever an agent leaves behind ends with them.
    alone = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        alone.append("--map-root-user")
    if not shutil.which("unshare") or subprocess.run([*alone, "true"], capture_output=True).returncode != 0:
        sys.exit("agents run only in a network namespace of their own, and this machine gives none")
    command = [*alone, sys.executable, __file__, str(installed), *words]
    return subprocess.run(command, env={**os.environ, INSIDE: "yes"}).returncode


if __name__ == "__main__":
    sys.exit(main())
