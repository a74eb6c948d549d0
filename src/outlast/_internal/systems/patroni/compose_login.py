"""Reads the credentials of Patroni's REST API from a Compose project. They are read on demand and never stored."""

from __future__ import annotations

import contextlib
import re
from typing import Final

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.docker.compose import containers, read_file

_CONFIG: Final = re.compile(r"\bpatroni(?:\.py)? (/\S+\.ya?ml)")


def rest_login(project: str) -> tuple[str, str] | None:
    """Return the user name and password of Patroni's REST API in a Compose project, or None. Raises UnavailableError.

    As in Patroni, environment variables take precedence over the configuration file.
    """
    for container in containers(project):
        in_file: dict[str, object] = {}
        if path := _CONFIG.search("\n".join(container.commands)):
            with contextlib.suppress(HostError, YAMLError, LookupError, TypeError, ValueError):
                in_file = dict(
                    YAML(typ="safe").load(read_file(container, path[1]))["restapi"]["authentication"]
                )
        user, password = (
            container.environment.get(f"PATRONI_RESTAPI_{key.upper()}") or in_file.get(key)
            for key in ("username", "password")
        )
        if user and password:
            return str(user), str(password)
    return None
