"""Copies the containers' output into log files."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from outlast._secrets import redacted_log, secrets_in
from outlast.plugins.attached._containers.machines import ContainerMachines

_LINES_MAX: Final = 20_000
_OWN_TIME: Final = re.compile(
    r"^\[?\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d([.,]\d+)?( ?[A-Z]{3,5} |Z|[+-]\d[\d:]+)?[\]:]?\s*"
)


async def copy_log(machines: ContainerMachines, host: str, folder: Path, passwords: Iterable[str]) -> None:
    """Write a container's output to a file that is named after its main program. Raises HostError.

    Docker's time replaces each line's own, which may be missing or in another time zone. An entrypoint may
    print secrets, so those in the container's variables are hidden as well as the given ones.
    """
    container = machines.containers[host]
    output = await machines.control.docker(container.name, "logs", timestamps=True, tail=_LINES_MAX)
    stated = (await machines.control.inspect(container.name))["Config"]["Env"] or ()
    secrets = [*passwords, *secrets_in(dict(entry.partition("=")[::2] for entry in stated))]
    lines = []
    for line in output.decode(errors="replace").splitlines():
        time, _, text = line.partition(" ")
        lines.append(text if text.startswith('{"') else f"{time[:26]}Z {_OWN_TIME.sub('', text)}")
    folder.mkdir(parents=True, exist_ok=True)
    name = container.programs[0].replace("postgres", "postgresql")
    (folder / f"{name}.log").write_text(redacted_log("\n".join([*lines, ""]), secrets))
