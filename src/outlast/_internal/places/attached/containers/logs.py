"""Copies the containers' output into log files."""

from __future__ import annotations

import re
from collections.abc import Iterable
from glob import escape
from pathlib import Path
from typing import Final

from outlast._internal.base.secrets import redacted_log, secrets_in
from outlast._internal.places.attached.containers.machines import ContainerMachines

_LINES_MAX: Final = 20_000
_QUOTED_CHARS_MAX: Final = 200
_OWN_TIME: Final = re.compile(
    r"^\[?(\d{4}-\d\d-\d\d[ T])?\d\d:\d\d:\d\d([.,]\d+)?( ?[A-Z]{3,5} |Z|[+-]\d[\d:]+)?[\]:]?\s*"
)


async def copy_log(machines: ContainerMachines, host: str, folder: Path, passwords: Iterable[str]) -> None:
    """Write the end of a container's output to a file named after its main program. Raises HostError."""
    text = await _output(machines, host, _LINES_MAX, passwords)
    folder.mkdir(parents=True, exist_ok=True)
    name = machines.containers[host].programs[0].replace("postgres", "postgresql")
    (folder / f"{name}.log").write_text(text)
    if pgdata := machines.containers[host].logging_pgdata:
        files = await machines.control.read(machines.containers[host].name, f"{escape(pgdata)}/log/*.log")
        lines = "".join(files[path] for path in sorted(files)).splitlines(keepends=True)[-_LINES_MAX:]
        (folder / "postgresql.log").write_text(redacted_log("".join(lines), passwords), errors="replace")


async def last_line(machines: ContainerMachines, host: str, passwords: Iterable[str]) -> str:
    """Return the last thing that a container has printed. Raises HostError."""
    return (await _output(machines, host, 1, passwords)).partition(" ")[2].strip()[:_QUOTED_CHARS_MAX]


async def _output(machines: ContainerMachines, host: str, lines_max: int, passwords: Iterable[str]) -> str:
    """Return the end of a container's output.

    Except in JSON, Docker's timestamp replaces a line's own, which may be missing or in another time zone. An
    entrypoint may print the secrets in its environment, so those are redacted along with ``passwords``.
    """
    name = machines.containers[host].name
    output = await machines.control.docker(name, "logs", timestamps=True, tail=lines_max)
    stated = (await machines.control.inspect(name))["Config"]["Env"] or ()
    secrets = [*passwords, *secrets_in(dict(entry.partition("=")[::2] for entry in stated))]
    lines = []
    for line in output.decode(errors="replace").splitlines():
        time, _, text = line.partition(" ")
        lines.append(text if text.startswith('{"') else f"{time[:26]}Z {_OWN_TIME.sub('', text)}")
    return redacted_log("\n".join([*lines, ""]), secrets)
