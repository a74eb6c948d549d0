"""Compares and edits the PostgreSQL parameters in the configuration files of the user's servers."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.formats.settings import Edit, FileSettings
from outlast._internal.deployment.model.servers import parameter_values
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.editing.editor import SettingsChange
from outlast._internal.postgres.editing.parameters import changed_parameters
from outlast._internal.postgres.editing.postgresql_conf import STANDBY_NAMES, PostgresqlEditor

REPLAY_DELAY: Final = "max_standby_streaming_delay"


def longest_replay_delay(servers: Iterable[FileSettings]) -> str:
    """Return the longest ``max_standby_streaming_delay`` among ``servers``. A negative value means no limit."""

    def milliseconds(delay: str) -> float:
        number = as_number(delay, "ms") or 0
        return math.inf if number < 0 else number

    return max((parameter_values(server)[REPLAY_DELAY] for server in servers), key=milliseconds)


class DeployedServerEditor(DeployedEditor, PostgresqlEditor):
    """Changes postgresql.conf, a file that it includes, or postgresql.auto.conf.

    Args:
        servers: The parameters of each server.
    """

    def __init__(self, servers: Sequence[FileSettings]) -> None:
        self._servers = servers
        self.files = [server.root.file for server in servers if server.root.file]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield the edits that set the parameters on every server.

        Each server keeps its list of synchronous standbys, unless the new mode is off.
        """
        for server in self._servers:
            for name, value in changed_parameters(change, _listed_on(server)).items():
                yield server[name].file, server[name].set_to(value)

    def _standbys(self, change: SettingsChange) -> str:
        lists = [_listed_on(server) for server in self._servers]
        return "*" if "*" in lists else lists[0]


def _listed_on(server: FileSettings) -> str:
    return server[STANDBY_NAMES].text.rpartition("(")[2].rstrip(") ") or "*"
