"""A lab's certificate authority (CA), and the certificates that it issues to each new host.

The lab's directory and each host's directory contain these files:
    tls/ca.crt        the trusted CA certificate
    tls/host.pem      the key and certificate that programs use, both as servers and as clients
    tls/postgres.pem  the PostgreSQL server's key and certificate, which faults can replace (hosts only)

The CA's private key is stored only in the lab's directory. A lab without TLS has none of these files.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterable
from datetime import datetime
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.private_files import write_private

if TYPE_CHECKING:
    from cryptography import x509

    from outlast._internal.lab.hosts.base import Host

TRUSTED: Final = "tls/ca.crt"
HOST_PEM: Final = "tls/host.pem"
POSTGRES_PEM: Final = "tls/postgres.pem"
AUTHORITY_PEM: Final = "tls/authority.pem"
_ALIASES: Final = "tls/aliases"


def has_tls(folder: Path) -> bool:
    """Return whether the lab or host that owns this directory uses TLS."""
    return (folder / TRUSTED).exists()


class Authority:
    """A certificate authority for one lab.

    Attributes:
        aliases: Extra addresses to put in every host's certificate, such as the address of a TCP proxy.
    """

    def __init__(self, aliases: Iterable[str], pem: bytes | None = None) -> None:
        """Load the CA's key and certificate from ``pem``, or generate new ones if it is None."""
        import trustme  # imported lazily: trustme is optional, and only labs with TLS need it

        self._ca = trustme.CA() if pem is None else trustme.CA.from_pem(pem, pem)
        self.aliases = tuple(aliases)
        self.certificate = self._ca.cert_pem.bytes()

    @classmethod
    def load(cls, lab: Path) -> Authority:
        """Load the CA from a lab's directory. Raises OSError."""
        return cls((lab / _ALIASES).read_text().split(), (lab / AUTHORITY_PEM).read_bytes())

    def save(self, lab: Path) -> None:
        """Install this CA in the directory of a lab that has no hosts yet. Raises OSError."""
        (lab / TRUSTED).parent.mkdir(mode=0o700)
        for path, content in {
            AUTHORITY_PEM: self._ca.private_key_pem.bytes() + self.certificate,
            _ALIASES: "\n".join(self.aliases).encode(),
            HOST_PEM: self.issue("outlast"),
            TRUSTED: self.certificate,
        }.items():
            write_private(lab / path, content)

    def issue(self, *names: str, expires: datetime | None = None, user: str | None = None) -> bytes:
        """Return a new ECDSA key and its certificate, in PEM format.

        Args:
            names: The host names and IP addresses for which the certificate is valid.
            user: The certificate's common name.
        """
        issued = self._ca.issue_cert(*names, common_name=user, not_after=expires)
        return issued.private_key_pem.bytes() + self._reissued(issued.cert_chain_pems[0].bytes())

    def expired_certificate(self, expires: datetime) -> bytes:
        """Return the CA's certificate with another expiry."""
        return self._reissued(self.certificate, expires)

    def imitate(self, original: x509.Certificate, pem: bytes) -> bytes:
        """Return the key in `pem`, and a certificate for it with the subject, names, uses and dates of `original`."""
        from cryptography import x509  # imported lazily: cryptography is optional

        key = pem.partition(b"-----BEGIN CERTIFICATE-----")[0]
        new = x509.CertificateBuilder(
            x509.load_pem_x509_certificate(self.certificate).subject,
            original.subject,
            x509.load_pem_x509_certificate(pem).public_key(),
            x509.random_serial_number(),
            original.not_valid_before_utc.replace(tzinfo=None),
            original.not_valid_after_utc.replace(tzinfo=None),
        )
        for extension in original.extensions:
            if isinstance(extension.value, x509.SubjectAlternativeName | x509.ExtendedKeyUsage):
                new = new.add_extension(extension.value, extension.critical)
        issuer_key = x509.load_pem_x509_certificate(self.certificate).extensions.get_extension_for_class(
            x509.SubjectKeyIdentifier
        )
        identifier = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(issuer_key.value)
        return key + self._signed(new.add_extension(identifier, critical=False))

    def _reissued(self, pem: bytes, expires: datetime | None = None) -> bytes:
        """Reissue a certificate with its IP addresses also listed as DNS names.

        Before version 15, libpq ignores subject alternative names of the IP address type.
        """
        from cryptography import x509  # imported lazily: cryptography is optional

        old = x509.load_pem_x509_certificate(pem)
        end = expires or old.not_valid_after_utc
        new = x509.CertificateBuilder(
            old.issuer, old.subject, old.public_key(), old.serial_number,
            min(old.not_valid_before_utc, end).replace(tzinfo=None), end.replace(tzinfo=None),
        )  # fmt: skip
        for extension in old.extensions:
            value = extension.value
            if isinstance(value, x509.SubjectAlternativeName):
                addresses = value.get_values_for_type(x509.IPAddress)
                value = x509.SubjectAlternativeName([*value, *(x509.DNSName(str(ip)) for ip in addresses)])
            new = new.add_extension(value, extension.critical)
        return self._signed(new)

    def _signed(self, new: x509.CertificateBuilder) -> bytes:
        from cryptography.hazmat.primitives import hashes, serialization
        from cryptography.hazmat.primitives.asymmetric import ec

        key = serialization.load_pem_private_key(self._ca.private_key_pem.bytes(), None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        return new.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def issue_for(self, host: Host, expires: datetime | None = None) -> bytes:
        """Return a new key and a certificate for the host's address, localhost and ``aliases``."""
        return self.issue(host.address, "127.0.0.1", "localhost", *self.aliases, expires=expires)


async def enroll(lab: Path, host: Host) -> None:
    """Write a new host's keys and certificates, if its lab uses TLS."""
    if has_tls(lab):
        pem = Authority.load(lab).issue_for(host)
        for path, content in {
            HOST_PEM: pem,
            POSTGRES_PEM: pem,
            TRUSTED: (lab / TRUSTED).read_bytes(),
        }.items():
            await host.put(path, content)


def libpq_parameters(folder: Path) -> dict[str, str]:
    """Return the libpq parameters that verify servers against the CA in this directory, or {} without TLS."""
    return {"sslmode": "verify-full", "sslrootcert": str(folder / TRUSTED)} if has_tls(folder) else {}


def libpq_environment(folder: Path) -> dict[str, str]:
    """Return ``libpq_parameters`` as environment variables, plus the client certificate that replication needs."""
    variables = {f"PG{name.upper()}": value for name, value in libpq_parameters(folder).items()}
    return variables and variables | dict.fromkeys(("PGSSLCERT", "PGSSLKEY"), str(folder / HOST_PEM))


def context(folder: Path, *, server: bool = False) -> ssl.SSLContext | None:
    """Return a mutual TLS context for the lab or host that owns ``folder``, or None if the lab does not use TLS.

    The context is cached until the CA certificate file changes.
    """
    return _context(folder, server, (folder / TRUSTED).stat().st_mtime_ns) if has_tls(folder) else None


@lru_cache(maxsize=16)
def _context(folder: Path, server: bool, _changed_ns: int) -> ssl.SSLContext:
    purpose = ssl.Purpose.CLIENT_AUTH if server else ssl.Purpose.SERVER_AUTH
    mutual = ssl.create_default_context(purpose, cafile=folder / TRUSTED)
    mutual.load_cert_chain(folder / HOST_PEM)
    mutual.verify_mode = ssl.CERT_REQUIRED
    return mutual
