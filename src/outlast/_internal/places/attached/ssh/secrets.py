"""Reads a manager's logins and certificates on the nodes' hosts when they are needed. They are never saved."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import ssl
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.attached.api_tls import ApiTls

if TYPE_CHECKING:
    from outlast._internal.deployment.facts.services import LiveService

_STRAGGLERS_S: Final = 3.0
"""The seconds to wait for the other hosts after the first has answered. It is short because a host may be down."""
_ASK_AGAIN_S: Final = 30.0
_FIRST_CERTIFICATE: Final = "record fact pem; sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/{p;/END/q}' \"$1\""


@dataclass(frozen=True, slots=True)
class _NodeSecrets:
    superuser: tuple[str, str] = field(repr=False)
    api: tuple[str, str] = field(repr=False)
    certificate: str


class HostSecrets:
    """Reads the credentials of Patroni's REST API and the superuser's password from the nodes' hosts over SSH.

    pg_auto_failover has only the login of its monitor, which serves as its API.

    Args:
        nodes: For each node, the SSH access to its host and the name of its manager's unit.
        tls: The user's own certificate files.
    """

    def __init__(self, nodes: tuple[tuple[MachineAccess, str], ...], tls: ApiTls) -> None:
        self._nodes, self._tls = nodes, tls
        self._found: dict[tuple[MachineAccess, str], _NodeSecrets] = {}
        self._read_ns = 0

    @property
    def passfile(self) -> str:
        """The path of a libpq password file that lives as long as this process. ``fill_passfile`` fills it."""
        return f"/proc/{os.getpid()}/fd/{self._descriptor}"

    async def fill_passfile(self) -> None:
        """Write the user's own password file entries, followed by the superuser's password as a fallback.

        Raises UnavailableError.
        """
        if os.fstat(self._descriptor).st_size:
            return
        user, password = (re.sub(r"[:\\]", r"\\\g<0>", word) for word in (await self._read())[0].superuser)
        own, path = b"", Path(os.environ.get("PGPASSFILE") or Path.home() / ".pgpass")
        with contextlib.suppress(OSError):
            if path.is_file() and not path.stat().st_mode & 0o077:  # libpq ignores non-private files
                own = path.read_bytes()
        os.pwrite(self._descriptor, own + f"\n*:*:*:{user}:{password}\n".encode(errors="surrogateescape"), 0)

    async def login(self) -> tuple[str, str] | None:
        """Return the login of the manager's API, if it has one. Raises UnavailableError."""
        login = (await self._read())[0].api
        return login if all(login) else None

    async def context(self) -> ssl.SSLContext | None:
        """Return a TLS context that trusts only the nodes' certificates.

        Return None if the user has named a CA, or if no node has a certificate.
        """
        if self._tls.ca or "PATRONI_CTL_CACERT" in os.environ:
            return None
        try:
            # Retry the missing nodes periodically, so that a node that was down or slow does not stay untrusted.
            is_old = seconds_between(self._read_ns, now_ns()) > _ASK_AGAIN_S
            certificates = "".join(node.certificate for node in await self._read(ask_again=is_old))
        except UnavailableError as error:
            raise ConnectionError(error.message) from None
        if not certificates:
            return None
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=certificates)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        # This machine may know a host only by its address, which the host's certificate need not list.
        context.check_hostname = False
        cert, key, password = (
            os.environ.get(f"PATRONI_CTL_{name}", "") for name in ("CERTFILE", "KEYFILE", "KEYFILE_PASSWORD")
        )
        if self._tls.cert:
            cert, key = self._tls.cert, self._tls.key
        if cert:
            context.load_cert_chain(cert, key or None, lambda: password)
        return context

    @cached_property
    def _descriptor(self) -> int:
        descriptor = syscalls.memfd_create("outlast-passfile")
        os.fchmod(descriptor, 0o600)
        return descriptor

    async def _read(self, *, ask_again: bool = False) -> list[_NodeSecrets]:
        """Return the secrets of the nodes that have answered, which are cached. Raises UnavailableError if none has.

        Args:
            ask_again: Whether to also retry the nodes that have not answered yet.
        """
        if self._found and not ask_again:
            return list(self._found.values())
        errors = []

        async def read(node: tuple[MachineAccess, str]) -> None:
            try:
                self._found[node] = await _read_node(*node)
            except HostError as error:
                errors.append(error.message)

        tasks = [asyncio.create_task(read(node)) for node in self._nodes if node not in self._found]
        try:
            pending = set(tasks)
            while pending and not self._found:  # each script has a timeout of its own
                _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            if pending:
                await asyncio.wait(pending, timeout=scaled(_STRAGGLERS_S))
        finally:
            for task in tasks:
                task.cancel()
            ends = await asyncio.gather(*tasks, return_exceptions=True)
        for end in ends:
            if isinstance(end, Exception):
                raise end
        self._read_ns = now_ns()
        if not self._found:
            raise UnavailableError(f"cannot read the manager's logins on any node: {'; '.join(errors)}")
        return list(self._found.values())


async def _read_node(access: MachineAccess, unit: str) -> _NodeSecrets:
    # imported lazily: loading a cluster file must stay fast
    from outlast._internal.deployment.facts.pg_auto_failover import monitor_credentials
    from outlast._internal.deployment.facts.services import survey

    for service in (await survey(access)).services:
        if (service.fact.program, service.fact.unit) == ("patroni", unit):
            return await _read_patroni(service)
        if (service.fact.program, service.fact.unit) == ("pg_autoctl", unit):
            return _NodeSecrets(superuser=("", ""), api=await monitor_credentials(service), certificate="")
    raise HostError(f"{unit or 'the manager'} is not running on {access.via}")


async def _read_patroni(patroni: LiveService) -> _NodeSecrets:
    superuser, api = (
        patroni.patroni_config.login("superuser"),
        patroni.patroni_config.settings.below("restapi"),
    )
    path = api["certfile"].text
    records = await patroni.ask("its certificate", _FIRST_CERTIFICATE, [path]) if path else None
    return _NodeSecrets(
        (superuser["username"].text or "postgres", superuser["password"].text),
        (api["authentication.username"].text, api["authentication.password"].text),
        records["fact"].get("pem", "") if records else "",
    )


@cache
def host_secrets(nodes: tuple[tuple[MachineAccess, str], ...], tls: ApiTls) -> HostSecrets:
    """Return a cluster's ``HostSecrets``. All callers share one instance, and thus the secrets that it has read."""
    return HostSecrets(nodes, tls)
