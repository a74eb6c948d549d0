"""The certificate files for a manager's API over HTTPS. The server's certificate is always verified."""

from __future__ import annotations

import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError

TLS_KEYS: Final = ("api_ca", "api_cert", "api_key")
"""The keys in an attached cluster's file that hold the certificate paths, in the order of the fields of ``ApiTls``."""

CA_OPTION: Final = "--api-ca FILE (api_ca in the cluster file)"
CERT_OPTION: Final = "--api-cert FILE and --api-key FILE (api_cert and api_key in the cluster file)"


@dataclass(frozen=True, slots=True)
class ApiTls:
    """The paths of the PEM files, each "" if not given. The object is truthy if any is given.

    Attributes:
        ca: The certificate authorities to trust instead of the system's.
        cert: The client certificate.
        key: The client's private key, unless it is in the certificate file.
    """

    ca: str = ""
    cert: str = ""
    key: str = ""

    def __bool__(self) -> bool:
        return bool(self.ca or self.cert or self.key)

    def keys_given(self) -> dict[str, str]:
        """Return the paths that are given, by their key in the cluster's file."""
        paths = zip(TLS_KEYS, (self.ca, self.cert, self.key), strict=True)
        return {key: path for key, path in paths if path}

    def relative_to(self, folder: Path) -> ApiTls:
        """Return a copy whose paths are absolute, with relative ones resolved against ``folder``.

        This is needed because later commands may run in another working directory.
        """
        paths = (self.ca, self.cert, self.key)
        return ApiTls(*(path and str((folder / Path(path).expanduser()).absolute()) for path in paths))

    def context(self, key_password: str = "") -> ssl.SSLContext:
        """Return an SSL context that verifies the server's certificate and host name. Raises ConfigError.

        An encrypted key is opened with ``key_password``. The user is never prompted for it.
        """
        for key, path in self.keys_given().items():
            if not Path(path).is_file():
                raise ConfigError(f"file not found: {path}", key=key)
        if self.key and not self.cert:
            raise ConfigError("a client key requires a client certificate", key="api_key", hint=CERT_OPTION)
        try:
            context = ssl.create_default_context(cafile=self.ca or None)
        except OSError as error:
            raise ConfigError(
                f"cannot read a PEM certificate from {self.ca}: {error}", key="api_ca"
            ) from None
        # Python 3.13 enables strict X.509 checks, which reject the private CAs that a plain `openssl req` creates.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        try:
            if self.cert:
                context.load_cert_chain(self.cert, self.key or None, lambda: key_password)
        except OSError as error:
            raise ConfigError(
                f"cannot load {self.cert} with the key in {self.key or 'that file'}: {error}",
                key="api_cert",
                hint="specify a PEM certificate and its matching key; an encrypted key also requires its password",
            ) from None
        return context
