"""Lists the settings that --set and files accept. The list is derived from the models."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

from pydantic import JsonValue
from pydantic.fields import FieldInfo
from pydantic_core import to_jsonable_python

from outlast._internal.base.config.builds import buildable
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import DrillSpec, WorkloadSpec
from outlast._internal.base.config.sections import SECTIONS
from outlast._internal.base.config.validate import settings_of
from outlast._internal.base.registry import warn_once

Scope = Literal["cluster", "drill", "workload"]


@dataclass(frozen=True, slots=True)
class Setting:
    """A key that the user can set.

    Attributes:
        default: The default value, as JSON.
        scope: Whether the key belongs to a cluster, a drill or a workload.
    """

    key: str
    default: JsonValue
    description: str
    scope: Scope


def settings() -> tuple[Setting, ...]:
    """Return every setting with its default, as ``outlast ls settings`` prints them."""
    programs = ", ".join(dict.fromkeys(buildable()))
    models = {key: section.model for key, section in SECTIONS.items() if not _is_taken(key)}
    return (
        *(
            replace(row, description=f"{row.description}: {programs}") if row.key == "bin" else row
            for row in _rows(ClusterSpec, "cluster")
        ),
        *(row for key, model in models.items() if model for row in _rows(model, "cluster", prefix=f"{key}.")),
        *_rows(DrillSpec, "drill"),
        *_rows(WorkloadSpec, "workload", prefix="workload.NAME."),
    )


def _is_taken(section: str) -> bool:
    """Return whether a plugin's section has the name of one of Outlast's own settings, and warn if so."""
    is_taken = section in ClusterSpec.__dataclass_fields__ or section in settings_of(DrillSpec)
    if is_taken and (owner := SECTIONS.plugin_of(section)):
        warn_once(f"plugin {owner.name}: its section {section} conflicts with a built-in setting")
    return is_taken


def scope_of(key: str) -> Literal["cluster", "drill"] | None:
    """Return whether a dotted key belongs to the cluster or the drill, or None if the key is unknown.

    The key's first part decides. Both the cluster and the drill have a ``name``. That key counts as the cluster's.
    """
    first = key.partition(".")[0]
    # Check the drill's keys first. Looking up a key that the cluster lacks is slow, because it searches the plugins.
    if first != "name" and first in settings_of(DrillSpec):
        return "drill"
    return "cluster" if ClusterSpec.has_setting(first) else None


def known_keys() -> tuple[str, ...]:
    """Return all top-level keys: first the cluster's, then the drill's."""
    return tuple(dict.fromkeys((*settings_of(ClusterSpec), *settings_of(DrillSpec))))


def _rows(kind: type, scope: Scope, prefix: str = "") -> Iterator[Setting]:
    for key, field in settings_of(kind).items():
        if field.description:  # a field without a description is not meant for --set
            yield Setting(prefix + key, _default(field), field.description, scope)


def _default(field: FieldInfo) -> JsonValue:
    value: JsonValue = to_jsonable_python(field.get_default(call_default_factory=True, validated_data={}))
    return value
