"""Faults on sealed hosts: a command of the user's, and the changes that the usual faults need here."""

from __future__ import annotations

import copy
import random
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast._secrets import redacted_value, secrets_in
from outlast.errors import UnsuitableError
from outlast.faults.network.net_partition import NetPartition
from outlast.faults.operator_commands import Operation
from outlast.faults.process.dcs import DcsSignal
from outlast.faults.process.process_signal import ProcessSignal, process_name
from outlast.net.base import Rule
from outlast.plugins._stack.section import SYSTEM, facts_of
from outlast.plugins._stack.services import STORES
from outlast.sdk import (
    JSON,
    Cluster,
    ConfigError,
    DrillSpec,
    Effect,
    Fault,
    Injection,
    Param,
    StalledError,
    number,
)

SIGNALLED: Final = "signalled"
_UNSUPPORTED: Final = (
    *(
        "bit_flip",
        "crash_loop",
        "dcs_slow",
        "memory_limit",
        "oom_kill",
        "postmaster_oom_kill",
        "stop_all_start_all",
    ),
    *("torn_page", "wal_burst", "wal_full", "walreceiver_block"),
)
"""They rely on the paths, process ids or one-program hosts of a generated lab."""


class RunCommand(Operation):
    """A step of a runbook. If it fails or hangs, so does the drill."""

    name = "command"
    about = "run a shell command on a host whose files run as written"
    params = (
        Param("run", "true", "", "the command"),
        Param("user", "root", "", "the user who runs it"),
        Param("timeout_s", 60.0, "s", "how long it may take"),
    )

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Only a sealed host may run the user's commands."""
        return (
            None
            if cluster.spec.system == SYSTEM
            else "it requires a directory of your own files (--system DIR)"
        )

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse a command or a user that is not text."""
        number(params, "timeout_s", 1)
        for key in ("run", "user"):
            if not isinstance(params[key], str) or not params[key]:
                raise ConfigError(f"the parameter {key} must be text")
        if secrets_in(params["run"]):
            raise ConfigError(
                "the command holds a secret, which reports would show", hint="put it in a script on the host"
            )

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """This step needs no preparation."""
        return Injection(self.name, targets, params, {"id": f"command-{rng.getrandbits(48):x}"})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Run the command on one target after another."""
        from outlast.plugins._stack.hosts import run_on  # here: listing the faults must stay quick

        params = injection.params
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            (host.folder / str(injection.details["id"])).unlink(missing_ok=True)
            try:
                # Through stdin, because arguments are visible to the machine's other users.
                done = await run_on(
                    host,
                    "bash",
                    "-ec",
                    'eval "$(cat)"',
                    user=str(params["user"]),
                    timeout_s=number(params, "timeout_s"),
                    stdin=str(params["run"]).encode(),
                )
            except TimeoutError as error:
                raise StalledError(str(error)) from error
            if done.code:
                output = redacted_value((done.stderr or done.stdout).strip())[-300:]
                raise StalledError(f"the command on {target} exited with status {done.code}: {output}")
            await host.put(str(injection.details["id"]), b"")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """The command has succeeded on every target."""
        done = all(
            (cluster.lab.hosts[name].folder / str(injection.details["id"])).exists()
            for name in injection.targets
        )
        return Effect(done, "the command succeeded" if done else "the command did not succeed")


class UnitSignal(ProcessSignal):
    """Notes the unit that it signals. Healing starts only that one, and no other that the cluster has stopped."""

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Note the unit, and signal."""
        for target in injection.targets:
            name = process_name(cluster, target, str(injection.params["process"])).replace(
                "postmaster", "postgres"
            )
            if unit := facts_of(cluster.spec)["hosts"][target]["units"].get(name):
                await cluster.lab.hosts[target].put(f"{SIGNALLED}/{unit}", b"")
        await super().act(cluster, injection)


class SharedHostDcsSignal(DcsSignal, UnitSignal):
    """Signals only the DCS on a host that runs other programs too, and keeps its unit from restarting it."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Needs a DCS."""
        return None if cluster.spec.dcs else "this cluster has no DCS"

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Find the members' processes."""
        store = next(
            name
            for name in STORES
            if name in facts_of(cluster.spec)["hosts"][cluster.spec.dcs[0].name]["units"]
        )
        return await ProcessSignal.prepare(self, cluster, targets, {"process": store}, rng)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Hold the units, and signal."""
        from outlast.plugins._stack.hosts import run_on  # here: listing the faults must stay quick

        for target in injection.targets:
            unit = facts_of(cluster.spec)["hosts"][target]["units"][str(injection.params["process"])]
            await run_on(cluster.lab.hosts[target], "systemctl", "outlast-hold", unit)
        await super().act(cluster, injection)


class OwnPortsPartition(NetPartition):
    """Blocks the ports that the user's programs listen on, where a partition concerns only one program."""

    def rules(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> list[Rule]:
        """Return the usual rules with those ports."""
        facts = facts_of(cluster.spec)
        servers = sorted({host["port"] for host in facts["hosts"].values()} - {0})
        ports = tuple(facts["dcs_ports"] if params["kind"] == "dcs-only" else servers)
        return [
            replace(rule, ports=rule.ports and ports) for rule in super().rules(cluster, targets, params, rng)
        ]


def adapted(kind: Fault) -> Fault:
    """Return a fault in the form that works on sealed hosts, or one that says why there is none."""
    if isinstance(kind, DcsSignal):
        return SharedHostDcsSignal(
            kind.name, kind.about, kind.number, "dcs-member" if kind.on == "dcs-leader" else kind.on
        )
    if type(kind) is NetPartition:
        return OwnPortsPartition()
    if type(kind) is ProcessSignal:
        return UnitSignal(kind.name, kind.about, kind.number)
    if kind.name in _UNSUPPORTED:
        kind = copy.copy(kind)
        reason = "it does not support files that run as written; use it on a cluster file from outlast import"
        vars(kind)["unavailable_reason"] = lambda _cluster: reason
    return kind


def check_targets(drill: DrillSpec) -> None:
    """Raise UnsuitableError for the target ``dcs-leader``: Outlast does not log in to the user's DCS."""
    for index, entry in enumerate(drill.timeline):
        if "dcs-leader" in (entry.on or ""):
            raise UnsuitableError(
                "the leader of your DCS is not known",
                file=f"drill {drill.name}",
                key=f"timeline.{index}.on",
                hint="use dcs-member, dcs-majority or a host's name",
            )
