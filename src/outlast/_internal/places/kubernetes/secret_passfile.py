"""Provides the password from a Kubernetes Secret as a libpq password file that exists only in memory."""

from __future__ import annotations

import base64
import os
import re
from functools import cache, cached_property

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.spec import KubernetesSection
from outlast._internal.places.kubernetes.variables import read_variables


class SecretPassfile:
    """An in-memory password file, which is empty before ``read`` and after ``clear``.

    Args:
        user: The database user that the password is for, or "" for any user.
    """

    def __init__(self, secret: str, key: str, user: str) -> None:
        self._secret, self._key, self._user = secret, key, user
        self.password = ""
        """The password, which is kept so that it can be redacted from logs."""

    @property
    def path(self) -> str:
        """The file's path. Other processes of the same OS user can open it for as long as this process runs."""
        return f"/proc/{os.getpid()}/fd/{self._descriptor}"

    async def read(self, kubectl: Kubectl) -> None:
        """Load the password from the Secret. Raises UnavailableError."""
        where = f"{kubectl.namespace}/{self._secret}"
        secret = await kubectl.find("secret", self._secret)
        if secret is None:
            raise UnavailableError(
                f"the Secret {where}, which should contain the database password, does not exist",
                hint="correct kubernetes.secret in the cluster file, and attach it again",
            )
        data = secret.get("data") or {}
        if self._key not in data:
            raise UnavailableError(
                f"the Secret {where} has no key {self._key} (available keys: {', '.join(sorted(data)) or 'none'})",
                hint="correct kubernetes.password_key in the cluster file, and attach it again",
            )
        self._store(base64.b64decode(data[self._key]), f"the key {self._key} of the Secret {where}")

    def _store(self, value: bytes, where: str) -> None:
        password = value.rstrip(b"\r\n")
        if re.search(rb"[\n\0]", password):
            raise UnavailableError(f"{where} contains several lines, so it cannot be a password")
        self.password = password.decode(errors="replace")
        user, password = (re.sub(rb"[:\\]", rb"\\\g<0>", field) for field in (self._user.encode(), password))
        line = b"*:*:*:%b:%b\n" % (user or b"*", password)
        os.pwrite(self._descriptor, line, 0)
        os.ftruncate(self._descriptor, len(line))

    def clear(self) -> None:
        """Forget the password."""
        self.password = ""
        os.ftruncate(self._descriptor, 0)

    @cached_property
    def _descriptor(self) -> int:
        descriptor = syscalls.memfd_create("outlast-passfile")
        os.fchmod(descriptor, 0o600)
        return descriptor


class _VariablePassfile(SecretPassfile):
    """A password file for a password that is a plain-text environment variable in the pods' spec."""

    def __init__(self, section: KubernetesSection, user: str) -> None:
        super().__init__("", section.password_variable, user)
        self._section = section

    async def read(self, kubectl: Kubectl) -> None:
        """Load the password from the first pod that has the variable. Raises UnavailableError."""
        for document in await kubectl.items("pods", self._section.selector):
            variables = await read_variables(
                kubectl, Pod.of(document), self._section.container, re.escape(self._key)
            )
            if password := variables.text(self._key.upper()):
                return self._store(password.encode(), f"the variable {self._key}")
        raise UnavailableError(
            f"no pod with the labels {self._section.selector} has a password in the variable {self._key}",
            hint="attach the cluster again by its k8s:// URL, so that Outlast finds the password's current location",
        )


@cache
def variable_passfile(section: KubernetesSection, user: str) -> SecretPassfile:
    """Return the in-memory password file for the pod variable that ``section.password_variable`` names.

    The result is cached, so that all callers in this process share one file.
    """
    return _VariablePassfile(section, user)
