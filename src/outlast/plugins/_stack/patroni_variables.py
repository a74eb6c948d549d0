"""Patroni's variables, which override its file. Source: Patroni, "Environment Configuration Settings"."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

_SETTING: Final = re.compile(
    r"PATRONI_(?:(POSTGRESQL|RESTAPI|ETCD3?|CONSUL|ZOOKEEPER|RAFT)_(\w+)|(NAME|SCOPE))"
)


def with_variables(document: Mapping[str, Any], variables: Mapping[str, str]) -> dict[str, Any]:
    """Return a configuration with the names, addresses and paths that some variables set."""
    settings = dict(document)
    for name, value in variables.items():
        if not value or not (setting := _SETTING.fullmatch(name)):
            continue
        section, key, top = (part.lower() for part in setting.groups(""))
        if top:
            settings[top] = value
        else:
            written = settings.get(section)
            settings[section] = {**(written if isinstance(written, Mapping) else {}), key: value}
    return settings
