"""Settings whose choices are the names that plugins have registered."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Annotated, Final

from pydantic import ValidationInfo
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, core_schema

from outlast._internal.base.config.document import did_you_mean, kind_of
from outlast._internal.base.config.fields import problem
from outlast._internal.base.config.traits import offered
from outlast._internal.base.registry import Registry

OFFLINE: Final = "offline"
"""The pydantic validation context for reading a stored run's cluster spec or drill without running it.

In this context, a setting may name a system, route or service whose plugin is not installed.
"""


class _StoredName(str):
    """Marks a name that was accepted in the ``OFFLINE`` context although it is not registered.

    ``dataclasses.replace`` validates a model again without that context, and this type keeps the name valid.
    """

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class OneOf:
    """A pydantic annotation that accepts only the strings that ``names`` yields.

    ``names`` may look up its strings lazily. Validation stops at the first match, which saves the remaining lookups.
    """

    names: Callable[[], Iterable[str]]

    def __get_pydantic_core_schema__(self, source: object, handler: object) -> CoreSchema:
        return core_schema.with_info_plain_validator_function(self._validate)

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: object) -> JsonSchemaValue:
        return {"enum": list(dict.fromkeys(self.names())), "type": "string"}

    def _validate(self, value: object, info: ValidationInfo) -> str:
        if isinstance(value, str) and (isinstance(value, _StoredName) or value in self.names()):
            return value
        if isinstance(value, str) and info.context == OFFLINE:
            return _StoredName(value)
        names = dict.fromkeys(self.names())
        hint = did_you_mean(value, names) if isinstance(value, str) else None
        raise problem(f"must be one of {', '.join(names)}, got {kind_of(value)}", hint=hint)


def route_names() -> Iterator[str]:
    """Yield the routes that a drill may name. Names may repeat."""
    return offered("routes", lambda traits: traits.routes)


def _systems() -> Iterator[str]:
    systems: Registry[object] = Registry("systems")
    adopters: Registry[object] = Registry("adopters")
    yield from (*systems.built_in_names(), *adopters.built_in_names())
    yield from (*systems, *adopters)


def is_adopted(system: str) -> bool:
    """Return whether this system name stands for an existing cluster that Outlast attaches to and cannot start."""
    return system not in Registry("systems") and system in Registry("adopters")


System = Annotated[str, OneOf(_systems)]
Runtime = Annotated[str, OneOf(lambda: iter(Registry("runtimes")))]
ServiceKind = Annotated[str, OneOf(lambda: iter(Registry("services")))]
RouteName = Annotated[str, OneOf(route_names)]
