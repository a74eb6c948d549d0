"""The ``kubernetes`` section of an attached cluster's file.

The section names the Secret that holds the database password, and never contains the password itself.
"""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Final, Literal
from urllib.parse import urlsplit

from pydantic import PlainValidator
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.document import kind_of
from outlast._internal.base.config.fields import STRICT, Line, Port, problem
from outlast._internal.places.attached.spec import LOCAL, AttachedSpec
from outlast._internal.places.fault_places import FaultPlace, faults_at
from outlast._internal.places.kubernetes.fault_table import ALLOWED_BY_NAME, OF_CLOUDNATIVE

Operator = Literal["cloudnative-pg", "zalando", "crunchy", "percona", "none"]

_NO_MACHINES: Final = "does not apply in Kubernetes, where Outlast accesses the pods with kubectl"
_OBJECT_NAME: Final = re.compile(r"([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?)?")


def _object_name(value: object) -> str:
    if not isinstance(value, str) or not _OBJECT_NAME.fullmatch(value):
        raise ValueError(f"must be a Kubernetes name (a-z, 0-9, - and .), got {kind_of(value)}")
    return value


def _image(value: object) -> str:
    if not isinstance(value, str) or not re.fullmatch(r"(\w[\w.:/@+-]*)?", value):
        raise ValueError(
            f"must be an image name, such as registry.example.com/python:3, got {kind_of(value)}"
        )
    return value


ObjectName = Annotated[str, PlainValidator(_object_name)]


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class KubernetesSection:
    """Where a cluster runs in Kubernetes. An empty value selects the stated default, or else means "none".

    Attributes:
        context: The kubeconfig context. It is passed to every kubectl call.
        server: The URL of the context's API server when the cluster was attached. Any other server is rejected.
        resource: The name of the operator's custom resource.
        selector: The label selector of the database pods.
        container: The PostgreSQL container. The default is a pod's first container.
        role_label: The label that holds a pod's role.
        service: The Service that routes to the primary.
        secret: The Secret that holds the password of ``user`` under ``password_key``.
        password_variable: The environment variable in the pods' spec that holds the password, if no Secret
            does.
        relay_image: The image for the relay pod, which forwards Outlast's connections to the cluster. It needs
            Python 3.9 or newer. The default is the database's image, if that image has Python.
        drain_may_affect: Other databases that the user allows a fault to disrupt. Draining or partitioning a Kubernetes
            node can affect every database there. Each entry is NAMESPACE/NAME, or "*" for any database.
    """

    context: Line
    server: Line = ""
    namespace: ObjectName
    operator: Operator = "none"
    resource: ObjectName = ""
    selector: Line
    container: ObjectName = ""
    role_label: Line = ""
    service: ObjectName = ""
    service_port: Port = 5432
    secret: ObjectName = ""
    password_key: Line = "password"
    password_variable: Line = ""
    relay_image: Annotated[str, PlainValidator(_image)] = ""
    drain_may_affect: tuple[Line, ...] = ()

    def __post_init__(self) -> None:
        for key in ("context", "namespace", "selector"):
            if not getattr(self, key).strip():
                raise problem("must not be empty", key)
        for at, name in enumerate(self.drain_may_affect):
            if not re.fullmatch(r"\*|[a-z0-9-]+/[^*]+", name):
                raise problem('must be NAMESPACE/NAME, or "*" for any database', "drain_may_affect", at)
        if self.secret and self.password_variable:
            raise problem("cannot be set together with secret", "password_variable")


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class KubernetesSpec(AttachedSpec):
    """An attached cluster whose nodes are pods.

    A node's ``host`` is the name of its pod. Its ``port``, and the port of its ``api`` (``http://POD:8008``), are those
    inside the pod. Outlast looks up the pod's address for each connection.
    """

    platform: ClassVar[str] = "kubernetes"
    no_answer_hint: ClassVar[str] = (
        "check the pods with kubectl get pods, and check user, database and kubernetes.secret in the cluster file"
    )
    kubernetes: KubernetesSection

    def __post_init__(self) -> None:
        for key in ("sudo", "start"):
            if getattr(self, key):
                raise problem(_NO_MACHINES, key, hint="remove it")
        for at, node in enumerate(self.nodes):
            for key in ("via", "address"):
                if getattr(node, key):
                    raise problem(_NO_MACHINES, "nodes", at, key, hint="remove it")
            if node.api and not re.fullmatch(
                r"https?://[\w.-]+(:(6[0-4]\d{3}|[1-5]\d{4}|[1-9]\d{0,3}))?(/\S*)?", node.api
            ):
                raise problem("must be a URL, such as http://POD:8008", "nodes", at, "api")
            if node.api and urlsplit(node.api).hostname != node.host:
                raise problem(f"must refer to the node's own pod, {node.host}", "nodes", at, "api")
        if self.kubernetes.secret and "passfile" in self.connection:
            raise problem("cannot be set together with kubernetes.secret", "connection", "passfile")
        if self.connection.get("sslmode") == "verify-full":
            reason = "cannot be verify-full, because connections go to the relay's port on this machine"
            raise problem(
                reason,
                "connection",
                "sslmode",
                hint="use verify-ca, which still checks the certificate's issuer",
            )
        if not self.clients and set(self.client_machines) - {LOCAL}:
            raise problem(
                "requires `clients`, because the relay is reachable only from this machine", "client_machines"
            )
        AttachedSpec.__post_init__(self)

    @property
    def manager_name(self) -> str:
        """The name of the cluster manager, or else of the operator that performs failovers."""
        return self.manager if self.attachment else self.kubernetes.operator

    @property
    def offered_faults(self) -> tuple[str, ...]:
        """The faults that Outlast can inject by itself, without a user-supplied command (a hook)."""
        lacking = () if self.kubernetes.operator == "cloudnative-pg" else OF_CLOUDNATIVE
        return tuple(name for name in faults_at(FaultPlace.KUBERNETES) if name not in lacking)

    @property
    def _implied_faults(self) -> tuple[str, ...]:
        return tuple(name for name in self.offered_faults if name not in ALLOWED_BY_NAME)
