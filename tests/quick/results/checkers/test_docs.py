"""The manual names every model and isolation level."""

import re

from checkout import CHECKOUT

from outlast._internal.results.checkers.judge import MODELS
from outlast._internal.results.checkers.transactions.consistency import LEVELS, PROSCRIBED
from outlast._internal.results.checkers.transactions.glossary import meaning

DOCS = CHECKOUT / "docs"


def words_of(page):
    return set(re.findall(r"[\w-]+", (DOCS / page).read_text(encoding="utf-8")))


def test_the_manual_names_every_model_and_level():
    levels = {level.removeprefix("strong-session-") for level in LEVELS}
    assert words_of("reference/consistency-models.md") >= {*MODELS, *levels}


def test_every_forbidden_anomaly_has_an_explanation():
    assert all(meaning(name) for level in LEVELS for name in PROSCRIBED[level])
