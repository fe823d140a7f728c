#!/usr/bin/env python3
"""Makes the chart's manual from its values: README.md and values.schema.json.

    python3 helm/manual.py           write both
    python3 helm/manual.py --check   say whether they are up to date; for CI

A value is described by the comment above it: `# -- what it is`, further lines, and then `@type` where the default does not tell the type, or
`@enum` with the words that are allowed. A mapping without such a comment is a group; one with it is a value whose keys are free.
"""

from __future__ import annotations

import json
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

CHART = Path(__file__).parent / "tidegate"
DOCS = Path(__file__).resolve().parent.parent / "docs"
KEY = re.compile(r"^(?P<indent> *)(?P<key>[A-Za-z][A-Za-z0-9]*):(?: |$)")
TYPES: dict[type, str] = {bool: "boolean", int: "integer", str: "string", list: "list of string", dict: "object", type(None): "null"}
# Callers' keys, as `tidegate kubernetes keys` takes them. Their names become a part of names of Secrets.
KEYS: dict[str, Any] = {
    "type": "object",
    "propertyNames": {"pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"},
    "additionalProperties": {
        "type": ["object", "null"],
        "additionalProperties": False,
        "properties": {
            "organisation": {"type": "string"},
            "workspace": {"type": "string"},
            "policy": {"type": "object"},
            "rotation": {"type": ["string", "integer"]},
            "overlapSeconds": {"type": "integer", "minimum": 0},
        },
        "patternProperties": {"^organization$": {"type": "string"}},
    },
}
# Parts of the binary's configuration files that the chart writes, so that values need to name only what they change.
WRITTEN = ("Control", "MeshIdentity", "Raft", "Cluster", "Console")
# Keywords of a schema that explain and check nothing.
EXPLAINS = ("$schema", "$defs", "title", "description", "default", "examples", "format")
# Sections of an edge's file that `tidegate apply` takes.
DECLARED = (
    "catalog",
    "providers",
    "models",
    "names",
    "endpoints",
    "organisations",
    "workspaces",
    "role_bindings",
    "exchange_rates",
    "presets",
    "guardrails",
    "classes",
    "experiments",
    "pools",
    "issuers",
    "defaults",
    "routing",
)


@dataclass
class Value:
    """A value or a group, as its comment describes it."""

    path: str
    text: str
    default: Any
    type: str
    enum: list[str] = field(default_factory=list)


@dataclass
class Section:
    """The values under one `# == Title ==`."""

    title: str
    values: list[Value] = field(default_factory=list)


def read(text: str) -> list[Section]:
    """Every described value, in order."""
    defaults = yaml.safe_load(text)
    sections = [Section("General")]
    comment: list[str] = []
    parents: list[tuple[int, str]] = []
    inside: int | None = None  # indentation of a described value whose keys are free
    for line in text.splitlines():
        stripped = line.strip()
        if title := re.match(r"^# == (.+) ==$", line):
            sections.append(Section(title[1]))
            comment = []
        elif stripped.startswith("#"):
            comment.append(stripped.lstrip("#").strip())
        elif match := KEY.match(line):
            indent = len(match["indent"])
            if inside is not None and indent > inside:
                continue
            inside = None
            parents = [(depth, key) for depth, key in parents if depth < indent] + [(indent, match["key"])]
            if value := describe(".".join(key for _, key in parents), comment, defaults):
                sections[-1].values.append(value)
                inside = indent
            comment = []
        elif not stripped:
            comment = []
    return [section for section in sections if section.values]


def describe(path: str, comment: list[str], defaults: dict[str, Any]) -> Value | None:
    """The value at `path`, unless its comment makes it a group."""
    starts = [index for index, line in enumerate(comment) if line.startswith("-- ")]
    default: Any = defaults
    for key in path.split("."):
        default = default[key]
    if not starts:
        if not isinstance(default, dict):
            raise SystemExit(f"values.yaml: {path} has no description; write `# -- …` above it")
        return None
    value = Value(path, "", default, TYPES[type(default)])
    text: list[str] = []
    for line in comment[starts[-1] :]:
        if line.startswith("@type "):
            value.type = line.removeprefix("@type ")
        elif line.startswith("@enum "):
            value.enum = [word.strip().strip('"') for word in line.removeprefix("@enum ").split(",")]
        else:
            text.append(line.removeprefix("-- "))
    value.text = " ".join(text)
    return value


def schema_of(value: Value) -> dict[str, Any]:
    """The JSON Schema of one value."""
    shapes: dict[str, dict[str, Any]] = {
        "list of string": {"type": "array", "items": {"type": "string"}},
        "list of object": {"type": "array", "items": {"type": "object"}},
        "map of string": {"type": "object", "additionalProperties": {"type": "string"}},
        "map of integer": {"type": "object", "additionalProperties": {"type": "integer", "minimum": 1}},
        "map of object": {"type": "object", "additionalProperties": {"type": ["object", "null"]}},
        "keys": KEYS,
        "pod": {"$ref": "#/properties/pods"},
        "boolean or null": {"type": ["boolean", "null"]},
        "integer": {"type": "integer", "minimum": 0},
        "positive integer": {"type": "integer", "minimum": 1},
        "integer or null": {"type": ["integer", "null"], "minimum": 1},
        "port or null": {"type": ["integer", "null"], "minimum": 0, "maximum": 65535},
        "settings of an edge": {"$ref": "#/definitions/edge"},
        "settings of a control node": {"$ref": "#/definitions/control"},
        "settings of the console": {"$ref": "#/definitions/control.Console"},
        "declaration": {"$ref": "#/definitions/declaration"},
        "redis": {"$ref": "#/definitions/edge.Redis"},
    }
    schema = dict(shapes.get(value.type, {"type": value.type}))
    if value.enum:
        schema["enum"] = value.enum
    return {"description": value.text, **schema}


def schema(sections: list[Section]) -> dict[str, Any]:
    """The JSON Schema of all values. A key that does not exist is refused, with the one that was meant."""
    root: dict[str, Any] = {"type": "object", "properties": {}}
    for value in (value for section in sections for value in section.values):
        *groups, key = value.path.split(".")
        place = root
        for group in groups:
            place = place["properties"].setdefault(group, {"type": "object", "properties": {}})
        place["properties"][key] = schema_of(value)
    hint(root)
    # Charts that contain this one may pass values of their own there.
    root["properties"]["global"].pop("propertyNames")
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Values of the Tidegate chart",
        **root,
        "definitions": definitions(),
    }


def definitions() -> dict[str, Any]:
    """What the binary says of its own files, for the values that are merged into them."""
    edge, control = of_binary("edge", "tidegate"), of_binary("control", "control")
    sections = {name: edge["edge"]["properties"][name] for name in DECLARED}
    declaration = {"type": "object", "additionalProperties": False, "properties": sections}
    declaration["patternProperties"] = edge["edge"]["patternProperties"]
    close(declaration)
    return {**edge, **control, "declaration": declaration}


def of_binary(name: str, file: str) -> dict[str, Any]:
    """The published schema of a configuration file: `name` for the file, `name.Part` for its parts."""
    text = (DOCS / f"{file}.schema.json").read_text().replace("#/$defs/", f"#/definitions/{name}.")
    published = json.loads(text)
    root = bare(published)
    root.pop("required", None)
    parts = {part: bare(schema) for part, schema in published["$defs"].items()}
    for part in WRITTEN:
        # The chart gives these parts what they need, and values change some of it.
        parts.get(part, {}).pop("required", None)
    for schema in (root, *parts.values()):
        close(schema)
    return {name: root, **{f"{name}.{part}": schema for part, schema in parts.items()}}


def bare(schema: Any) -> Any:
    """A schema without what only explains: a new wording or default there changes nothing here."""
    if isinstance(schema, list):
        return [bare(inner) for inner in schema]
    if not isinstance(schema, dict):
        return schema
    kept = {key: value for key, value in schema.items() if key not in EXPLAINS}
    # The keys below `properties` are names of values, which may be the same words as these keywords.
    return {
        key: {name: bare(inner) for name, inner in value.items()} if key == "properties" else bare(value) for key, value in kept.items()
    }


def close(place: dict[str, Any]) -> None:
    """Lets the error of a mistyped key name the keys that there are."""
    if "properties" in place:
        patterns = place.get("patternProperties", {})
        retired = [pattern for pattern, inner in patterns.items() if inner.get("deprecated")]
        spellings = [pattern.strip("^$") for pattern in patterns if pattern not in retired]
        names = {"enum": sorted([*place["properties"], *spellings])}
        # Retired settings are accepted, but not suggested.
        place["propertyNames"] = {"if": {"not": {"pattern": "|".join(retired)}}, "then": names} if retired else names


def hint(place: dict[str, Any]) -> None:
    """Lets it also name the one that was meant. Patterns take their time, so only the chart's own values have them."""
    if "properties" in place:
        keys = sorted(place["properties"])
        meant = [{"if": {"pattern": near(key)}, "then": {"const": key}} for key in keys if len(key) > 3]
        place["propertyNames"] = {"if": {"not": {"enum": keys}}, "then": {"allOf": [*meant, {"enum": keys}]}}
        for inner in place["properties"].values():
            hint(inner)


def near(word: str) -> str:
    """A pattern for what a slip of the finger makes of a word: two letters at one place are others, swapped, doubled or missing."""
    return "^(" + "|".join(f"{word[:index]}.{{0,3}}{word[index + 2 :]}" for index in range(len(word) - 1)) + ")$"


def written(schema: dict[str, Any], depth: int = 0) -> str:
    """JSON with a line for each value, so that a change of one is a line of a diff."""
    parts = []
    for key, value in schema.items():
        text = json.dumps(value, ensure_ascii=False)
        if key in ("properties", "definitions"):
            lines = [f"{'  ' * (depth + 1)}{json.dumps(name)}: {written(inner, depth + 1)}" for name, inner in value.items()]
            text = "{\n" + ",\n".join(lines) + "\n" + "  " * depth + "}"
        parts.append(f"{json.dumps(key)}: {text}")
    return "{" + ", ".join(parts) + "}"


def table(sections: list[Section]) -> str:
    """The values as Markdown."""
    lines: list[str] = []
    for section in sections:
        lines += [f"### {section.title}", "", "| value | default | meaning |", "|---|---|---|"]
        for value in section.values:
            default = json.dumps(value.default, ensure_ascii=False)
            words = f" One of {', '.join(f'`{word}`' for word in value.enum if word)}." if value.enum else ""
            lines.append(f"| `{value.path}` | `{default}` | {(value.text + words).replace('|', chr(92) + '|')} |")
        lines.append("")
    return "\n".join(lines)


def main() -> None:
    sections = read((CHART / "values.yaml").read_text())
    readme = CHART / "README.md"
    begin = readme.read_text().split("<!-- values -->")[0]
    files = {
        readme: f"{begin}<!-- values -->\n\n{table(sections)}",
        CHART / "values.schema.json": written(schema(sections)) + "\n",
    }
    stale = [path for path, text in files.items() if not path.exists() or path.read_text() != text]
    if "--check" in sys.argv[1:]:
        if stale:
            raise SystemExit(f"not up to date: {', '.join(path.name for path in stale)}; run `python3 helm/manual.py`")
        return
    for path, text in files.items():
        path.write_text(text)


if __name__ == "__main__":
    main()
