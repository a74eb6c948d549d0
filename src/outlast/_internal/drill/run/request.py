"""The options of a run. The drill, chaos, suite, soak, matrix and load commands share them."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from outlast._internal.base.config import ClusterSpec, split_overrides
from outlast._internal.base.config.imported import require_own_manager
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import in_use


def _ignore(_text: str) -> None:
    """Discard a progress message."""


@dataclass(frozen=True, slots=True)
class RunRequest:
    """The options that the user chose for a run.

    Attributes:
        seed: Determines the random choices of the faults and the workloads.
        replay: The command that repeats the run. Reports display it.
        system: A preset or a cluster file. None means that the drill or the suite chooses.
        lab: The name of a running lab to use as it is. None means that a new lab is started.
        overrides: ``key=value`` settings for the cluster and the drill.
        keep: Whether to leave a new lab running afterwards.
        say: Receives progress messages.
        new_folder: Creates the directory for a run, given its name.
        accept_differences: Whether the user accepts that the lab differs from their configuration files. This turns
            on the cluster setting of the same name, even for a lab that is already running.
    """

    seed: int
    replay: str = ""
    system: str | None = None
    lab: str | None = None
    overrides: Sequence[str] = ()
    keep: bool = False
    say: Callable[[str], None] = _ignore
    new_folder: Callable[[str], Path] = new_run_folder
    accept_differences: bool = False

    @property
    def cluster_overrides(self) -> tuple[str, ...]:
        """The overrides that apply to the cluster. Raises ConfigError for an unknown key."""
        return split_overrides(self.overrides)[0]

    @property
    def drill_overrides(self) -> tuple[str, ...]:
        """The overrides that apply to the drill. Raises ConfigError for an unknown key."""
        return split_overrides(self.overrides)[1]

    @contextlib.asynccontextmanager
    async def cluster(self, spec: ClusterSpec, name: str) -> AsyncIterator[Cluster]:
        """Yield the cluster of the requested lab, or start a new one for the duration of the block.

        Args:
            name: The start of a new lab's name.

        Raises:
            UnavailableError, ClusterError, HostError: The cluster could not be started.
        """
        require_own_manager(spec)
        if self.lab is not None:
            async with in_use(lookup.attach(self.lab, "load")) as cluster:
                yield cluster
            return
        name = lifecycle.free_name(name) if self.keep else lifecycle.unique_name(name)
        async with lifecycle.temporary(spec, name, self.say, keep=self.keep) as up:
            yield up.cluster
