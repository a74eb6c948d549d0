"""Reads the credentials and certificates for Patroni's API from its pods. They are kept only in memory."""

from __future__ import annotations

import contextlib
import os
import ssl
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.places.attached.api_tls import CA_OPTION, ApiTls
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.variables import Variables, read_variables

_WANTED: Final = r"(PATRONI_CTL|PATRONI_RESTAPI|SSL_RESTAPI)_.*"
_OWN_CA: Final = ("PATRONI_RESTAPI_CAFILE", "SSL_RESTAPI_CA_FILE")
_OWN_CERT: Final = ("PATRONI_RESTAPI_CERTFILE", "SSL_RESTAPI_CERTIFICATE_FILE")
_OWN_KEY: Final = ("PATRONI_RESTAPI_KEYFILE", "SSL_RESTAPI_PRIVATE_KEY_FILE")


@dataclass(frozen=True, slots=True)
class PodApiSecrets:
    """Reads the login and the TLS certificates for Patroni's REST API from a pod. It implements ``ApiSecrets``.

    ``given`` holds the certificate files that the user supplied. They take precedence over the pod's files.
    """

    kubectl: Kubectl
    container: str
    pods: Callable[[], Awaitable[Mapping[str, Pod]]]
    given: ApiTls

    async def login(self) -> tuple[str, str] | None:
        """Return the API's user and password from a pod's environment variables, or None if they are not set."""
        variables = (await self._variables())[1]
        for prefix in ("PATRONI_CTL", "PATRONI_RESTAPI"):
            user, password = (variables.text(f"{prefix}_{part}") for part in ("USERNAME", "PASSWORD"))
            if user and password:
                return user, password
        return None

    async def context(self) -> ssl.SSLContext:
        """Return a TLS context with the CA and any client certificate, from ``given`` or else from a pod.

        The host name is not verified, because Outlast connects directly to the address that Kubernetes reports for
        the pod.
        """
        try:
            pod, variables = await self._variables()
            with contextlib.ExitStack() as stack:

                async def copied(*paths: str) -> str:
                    if not (stated := [path for path in dict.fromkeys(paths) if path]):
                        return ""
                    # The echo separates the files, because a file may lack its final newline.
                    script = 'for file; do cat "$file" || exit; echo; done'
                    command = ("sh", "-c", script, "sh", *stated)
                    text = await self.kubectl.run("exec", pod.name, "-c", self.container, "--", *command)
                    return stack.enter_context(_in_memory(text))

                own = variables.text(*_OWN_CERT)
                ca = self.given.ca or await copied(variables.text("PATRONI_CTL_CACERT", *_OWN_CA) or own)
                if not ca:
                    raise UnavailableError(
                        f"the pod {pod.name} has no environment variable that points to its CA certificate; pass "
                        f"{CA_OPTION}"
                    )
                paths, password = _client_certificate(variables)
                if self.given.cert:
                    files = ApiTls(ca, self.given.cert, self.given.key)
                    password = os.environ.get("PATRONI_CTL_KEYFILE_PASSWORD", "")
                else:
                    files = ApiTls(ca, await copied(*paths))
                context = files.context(password)
        except (UnavailableError, ConfigError) as error:
            raise ConnectionError(f"cannot get the certificates for Patroni's API: {error.message}") from None
        context.check_hostname = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        return context

    async def _variables(self) -> tuple[Pod, Variables]:
        pods = sorted((await self.pods()).values(), key=lambda pod: not pod.ready)
        if not pods:
            raise UnavailableError("the cluster has no pods")
        return pods[0], await read_variables(self.kubectl, pods[0], self.container, _WANTED)


def _client_certificate(variables: Variables) -> tuple[tuple[str, ...], str]:
    """Return the paths, in the pod, of a client certificate and its key, and the key's password.

    patronictl's certificate is preferred. The fallback is the server certificate of Patroni's REST API. To avoid
    reading the server's private key needlessly, the fallback is used only if the API verifies clients.
    """
    if certificate := variables.text("PATRONI_CTL_CERTFILE"):
        return (certificate, variables.text("PATRONI_CTL_KEYFILE")), variables.text(
            "PATRONI_CTL_KEYFILE_PASSWORD"
        )
    if variables.text("PATRONI_RESTAPI_VERIFY_CLIENT") in ("required", "optional"):
        paths = variables.text(*_OWN_CERT), variables.text(*_OWN_KEY)
        return paths, variables.text("PATRONI_RESTAPI_KEYFILE_PASSWORD")
    return (), ""


@contextlib.contextmanager
def _in_memory(text: str) -> Iterator[str]:
    """Yield the path of an in-memory file that contains the text. Python's ssl loads keys only from files."""
    with os.fdopen(syscalls.memfd_create("outlast-pem"), "w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"
