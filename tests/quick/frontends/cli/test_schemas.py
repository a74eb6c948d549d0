"""The schemas take every file that we ship, and show a mistake where it is."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import jsonschema
import pytest
from checkout import CHECKOUT
from ruamel.yaml import YAML

import outlast
from outlast._internal.frontends.cli.tools.schemas import schema

PACKAGE = Path(outlast.__file__).parent
EXAMPLES = CHECKOUT / "examples"
FILES = {
    "cluster": [*PACKAGE.glob("**/presets/*.yaml"), EXAMPLES / "cluster.yaml"],
    "drill": [*PACKAGE.glob("**/drills/*/*.yaml"), EXAMPLES / "drill.yaml"],
}


def errors(kind: str, document: object) -> list[str]:
    """Return what an editor would show."""
    return [error.message for error in jsonschema.Draft202012Validator(schema(kind)).iter_errors(document)]


@pytest.mark.parametrize("kind", FILES)
def test_every_shipped_file_matches_its_schema(kind: str) -> None:
    assert len(FILES[kind]) > 5
    for file in FILES[kind]:
        document: Any = YAML(typ="safe", pure=True).load(file.read_text())
        assert errors(kind, json.loads(json.dumps(document))) == [], file


@pytest.mark.parametrize(
    ("kind", "document", "words"),
    [
        ("cluster", {"sytem": "patroni"}, "sytem"),
        ("cluster", {"sync": "maybe"}, "maybe"),
        ("cluster", {"nodes": [{"name": "a", "rôle": "primary"}]}, "rôle"),
        ("drill", {"timeline": [{"at": "5s", "fault": "earthquake", "on": "primary"}]}, "earthquake"),
        ("drill", {"checks": {"lost": 0}}, "lost"),
        ("drill", {"workload": {"apend": {"clients": 8}}}, "apend"),
    ],
)
def test_the_schema_reports_a_mistake(kind: str, document: object, words: str) -> None:
    assert words in " ".join(errors(kind, document))
