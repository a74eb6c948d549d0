"""Reads the configuration of the CloudNativePG operator that will run a test copy."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.places.kubernetes.kubectl import Kubectl
from outlast._internal.places.kubernetes.operator import OperatorDeployment, operator_deployments
from outlast._internal.places.kubernetes.operators.base import dig

_WATCHED: Final = "WATCH_NAMESPACE"
_PLUGINS: Final = "INCLUDE_PLUGINS"
_AFFECTING: Final = (
    *("STANDBY_TCP_USER_TIMEOUT", "DRAIN_TAINTS", "CLUSTERS_ROLLOUT_DELAY", "INSTANCES_ROLLOUT_DELAY"),
    *("POSTGRES_IMAGE_NAME", "PGBOUNCER_IMAGE_NAME", "INHERITED_LABELS", "INHERITED_ANNOTATIONS"),
    *("ENABLE_INSTANCE_MANAGER_INPLACE_UPDATES", "CREATE_ANY_SERVICE", "MONITORING_QUERIES_SECRET"),
)
"""The other settings that change how the operator runs a Cluster."""
_POD_FIELD: Final = re.compile(r"(metadata\.\w+)\['(.+)'\]")


@dataclass(frozen=True, slots=True)
class OperatorConfig:
    """What the operator's configuration means for a copy.

    Attributes:
        deployment: The operator's Deployment as NAMESPACE/NAME, or "" if it was not found.
        version: The operator's version, or "" if it is unknown.
        plugins: The plugins that the operator adds to every Cluster.
        settings: The names of its other settings that affect a Cluster.
    """

    deployment: str = ""
    version: str = ""
    plugins: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()

    def differences(self, file: str) -> Iterator[LabDifference]:
        """Yield what the configuration changes about the copy of the Cluster in ``file``."""
        effects = dict.fromkeys(
            self.settings, "it applies to the copy, so check that production has the same value"
        )
        if self.plugins:
            effects[_PLUGINS] = f"the copy disables {', '.join(self.plugins)}"
        for setting, effect in effects.items():
            yours = f"{setting} of the operator {self.deployment}"
            yield LabDifference(file=file, yours=yours, lab=effect, decisive=False)
        if not self.deployment:
            effect = "not read, because the operator's Deployment was not found"
            yield LabDifference(file=file, yours="the operator's configuration", lab=effect, decisive=False)


async def read_operator_config(kubectl: Kubectl) -> OperatorConfig:
    """Return the configuration of the operator that watches every namespace.

    Raises UnavailableError if each operator watches only certain namespaces, because none would start a copy.
    """
    limits = []
    for operator in await operator_deployments(kubectl):
        environment = await _environment(operator)
        settings = environment | await _overrides(operator)
        if watched := _listed(environment.get(_WATCHED) or settings.get(_WATCHED, "")):
            limits.append(f"the operator {operator} watches only {', '.join(watched)}")
            continue
        affecting = tuple(name for name in _AFFECTING if settings.get(name))
        return OperatorConfig(str(operator), operator.version, _listed(settings.get(_PLUGINS, "")), affecting)
    if limits:
        raise UnavailableError(
            f"a copy in a new namespace of the context {kubectl.context} would never start: {'; '.join(limits)}",
            hint=f"use a test cluster whose operator has no {_WATCHED}",
        )
    return OperatorConfig()


def _listed(text: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(text.replace(",", " ").split()))


async def _environment(operator: OperatorDeployment) -> dict[str, str]:
    variables: dict[str, str] = {}
    for source in dig(operator.container, "envFrom", ()):
        for kind in ("configMap", "secret"):
            data = await _data(operator, kind, dig(source, f"{kind}Ref.name"))
            variables |= {source.get("prefix", "") + key: value for key, value in data.items()}
    for variable in dig(operator.container, "env", ()):
        if variable["name"] in (_WATCHED, _PLUGINS, *_AFFECTING):
            variables[variable["name"]] = await _value(operator, variable)
    return variables


async def _value(operator: OperatorDeployment, variable: Mapping[str, Any]) -> str:
    for kind in ("configMap", "secret"):
        if reference := dig(variable, f"valueFrom.{kind}KeyRef"):
            return (await _data(operator, kind, reference["name"])).get(reference["key"], "")
    field = dig(variable, "valueFrom.fieldRef.fieldPath", "")
    if field == "metadata.namespace":
        return operator.kubectl.namespace
    if entry := _POD_FIELD.fullmatch(field):  # the Operator Lifecycle Manager uses an annotation
        return str(dig(operator.pod_template, entry[1], {}).get(entry[2], ""))
    return str(variable.get("value", ""))


async def _overrides(operator: OperatorDeployment) -> dict[str, str]:
    """Return the settings in the ConfigMap and the Secret that the operator's options name. The Secret's win."""
    command = " ".join([*dig(operator.container, "command", ()), *dig(operator.container, "args", ())])
    settings: dict[str, str] = {}
    for kind, option in (("configMap", "--config-map-name"), ("secret", "--secret-name")):
        if named := re.search(rf"{option}[= ](\S+)", command):
            settings |= await _data(operator, kind, named[1])
    return settings


async def _data(operator: OperatorDeployment, kind: str, name: str | None) -> dict[str, str]:
    found = await operator.kubectl.find(kind.lower(), name) if name else None
    data: dict[str, str] = dig(found or {}, "data", {})
    if kind == "secret":
        return {key: base64.b64decode(value).decode(errors="replace") for key, value in data.items()}
    return data
