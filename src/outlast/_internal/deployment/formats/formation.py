"""Parses and edits the output of ``pg_autoctl show settings --json``, which lists a formation's settings."""

from __future__ import annotations

import json
import re
from copy import deepcopy
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.yaml import read_yaml

PRIORITY: Final = "candidate priority"
QUORUM: Final = "replication quorum"
SYNC_STANDBYS: Final = "number_sync_standbys"
STANDBY_NAMES: Final = "synchronous_standby_names"
_VALUES: Final = {
    PRIORITY: ("100|[0-9]{1,2}", "an integer from 0 to 100"),
    QUORUM: ("true|false", "true or false"),
    SYNC_STANDBYS: ("[0-9]{1,4}", "an integer >= 0"),
}
_HINT: Final = "save the output of: pg_autoctl show settings --json"


def read_formation(source: Source) -> dict[tuple[str, str], FileSetting]:
    """Return each value by its setting and by the name of its node or formation. Raises ConfigError."""
    file = read_yaml(source, "formation")
    settings, values = file.settings(), {}
    for section in ("formation", "nodes"):
        rows = file.data.get(section)
        if not isinstance(rows, list):
            raise ConfigError(f'the file has no list "{section}"', file=source.file, line=1, hint=_HINT)
        for index in range(len(rows)):
            name, owner, at = (
                settings[f"{section}.{index}.{key}"] for key in ("setting", "nodename", "value")
            )
            if name.text not in _VALUES:
                continue
            pattern, expected = _VALUES[name.text]
            if not re.fullmatch(pattern, at.text.lower()):
                raise ConfigError(f"{name.text} must be {expected}", file=at.file, line=at.line, hint=_HINT)
            values[name.text, owner.text] = at
    if primary := settings["primary.0.nodename"].text:
        values[STANDBY_NAMES, primary] = settings["primary.0.value"]
    return values


def with_formation_value(text: str, at: FileSetting, value: int) -> str:
    """Return the text with one value changed, laid out as pg_autoctl prints it."""
    document = deepcopy(read_yaml(Source(at.file, text), "formation").data)
    section, index, key = at.path
    document[section][index][key] = json.dumps(value)
    return json.dumps(document, indent=4, ensure_ascii=False) + "\n"


def set_arguments(formation: str, setting: str, owner: str, value: int) -> list[str]:
    """Return the arguments with which pg_autoctl changes a setting of a running formation, or of its node ``owner``.

    Run them with ``PG_AUTOCTL_MONITOR`` set. If pg_autoctl 2.0 has to find its own file, that can leave ``errno`` set,
    and it then rejects every number.
    """
    scope, node = ("formation", []) if setting == SYNC_STANDBYS else ("node", ["--name", owner])
    return ["set", scope, re.sub("[ _]", "-", setting), "--formation", formation, *node, json.dumps(value)]
