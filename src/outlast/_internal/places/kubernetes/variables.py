"""The environment variables of a container, as its pod's spec defines them, and the content of Secrets."""

from __future__ import annotations

import asyncio
import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod


@dataclass(frozen=True, slots=True)
class PodVariable:
    """An environment variable of a container.

    Attributes:
        value: The value, or None if it has not been read.
        secret: The Secret that holds the value under ``key``, if the value comes from one.
    """

    name: str
    value: str | None = field(default=None, repr=False)
    secret: str = ""
    key: str = ""


class Variables(dict[str, PodVariable]):
    """The variables of a container, by their names in upper case."""

    def first(self, *names: str) -> PodVariable | None:
        """Return the first of the named variables that is defined, or None."""
        return next((self[name] for name in names if name in self), None)

    def text(self, *names: str) -> str:
        """Return the value of the first of the named variables that is defined, or ""."""
        found = self.first(*names)
        return (found.value or "") if found else ""


def stated_variables(
    pod: Pod, container: Mapping[str, Any], sources: Mapping[tuple[str, str], Mapping[str, str]] | None = None
) -> Variables:
    """Return a container's variables. ``sources`` has the content of Secrets and ConfigMaps by (kind, name)."""
    found, sources = Variables(), sources or {}
    for entry in container.get("envFrom") or ():
        for kind, name in _references(entry, "Ref"):
            for key, value in sources.get((kind, name), {}).items():
                variable = PodVariable(
                    entry.get("prefix", "") + key, value, name if kind == "secret" else "", key
                )
                found[variable.name.upper()] = variable

    def expanded(reference: re.Match[str]) -> str:
        earlier = found.get((reference[1] or "").upper())
        return "$" if reference[0] == "$$" else (earlier and earlier.value) or reference[0]

    for entry in container.get("env") or ():
        origin = entry.get("valueFrom") or {}
        variable = PodVariable(entry["name"], re.sub(r"\$\$|\$\(([^)]+)\)", expanded, entry.get("value", "")))
        if origin:
            variable = PodVariable(
                entry["name"], _field(pod, origin.get("fieldRef", {}).get("fieldPath", ""))
            )
        for kind, name in _references(origin, "KeyRef"):
            key = origin[f"{kind}KeyRef"]["key"]
            variable = PodVariable(
                entry["name"], sources.get((kind, name), {}).get(key), name if kind == "secret" else "", key
            )
        found[variable.name.upper()] = variable
    return found


async def read_variables(kubectl: Kubectl, pod: Pod, container: str, wanted: str) -> Variables:
    """Return a container's variables, including the values from the Secrets and ConfigMaps that are readable.

    Args:
        wanted: A regular expression for the variable names of interest. An ``env`` entry's Secret or ConfigMap is read
            only if the entry's name matches. Those in ``envFrom`` are always read.
    """
    spec = pod.container(container)
    references = {reference for entry in spec.get("envFrom") or () for reference in _references(entry, "Ref")}
    for entry in spec.get("env") or ():
        if re.fullmatch(wanted, entry["name"], re.IGNORECASE):
            references.update(_references(entry.get("valueFrom") or {}, "KeyRef"))
    objects = await asyncio.gather(*(readable(kubectl, kind.lower(), name) for kind, name in references))
    return stated_variables(
        pod,
        spec,
        {key: content(resource) for key, resource in zip(references, objects, strict=True) if resource},
    )


async def readable(kubectl: Kubectl, kind: str, name: str) -> dict[str, Any] | None:
    """Return an object, or None if it does not exist or the user may not read it."""
    try:
        return await kubectl.find(kind, name)
    except KubectlError as error:
        if error.failure is KubectlFailure.FORBIDDEN:
            return None
        raise


async def read_secret(kubectl: Kubectl, name: str, hint: str) -> dict[str, str]:
    """Return a Secret's values by key. Raises UnavailableError with the hint if it is missing or denied."""
    try:
        return content(await kubectl.get("secret", name))
    except KubectlError as error:
        if error.failure is KubectlFailure.NOT_FOUND:
            raise UnavailableError(
                f"the namespace {kubectl.namespace} has no Secret {name}", hint=hint
            ) from None
        if error.failure is KubectlFailure.FORBIDDEN:
            raise UnavailableError(f"cannot read the Secret {name}: {error.detail}", hint=hint) from None
        raise


def content(document: Mapping[str, Any]) -> dict[str, str]:
    """Return the values of a Secret or a ConfigMap."""
    data: dict[str, str] = document.get("data") or {}
    if document["kind"] != "Secret":
        return data
    return {key: base64.b64decode(value or "").decode(errors="replace") for key, value in data.items()}


def _references(entry: Mapping[str, Any], suffix: str) -> list[tuple[str, str]]:
    return [
        (kind, entry[kind + suffix]["name"]) for kind in ("secret", "configMap") if kind + suffix in entry
    ]


def _field(pod: Pod, path: str) -> str | None:
    if label := re.fullmatch(r"metadata\.labels\['(.+)'\]", path):
        return pod.labels.get(label[1])
    return {"metadata.name": pod.name, "status.podIP": pod.address}.get(path)
