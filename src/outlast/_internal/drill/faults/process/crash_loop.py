"""A crash loop: a helper program on the host kills a process every few seconds, whenever it has come back."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Param, number, pids_of
from outlast._internal.drill.faults.probes import signal_effect
from outlast._internal.drill.faults.process.agent_fault import AgentFault, agents
from outlast._internal.drill.faults.process.base import OnProcesses
from outlast._internal.drill.faults.process.process_signal import check_process, find, process_name
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts


class CrashLoop(OnProcesses, AgentFault):
    """Kills a process repeatedly.

    A helper program on the host, the agent, does the killing. The fault took effect if the original processes are
    gone and the agent is running.
    """

    name = "crash_loop"
    about = "kill a process repeatedly, every few seconds"
    params = (
        Param(
            "process",
            "postgres",
            "",
            "process to kill: postgres (including backends), postmaster, manager (patroni or pg_autoctl) or etcd",
        ),
        Param("every_s", 2.0, "s", "interval between kills"),
    )

    def words(self, params: Mapping[str, JSON]) -> list[str]:
        """Return the helper program's first arguments: ``crash_loop``, the interval and the process to kill."""
        return ["crash_loop", str(number(params, "every_s", 0.1)), str(params["process"])]

    def command(self, cluster: Cluster, params: Mapping[str, JSON]) -> list[str]:
        """Return the full command line of the agent, the helper program that does the killing.

        Where needed, it includes the pid file of the program to kill, and whether to kill that program's children
        too.
        """
        *start, process = self.words(params)
        kind = system(cluster.spec.system)
        program = kind.parent_processes.get(process, process)
        extent = "tree" if program == process else "parent"
        if isinstance(cluster, HasSealedHosts):
            return [*start, ",".join(cluster.command_names(program)), "", extent]
        if program not in kind.pid_files:
            return [*start, process]
        return [*start, program, kind.pid_files[program], extent]

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject invalid parameters, by trying to build the helper program's command line."""
        self.words(params)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a process that a target does not have, or that is a different program on different targets."""
        process = str(params["process"])
        for target in targets:
            check_process(cluster, target, process)
        if len(names := sorted({process_name(cluster, target, process) for target in targets})) > 1:
            raise ConfigError(
                f"{process} refers to different programs on these hosts: {' and '.join(names)}",
                hint="add a separate timeline entry for each program",
            )

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the pids that will be killed first, and choose a random name for the helper program (agent)."""
        params = {**params, "process": process_name(cluster, targets[0], str(params["process"]))}
        first: dict[str, JSON] = {}
        for target in targets:
            first[target] = list(await find(cluster, target, str(params["process"])))
        return Injection(
            self.name, targets, params, {"pids": first, "agent": f"fault:crash{rng.getrandbits(16):04x}"}
        )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the processes were running and are gone, and that the helper program still runs."""
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            first = pids_of(injection, "pids", target)
            killed = await signal_effect(host, first, str(injection.params["process"]), pauses=False)
            if not killed.bit:
                return killed
            if not await agents(host, str(injection.details["agent"])):
                return Effect(
                    False,
                    f"{target}: the process that repeatedly kills {injection.params['process']} is not running",
                )
        return Effect(True, f"{injection.params['process']} is killed every {injection.params['every_s']} s")


FAULTS: Final[tuple[Fault, ...]] = (CrashLoop(),)
