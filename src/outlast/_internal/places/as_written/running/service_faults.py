"""Faults that use the service manager of a sandboxed lab host: stopping one service, and a clean shutdown."""

from __future__ import annotations

import asyncio
import random
import signal
from collections.abc import Collection, Coroutine, Mapping
from typing import TYPE_CHECKING, Final, cast

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, Param
from outlast._internal.drill.faults.host.host_power_off import HostPowerOff
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.process.process_signal import check_process, find, process_name
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import SHUTDOWN_S
from outlast._internal.places.as_written.section import SYSTEM
from outlast._internal.results.history.history import Ending

if TYPE_CHECKING:
    from outlast._internal.places.as_written.running.control import HostControl

DRAIN_S: Final = 3.0
"""How many seconds a stopping pooler may wait for its clients before it is killed.

The workload keeps its connections open, so without this limit the stop could last until the unit's timeout.
"""
POOLERS: Final = ("pgbouncer", "pgpool")
_NEEDS_OWN_FILES: Final = "it requires a directory of your own files (--system DIR)"


async def _draining(
    control: HostControl, host: str, programs: Collection[str], stop: Coroutine[object, object, None]
) -> None:
    """Await `stop`, and kill any pooler in `programs` that is still running after `DRAIN_S`."""
    stopping = asyncio.create_task(stop)
    try:
        while not (await asyncio.wait({stopping}, timeout=DRAIN_S))[0]:
            for program in set(POOLERS).intersection(programs):
                if pids := await control.process_ids(host, program):
                    await control.lab.hosts[host].signal(signal.SIGKILL, pids=pids)
        stopping.result()
    finally:
        stopping.cancel()


class OnSealedHosts(Fault):
    """A fault that needs the sandboxed hosts of a lab that runs the user's own files.

    Only those hosts have units, and the user's commands must not run outside a sandbox.
    """

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return None if cluster.spec.system == SYSTEM else _NEEDS_OWN_FILES


class ServiceStop(OnSealedHosts):
    """Stops a service with ``systemctl stop``.

    Unlike ``process_stop``, this uses the unit's stop settings, also stops the units that require the service, and
    triggers no automatic restart.
    """

    name = "service_stop"
    about = "stop a service with systemctl"
    mechanism = Mechanism.SIGNAL
    params = (Param("process", "manager", "", "the program whose unit is stopped, such as pgbouncer"),)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a program that has no unit on a target."""
        for target in targets:
            check_process(cluster, target, str(params["process"]))
            if self.unavailable_reason(cluster):  # The hosts of such a lab have no units.
                continue
            units = cast("HostControl", cluster).services(target)
            if (program := process_name(cluster, target, str(params["process"]))) not in units:
                raise ConfigError(
                    f"{program} has no unit on {target}", hint=f"choose one of: {', '.join(units)}"
                )

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record on which targets the program runs."""
        self.check_hosts(cluster, targets, params)
        ran: list[JSON] = [name for name in targets if await find(cluster, name, str(params["process"]))]
        return Injection(self.name, targets, params, {"ran": ran})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Stop the unit on one target after another."""
        control = cast("HostControl", cluster)
        for target in injection.targets:
            program = process_name(cluster, target, str(injection.params["process"]))
            await _draining(control, target, [program], control.stop_service(target, program))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the program ran before, and does not run now."""
        process = str(injection.params["process"])
        for target in injection.targets:
            if target not in cast("list[str]", injection.details["ran"]):
                return Effect(False, f"{process} was not running on {target}")
            if await find(cluster, target, process):
                return Effect(False, f"{process} is still running on {target}")
        return Effect(True, f"{process} on {', '.join(injection.targets)}: stopped")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the user's own script, or a reset of the host, has started the program again."""
        process, (target,) = str(injection.params["process"]), injection.targets
        if await find(cluster, target, process):
            return End(Ending.RECOVERED, f"{process} on {target} was started again")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Start the unit. As with ``systemctl start``, the units that require it stay stopped."""
        await bring_back(cluster, injection.targets)


class HostShutdown(OnSealedHosts, HostPowerOff):
    """Shuts a host down cleanly. Healing the fault boots the host, which then starts only its enabled units."""

    name = "host_shutdown"
    about = "stop a host's services in order and power it off"

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Stop the services of all targets at once, and then power the hosts off."""
        control = cast("HostControl", cluster)
        running = [name for name in injection.targets if cluster.lab.hosts[name].is_on]
        await asyncio.gather(
            *(
                _draining(control, name, control.services(name), control.stop_services(name, SHUTDOWN_S))
                for name in running
            )
        )
        await super().act(cluster, injection)
