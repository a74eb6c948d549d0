"""Faults that run the user's own commands (IPMI, a cloud API, a hypervisor), and powering off containers."""

from __future__ import annotations

from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.drill.faults.proofs import (
    on_every_target,
)
from outlast._internal.lab.hosts.attached.transport import DOCKER
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.steps import MachineAction, SteppedFault
from outlast._internal.places.attached.machines import HERE
from outlast._internal.places.attached.spec import AttachedSpec, FaultHook


def is_container_switch(name: str, attached: AttachedSpec) -> bool:
    """Return whether the fault is a power-off and every node is a Docker container."""
    return name == "host_power_off" and all(str(node.via).startswith(DOCKER) for node in attached.nodes)


class HookFault(SteppedFault):
    """A fault that runs a hook, which is a set of the user's own commands, on this machine.

    A hook has the commands ``inject``, ``prove`` and ``heal``. The fault took effect if ``prove`` fails before the
    injection and succeeds after it.
    """

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why this machine's agent, which runs the hooks, is unavailable, or None."""
        return self.machines.problems.get(HERE)

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Return the hook's commands, after checking that ``prove`` fails without the fault."""
        if (await self._proof(target)).bit:
            raise HostError(
                f"the 'prove' command of the hook {self.name} succeeds on {target} even before the fault is "
                "injected, so it cannot confirm the fault"
            )
        hook = self._hook(target)
        return MachineAction(HERE, [self.command(hook.inject, target)], [self.command(hook.heal, target)])

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Run the ``prove`` command for each target."""
        return on_every_target([await self._proof(target) for target in injection.targets])

    def _hook(self, target: str) -> FaultHook:
        return self.attached.hooks[self.name]

    def _shows(self, code: int, output: str) -> bool:
        return code == 0

    async def _proof(self, target: str) -> Effect:
        argv, timeout_s = (
            self.command(self._hook(target).prove, target)["run"],
            self.attached.command_timeout_s,
        )
        code, output = await (await self.machines.agent(HERE)).ask(
            "run", timeout_s, argv=argv, timeout_s=timeout_s
        )
        return Effect(
            self._shows(code, output),
            f"{target}: {argv[0]} exited with status {code}" + (output and f": {output}"),
        )


class ContainerPowerOff(HookFault):
    """Powers a container off with ``docker kill``, and heals it with ``docker start``.

    The commands run on this machine, because an agent inside the container would die with it.
    """

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the containers have no working agents, or None. The agents verify each container's identity."""
        return self.machines.lacks(filters=False)

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Return the commands that kill and start the container.

        Raises HostError if the container was started with ``--rm``, because it could not be started again.
        """
        await self.machines.facts(target)
        argv = ["docker", "inspect", "--format={{.HostConfig.AutoRemove}}", self._hook(target).inject[-1]]
        here = await self.machines.agent(HERE)
        if await here.ask("run", argv=argv, timeout_s=self.attached.command_timeout_s) != [0, "false"]:
            raise HostError(f"{target}: its container was started with --rm, so Docker would remove it")
        return await super().action(target, injection)

    def _hook(self, target: str) -> FaultHook:
        container = str(self.attached.node(target).via).removeprefix(DOCKER)
        return FaultHook(
            inject=("docker", "kill", container),
            prove=("docker", "inspect", "--format={{.State.Status}}", container),
            heal=("docker", "start", container),
        )

    def _shows(self, code: int, output: str) -> bool:
        return output == "exited"
