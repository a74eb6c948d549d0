"""Converts a spec back to a document, so that a stored run can be repeated."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from pydantic import JsonValue

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.validate import adapter_for

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

# Omit each member's `port` field, because the cluster's `ports` setting already holds every fixed port. A later
# override of `ports` could otherwise conflict with the members' old ports.
_PORT = {"__all__": {"port"}}


def to_document(spec: DataclassInstance) -> dict[str, JsonValue]:
    """Return a spec as JSON values that load to an equal spec.

    Default values are included, so that a stored run keeps its settings after a default has changed.
    """
    exclude = {"nodes": _PORT, "dcs": _PORT, "services": _PORT} if isinstance(spec, ClusterSpec) else None
    document: dict[str, JsonValue] = adapter_for(type(spec)).dump_python(
        spec, mode="json", by_alias=True, exclude=exclude
    )
    if isinstance(spec, ClusterSpec):
        document["differences"] = [cast("JsonValue", entry.to_setting()) for entry in spec.differences]
    return document
