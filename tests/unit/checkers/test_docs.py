"""docs/checkers.md says what the code does."""

from __future__ import annotations

import re
from pathlib import Path

from outlast.checkers.judge import CONSISTENCIES, MODELS
from outlast.checkers.transactions.consistency import LEVELS, PROSCRIBED
from outlast.checkers.transactions.glossary import ANOMALIES, meaning
from outlast.history.formats import FORMATS


def test_the_page_on_checkers_has_the_levels_and_anomalies_of_the_code() -> None:
    page = (Path(__file__).parents[3] / "docs/checkers.md").read_text(encoding="utf-8")
    rows = dict(re.findall(r"^\| ([\w-]+) \| [^|]* \| ([^|]*) \|$", page, re.MULTILINE))
    for level in LEVELS:
        forbids = [PROSCRIBED.get(name, {name}) for name in rows[level].split(", ")]
        assert frozenset[str]().union(*forbids) == PROSCRIBED[level], level
    meanings = dict(re.findall(r"^\| ([\w-]+) \| ([^|]*) \|$", page, re.MULTILINE))
    assert {name: meanings[name] for name in ANOMALIES} == ANOMALIES
    assert all(meaning(name) for level in LEVELS for name in PROSCRIBED[level])
    named = set(re.findall(r"[\w-]+", page))
    assert named >= {*MODELS, *CONSISTENCIES, *FORMATS}
