"""JSON schemas of cluster and drill files.

Text editors use them to show mistakes, and to complete keys and the names of faults, workloads and checks. A schema
catches only some mistakes. ``outlast validate`` also checks whether the settings make sense together.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pydantic import TypeAdapter

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.base.config.limits import LIMITS
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.workloads import WORKLOADS

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


def schema(kind: str) -> dict[str, JSON]:
    """Return the JSON schema (draft 2020-12) of ``cluster`` or ``drill`` files."""
    made: dict[str, Any] = TypeAdapter[Any](ClusterSpec if kind == "cluster" else DrillSpec).json_schema()
    parts, properties = made["$defs"], made["properties"]
    if kind == "cluster":
        del parts["NodeSpec"]["required"]  # a node without a name gets a generated one
    else:
        step = parts["TimelineEntry"]["properties"]
        step["fault"] = {"enum": [fault.name for fault in faults()], "description": "the fault to inject"}
        loads = next(form for form in properties["workload"]["anyOf"] if form["type"] == "object")
        loads["properties"] = dict.fromkeys(WORKLOADS, loads.pop("additionalProperties"))
        loads["additionalProperties"] = False
        properties["checks"] |= {
            "type": "object",
            "properties": {
                name: {"description": f"{limit.about} ({limit.meaning})"} for name, limit in LIMITS.items()
            },
            "additionalProperties": False,
        }
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **made,
        "title": f"Outlast {kind} file",
    }
