"""Parses the limits in a drill's ``checks``. Each limit is defined next to its check; see ``checkers.definition``."""

from __future__ import annotations

import contextlib
import math

from outlast._internal.base.config.document import kind_of
from outlast._internal.base.config.fields import problem
from outlast._internal.base.units import as_number, as_share, as_switch, parse_duration_s
from outlast._internal.results.checkers.definition import LIMITS, Limit, LimitDefinition, LimitKind

__all__ = ["LIMITS", "Limit", "LimitDefinition", "LimitKind", "parse_limit"]


def parse_limit(name: str, value: object) -> Limit:
    """Parse and validate a limit from a drill. Raises ValueError with a message for the user.

    A limit with an unknown name is accepted here, so that a stored run still opens after the plugin with that check
    was uninstalled. ``validate_checks`` rejects such a name before a drill runs.
    """
    definition = LIMITS.get(name)
    kind = definition.kind if definition is not None else None
    meaning = None
    if definition is not None and definition.direction:
        meaning = f"{name} is a {'minimum' if definition.at_least else 'maximum'}: {definition.meaning}"
    value = as_number(as_switch(value))
    if kind in (LimitKind.SHARE, None):
        value = as_share(value)
    if isinstance(value, str) and kind is LimitKind.SECONDS:
        try:
            value = parse_duration_s(value)
        except ValueError as error:
            raise problem(str(error), name) from None
    elif isinstance(value, str) and kind is None:
        with contextlib.suppress(ValueError):
            value = parse_duration_s(value)
    if not isinstance(value, bool | int | float):
        hint = (
            "write a fraction or a percentage, such as 0.999 or 99.9%" if kind is LimitKind.SHARE else meaning
        )
        raise problem(f"a limit must be a number, true or false, got {kind_of(value)}", name, hint=hint)
    if kind is LimitKind.FACT:
        if not isinstance(value, bool):
            raise problem(f"must be true or false, got {kind_of(value)}", name)
        return value
    # Reject a bool where a number is expected. ``true`` would count as 1, which could let one lost write pass.
    if kind is not None and isinstance(value, bool):
        raise problem(f"must be a number, got {kind_of(value)}", name, hint=meaning)
    if not 0 <= value < math.inf:
        raise problem(f"a limit must be finite and not negative, got {value}", name, hint=meaning)
    if kind is LimitKind.COUNT and value != int(value):
        raise problem(f"must be a whole number, got {value}", name, hint=meaning)
    if kind is LimitKind.SHARE and value > 1:
        hint = f"if you mean a percentage, write {value}%" if value <= 100 else "the maximum is 1, or 100%"
        raise problem(f"must be a fraction between 0 and 1, got {value}", name, hint=hint)
    return value
