"""Supports Compose file format 1, in which the services are at the top level.

Source: Docker's "Compose file version 1 reference".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.deployment.compose.long_form import Tree, as_mapping

_SECTIONS: Final = {"version", "services", "include", "volumes", "networks", "configs", "secrets"}
_ORIGINS: Final = ("image", "build")
_OVERRIDDEN: Final = {
    "extends",
    "environment",
    "env_file",
    "command",
    "entrypoint",
    "ports",
    "volumes",
    "links",
}


def is_version_1(tree: Mapping[Any, Any]) -> bool:
    """Return whether every top-level entry is a service, or a partial service as in an override file."""
    services = [as_mapping(service) for name, service in tree.items() if not name.startswith("x-")]
    return (
        bool(services)
        and not tree.keys() & _SECTIONS
        and all(_has_origin(service) or service.keys() & _OVERRIDDEN for service in services)
    )


def is_project(tree: Mapping[Any, Any]) -> bool:
    """Return whether a file is a Compose project in file format 1.

    This is stricter than ``is_version_1``, to rule out Helm values files that happen to name an image in each
    section.
    """
    keys = {key for service in tree.values() for key in as_mapping(service)}
    return is_version_1(tree) and bool(keys & _OVERRIDDEN) and not any(map(str.isupper, "".join(keys)))


def upgraded(tree: Tree) -> Tree:
    """Convert a file in format 1 to the current format. Any other file is returned unchanged."""
    if not is_version_1(tree):
        return tree
    for service in tree.values():
        if "dockerfile" in service and "build" in service:
            service["build"] = {"context": service["build"], "dockerfile": service.pop("dockerfile")}
    return {"services": tree}


def _has_origin(service: Tree) -> bool:
    return any(isinstance(service.get(key), str) for key in _ORIGINS)
