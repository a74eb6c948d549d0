"""The lab that the tests of a suite share."""

from __future__ import annotations

import json
from contextlib import AsyncExitStack
from dataclasses import replace

from outlast._internal.base.config import ClusterSpec, to_document
from outlast._internal.base.errors import HostError, OutlastError, UnavailableError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import Reservable


class SuiteLabs:
    """Keeps one lab running for as long as consecutive tests need the same cluster and leave it healthy.

    Attributes:
        trouble: Errors from removing labs. They do not change the verdicts of the tests.
    """

    def __init__(self, name: str, request: RunRequest) -> None:
        self._name = name
        # Ignore --keep for an existing lab (--lab), which is never removed anyway.
        self._request = replace(request, keep=request.keep and request.lab is None)
        self._held: tuple[str, Cluster, AsyncExitStack] | None = None
        self.trouble: list[str] = []

    @property
    def up(self) -> Cluster | None:
        """The running cluster, or None if there is none."""
        if self._request.lab is not None:
            return lookup.attach(self._request.lab, "load")
        return self._held[1] if self._held is not None else None

    async def cluster(self, spec: ClusterSpec) -> Cluster:
        """Return the cluster for ``spec``, or that of ``--lab``. Raises UnavailableError, ClusterError or HostError."""
        wanted = json.dumps(to_document(spec), sort_keys=True)
        if self._held is not None and self._held[0] == wanted and self._request.lab is None:
            return self._held[1]
        await self.drop(replaced=True)
        inner = AsyncExitStack()
        is_given = self.up is not None
        try:
            cluster = await inner.enter_async_context(self._request.cluster(spec, f"suite-{self._name}"[:37]))
        except UnavailableError as error:
            # UnavailableError normally skips the test. For an existing lab (--lab), a missing permission would have
            # raised above, in `self.up`. So this error means that the lab is unreachable, which must not be a skip.
            if is_given:
                error.is_skippable = False
            raise
        self._held = (wanted, cluster, inner)
        if isinstance(cluster, Reservable) and (problems := cluster.unreachable_machines()):
            # This must not be a skip: a suite with an expired SSH key would then pass without injecting any fault.
            raise HostError("; ".join(problems))
        return cluster

    def retire(self) -> None:
        """Make sure that no further test reuses the current lab."""
        if self._held is not None:
            self._held = ("", *self._held[1:])

    async def drop(self, *, replaced: bool = False) -> None:
        """Release the current lab. With ``--keep`` it stays running, unless another lab is replacing it."""
        if self._held is not None:
            _spec, cluster, inner = self._held
            self._held = None
            try:
                await inner.aclose()
                if self._request.keep and not replaced:
                    self._request.say(f"leaving lab {cluster.lab.name} running")
                elif self._request.keep:
                    self.trouble += (await take_down(cluster.lab.name)).residue
            except OutlastError as error:
                self.trouble.append(error.message)
