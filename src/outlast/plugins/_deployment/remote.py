"""Runs a shell script on a host and parses its output, which is not trusted."""

from __future__ import annotations

import secrets
import shlex
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from outlast.errors import HostError, UnavailableError
from outlast.hosts.attached.transport import MachineAccess
from outlast.plugins._deployment.local import output_of

TIMEOUT_S: Final = 90.0
Records = defaultdict[str, dict[str, str]]
"""Texts by kind and name. A script starts one with ``record KIND NAME``."""

_PRELUDE: Final = r"""
export LC_ALL=C PYTHONDONTWRITEBYTECODE=1 PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin"
cd /
record() { printf '\000%s %s %s\000' "$mark" "$1" "$2"; }
"""


async def ask(
    access: MachineAccess, script: str, arguments: Iterable[str] = (), *, runner: Sequence[str] = ()
) -> Records:
    """Run a script on a host and return its records. Raises HostError.

    The script and its arguments travel on standard input, so a password among them is in no process's argv.

    Args:
        runner: The command that starts the shell, such as one that changes the user.
    """
    mark = secrets.token_hex(16)  # unpredictable, so that a file's content cannot pass for a record
    text = f"mark={mark}\nset -- {shlex.join(arguments)}\n{_PRELUDE}{{\n{script}\n}} </dev/null 2>/dev/null\n"
    try:
        out = await output_of(
            access.command([*runner, "sh", "-s"]), TIMEOUT_S, stdin=encoded(f"{text}record end ''\n")
        )
    except UnavailableError as error:
        raise HostError(
            f"cannot read {access.via}: {error.message}",
            hint="ssh must know the host's key, and neither ssh nor sudo may ask for a password",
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


def encoded(text: str) -> bytes:
    """Return the bytes of a text, including those that were not valid UTF-8."""
    return text.encode(errors="surrogateescape")


def printable(text: str) -> str:
    """Return a host's output as one short line that is safe to show."""
    return "".join(filter(str.isprintable, " ".join(text.split())))[:300]
