"""Lets ``apply_overrides`` take the arguments of release 0.2."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from types import SimpleNamespace

from outlast._internal.base.config import overrides
from outlast._internal.base.config.document import Document


def apply_overrides(
    document: Document,
    texts: Iterable[str],
    *,
    what: str,
    has_setting: Callable[[str], bool] | None = None,
    known: Iterable[str] | None = None,
) -> Document:
    """Return the document with the overrides applied. ``known`` lists the valid keys, in place of ``has_setting``."""
    if (has_setting is None) == (known is None):
        raise TypeError("apply_overrides() takes either has_setting or known")
    has_setting = has_setting or frozenset(known or ()).__contains__
    return overrides.apply_overrides(document, texts, has_setting=has_setting, what=what)


replacements = SimpleNamespace(apply_overrides=apply_overrides)
