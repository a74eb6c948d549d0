"""The file format of an attached cluster, which ``outlast attach`` generates and the user edits.

It describes the cluster's servers, its manager and the actions that are allowed. It never holds a login password.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, ClassVar, Final, Literal

from pydantic import BeforeValidator, Field, PlainSerializer, PlainValidator, model_validator
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec, Sync
from outlast._internal.base.config.document import Document, did_you_mean, kind_of, read_document
from outlast._internal.base.config.fields import (
    STRICT,
    Address,
    DurationS,
    Identifier,
    Line,
    Name,
    OffAndOn,
    Port,
    RatePerS,
    Switch,
    problem,
    whole,
)
from outlast._internal.base.config.validate import settings_of, validate
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.hosts.attached.transport import SSH, MachineAccess
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.managers import (
    ATTACHMENTS,
    NO_MANAGER,
    UNKNOWN_OUTAGE_S,
    ManagerAccess,
    SwitchoverAttachment,
)
from outlast._internal.places.attached.platforms import PLATFORMS
from outlast._internal.places.attached.ssh.secrets import HostSecrets, host_secrets
from outlast._internal.places.fault_places import FaultCondition, FaultPlace, faults_at

ATTACHED: Final = "attached"
"""The name of both the ``system`` and the runtime (the kind of lab) that attached clusters use."""

ATTACHED_NAME: Final = "attached.json"
"""The file in a lab's folder that holds the AttachedSpec."""

LOAD_NAME: Final = "outlast_load"
"""The name of the workload's schema and of the role that owns it. The clients also use it as application_name."""

GRANTS: Final[Mapping[str, str]] = {
    "load": f"clients write to the schema {LOAD_NAME}, which is dropped afterwards; their rows reach your standbys, "
    "your WAL archive and whatever reads those",
    "switchover": "Outlast asks the cluster manager to switch over to a standby",
}
"""The basic actions that the user can allow, each with its meaning. ``PERMISSIONS`` has the full list."""

ALL_FAULTS: Final = "faults=all"
"""The permission for switchovers, and for the faults that Outlast can inject without commands from the user.

It does not include ``shared=HOST``, ``slot-loss``, or the Kubernetes faults that must be allowed by name.
"""

OTHER_WRITERS: Final = "other-writers"
"""The permission to run an assessment although other clients write to the cluster."""

REBUILDS: Final = "rebuilds"
"""The permission to let nodes diverge, in the tour or through a known Patroni bug. They may then need a rebuild."""

SIDE_EFFECTS: Final = "side-effects"
"""The permission to run a workload whose rows reach a logical consumer, or whose tables fire an event trigger."""

SLOT_LOSS: Final = "slot-loss"
"""The permission to change the primary although a logical consumer would not survive that. Nothing implies it."""

_RISKS: Final = (OTHER_WRITERS, REBUILDS, SIDE_EFFECTS, SLOT_LOSS)

PERMISSIONS: Final = ", ".join([*GRANTS, "faults=NAME", ALL_FAULTS, "shared=HOST", *_RISKS])
"""Everything that ``--allow`` accepts, for messages."""

_MEANINGS: Final = {
    **GRANTS,
    "faults": "Outlast injects this fault",
    "shared": "faults may disrupt what this host does for another cluster",
    OTHER_WRITERS: "the drills can lose the commits of other clients",
}

OFFERED_FAULTS: Final = faults_at(FaultPlace.HOSTS, without=FaultCondition.UNITS)
"""The faults that Outlast can inject into an attached cluster without a hook (commands that the user supplies)."""

OBSERVED: Final = "observed: "
"""The prefix that marks a reason in ``AttachedHost.shared`` as written by Outlast, and not by the user.

Such entries are replaced when Outlast inspects the host again.
"""

DCS_PROGRAMS: Final = ("etcd", "consul", "zookeeper")

LOCAL: Final = "local"
"""The entry in ``client_machines`` for the machine that Outlast runs on."""

_SECRET: Final = re.compile(r"(?i)\bpassword\s*=|://[^/@\s]*:[^/@\s]+@")
"""Narrower than the detector of secrets, which would reject valid files with ``sslpassword`` or a token in a URL."""
_VIA: Final = re.compile(r"ssh://(\w[\w.-]*@)?(\w[\w.-]*|\[[0-9a-fA-F:]+\])(:\d{1,5})?|docker://\w[\w.-]*")
_NO_UNIT: Final = "none"
"""The value that stands for "no unit" in a cluster file, where an empty string would be omitted."""
_HOST: Final = re.compile(r"[^\s,'\"\\=]+")


def _host(value: object) -> str:
    if not isinstance(value, str) or not _HOST.fullmatch(value):
        raise ValueError(f"must be a host name, an IP address or a socket directory, got {kind_of(value)}")
    return value


def _grants(value: object) -> tuple[str, ...]:
    """Parse permissions. ``faults=a,b`` becomes one entry per fault, even if YAML has split it at the commas."""
    if not isinstance(value, list | tuple):
        raise ValueError(f"must be a list, got {kind_of(value)}")
    grants: list[str] = []
    for word in (word.strip() for entry in value for word in str(entry).split(",")):
        if word in GRANTS or word in _RISKS:
            grants.append(word)
            continue
        continues = "=" not in word and bool(grants) and "=" in grants[-1]
        grant = f"{grants[-1].partition('=')[0]}={word}" if continues else word
        if not re.fullmatch(r"faults=[a-z_]+|shared=[\w-]+", grant):
            raise ValueError(f"must be one of {PERMISSIONS}, got {kind_of(word)}")
        grants.append(grant)
    return tuple(dict.fromkeys(grants))


def parse_grants(words: Sequence[str]) -> tuple[str, ...]:
    """Return the permissions that --allow gives. Raises ConfigError."""
    try:
        return _grants(words)
    except ValueError as error:
        raise ConfigError(str(error), key="--allow") from error


def _argv(value: object) -> tuple[str, ...]:
    if not isinstance(value, list | tuple) or not all(
        type(word) in (str, int) and "\0" not in str(word) for word in value
    ):
        raise ValueError(
            f"must be a list of arguments, such as [systemctl, start, patroni], got {kind_of(value)}"
        )
    return tuple(map(str, value))


def _via(value: object) -> str | tuple[str, ...]:
    if not isinstance(value, str):
        return _argv(value)
    if value and not _VIA.fullmatch(value):
        raise ValueError(
            "must be ssh://USER@HOST:PORT without a password, docker://CONTAINER, or a command as a list of arguments"
        )
    return value


def _client_machine(value: object) -> str | tuple[str, ...]:
    if not value:
        raise ValueError(
            f"must be {LOCAL}, ssh://USER@HOST:PORT, docker://CONTAINER, or a command as a list of arguments"
        )
    return LOCAL if value == LOCAL else _via(value)


def _member(value: object) -> str:
    address, _, port = str(value).partition(":")
    with contextlib.suppress(ValueError):
        if 0 < int(port) < 65536:
            return f"{ipaddress.IPv4Address(address)}:{int(port)}"
    raise ValueError(f"must be an IPv4 address and a port, such as 10.0.0.5:2379, got {kind_of(value)}")


def _unit(value: object) -> str:
    if not isinstance(value, str) or not re.fullmatch(r"(\w[\w@.:-]*)?", value):
        raise ValueError(f"must be the name of a systemd unit, such as patroni, got {kind_of(value)}")
    return "" if value == _NO_UNIT else value


def _pem_path(value: object) -> str:
    if not isinstance(value, str) or "-----BEGIN" in value or not value.isprintable():
        raise ValueError("must be the path of a PEM file, not its content")
    return value


def _manager(value: object) -> str:
    if isinstance(value, str) and (
        value == NO_MANAGER or isinstance(ATTACHMENTS.get(value), SwitchoverAttachment)
    ):
        return value
    names = [
        NO_MANAGER,
        *(name for name, attachment in ATTACHMENTS.items() if isinstance(attachment, SwitchoverAttachment)),
    ]
    hint = did_you_mean(value, names) if isinstance(value, str) else None
    raise problem(f"must be one of {', '.join(names)}, got {kind_of(value)}", hint=hint)


Manager = Annotated[str, PlainValidator(_manager)]
_Argv = Annotated[tuple[str, ...], BeforeValidator(_argv)]
_PemPath = Annotated[str, PlainValidator(_pem_path)]
_Unit = Annotated[str, PlainValidator(_unit), PlainSerializer(lambda unit: unit or _NO_UNIT)]
_Count = Annotated[int, PlainValidator(whole(0, 10**15))]


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class SafetyLimits:
    """The limits on a run. None means no limit.

    Attributes:
        rate_per_s: The most operations per second for each workload.
        operations: The number of acknowledged operations across all workloads.
        disk_mb: The size of the workload's schema.
        nodes: How many nodes may be down at once, including those that are already unhealthy.
    """

    rate_per_s: RatePerS | None = Field(default=None, validation_alias="rate", serialization_alias="rate")
    duration_s: DurationS | None = Field(
        default=None, validation_alias="duration", serialization_alias="duration"
    )
    operations: _Count | None = None
    disk_mb: _Count = 1024
    nodes: _Count = 1


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class FaultHook:
    """A fault defined by the user's commands: one injects it, one proves that it took effect, and one heals it.

    In each command, ``{node}`` is replaced with the target's name, and ``{host}`` with its address.
    """

    inject: _Argv
    prove: _Argv
    heal: _Argv

    def __post_init__(self) -> None:
        for key in ("inject", "prove", "heal"):
            if not getattr(self, key):
                raise problem("must specify a command", key)


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class AbortWhen:
    """The conditions under which a run is aborted and its faults are healed.

    Attributes:
        lag_s: The limit on the replay lag of any standby.
        errors: The limit on failed or indeterminate operations. Pinned clients count only if there are no others.
        prometheus: The URL of a Prometheus server whose firing alerts abort the run.
        alerts: The names of the alerts that count, or () for all.
    """

    lag_s: DurationS | None = Field(default=None, validation_alias="lag", serialization_alias="lag")
    errors: _Count | None = None
    prometheus: Line = ""
    alerts: tuple[Line, ...] = ()

    def __post_init__(self) -> None:
        if self.alerts and not self.prometheus:
            raise problem("requires the prometheus key, with the URL of your Prometheus server", "alerts")
        if _SECRET.search(self.prometheus):
            raise problem("must not contain a password", "prometheus")


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class AttachedNode:
    """A PostgreSQL server.

    Attributes:
        host: The address at which this machine reaches the server, together with ``port``.
        api: The URL of the cluster manager's REST API on this node, or "".
        via: How to run commands on the node's machine. See lab/hosts/attached/transport.py.
        address: The address at which the other nodes reach the server, if Outlast connects to a different one.
    """

    name: Name
    host: Annotated[str, PlainValidator(_host)]
    port: Port = 5432
    api: Line = ""
    via: Annotated[str | tuple[str, ...], BeforeValidator(_via)] = ""
    address: Address = ""


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class AttachedHost:
    """A machine of the cluster. A node's machine has the node's name.

    Attributes:
        via: How to run commands on the machine. See lab/hosts/attached/transport.py.
        address: The address at which the other machines reach this one.
        units: The systemd unit of each program on the machine, such as ``{patroni: patroni@15-main}``. The unit is ""
            for a program without its own unit, such as a PostgreSQL that Patroni starts.
        virtual_addresses: The virtual IP addresses that the machine may hold. They move if the machine fails.
        shared: The programs that also serve another cluster, or may do so, each with the reason.
    """

    name: Name
    via: Annotated[str | tuple[str, ...], BeforeValidator(_via)] = ""
    address: Address = ""
    units: Mapping[Line, _Unit] = Field(default_factory=dict)
    virtual_addresses: tuple[Address, ...] = ()
    shared: Mapping[Line, Line] = Field(default_factory=dict)

    def with_observed(self, shared: Mapping[str, str]) -> AttachedHost:
        """Return a copy in which ``shared`` replaces the entries that Outlast wrote. The user's entries are kept."""
        stated = {program: why for program, why in self.shared.items() if not why.startswith(OBSERVED)}
        return replace(self, shared={**shared, **stated})


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class AttachedSpec:
    """The description of a user's own cluster. Invalid values raise pydantic.ValidationError.

    Attributes:
        monitor: The connection string of the manager's monitor node, such as pg_auto_failover's, or "".
        compose: The Docker Compose project that the cluster runs in, or "". The passwords are read from its
            containers.
        hosts: Every machine, including the nodes'. ``outlast attach ssh://...`` fills it in.
        system_id: The PostgreSQL system identifier. It is recorded when the cluster is attached, so that Outlast
            can later verify that it reaches the same cluster.
        scope: The name that the manager uses for the cluster. Like ``system_id``, it is recorded when the cluster
            is attached, and verified later.
        api_ca: The CA file for the manager's API. ``api_cert`` and ``api_key`` are the client certificate and its key.
            See ``ApiTls``.
        user: The database user, or "" for libpq's default.
        borrows_password: Whether each Outlast command reads the superuser's password from Patroni's configuration
            on the hosts. A password that libpq finds by itself, such as in ~/.pgpass, takes precedence.
        connection: Additional libpq parameters for every server.
        clients: The connection string that workload clients use instead of a list of all nodes, for example
            that of a balancer.
        client_machines: The machines from which the workload's clients connect. Each is ``LOCAL``, or a way to run
            commands on a machine, as in ``AttachedHost.via``. In the file, this list may also be given under
            ``clients``.
        sync: The synchronous mode, as it was last read from the servers and the manager.
        outage_s: The longest outage to expect, normally from the manager's timeouts.
        allow: The actions that are permitted.
        dcs: The addresses at which the nodes reach the etcd members or the monitor.
        start: The command that starts the cluster manager on a node's machine. Without a manager, the command starts
            PostgreSQL.
        sudo: Whether Outlast uses sudo to start its agent, the helper process that it runs on each machine.
            ``python`` is the agent's interpreter, and ``ssh_options`` are extra arguments for ssh.
        hooks: The user's own commands for injecting, proving and healing faults, by fault name. They are used
            instead of any built-in fault of that name.
        command_timeout_s: The timeout of the commands that inject and heal faults, including ``start`` and hooks.
    """

    platform: ClassVar[str] = ""
    """The name of the platform plugin, such as Kubernetes, that defines a subclass. It is "" in this base class."""
    no_answer_hint: ClassVar[str] = "correct host, port and user in the file, then run outlast attach FILE"

    name: Name
    manager: Manager = NO_MANAGER
    monitor: Line = ""
    compose: Line = ""
    nodes: tuple[AttachedNode, ...]
    hosts: tuple[AttachedHost, ...] = ()
    system_id: Line = ""
    scope: Line = ""
    api_ca: _PemPath = ""
    api_cert: _PemPath = ""
    api_key: _PemPath = ""
    database: Line = "postgres"
    user: Line = ""
    borrows_password: Switch = False
    connection: Mapping[str, Line] = Field(default_factory=dict)
    clients: Line = ""
    client_machines: tuple[Annotated[str | tuple[str, ...], BeforeValidator(_client_machine)], ...] = ()
    sync: Annotated[Literal[Sync, "unknown"], OffAndOn] = "off"
    outage_s: DurationS = UNKNOWN_OUTAGE_S
    allow: Annotated[tuple[str, ...], BeforeValidator(_grants)] = ()
    dcs: tuple[Annotated[str, PlainValidator(_member)], ...] = ()
    start: _Argv = ()
    sudo: Switch = False
    python: Line = "python3"
    ssh_options: _Argv = ()
    hooks: Mapping[Identifier, FaultHook] = Field(default_factory=dict)
    command_timeout_s: DurationS = 25.0
    limits: SafetyLimits = Field(default_factory=SafetyLimits)
    abort_when: AbortWhen = Field(default_factory=AbortWhen)

    @model_validator(mode="before")
    @classmethod
    def _machines_under_clients(cls, data: object) -> object:
        if isinstance(data, dict) and isinstance(data.get("clients"), list) and "client_machines" not in data:
            return {**data, "clients": "", "client_machines": data["clients"]}
        return data

    def __post_init__(self) -> None:
        if not self.nodes:
            raise problem("a cluster must have at least one node", "nodes")
        for kind, listed in (("node", self.nodes), ("host", self.hosts)):
            names = [entry.name for entry in listed]
            for at, name in enumerate(names):
                if name in names[:at]:
                    raise problem(f"duplicate {kind} name {name!r}", f"{kind}s", at, "name")
        for key in ("monitor", "clients"):
            if _SECRET.search(getattr(self, key)):
                raise problem("must not contain a password", key, hint=NO_PASSWORD)
        for key in self.connection:
            if key in ("password", "host", "hostaddr", "port", "user", "dbname", "options"):
                raise problem(
                    "this key is not allowed here",
                    "connection",
                    key,
                    hint=NO_PASSWORD if key == "password" else None,
                )
        if self.attachment and (missing := self.attachment.missing(self.access)):
            raise problem(missing, "manager")
        if self.borrows_password and self.secrets is None:
            raise problem("requires a node whose host runs Patroni, under hosts", "borrows_password")
        if self.scope and self.attachment is None:
            raise problem("a scope requires a cluster manager, and none is configured", "scope")
        if self.tls and not self.access.apis:
            raise problem(
                "this setting applies to a cluster manager's API, but no node has an api URL",
                next(iter(self.tls.keys_given())),
            )
        self._check_grants()

    def _check_grants(self) -> None:
        hosts = [host.name for host in self.hosts]
        for name in self._granted("shared"):
            if name not in hosts:
                hint = f"its hosts: {', '.join(hosts)}" if hosts else None
                raise problem(f"shared={name} names no host of this cluster", "allow", hint=hint)
        for name in self.faults:
            if name not in (*self.offered_faults, *self.hooks):
                hint = f"available faults: {', '.join(self.offered_faults)}; any other fault requires a hook"
                raise problem(f"the fault {name} is not available on attached clusters", "allow", hint=hint)

    @property
    def manager_name(self) -> str:
        """The name of the manager, for messages."""
        return self.manager

    @property
    def offered_faults(self) -> tuple[str, ...]:
        """The faults that Outlast can inject into this cluster without a hook (commands that the user supplies)."""
        has_units = any(unit for host in self.hosts for unit in host.units.values())
        return faults_at(FaultPlace.HOSTS) if has_units else OFFERED_FAULTS

    @property
    def manager_program(self) -> str:
        """The manager's program on each node, or ""."""
        return self.attachment.process if self.attachment else ""

    @property
    def host_names(self) -> tuple[str, ...]:
        """The names of all machines, the nodes' first."""
        names = [node.name for node in self.nodes] + [host.name for host in self.hosts]
        return tuple(dict.fromkeys(names))

    @property
    def dcs_hosts(self) -> tuple[str, ...]:
        """The machines that run a DCS member.

        A machine that runs Consul may be only a client, so it counts only if ``dcs`` lists its address. If the result
        would then be empty, all machines that run Consul count.
        """
        hosts = [host for host in self.hosts if not host.units.keys().isdisjoint(DCS_PROGRAMS)]
        listed = {member.partition(":")[0] for member in self.dcs}
        servers = [host for host in hosts if "consul" not in host.units or host.address in listed]
        return tuple(host.name for host in servers or hosts)

    @property
    def monitor_hosts(self) -> tuple[str, ...]:
        """The machine of the manager's monitor, if it is listed and runs no node."""
        listed = {member.partition(":")[0] for member in self.dcs} if self.monitor else set()
        return tuple(name for name in self.host_names[len(self.nodes) :] if self.host(name).address in listed)

    @property
    def faults(self) -> tuple[str, ...]:
        """The names of the faults that are allowed."""
        named = [name for name in self._granted("faults") if name != "all"]
        return tuple(dict.fromkeys((*named, *(self._implied_faults if ALL_FAULTS in self.allow else ()))))

    @property
    def _implied_faults(self) -> tuple[str, ...]:
        """The faults that ``faults=all`` allows."""
        return self.offered_faults

    def _granted(self, kind: str) -> list[str]:
        return [grant.removeprefix(f"{kind}=") for grant in self.allow if grant.startswith(f"{kind}=")]

    @property
    def attachment(self) -> SwitchoverAttachment | None:
        """The plugin that the key ``manager`` names, or None for ``manager: none``."""
        found = None if self.manager == NO_MANAGER else ATTACHMENTS[self.manager]
        return found if isinstance(found, SwitchoverAttachment) else None

    @property
    def access(self) -> ManagerAccess:
        """The settings that are needed to reach the cluster's manager."""
        apis = {node.name: node.api for node in self.nodes if node.api}
        places = {node.name: (node.host, node.port) for node in self.nodes}
        return ManagerAccess(
            apis,
            self.monitor,
            self.system_id,
            self.compose,
            self.scope,
            self.tls,
            places,
            self.secrets,
            self.clients,
        )

    @property
    def secrets(self) -> HostSecrets | None:
        """The object that reads passwords from the manager's configuration on the nodes, over SSH.

        It is None if no node's host both runs Patroni or pg_autoctl, and is reached by SSH.
        """
        nodes = {node.name for node in self.nodes}
        hosts = tuple(
            (self.machine_access(host.name), host.units[program])
            for host in self.hosts
            for program in ("patroni", "pg_autoctl")
            if host.name in nodes and program in host.units and str(host.via).startswith(SSH)
        )
        return host_secrets(hosts, self.tls) if hosts else None

    def machine_access(self, name: str) -> MachineAccess:
        """Return how to run commands on a machine. Raises KeyError."""
        return MachineAccess(self.host(name).via, self.python, self.sudo, self.ssh_options)

    @property
    def tls(self) -> ApiTls:
        """The certificate files for the API of the cluster's manager."""
        return ApiTls(self.api_ca, self.api_cert, self.api_key)

    def node(self, name: str) -> AttachedNode:
        """Return the node with this name. Raises KeyError."""
        return {node.name: node for node in self.nodes}[name]

    def host(self, name: str) -> AttachedHost:
        """Return the machine with this name, even for a node that ``hosts`` does not list. Raises KeyError."""
        if listed := next((host for host in self.hosts if host.name == name), None):
            return listed
        node = self.node(name)
        return AttachedHost(name=name, via=node.via, address=node.address)

    def allows(self, act: str) -> bool:
        """Return whether an action, such as ``switchover``, ``faults=NAME`` or ``shared=HOST``, is allowed."""
        if act.startswith("faults=") and act.removeprefix("faults=") in self.faults:
            return True
        return act == "look" or act in self.allow or (act == "switchover" and ALL_FAULTS in self.allow)

    def require(self, act: str) -> None:
        """Raise UnavailableError unless an action is allowed."""
        if (refusal := self.refusal(act)) is not None:
            raise refusal

    def refusal(self, act: str) -> UnavailableError | None:
        """Return the error for an action that is not allowed, or None.

        Read-only access (``look``) is always allowed.
        """
        if self.allows(act):
            return None
        if (meaning := _MEANINGS.get(act.partition("=")[0])) is None:
            return UnavailableError(
                f"{act or 'this command'} is not available for {self.name}, because it is an attached cluster",
                hint=f"use status, psql or doctor to inspect it; --allow accepts {PERMISSIONS}",
            )
        return UnavailableError(
            f"{self.name} is an attached cluster, and {act} has not been allowed ({meaning})",
            hint=f"to allow it, run outlast attach {self.name} --allow {act}",
        )

    def cluster(self) -> ClusterSpec:
        """Return this cluster as a ``ClusterSpec``, for use in runs and reports. It has no node addresses."""
        nodes = tuple(
            NodeSpec(name=node.name, role="standby" if at else "primary")
            for at, node in enumerate(self.nodes)
        )
        others = [name for name in self.host_names[len(nodes) :] if name not in self.dcs_hosts]
        return ClusterSpec(
            name=self.name,
            system=ATTACHED,
            nodes=nodes,
            dcs=tuple(NodeSpec(name=name) for name in self.dcs_hosts),
            services=tuple(
                ServiceSpec(name=name, kind="monitor" if name in self.monitor_hosts else "host")
                for name in others
            ),
            sync="off" if self.sync == "unknown" else self.sync,
            # ClusterSpec restricts database names, so adapt this one. It is only a label here, because connections
            # use the real name.
            database=as_name(self.database).replace("template1", "template-1"),
            user=LOAD_NAME,
        )


def attached(lab: Lab) -> AttachedSpec:
    """Read the spec that is stored in an attached cluster's lab. Raises ConfigError."""
    return validated(read_document(lab.folder / ATTACHED_NAME))


def validated(document: Document) -> AttachedSpec:
    """Return the attached cluster that a file describes. Raises ConfigError.

    If the file has a section for a platform, such as Kubernetes, the result is that platform's subclass.
    """
    unknown = [key for key in document.data if key not in settings_of(AttachedSpec)]
    platform = next((PLATFORMS[key] for key in unknown if key in PLATFORMS), None)
    return validate(platform.spec_type if platform else AttachedSpec, document)


def as_name(text: str) -> str:
    """Convert text to a valid name. Managers allow more characters than Outlast does, such as dots."""
    return re.sub(r"[^A-Za-z0-9_-]+", "-", text)[:63].strip("-_") or "node"


NO_PASSWORD: Final = "put the password in PGPASSFILE, ~/.pgpass, a service file or PGPASSWORD"
