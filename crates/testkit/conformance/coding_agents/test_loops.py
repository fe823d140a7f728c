"""Claude Code and Codex survive a failover between any two dialects, and end a script at once if they may not go on.

`CODING_AGENTS` is the folder in which they were installed, as for `agents.py`. One that is not there is skipped.
"""

import os
import subprocess
from pathlib import Path

import agents
import pytest
import signing_vendors

PROGRAMS = {"claude": f"@anthropic-ai/claude-code-{agents.SYSTEM}/claude", "codex": ".bin/codex"}
LISTENER = {"listeners": [{"address": f"127.0.0.1:{agents.EDGE}"}]}
ALLOWED, FORBIDDEN = "loops/messages-messages", "loops/responses-responses"
# How each one gets its credential and sends its requests. A command for the credential is what a sign-in uses.
WAYS = ["claude", "claude-helper", "codex", "codex-helper", "codex-websocket", "codex-embedded"]

assert os.environ.get("TIDEGATE_LOOPBACK_ONLY"), "agents run only in a network namespace: use `bash .ci/test agents`"


def ask(way, edge, home, model, prompt, seconds):
    name, _, option = way.partition("-")
    program = Path(os.environ["CODING_AGENTS"]) / "node_modules" / PROGRAMS[name]
    if not program.exists():
        pytest.skip(f"{name} is not installed")
    home.mkdir()
    start = agents.claude(model) if name == "claude" else agents.codex(model, websocket=option == "websocket", reasons=True)
    command, variables = start(program, home, edge.key)
    if way == "claude-helper":
        command += ["--settings", f'{{"apiKeyHelper": "echo {variables.pop("ANTHROPIC_AUTH_TOKEN")}"}}']
    if way == "codex-helper":
        file = home / ".codex/config.toml"
        file.write_text(file.read_text().replace('env_key = "TIDEGATE_KEY"', f'auth = {{ command = "echo", args = ["{edge.key}"] }}'))
    if way == "codex-embedded":
        variables["CODEX_INTERNAL_ORIGINATOR_OVERRIDE"] = "editor"
    variables |= {"HOME": str(home), "PATH": os.environ["PATH"], "NO_COLOR": "1"}
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    return subprocess.run(command, input=prompt, cwd=home, env=variables, timeout=seconds, check=False, **output)


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("way", ["claude", "codex"])
def test_a_loop_survives_every_failover(way, tmp_path):
    with signing_vendors.running(**LISTENER) as vendors:
        cases = signing_vendors.grid(way, every_turn=bool(os.environ.get("TIDEGATE_WHOLE")))
        answers = [ask(way, vendors.edge, tmp_path / str(at), case.model, case.prompt, 120).stdout for at, case in enumerate(cases)]
    problems = [problem for case, answer in zip(cases, answers, strict=True) if (problem := vendors.problem(case, answer))]
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("policy", "model", "way_out"),
    [
        ({"allowed_models": [ALLOWED]}, FORBIDDEN, f"It may use `{ALLOWED}`"),
        ({"limits": [{"spend_per_month": "0.000001"}]}, ALLOWED, "resets at"),
    ],
    ids=["forbidden", "budget"],
)
def test_a_final_rejection_ends_a_script_with_our_message(way, policy, model, way_out, tmp_path):
    keys = {"test": {"digest": signing_vendors.harness.new_key()[1], **policy}}
    with signing_vendors.running(**LISTENER, keys=keys) as vendors:
        # Their own retries take minutes.
        ended = ask(way, vendors.edge, tmp_path / "home", model, "Hello", 45)
    assert ended.returncode != 0
    assert way_out in ended.stdout
    assert "Reconnecting" not in ended.stdout
