"""The shipped rules are read by another YAML parser than a plugin's."""

from pathlib import Path

import pytest

import outlast
from outlast._internal.base.config.document import read_document
from outlast._internal.drill.run.cause_rules import _data


@pytest.mark.parametrize(
    "path", sorted(Path(outlast.__file__).parent.rglob("*causes.yaml")), ids=lambda path: path.parent.name
)
def test_both_parsers_read_the_same(path):
    assert _data(path) == read_document(path).data
