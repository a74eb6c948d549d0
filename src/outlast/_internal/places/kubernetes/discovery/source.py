"""Parses a ``k8s://`` URL and its options, which come from the URL's query or from the command line."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from outlast._internal.base.errors import ConfigError
from outlast._internal.places.kubernetes.kubectl import Kubectl

KUBERNETES: Final = "k8s://"
_NAME: Final = r"[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?"
_TEXT: Final = (r"[^\x00-\x1f]*\S[^\x00-\x1f]*", "one line of text")
_OPTIONS: Final[Mapping[str, tuple[str, str]]] = {
    "context": _TEXT,
    "selector": (r"[\w./!=,() -]*\w[\w./!=,() -]*", "a label selector, such as app=patroni"),
    "secret": (rf"({_NAME}(/[\w.-]+)?)?", "NAME or NAME/KEY, or empty to use PGPASSWORD or PGPASSFILE"),
    "user": _TEXT,
    "database": _TEXT,
    "service": (rf"({_NAME}(:\d{{1,5}})?)?", "NAME or NAME:PORT, or empty for none"),
    "container": (_NAME, "the name of a container"),
    "relay-image": (r"\w[\w.:/@+-]*", "an image name, such as registry.example.com/python:3"),
}
"""For each option's name, the pattern that its value must match and a description for error messages."""


@dataclass(frozen=True, slots=True)
class KubernetesSource:
    """A cluster as the user specified it. ``options`` is keyed by option name, without the leading dashes."""

    namespace: str
    cluster: str
    options: Mapping[str, str]

    async def kubectl(self) -> Kubectl:
        """Return a client that is pinned to the specified context, or else to the current one. Raises KubectlError."""
        context = self.options.get("context") or await Kubectl("", "").run("config", "current-context")
        return Kubectl(context.rstrip("\n"), self.namespace)


def parse_source(url: str, flags: Mapping[str, str]) -> KubernetesSource:
    """Parse a URL and merge its query with the command-line options. Raises ConfigError."""
    path, _, query = url.removeprefix(KUBERNETES).partition("?")
    named = re.fullmatch(rf"([a-z0-9](?:[a-z0-9-]{{0,61}}[a-z0-9])?)/({_NAME})/?", path)
    if named is None:
        raise ConfigError(
            f"expected a Kubernetes cluster URL of the form {KUBERNETES}NAMESPACE/CLUSTER, in lowercase",
            hint="to use a context other than the current one, pass --context",
        )
    options = dict(flags)
    for pair in filter(None, query.split("&")):
        key, _, value = map(unquote, pair.partition("="))
        key = key.replace("_", "-")
        if options.setdefault(key, value) != value:
            raise ConfigError("specified twice with different values", key=f"--{key}")
    for key, value in options.items():
        if key not in _OPTIONS:
            raise ConfigError(
                f"unknown option {key!r} in a {KUBERNETES} URL", hint=f"valid options: {', '.join(_OPTIONS)}"
            )
        pattern, description = _OPTIONS[key]
        if not re.fullmatch(pattern, value):
            raise ConfigError(f"must be {description}", key=f"--{key}")
    return KubernetesSource(named[1], named[2], options)
