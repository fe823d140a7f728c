"""Checks that every Cargo command in the documentation, the Dockerfile, the workflows and the scripts of this folder would compile.

A build of the whole workspace turns on every feature that any package asks for, so it hides a package that lacks one of its own. This runs
`cargo check` with the packages, targets and features that each command selects.
"""

import argparse
import functools
import itertools
import json
import re
import shlex
import subprocess
import sys
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SOURCES = ["*.md", "Dockerfile", ".github", ".ci", "*.rs", ":!.ci/builds.py"]
COMMAND = re.compile(r"\bcargo (?:\+\S+ )?(build|run|install|test|bench|nextest run)\b((?:[^`#|;&,{\]\n]|,(?=\w))*)")
# Options that select what is compiled and take a value, by their long names.
OPTIONS = {"-p": "--package", "-F": "--features"} | {name: name for name in ("--package", "--features", "--bin", "--example", "--test")}
FLAGS = {"--workspace", "--all-features", "--no-default-features"}
TARGETS = ("--bin", "--example", "--test")
# What `docker build` needs besides the files that the compiler reads: for Cargo and for the Dockerfile's commands.
OTHER_INPUTS = ["Cargo.lock", "*Cargo.toml", "Dockerfile", ".ci/image", ".ci/*.sh", ".ci/static-rustc", ":!crates/fuzz"]

Selection = tuple[str, ...]
TIDEGATE: Selection = ("--package", "tidegate")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--whole", action="store_true", help="also check the commands that run tests and examples")
    whole = parser.parse_args().whole
    selections: dict[Selection, str] = {}
    problems = [f"`docker build` lacks {path}: see .dockerignore" for path in outside_of_docker_context(git("ls-files", *OTHER_INPUTS))]
    for place, verb, arguments in commands():
        problems += [f"`cargo {verb}` at {place} has no option {name}" for name in unknown_options(verb, arguments)]
        selection = selection_of(verb, arguments)
        if whole or is_program(selection):
            for part in each_alone(selection):
                selections.setdefault(part, place)
    if TIDEGATE not in selections:
        sys.exit("no command that builds `tidegate` was found")
    problems += [problem for selection, place in sorted(selections.items()) for problem in check(selection, place)]
    if problems:
        sys.exit("\n".join(problems))


def commands() -> Iterator[tuple[str, str, list[str]]]:
    """The file and line, the subcommand and the arguments of each Cargo command that compiles something of this workspace."""
    for path in git("grep", "--files-with-matches", "cargo ", "--", *SOURCES):
        text = (ROOT / path).read_text()
        # Continued lines are joined without changing any position.
        for found in COMMAND.finditer(text.replace("\\\n", "  ")):
            words = itertools.takewhile(lambda word: word != "--", (word.strip("\"')") for word in found[2].split()))
            arguments = [part for word in words for part in split_option(word)]
            number = text.count("\n", 0, found.start()) + 1
            if (selected := with_package(arguments)) is not None:
                yield f"{path}:{number}", found[1], selected


def git(*arguments: str) -> list[Path]:
    done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=True)
    return [Path(line) for line in done.stdout.splitlines()]


def split_option(word: str) -> list[str]:
    """`--name=value` and `-pvalue` as two words."""
    if word.startswith("--"):
        return word.split("=", 1)
    return [word[:2], word[2:]] if word[:2] in OPTIONS and word[2:] else [word]


def with_package(arguments: list[str]) -> list[str] | None:
    """Adds the package that a path selects. `None` if it is not of this workspace."""
    members = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
    for option, value in itertools.pairwise(arguments):
        if option in ("--path", "--manifest-path"):
            folder = Path(value.removesuffix("Cargo.toml")).as_posix()
            if folder not in members:
                return None
            return [*arguments, "--package", tomllib.loads((ROOT / folder / "Cargo.toml").read_text())["package"]["name"]]
    return arguments


def unknown_options(verb: str, arguments: list[str]) -> list[str]:
    """`cargo check` has options that other subcommands lack. `cargo nextest` may not be installed."""
    given = [word for word in arguments if re.match("--[a-z]", word) and word != "--package"]
    return [] if verb == "nextest run" else [name for name in given if name not in options_of(verb)]


@functools.cache
def options_of(verb: str) -> set[str]:
    return set(re.findall(r"--[\w-]+", subprocess.run(["cargo", verb, "--help"], capture_output=True, text=True, check=True).stdout))


def selection_of(verb: str, arguments: list[str]) -> Selection:
    """The arguments with which `cargo check` compiles the same code."""
    selection = [word for word in arguments if word in FLAGS]
    for option, value in itertools.pairwise(arguments):
        # A script's variable may name any test, so all are checked.
        if option in OPTIONS and not (option == "--test" and value.startswith("$")):
            selection += [OPTIONS[option], value]
    if verb not in ("build", "run", "install") and not any(target in selection for target in TARGETS):
        selection.append("--tests")
    return tuple(selection)


def each_alone(selection: Selection) -> list[Selection]:
    """Splits a list of packages. Together they only get more features, as the default members do."""
    if not selection:
        return [TIDEGATE]
    if set(selection[::2]) != {"--package"}:
        return [selection]
    return [("--package", name) for name in selection[1::2]]


def is_program(selection: Selection) -> bool:
    """Whether it selects programs of single packages. Tests and examples have further dependencies, and clippy checks the workspace."""
    return not {"--workspace", "--tests", "--test", "--example"} & set(selection)


def check(selection: Selection, place: str) -> Iterator[str]:
    command = shlex.join(["cargo", "check", "--locked", *selection])
    print(f"    {command} (for {place})", flush=True)
    arguments = [*shlex.split(command), "--quiet", "--message-format=json-render-diagnostics"]
    checked = subprocess.run(arguments, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if checked.returncode != 0:
        yield f"the command at {place} does not compile; `{command}` shows why"
    elif is_program(selection):
        for path in outside_of_docker_context(source_files(checked.stdout)):
            yield f"the command at {place} reads {path}, which `docker build` lacks: see .dockerignore"


def source_files(messages: str) -> Iterator[Path]:
    """The files of the repository that the compiler has read, from the dependency lists that it writes beside its results."""
    for message in map(json.loads, messages.splitlines()):
        if message["reason"] != "compiler-artifact" or not message["package_id"].startswith("path+"):
            continue
        for result in (Path(name) for name in message["filenames"] if name.endswith(".rmeta")):
            rules = result.with_name(result.stem.removeprefix("lib") + ".d").read_text().splitlines()
            # Each file has a rule without prerequisites. Generated files have absolute paths.
            files = (Path(rule.removesuffix(":").replace("\\ ", " ")) for rule in rules if rule.endswith(":"))
            yield from ((ROOT / file).resolve().relative_to(ROOT) for file in files if not file.is_absolute())


def outside_of_docker_context(files: Iterable[Path]) -> list[Path]:
    """As in Docker, the last pattern that matches a file or one of its folders decides."""
    lines = [line for line in (ROOT / ".dockerignore").read_text().splitlines() if line and not line.startswith("#")]
    wildcards = {"**/": "(.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}

    def matches(line: str, file: Path) -> bool:
        parts = re.split(r"(\*\*/?|[*?])", line.removeprefix("!").strip("/"))
        return re.fullmatch("".join(wildcards.get(part, re.escape(part)) for part in parts) + "(/.*)?", file.as_posix()) is not None

    return sorted(file for file in set(files) if not next((line for line in reversed(lines) if matches(line, file)), "!").startswith("!"))


if __name__ == "__main__":
    main()
