"""A test's cluster that reuses the lab of an earlier test, if that lab is still healthy."""

from __future__ import annotations

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.conclude import recover
from outlast._internal.drill.run.kept_lab import KeptLab, is_symmetric, reuse_obstacle
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.interfaces.base import Cluster


class ReusedCluster(OwnCluster):
    """A cluster that borrows its lab from a ``KeptLab``, which keeps a lab running between tests.

    The settings are copied from the cluster ``fresh``. After the test, the lab stays running unless a fault may
    have changed it permanently.
    """

    def __init__(self, fresh: OwnCluster, kept: KeptLab) -> None:
        assert fresh.requested_spec is not None
        if reason := reuse_obstacle(fresh.requested_spec):
            raise ConfigError(reason, key="reuse")
        super().__init__(
            fresh.requested_spec,
            fresh.name,
            fresh.limits,
            keep=fresh.keep,
            fast_forward=fresh.uses_fast_forward,
        )
        self._kept = kept

    async def _bring_up(self) -> Cluster:
        spec = self.requested_spec
        assert spec is not None
        return await self._kept.take(spec, spec.name, self._say, same_primary=not is_symmetric(spec))

    async def _leave(self) -> None:
        assert self._injections is not None
        await self._injections.heal_all()
        if self.keep:
            await lifecycle.keep_lab(self.running)
            self._kept.forget()
        elif reuse_obstacle(self.spec, (injected.fault for injected in self.injected)):
            await self._kept.drop()
        else:
            # If the cluster does not recover, the next test detects that and gets a fresh lab.
            await recover(self.running, self.limits.ready_s, ())
