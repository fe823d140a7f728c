"""Runs the examples of the README and the guides as they are written; only the port differs."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from edge import ROOT

PAGES = ["README.md", "docs/start/getting-started.md", "docs/start/sdks.md"]
ADDRESS = "http://127.0.0.1:8080"
COMMANDS = {"python": [sys.executable, "-"], "js": ["node", "--input-type=module"], "sh": ["bash", "-eu"]}
NODE_PACKAGES = Path(__file__).parents[2] / "node"

EXAMPLES = [
    pytest.param(language, code, id=f"{page}-{number}-{language}")
    for page in PAGES
    for number, (language, code) in enumerate(re.findall(r"^```(\w+)\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL))
    if language in COMMANDS and ADDRESS in code
]


def test_every_language_has_an_example():
    assert {example.values[0] for example in EXAMPLES} == set(COMMANDS)


@pytest.mark.parametrize(("language", "code"), EXAMPLES)
def test_example(edge, language: str, code: str):
    result = subprocess.run(
        COMMANDS[language],
        input=code.replace(ADDRESS, edge.http),
        env={**os.environ, "TIDEGATE_KEY": edge.key},
        cwd=NODE_PACKAGES,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    assert "You asked" in result.stdout
