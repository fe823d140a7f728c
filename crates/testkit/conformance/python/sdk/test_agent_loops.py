"""Each official SDK's own tool loop, with its defaults, survives a failover at any turn and between any two dialects."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import signing_vendors

# The loops run in processes of their own: in this one, `agents` is the script of the coding agents.
PROGRAMS = {
    "python": [sys.executable, Path(__file__).with_name("loops.py")],
    "node": ["node", Path(__file__).parents[2] / "node/loops.mjs"],
}
CLIENTS = {
    "python": [sdk + how for sdk in ("anthropic", "agents", "agents-chat", "google") for how in ("", "-stream")],
    "node": ["anthropic", "openai", "google"],
}


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("language", PROGRAMS)
def test_a_loop_survives_every_failover(language):
    cases = [case for client in CLIENTS[language] for case in signing_vendors.grid(client, every_turn=not os.environ.get("TIDEGATE_BRIEF"))]
    asked = json.dumps([{"client": case.client, "model": case.model, "prompt": case.prompt} for case in cases])
    with signing_vendors.running() as vendors:
        command = [*PROGRAMS[language], vendors.edge.url, vendors.edge.key]
        answers = json.loads(subprocess.run(command, input=asked, stdout=subprocess.PIPE, text=True, check=True).stdout)
    problems = [problem for case, answer in zip(cases, answers, strict=True) if (problem := vendors.problem(case, answer))]
    assert not problems, f"{len(problems)} of {len(cases)} loops:\n" + "\n".join(problems)
