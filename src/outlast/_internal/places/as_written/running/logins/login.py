"""Describes one login, and tries it with psql on the host that uses it."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from shlex import quote
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.secrets import redacted
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Host
from outlast._internal.places.as_written.sandbox.hosts import run_on

TIMEOUT_S: Final = 5.0
_SECRET_OPTIONS: Final = ("password", "sslpassword")


@dataclass(frozen=True, slots=True)
class LoginTrial:
    """One way in which a host logs in to a server or a pooler.

    Attributes:
        name: What reports call the login, such as "the replication login". All hosts share it.
        source: The host that logs in.
        origin: Where that host keeps the credentials, such as ``primary_conninfo``.
        target: The host that is logged in to, or "" if the program chooses it.
        advice: For a trial that checks a setting, not a login: what to do if it returns an error.
        attempt: Logs in on a new connection, and returns the error or "". Raises ClusterError or HostError.
    """

    name: str
    source: str = ""
    origin: str = ""
    target: str = ""
    advice: str = ""
    attempt: Callable[[], Awaitable[str]] = field(compare=False, repr=False, kw_only=True)


@dataclass(frozen=True, slots=True)
class ProgramShell:
    """Runs psql as one of a host's programs would connect: with its user, its variables and its password file."""

    host: Host
    user: str
    variables: Mapping[str, str] = field(repr=False)

    async def error_of(
        self, options: Mapping[str, str], query: str = "SELECT 1", *, after: Sequence[str] = ()
    ) -> str:
        """Log in with libpq's ``options`` and run a query. Return the error, or "". Raises HostError.

        Args:
            after: Statements to run first, in the same session.
        """
        timeout_s = math.ceil(scaled(TIMEOUT_S))
        variables = {
            name: value for name, value in self.variables.items() if name.startswith("PG") or name == "HOME"
        }
        if password := options.get("password"):
            variables["PGPASSWORD"] = password
        public = {key: value for key, value in options.items() if value and key not in _SECRET_OPTIONS}
        conninfo = make_conninfo("", **public | {"connect_timeout": str(timeout_s)})
        lines = [f"export {quote(f'{name}={value}')}" for name, value in variables.items()]
        commands = " ".join(f"-c {quote(statement)}" for statement in (*after, query))
        lines.append(f"exec psql -Xwq -d {quote(conninfo)} {commands} >/dev/null")
        try:
            # The script holds passwords, so it goes through stdin.
            done = await run_on(
                self.host,
                *("bash", "-c", 'eval "$(cat)"'),
                user=self.user,
                timeout_s=2 * timeout_s,
                stdin="\n".join(lines).encode(),
            )
        except TimeoutError:
            return f"no answer within {2 * timeout_s} s"
        if not done.code:
            return ""
        complaints = [line for line in done.stderr.splitlines() if not line.startswith("WARNING")]
        reason = "".join(complaints[:1]).rpartition("failed: ")[2].removeprefix("FATAL:").strip()
        return redacted(reason) or f"psql exited with status {done.code}"


def options_of(conninfo: str) -> dict[str, str]:
    """Return the options in a connection string, or {} if it is invalid. libpq's error could quote a password."""
    try:
        return {key: str(value) for key, value in conninfo_to_dict(conninfo).items()}
    except psycopg.Error, UnicodeError:
        return {}
