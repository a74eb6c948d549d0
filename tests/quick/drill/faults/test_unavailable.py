"""``unavailable_reason`` and its older name ``available`` agree, whichever a subclass overrides."""

from __future__ import annotations

import pytest

from outlast._internal.base.unavailable import MayBeUnavailable
from outlast._internal.drill.faults.base import Fault
from outlast._internal.lab.interfaces.service import Service
from outlast._internal.lab.interfaces.system import System


class BuiltIn(MayBeUnavailable[str]):
    def unavailable_reason(self, subject: str) -> str | None:
        return f"new {subject}"


class OldStyle(BuiltIn):
    def available(self, subject: str) -> str | None:
        return f"old, {super().available(subject)}"


class NewOverOld(OldStyle):
    def unavailable_reason(self, subject: str) -> str | None:
        return f"newer, {super().unavailable_reason(subject)}"


class OldMixin:
    def available(self, subject: str) -> str | None:
        return "mixed in"


class Mixed(OldMixin, BuiltIn):
    pass


@pytest.mark.parametrize(
    ("kind", "reason"),
    [
        (MayBeUnavailable, None),
        (BuiltIn, "new x"),
        (OldStyle, "old, new x"),
        (NewOverOld, "newer, old, new x"),
        (Mixed, "mixed in"),
    ],
)
def test_both_names_give_the_nearest_override(kind: type[MayBeUnavailable[str]], reason: str | None) -> None:
    assert (kind().unavailable_reason("x"), kind().available("x")) == (reason, reason)


@pytest.mark.parametrize("base", [Fault, System, Service])
def test_an_old_override_is_honoured_for_every_kind_of_part(base: type) -> None:
    old = type("Old", (base,), {"available": lambda *_: "no"})
    assert old.unavailable_reason(None, None) == "no"  # type: ignore[attr-defined]
