"""A system: a kind of cluster, and how to bring it up in a lab.

A bring-up calls ``check``, ``prepare``, ``unavailable_reason``, ``deploy``, and then ``complete`` and ``populate`` at
the same time. ``members.py`` has a subclass that does all of it for servers that need only be started.
"""

from __future__ import annotations

import inspect
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Generic, Protocol, TypeVar

from outlast.clusters.diagnosis import Diagnosis, Examination, MachineCheck
from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.errors import ClusterError, ConfigError, UnavailableError, UnsuitableError
from outlast.history._review import ReviewItem
from outlast.history.assessment import UntestedItem
from outlast.hosts.base import Lab
from outlast.systems.assessment import FailureMode, ObservedSymptom, Remedy
from outlast.systems.base import Cluster, Progress
from outlast.systems.defaults import RenderedSettings
from outlast.systems.simulation import Simulator
from outlast.systems.tuning import Knob
from outlast.systems.weaknesses import Weakness
from outlast.unavailable import MayBeUnavailable

ClusterT = TypeVar("ClusterT", bound=Cluster)


class ClusterState(Protocol):
    """The state of a cluster when it came up, to which a lab returns before it is used again."""

    async def restore(self, cluster: Cluster, *, same_primary: bool) -> None:
        """Reset the cluster. Raises ClusterError for a difference that remains, which may be another primary."""
        ...


class System(MayBeUnavailable[ClusterSpec], ABC, Generic[ClusterT]):
    """A kind of cluster. It is stateless, and only ``ports``, ``deploy`` and ``attach`` have no default.

    Attributes:
        name: What ``system:`` in a cluster file says.
        cluster_type: The class of its clusters, so that their capabilities are known before one runs.
        other_builds: The names in ``bin`` that it runs beside its server.
        manager_starts_server: Whether a node's first process starts the others, so that Outlast does not.
        parent_processes: Names for a process without its children, each with the name of the whole tree.
        pid_files: The pid file of such a tree, below its host's directory.
        target_needs: For a symbolic target that this system offers, what another cluster needs to have it.
        dcs_disk_hint: What to do instead of a disk fault on a member of the DCS, which has no disk.
        machine_checks: What ``outlast doctor`` checks on this machine. A check that systems share runs once.
        examinations: What ``outlast doctor --lab`` checks besides the common things, by the name that it prints.
        workload: The workload of ``chaos`` and ``search``. By default, the first that the system's plugin lists.
        weaknesses: What drills are expected to find on it. For each drill, the first that applies counts.
        knob: The timeout that ``tune`` varies. Without one, ``tune`` refuses the system.
        fails_over_slowly: Whether suites allow a failover the time of its outage model, where that is longer.
    """

    name: str
    cluster_type: type[ClusterT]
    other_builds: tuple[str, ...] = ()
    manager_starts_server: bool = False
    parent_processes: Mapping[str, str] = {}
    pid_files: Mapping[str, str] = {}
    target_needs: Mapping[str, str] = {}
    dcs_disk_hint: str | None = None
    workload: str | None = None
    weaknesses: tuple[Weakness, ...] = ()
    knob: Knob | None = None
    fails_over_slowly: bool = False
    machine_checks: Sequence[MachineCheck] = ()
    examinations: Mapping[str, Examination] = {}

    # Before there is a lab

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return which setting this system cannot honour on any machine, or None."""
        return no_tls(spec) or no_watchdog(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run the cluster, or None. An override also returns what is ``illegal``."""
        return self.illegal(spec)

    def check(self, spec: ClusterSpec) -> None:
        """Raise ConfigError or UnavailableError if ``prepare`` or ``populate`` cannot do what spec asks for."""
        if spec.sections["dataset"] is not None:
            raise ConfigError(
                f"a dataset requires PostgreSQL servers, and {spec.system} has none", key="dataset"
            )
        for key in ("data", "extensions"):
            if spec.sections[key]:
                raise UnsuitableError(
                    f"{spec.system} does not support this setting", key=key, hint="remove it"
                )
        check_dataset_rows(spec)
        if spec.backup:
            raise UnavailableError(f"backup=on requires PostgreSQL, which {spec.system} does not use")

    def is_installed(self, spec: ClusterSpec) -> bool:
        """Return False if the cluster's server is not on this machine yet, which ``prepare`` may change."""
        return True

    async def prepare(self, spec: ClusterSpec, folder: Path, progress: Progress) -> ClusterSpec:
        """Provide what the cluster needs before its lab is made in folder, and return the cluster to bring up."""
        return spec

    def server_build(self, spec: ClusterSpec) -> str:
        """Return the name in ``bin`` that the cluster's server comes from."""
        return self.name

    def shared_folders(self, spec: ClusterSpec) -> tuple[str, ...]:
        """Return the directories, below the lab's, that all hosts share."""
        return ()

    def volumes(self, spec: ClusterSpec, node: str) -> Mapping[str, str]:
        """Return a node's further disks by purpose: the directory, below the lab's, where each is mounted."""
        return {}

    @abstractmethod
    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the ports to publish, by NAME or NAME/PURPOSE: the port on the member's own host."""

    # Bring-up

    @abstractmethod
    async def deploy(self, lab: Lab, spec: ClusterSpec, progress: Progress) -> ClusterT:
        """Put the cluster on a fresh lab and return once its primary takes writes.

        Raises ClusterError, with the node's last log lines, when it does not come up in time.
        """

    async def complete(self, cluster: ClusterT, progress: Progress) -> None:
        """Wait until a deployed cluster's view is ready. Raises as ``deploy`` does."""

    async def populate(self, cluster: ClusterT, progress: Progress) -> None:
        """Load the initial data while the standbys join. Services start afterwards."""

    async def _load_data(self, cluster: ClusterT, progress: Progress) -> None:
        """Load the user's own files into the healthy cluster, and wait until every member has their contents."""

    @abstractmethod
    def attach(self, lab: Lab, spec: ClusterSpec) -> ClusterT:
        """Return the cluster that runs in a lab that was deployed before."""

    # Targets of faults

    def may_be_synchronous(self, spec: ClusterSpec) -> bool:
        """Return whether the cluster can have a ``sync-standby``."""
        return spec.sync != "off"

    def target_hosts(self, spec: ClusterSpec, target: str) -> tuple[str, ...]:
        """Return the hosts that a symbolic target of this system may be. It is the one whose state has its name."""
        return ()

    # Reuse of a lab

    def reuse_obstacle(self, spec: ClusterSpec) -> str | None:
        """Return why the cluster cannot be reset for another run, or None if ``take_baseline`` works."""
        return f"the data of a {spec.system} cluster cannot be reset"

    async def take_baseline(self, cluster: ClusterT) -> ClusterState:
        """Return the present state of a healthy cluster. Raises ClusterError."""
        raise ClusterError(f"the data of a {cluster.spec.system} cluster cannot be reset")

    # Assessment

    def failures(self, spec: ClusterSpec) -> Sequence[FailureMode]:
        """Return the failures that ``assess`` tries on this cluster, the most dangerous first."""
        return ()

    def untested_failures(self, spec: ClusterSpec) -> Sequence[UntestedItem]:
        """Return the failures that a user would expect and that ``failures`` leaves out, each with the reason."""
        return ()

    def remedies(self, spec: ClusterSpec, symptom: ObservedSymptom) -> Sequence[Remedy]:
        """Return the changes of settings that may remove a finding, the smallest first."""
        return ()

    def advice(self, spec: ClusterSpec, symptom: ObservedSymptom) -> str:
        """Return what helps against a finding that no setting removes, or ""."""
        return ""

    def intended_wait(self, spec: ClusterSpec, symptom: ObservedSymptom) -> str:
        """Return why the settings stop writes on purpose for as long as this drill's faults last, or ""."""
        return ""

    def _remedied(self, spec: ClusterSpec, settings: Mapping[str, object]) -> ClusterSpec | None:
        """Return the cluster with a remedy, or None if ``--set`` applies it. Raises UnavailableError."""
        return None

    def _packed(self, spec: ClusterSpec) -> bytes:
        """Return what ``outlast drill --packed`` needs to run this cluster without the user's files, if anything."""
        return b""

    def _review(self, spec: ClusterSpec) -> tuple[ReviewItem, ...] | None:
        """Return the review of the files that a cluster runs, or None if it runs none of the user's."""
        return None

    def _unrepaired(self, spec: ClusterSpec) -> ClusterSpec:
        """Return the cluster without the lab's workarounds for its programs' defects, unless the user asks for them."""
        return spec

    def _loop_query(self, spec: ClusterSpec) -> str:
        """Return SQL whose result changes with each round of the manager's loop on a node, or ""."""
        return ""

    _review_module = ""
    """The package that reviews this manager's files. It has a function ``check``, and ``rules.yaml``."""
    _extra_start_s = 0.0
    """How much longer than most its labs take to start."""

    def _simulated(self, spec: ClusterSpec) -> ClusterSpec:
        """Return the cluster whose simulation proposes drills for this one."""
        return spec

    def simulation_obstacle(self, spec: ClusterSpec) -> str | None:
        """Return why the cluster cannot be simulated, or None if ``simulator`` works."""
        return f"{spec.system} does not support simulation"

    def simulator(self, spec: ClusterSpec) -> AbstractContextManager[Simulator]:
        """Return a simulation of the cluster. Raises UnavailableError."""
        raise UnavailableError(f"{spec.system} does not support simulation")

    # Reports

    def log_rules(self) -> list[Path]:
        """Return the files of rules that name causes, in order: ``causes.yaml`` beside its class and its bases."""
        modules = (getattr(inspect.getmodule(base), "__file__", None) for base in type(self).__mro__)
        paths = dict.fromkeys(Path(module).with_name("causes.yaml") for module in modules if module)
        return [path for path in paths if path.is_file()]

    def rendered_settings(self, spec: ClusterSpec) -> Sequence[RenderedSettings]:
        """Return the settings that a lab gives each program. A report lists those that differ from the defaults."""
        return ()

    def installed_versions(self, spec: ClusterSpec) -> Mapping[str, str]:
        """Return the versions, by program, that are known without a running cluster."""
        return {}

    async def reported_versions(self, cluster: ClusterT) -> Mapping[str, str]:
        """Return the versions that its programs report at the end of a run. Leave out one that does not answer."""
        return {}

    async def trial(self) -> Diagnosis | None:
        """Start, use and remove a small cluster for ``outlast doctor``. None if the system has no such check."""
        return None


def check_dataset_rows(spec: ClusterSpec) -> None:
    """Raise ConfigError for a number of rows without a dataset."""
    if spec.dataset_rows and spec.sections["dataset"] is None:
        raise ConfigError(
            "this setting requires a dataset",
            key="dataset_rows",
            hint="choose one, for example with --set dataset=healthcare",
        )


async def publish(
    lab: Lab, spec: ClusterSpec, ports: Mapping[str, int], member: NodeSpec | ServiceSpec
) -> None:
    """Publish a member's ports: each where the spec pins it, or else at a free port."""
    for name, port in ports.items():
        if name.split("/")[0] == member.name:
            await lab.publish(name, member.address, port, spec.ports.get(name))


def no_tls(spec: ClusterSpec) -> str | None:
    """Return the refusal of ``tls=on`` for a system without TLS, or None."""
    return (
        f"this version of Outlast does not support TLS for {spec.system}; set tls=off" if spec.tls else None
    )


def no_watchdog(spec: ClusterSpec) -> str | None:
    """Return the refusal of ``watchdog=on`` for a system without a manager, or None."""
    return (
        f"{spec.system} has no cluster manager for a watchdog to monitor; set watchdog=off"
        if spec.watchdog
        else None
    )
