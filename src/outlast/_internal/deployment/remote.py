"""Runs a shell script on a host and parses its output, which is not trusted."""

from __future__ import annotations

import asyncio
import os
import secrets
import shlex
import signal
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.local import output_of
from outlast._internal.lab.hosts.attached.start_errors import sudo_advice
from outlast._internal.lab.hosts.attached.transport import DOCKER, MachineAccess

TIMEOUT_S: Final = 90.0
LOGIN_TIMEOUT_S: Final = 10.0
Records = defaultdict[str, dict[str, str]]
"""A script's output, by record kind and name. A script starts each record with ``record KIND NAME``."""

_PRELUDE: Final = r"""
export LC_ALL=C PYTHONDONTWRITEBYTECODE=1 PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin"
cd /
any_python() {  # RHEL 8 may have no python3
  for python in python3 /usr/libexec/platform-python /usr/bin/python3.? /usr/bin/python3.??; do
    command -v "$python" >/dev/null && break
  done
  "$python" "$@"
}
record() { printf '\000%s %s %s\000' "$mark" "$1" "$2"; }
"""


async def ask(
    access: MachineAccess, script: str, arguments: Iterable[str] = (), *, runner: Sequence[str] = ()
) -> Records:
    """Run a script on a host and return its records. Raises HostError.

    The script and its arguments travel on standard input, so that a password in the arguments does not appear on
    the command line of ssh or sh.

    Args:
        runner: The command that starts the shell, such as one that changes the user.
    """
    mark = secrets.token_hex(16)  # The marker is random, so that a file's content cannot forge a record.
    text = f"mark={mark}\nset -- {shlex.join(arguments)}\n{_PRELUDE}{{\n{script}\n}} </dev/null 2>/dev/null\n"
    try:
        out = await output_of(
            access.command([*runner, "sh", "-s"]), TIMEOUT_S, stdin=encoded(f"{text}record end ''\n")
        )
    except UnavailableError as error:
        raise HostError(
            f"cannot read {access.via}: {error.message}",
            hint=sudo_advice(error.message)
            or "ssh must reach the host and know its key, and neither ssh nor sudo may ask for a password",
        ) from None
    records: Records = defaultdict(dict)
    for record in out.decode(errors="surrogateescape").split(f"\0{mark} ")[1:]:
        header, _, content = record.partition("\0")
        kind, _, name = header.partition(" ")
        if name.isprintable():
            records[kind][name] = content
    if "end" not in records:
        raise HostError(
            f"cannot read {access.via}: the script did not finish", hint="log in as a user with a shell"
        )
    return records


@asynccontextmanager
async def shared_connections(accesses: Sequence[MachineAccess]) -> AsyncIterator[list[MachineAccess]]:
    """Yield copies of ``accesses`` that each reuse one SSH connection, which saves a slow login per script."""
    async with AsyncExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(prefix="outlast-ssh-")))
        yield await asyncio.gather(
            *(_shared(access, directory / str(number), stack) for number, access in enumerate(accesses))
        )


async def _shared(access: MachineAccess, socket: Path, stack: AsyncExitStack) -> MachineAccess:
    """Open an SSH master connection, and return a copy of ``access`` that runs its commands through that connection.

    An access without SSH is returned unchanged. So is one whose login fails: its first script reports the error.
    """
    if not isinstance(access.via, str) or access.via.startswith(DOCKER):
        return access
    options = ["-S", str(socket), *access.ssh_options]
    master = replace(access, sudo=False, ssh_options=["-M", "-oControlPersist=no", *options])
    pipe = asyncio.subprocess.PIPE
    with suppress(OSError, TimeoutError, ValueError):
        # cat keeps the connection open until this process closes the pipe, which also happens if it crashes.
        process = await asyncio.create_subprocess_exec(
            *master.command(["sh", "-c", "echo; exec cat"]),
            stdin=pipe,
            stdout=pipe,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
        stack.push_async_callback(_end, process)
        assert process.stdout is not None
        if await asyncio.wait_for(process.stdout.readline(), scaled(LOGIN_TIMEOUT_S)) and socket.exists():
            return replace(access, ssh_options=["-oControlMaster=no", *options])
    return access


async def _end(process: asyncio.subprocess.Process) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    await process.wait()


def encoded(text: str) -> bytes:
    """Encode a text as UTF-8, restoring any invalid bytes that were decoded with ``surrogateescape``."""
    return text.encode(errors="surrogateescape")


def printable(text: str) -> str:
    """Return a host's output as one short line that is safe to show."""
    return "".join(filter(str.isprintable, " ".join(text.split())))[:300]
