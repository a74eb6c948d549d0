"""Takes and restores backups with pgBackRest."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime
from shlex import join

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Completed
from outlast._internal.places.as_written.production.archive import pgbackrest_command, repository_host
from outlast._internal.places.as_written.production.backup_jobs import PGBACKREST
from outlast._internal.places.as_written.running.backup_tools import BACKUP_S, TOOL_ERROR, BackupTool
from outlast._internal.places.as_written.running.scripts import quoted, run_script, try_script


class PgBackRestTool(BackupTool):
    name = PGBACKREST
    _labels: frozenset[str] = frozenset()

    def _command(self, node: str, *, has_path: bool = True) -> list[str]:
        words = pgbackrest_command(self._stack, self._hosts[node])
        if not words:
            raise ClusterError(f"{node} does not archive its WAL with pgBackRest, unlike the first node")
        return [word for word in words if has_path or not word.startswith("--pg")]

    async def _list(self, node: str) -> frozenset[str]:
        command = join(
            [*self._command(node, has_path=False), "--log-level-console=off", "--output=json", "info"]
        )
        stanzas = json.loads(await run_script(self._lab, node, command))
        return frozenset(backup["label"] for stanza in stanzas for backup in stanza.get("backup", ()))

    async def _begin(self, primary: str) -> None:
        self._labels = await self._list(primary)

    async def _has_new_backup(self, primary: str) -> bool:
        return bool(await self._list(primary) - self._labels)

    async def _take_own(self, primary: str, kind: str) -> None:
        command = self._command(primary)
        host = repository_host(self._stack, self._hosts[primary])
        if host:  # its files say how it reaches the nodes
            command = [word for word in command if not word.startswith("--") or word.startswith("--stanza")]
        script = join([*command, f"--type={kind}", "--start-fast", "backup"])
        self._check(await try_script(self._lab, host or primary, script, BACKUP_S), "take a backup")

    async def unpack(self, host: str, like: str, instant: str) -> tuple[str, dict[str, str]]:
        command = [*self._command(like), "--log-level-console=info"]
        if instant:
            target = f"{datetime.fromisoformat(instant).astimezone(UTC):%Y-%m-%d %H:%M:%S.%f}+00"
            command += ["--type=time", f"--target={target}", "--target-action=promote"]
        else:
            command.append("--type=default")
        done = await try_script(self._lab, host, join([*command, "restore"]), BACKUP_S)
        self._check(done, "restore on an empty host")
        label = re.search(r"restore backup set ([\w-]+)", done.stdout)
        return label[1] if label else "", {}

    def _check(self, done: Completed, task: str) -> None:
        if done.code:
            output = done.stdout + done.stderr
            error = TOOL_ERROR.search(output)
            raise ClusterError(
                f"pgBackRest cannot {task}: {quoted(self._lab, error[0] if error else output)}"
            )
