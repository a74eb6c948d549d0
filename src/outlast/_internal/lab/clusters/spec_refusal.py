"""Detects cluster settings that cannot take effect.

These checks run in ``outlast validate``, in ``outlast import`` and before a lab starts.
"""

from __future__ import annotations

from pkgutil import resolve_name
from typing import cast

from pydantic.fields import FieldInfo

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.config.sections import SECTIONS
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.routes.registry import refused as refused_routes


def spec_refusal(spec: ClusterSpec) -> str | None:
    """Return why a cluster cannot be run as it is described, or None. Needs no lab."""
    return (
        ignored_section(spec)
        or ignored_server_setting(spec)
        or system(spec.system).illegal(spec)
        or refused_routes(spec)
        or _refused_section(spec)
        or refused_service_build(spec)
    )


def ignored_section(spec: ClusterSpec) -> str | None:
    """Return a message if a setting belongs to a program that the cluster does not run, or else None."""
    for key, value in spec.sections.items():
        section, owner = SECTIONS[key], SECTIONS.plugin_of(key)
        systems = owner.plugin.systems if owner and not section.is_shared else ()
        is_foreign = bool(systems) and spec.system not in systems
        lacks_servers = section.needs_servers and not spec.traits.has_servers
        if (is_foreign or lacks_servers) and value != section.default():
            changed = section.changed(value)
            setting = f"{key}.{next(iter(changed))}" if isinstance(changed, dict) and changed else key
            return (
                f"{setting} would have no effect, because this cluster runs {spec.system}; remove the {key} section, "
                f"or use {'that system' if is_foreign else 'a PostgreSQL system'}"
            )
    return None


def ignored_server_setting(spec: ClusterSpec) -> str | None:
    """Return a message if a cluster without PostgreSQL has a PostgreSQL setting, or else None."""
    if spec.traits.has_servers:
        return None
    for key in ("version", "production_version", "database", "user"):
        declared = cast("FieldInfo", ClusterSpec.__dataclass_fields__[key].default)
        if getattr(spec, key) != declared.default:
            return f"{key} would have no effect, because {spec.system} has no PostgreSQL servers; remove it"
    return None


def refused_service_build(spec: ClusterSpec) -> str | None:
    """Return why a custom build of a service, which the cluster's ``bin`` setting names, would not run, or None."""
    kinds = {service.kind for service in spec.services}
    for name in spec.bin:
        for kind, service in SERVICES.items():
            if name in service.builds and kind not in kinds:
                return (
                    f"bin.{name} would have no effect, because this cluster has no {kind} service; "
                    "start it with: outlast up --with monitoring"
                )
            if name in service.builds and (reason := service.illegal(spec)):
                return reason
    return None


def _refused_section(spec: ClusterSpec) -> str | None:
    reasons = (resolve_name(refusal)(spec) for key in spec.sections if (refusal := SECTIONS[key].refusal))
    return next(filter(None, reasons), None)
