"""Faults that replace a PostgreSQL server's TLS certificate and reload the server.

TLS checks a certificate only in the handshake, so open sessions continue, and clients fail when they reconnect.
Source: PostgreSQL manual, "SSL Server File Usage"; OpenSSL's x509_vfy.h for the codes.
"""

from __future__ import annotations

import asyncio
import random
import signal
import ssl
from abc import abstractmethod
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, Param
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Host, Lab
from outlast._internal.lab.hosts.certificates import AUTHORITY_PEM, HOST_PEM, POSTGRES_PEM, TRUSTED, Authority
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.routes import pgbouncer
from outlast._internal.postgres.servers.dsn import SSL_REQUEST
from outlast._internal.postgres.servers.server import postmaster_pids
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.results.history.history import Ending

HANDSHAKE_TIMEOUT_S: Final = 2.0


class CertificateFault(Fault):
    """The base class of faults that install a different server certificate.

    Attributes:
        verify_codes: The OpenSSL verification errors that show that the fault took effect, for a client that
            trusts only the lab's original CA.
    """

    mechanism = Mechanism.CERTIFICATE
    verify_codes: tuple[int, ...]
    scope = Scope.SERVERS

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return None if cluster.spec.tls else "the cluster does not use TLS; use --set tls=on"

    @abstractmethod
    def certificate(self, authority: Authority, host: Host) -> bytes:
        """Return the key and certificate to install on a host."""

    async def issuer(self, lab: Lab, injection: Injection) -> Authority:
        """Return the CA that signs the new certificates."""
        return Authority.load(lab.folder)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Reject a target that has no PostgreSQL server."""
        for target in targets:
            if not (cluster.lab.hosts[target].folder / "data/PG_VERSION").exists():
                raise ConfigError(f"{target} has no PostgreSQL server", hint="target a database node")
        return Injection(self.name, targets, params)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        authority = await self.issuer(cluster.lab, injection)
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            await _install(host, self.certificate(authority, host))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that a TLS handshake with each server fails with one of ``verify_codes``."""
        seen = []
        for target in injection.targets:
            refusal = await _refusal(cluster.lab, cluster.lab.hosts[target])
            seen.append(f"{target}: {refusal.verify_message if refusal else 'the certificate is valid'}")
            if refusal is None or refusal.verify_code not in self.verify_codes:
                return Effect(False, seen[-1])
        return Effect(True, "; ".join(seen))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return an ``End`` if the original certificate came back before the healing. Otherwise return None.

        This compares files instead of trying a TLS handshake, because repeated failed handshakes would fill the
        server's log.
        """
        host = cluster.lab.hosts[injection.targets[0]]
        is_back = await host.get(POSTGRES_PEM) == await host.get(HOST_PEM)
        return End(Ending.LEAKED, f"{host.name} is using its original certificate again") if is_back else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Reinstall each host's original certificate."""
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            await _install(host, await host.get(HOST_PEM))


class CertExpired(CertificateFault):
    """Simulates a certificate that was not renewed in time."""

    name = "cert_expired"
    about = "replace a server's certificate with an expired one; open sessions are not affected"
    verify_codes = (10,)

    def certificate(self, authority: Authority, host: Host) -> bytes:
        """Return a certificate that expired yesterday."""
        return authority.issue_for(host, expires=datetime.now(UTC) - timedelta(days=1))


class CertWrongName(CertificateFault):
    """Simulates deploying another machine's certificate."""

    name = "cert_wrong_name"
    about = "install a certificate issued for another host name, which only verify-full rejects"
    verify_codes = (64,)

    def certificate(self, authority: Authority, host: Host) -> bytes:
        """Return a certificate for a reserved name that no host can have (RFC 2606)."""
        return authority.issue("elsewhere.invalid")


class CaRotated(CertificateFault):
    """Rotates the CA. This is harmless if all clients trust the new CA before the servers switch to it."""

    name = "ca_rotated"
    about = "install server certificates issued by a new certificate authority (CA)"
    params = (Param("trusted", True, "", "distribute the new CA certificate to all hosts and clients first"),)
    on = "all"
    verify_codes = (19, 20)  # Unknown issuer, with or without its certificate in the chain.

    def certificate(self, authority: Authority, host: Host) -> bytes:
        """Return a valid certificate."""
        return authority.issue_for(host)

    async def issuer(self, lab: Lab, injection: Injection) -> Authority:
        """Create a new CA, and distribute its certificate if ``trusted`` is set. Healing does not revoke that trust."""
        new = Authority(Authority.load(lab.folder).aliases)
        if injection.params["trusted"]:
            bundle = (lab.folder / TRUSTED).read_bytes() + new.certificate
            write_atomic(lab.folder / TRUSTED, bundle.decode())
            for host in list(lab.hosts.values()):
                await host.put(TRUSTED, bundle)
                # Only PgBouncer needs a reload. libpq and Pgpool-II read the CA file for each connection.
                if host.is_on:
                    await host.signal(signal.SIGHUP, name=pgbouncer.PROCESS)
        return new


async def _install(host: Host, pem: bytes) -> None:
    await host.put(POSTGRES_PEM, pem)
    if host.is_on and (pids := await postmaster_pids(host, host.folder / "data")):
        await host.signal(signal.SIGHUP, pids=pids)


async def _refusal(lab: Lab, host: Host) -> ssl.SSLCertVerificationError | None:
    """Return the verification error for a server's certificate, or None if it is valid.

    Raises HostError if the handshake fails for another reason.
    """
    context = ssl.create_default_context(cafile=lab.folder / AUTHORITY_PEM)
    timeout_s = scaled(HANDSHAKE_TIMEOUT_S)
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_connection(
                sock=await lab.dial(host.address, POSTGRES_PORT, timeout_s)
            )
            try:
                writer.write(SSL_REQUEST)
                await reader.read(1)
                await writer.start_tls(context, server_hostname=host.address)
            finally:
                writer.transport.abort()
    except ssl.SSLCertVerificationError as refusal:
        return refusal
    except OSError as error:
        raise HostError(f"TLS handshake with {host.name} failed: {error!r}") from error
    return None


FAULTS: Final[tuple[Fault, ...]] = (CertExpired(), CertWrongName(), CaRotated())
