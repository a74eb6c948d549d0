"""Lists what pg_autoctl would erase from its ``backup_directory`` on a running host."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.deployment.remote import ask, printable
from outlast._internal.lab.hosts.attached.transport import MachineAccess

_LIST: Final = r"""
holds_own_base_backup() {
  for file in $(grep -lx pg_basebackup /proc/[0-9]*/comm); do
    parent=$(sed -n 's/^PPid:[[:space:]]*//p' "${file%comm}status")
    grep -qx pg_autoctl "/proc/$parent/comm" && tr '\000' '\n' < "${file%comm}cmdline" | grep -qxF "$1" && return
  done
  return 1
}
for directory; do
  if holds_own_base_backup "$directory"; then
    record names "$directory"
  elif names=$(ls -A "$directory/" 2>&1); then
    record names "$directory"; printf '%s\n' "$names" | head -n 20
  else
    case $names in *'No such file or directory') record names "$directory" ;; esac
  fi
done
"""


async def list_backup_directories(
    access: MachineAccess, directories: Sequence[str], runner: Sequence[str] = ()
) -> dict[str, list[str]]:
    """Return the first names in each directory that could be listed. Raises HostError.

    A directory counts as empty if it is missing, or if pg_autoctl is rebuilding its node in it.
    """
    absolute = [directory for directory in directories if directory.startswith("/")]
    records = await ask(access, _LIST, absolute, runner=runner)
    content = {}
    for directory, text in records["names"].items():
        content[directory] = [printable(name) for name in text.split("\n") if name]
    return content
