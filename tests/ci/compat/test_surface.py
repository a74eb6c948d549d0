"""Whatever a release offered is still there."""

from __future__ import annotations

import public_surface
import pytest

from outlast._internal.frontends import api


def test_no_line_of_a_released_surface_is_gone() -> None:
    released = public_surface.released()
    assert len(released) > 1000
    assert sorted(set(released) - public_surface.current()) == []


def test_the_snapshots_are_current() -> None:
    known = public_surface.released_names()
    new = [
        module
        for module, names in public_surface.defined_names().items()
        if module not in known or names - known[module]
    ]
    new += public_surface.current() - set(public_surface.released())
    assert sorted(new) == [], "make these private, or run: python tests/support/public_surface.py"


def test_a_name_that_goes_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(api.Recording, "operator_acts")
    assert (
        "python outlast.Recording.operator_acts" in set(public_surface.released()) - public_surface.current()
    )
