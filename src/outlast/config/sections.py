"""The keys of a cluster file that belong to plugins.

A plugin lists each as ``Plugin(sections={KEY: ".section:SECTION"})``. The key then works like any other: in files,
presets, ``--set``, a drill's ``cluster``, ``outlast ls settings`` and stored runs. The module that declares it must
not import a database driver or the code that runs the cluster::

    @settings_class
    class StoreSettings:
        fsync: Switch = Field(default=True, description="sync every write")

    SECTION = ClusterSection("store", StoreSettings, "settings of every node")

    SECTION.of(spec).fsync
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any, Final, Generic, Protocol, TypeVar, cast, dataclass_transform

from pydantic import Field, JsonValue, TypeAdapter
from pydantic.dataclasses import dataclass
from pydantic.fields import FieldInfo

from outlast.config.fields import STRICT
from outlast.errors import PluginError
from outlast.registry import Registry


class HasSections(Protocol):
    """The part of ``ClusterSpec`` that sections use. Importing the class itself would be circular."""

    @property
    def sections(self) -> Mapping[str, object]:
        """The values of its sections by key."""
        ...


ValueT = TypeVar("ValueT")
SpecT = TypeVar("SpecT", bound=HasSections)

SECTIONS_FIELD: Final = "sections"
"""The field of ``ClusterSpec`` that holds all sections. It is not a key of a file."""


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(Field,))
def settings_class(kind: type[ValueT]) -> type[ValueT]:
    """Make a frozen dataclass that validates its fields and refuses unknown keys."""
    return cast("type[ValueT]", dataclass(kind, frozen=True, slots=True, kw_only=True, config=STRICT))


@dataclasses.dataclass(frozen=True, eq=False)
class ClusterSection(Generic[ValueT]):
    """A top-level key of a cluster file, with the type of its value.

    If its plugin has systems, a cluster that runs another system and sets the section is refused.

    Attributes:
        key: The key in the file. The plugin lists the section under the same name. It must not be one of
            Outlast's own keys of a cluster or a drill.
        default: Returns the value for a file that leaves the key out. Usually a class made by ``settings_class``.
        description: One line for ``outlast ls settings``.
        annotation: The type that pydantic validates the value with, if that is not ``default`` itself.
        is_shared: Whether clusters of any system may set it, although its plugin has systems.
        needs_servers: Whether a cluster without PostgreSQL servers that sets it is refused.
        check: Takes a ``ClusterSpec`` that is being validated, and raises ``fields.problem`` if the value does not fit.
        refusal: ``"module:function"``, imported before a cluster is run. The function takes the spec and returns why
            it cannot run, or None. It may ask installed programs.
        shorthand: If the value may be text instead of a mapping, the key of the mapping that the text stands for.
        before: The key of ``ClusterSpec`` that it precedes in listings and stored documents.
    """

    key: str
    default: Callable[[], ValueT]
    description: str
    _: dataclasses.KW_ONLY
    annotation: Any = None
    is_shared: bool = False
    needs_servers: bool = False
    check: Callable[[Any], None] | None = None
    refusal: str | None = None
    shorthand: str | None = None
    before: str = SECTIONS_FIELD

    def __post_init__(self) -> None:
        if (
            self.annotation is None
            and getattr(self.default, "__pydantic_config__", {}).get("extra") != "forbid"
        ):
            raise TypeError(
                f"section {self.key} requires a type annotation or a class created with settings_class"
            )

    def of(self, spec: HasSections) -> ValueT:
        """Return this section's value in a cluster, or the default if the cluster does not have the section."""
        return cast("ValueT", spec.sections[self.key]) if self.key in spec.sections else self.default()

    def replace(self, spec: SpecT, value: ValueT) -> SpecT:
        """Return a copy of the cluster in which this section has the given value. Raises pydantic.ValidationError."""
        return cast("SpecT", dataclasses.replace(cast("Any", spec), **{self.key: value}))

    @property
    def model(self) -> type | None:
        """The value's class if it has a fixed set of keys, otherwise None."""
        return cast("type", self.default) if self.annotation is None else None

    @cached_property
    def field(self) -> FieldInfo:
        """A pydantic ``FieldInfo`` that describes the section as if it were a field of ``ClusterSpec``."""
        described = Field(default_factory=self.default, description=self.description)
        return FieldInfo.from_annotated_attribute(self.annotation or self.default, described)  # type: ignore[arg-type]

    def validate(self, value: object) -> ValueT:
        """Validate and convert user input. Raises pydantic.ValidationError, with paths that start at the key."""
        return self._adapter.validate_python({self.key: value})[self.key]

    def to_json(self, value: ValueT) -> JsonValue:
        """Return a value as it is written in a document."""
        return cast(
            "JsonValue", self._adapter.dump_python({self.key: value}, mode="json", by_alias=True)[self.key]
        )

    def changed(self, value: ValueT) -> JsonValue:
        """Return a value as JSON, without the entries that equal the default's."""
        own, usual = self.to_json(value), self.to_json(self.default())
        if isinstance(own, dict) and isinstance(usual, dict):
            return {key: inner for key, inner in own.items() if key not in usual or inner != usual[key]}
        return own

    @cached_property
    def _adapter(self) -> TypeAdapter[dict[str, ValueT]]:
        return TypeAdapter(dict[str, self.annotation or self.default], config=STRICT)  # type: ignore[misc, arg-type]


class _SectionRegistry(Registry[ClusterSection[Any]]):
    """Rejects a section that is registered under a name other than its key, as its value would never be read."""

    def __getitem__(self, name: str) -> ClusterSection[Any]:
        section = super().__getitem__(name)
        if getattr(section, "key", None) != name and (owner := self.plugin_of(name)):
            raise PluginError(
                f"plugin {owner.name}: section {name} must be a ClusterSection whose key matches its name"
            )
        return section


SECTIONS: Final = _SectionRegistry("sections")


class SectionValues(dict[str, object]):
    """A cluster's validated sections by key: the built-in ones, those of its system, and any others that it sets."""


def validated_sections(
    known: Mapping[str, object], stated: Mapping[str, object], system: str
) -> SectionValues:
    """Return the sections of a cluster of this system. Raises pydantic.ValidationError.

    Args:
        known: Values that were validated before.
        stated: Values as a user wrote them. They replace known ones.
    """
    values = {**known, **{key: SECTIONS[key].validate(value) for key, value in stated.items()}}
    owner = Registry("systems").plugin_of(system)
    own = (key for key in (owner.plugin.sections if owner else ()) if SECTIONS.plugin_of(key) is owner)
    keys = dict.fromkeys((*SECTIONS.built_in_names(), *own, *values))
    return SectionValues({key: values[key] if key in values else SECTIONS[key].default() for key in keys})


def in_order(fields: Mapping[str, ValueT], sections: Mapping[str, ValueT]) -> dict[str, ValueT]:
    """Merge a mapping keyed by ``ClusterSpec`` field with one keyed by section, in the key order of a cluster file."""
    places = {
        key: SECTIONS[key].before if SECTIONS[key].before in fields else SECTIONS_FIELD for key in sections
    }
    merged: dict[str, ValueT] = {}
    for name, value in fields.items():
        merged |= {key: sections[key] for key, place in places.items() if place == name and key not in fields}
        if name != SECTIONS_FIELD:
            merged[name] = value
    return merged
