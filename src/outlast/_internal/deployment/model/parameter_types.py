"""The names, types and limits of PostgreSQL's parameters in each version. The table is that of Patroni's validator."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni

from outlast._internal.deployment.formats.conf_units import as_boolean, as_number

_ENUM_BOOLEANS: Final = ("on", "off", "true", "false", "yes", "no", "1", "0")
"""The boolean spellings that an ``EnumBool`` parameter accepts. Unlike for a boolean, prefixes are invalid."""
_HIDDEN_CHOICES: Final = {"replica": ("archive", "hot_standby"), "debug2": ("debug", "info")}
"""Some valid choices that pg_settings hides and Patroni's table therefore lacks.

For example, a parameter that has the choice ``replica`` also accepts ``archive`` and ``hot_standby``.
"""


@dataclass(frozen=True, slots=True)
class ParameterType:
    """What a parameter accepts in a range of major versions.

    Attributes:
        kind: ``Bool``, ``Integer``, ``Real``, ``Enum``, ``EnumBool`` or ``String``.
        until: The first version to which this type does not apply, if there is one.
    """

    kind: str
    since: int
    until: int | None
    unit: str
    limits: tuple[float, float]
    choices: tuple[str, ...]

    def applies_to(self, version: int | None) -> bool:
        """Return whether this type applies to a major version. Every type applies if the version is None."""
        return version is None or (self.since <= version and (self.until is None or version < self.until))

    def objection(self, value: object) -> str:
        """Return what PostgreSQL expects instead of a value, or "" if it accepts the value."""
        if self.kind == "Bool":
            return "on or off" if as_boolean(value) is None else ""
        if self.kind in ("Integer", "Real"):
            number = as_number(value, self.unit, is_integer=self.kind == "Integer")
            if number is None:
                return self._expected_number()
            low, high = self.limits
            unit = f", in units of {self.unit}" if self.unit else ""
            return "" if low <= number <= high else f"a value from {low:.10g} to {high:.10g}{unit}"
        if self.kind in ("Enum", "EnumBool"):
            booleans = _ENUM_BOOLEANS if self.kind == "EnumBool" else ()
            hidden = (name for choice in self.choices for name in _HIDDEN_CHOICES.get(choice, ()))
            is_valid = str(value).lower() in (*self.choices, *booleans, *hidden)
            return "" if is_valid else f"one of {', '.join((*booleans[:2], *self.choices))}"
        return ""

    def _expected_number(self) -> str:
        if not self.unit:
            return "a number"
        return "a size in B, kB, MB, GB or TB" if "B" in self.unit else "a time in us, ms, s, min, h or d"


@cache
def parameter_types() -> Mapping[str, Sequence[ParameterType]]:
    """Return the types of each parameter, by its name in lower case."""
    content = (files("patroni") / "postgresql/available_parameters/0_postgres.yml").read_bytes()
    # The base loader is faster than the safe loader, because it leaves all values as strings.
    table = yaml.load(content, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
    return {
        name.lower(): list(map(_type_of, forms)) for part in table.values() for name, forms in part.items()
    }


def is_newer_than_table(version: int | None) -> bool:
    """Return whether a PostgreSQL major version is newer than Patroni's table, which may then lack its parameters."""
    return version is not None and all(
        form.since < version for forms in parameter_types().values() for form in forms
    )


def _type_of(form: Mapping[str, Any]) -> ParameterType:
    # The table has version numbers such as 90600 or 130008. Round the range outwards to major versions, so that a
    # major version is in the range if any of its minor releases is.
    until = form.get("version_till")
    return ParameterType(
        kind=form["type"],
        since=int(form["version_from"]) // 10000,
        until=(int(until) + 9999) // 10000 if until else None,
        unit=form.get("unit", ""),
        limits=(float(form.get("min_val", "-inf")), float(form.get("max_val", "inf"))),
        choices=tuple(choice.lower() for choice in form.get("possible_values", ())),
    )
