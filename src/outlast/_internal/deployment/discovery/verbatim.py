"""Finds Patroni files that look like templates, but that a container reads as they are."""

from __future__ import annotations

import re
from collections.abc import Sequence

from outlast._internal.base.config.formats.templates import placeholder_in
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.file_names import is_template_name
from outlast._internal.deployment.discovery.files import FoundFile
from outlast._internal.deployment.formats.yaml import read_yaml


def verbatim_files(found: Sequence[FoundFile]) -> list[FoundFile]:
    """Return the supposed templates that a Compose service gives to Patroni, with no script to render them."""
    candidates = list(filter(_may_be_final, found))
    if not candidates:
        return []
    # Imported here, because the module is slow to load.
    from outlast._internal.deployment.discovery.compose import read_services

    projects = [file for file in found if file.kind == "compose" and not (file.problem or file.is_template)]
    services = [service for project in projects for service in read_services(project, candidates)]
    return [file for service in services if service.runs_only_patroni for file in service.managers]


def _may_be_final(file: FoundFile) -> bool:
    """Return whether a supposed template is valid YAML that leaves no name, address or password open."""
    if file.kind != "patroni" or not file.is_template or is_template_name(file.listed.name):
        return False
    try:
        read_yaml(file.source, "patroni")
    except ConfigError:
        return False
    essentials = re.findall(r"(?m)^ *(?:scope|name|connect_address|hosts|password):.*", file.code)
    return not any(map(placeholder_in, essentials))
