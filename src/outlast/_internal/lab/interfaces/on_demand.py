"""Lazily imported class attributes, so that a drill does not import code that only export or doctor needs."""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any


class _OnDemand:
    def __init__(self, reference: str) -> None:
        self._module, _, self._attribute = reference.partition(":")

    def __set_name__(self, owner: type, name: str) -> None:
        self._package = sys.modules[owner.__module__].__package__

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return getattr(import_module(self._module, self._package), self._attribute)


def on_demand(reference: str) -> Any:
    """Return a class attribute that imports its value when it is read.

    If the value is a function, it is not bound, so it receives no ``self``.

    Args:
        reference: ``"module:attribute"``. A module that starts with a dot is relative to the class's package.
    """
    return _OnDemand(reference)
