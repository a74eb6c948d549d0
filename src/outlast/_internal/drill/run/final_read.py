"""The final read, which shows what data survived a run and whether all nodes hold the same data.

The workloads do the reading. This module calls them and merges their results.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import reduce
from pathlib import Path
from typing import Final

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import FinishedLoad, ReadsRestores, Workload
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.routed import RoutedWorkload
from outlast._internal.lab.interfaces.base import Cluster, Progress
from outlast._internal.lab.routes.registry import own_route
from outlast._internal.results.history.history import FaultRecord, FinalRead, RestoredRead

_RESTORABLE: Final = "restorable"


@dataclass(frozen=True, slots=True)
class FinalReader:
    """Reads back all the data that a run wrote."""

    load: FinishedLoad

    async def read(self) -> FinalRead:
        """Read all the data. Call this after the faults are healed and the writers have stopped.

        Each node is compared after it has caught up with everything that was committed. A node that does not
        catch up in time is reported as missing.

        Raises:
            ClusterError: Nothing can be read.
        """
        load = self.load
        groups: dict[Callable[[FinishedLoad], Awaitable[FinalRead]], list[Workload]] = {}
        for workload in load.workloads:
            groups.setdefault(workload.read_back, []).append(workload)
        reads = []
        for read_back, workloads in (groups or {_stand_in(load.cluster).read_back: []}).items():
            names = {workload.name for workload in workloads}
            configs = [config for config in load.configs if config.workload in names]
            reads.append(await read_back(load._replace(workloads=workloads, configs=configs)))
        return reduce(_merged, reads)


def final_reader(
    cluster: Cluster,
    drill: DrillSpec,
    routed: Sequence[WorkerConfig],
    folder: Path,
    *,
    recovered: bool,
    excused: Collection[str] = (),
) -> FinalReader:
    """Return the object that reads back, at the end of a run, what the drill's workloads wrote.

    Args:
        routed: The configuration of each workload's first worker process. For the other arguments, see
            ``FinishedLoad``.
    """
    workloads = [WORKLOADS[name] for name in drill.workload]
    return FinalReader(FinishedLoad(cluster, workloads, routed, folder, recovered, excused))


def check_restorable(drill: DrillSpec, cluster: Cluster) -> None:
    """Raise UnavailableError or ConfigError if a drill asks for a restore that is impossible or would prove nothing."""
    if drill.checks.get(_RESTORABLE, False):
        _restorer(drill, cluster).check_restorable(drill, cluster)


async def read_restored(
    cluster: Cluster, drill: DrillSpec, faults: Sequence[FaultRecord], progress: Progress
) -> RestoredRead | None:
    """Restore a backup and read it, if the drill asks for that."""
    if not drill.checks.get(_RESTORABLE, False):
        return None
    return await _restorer(drill, cluster).read_restored(cluster, drill, faults, progress)


def _restorer(drill: DrillSpec, cluster: Cluster) -> ReadsRestores:
    workloads: Sequence[object] = [WORKLOADS[name] for name in drill.workload] or [_stand_in(cluster)]
    for workload in workloads:
        if isinstance(workload, ReadsRestores):
            return workload
    raise UnavailableError(
        f"{drill.name} restores from a WAL archive, but {cluster.spec.name} has no archive",
        hint="run the drill in a new lab with --set backup=on",
    )


def _stand_in(cluster: Cluster) -> Workload:
    """Return the first registered workload that can connect to the cluster, or else a plain ``RoutedWorkload``.

    A drill without a workload still compares the nodes' data. It uses the returned workload's ``read_back`` for that.
    """
    for workload in WORKLOADS.values():
        with suppress(UnavailableError):
            workload.check_access(cluster, own_route(cluster))
            return workload
    return RoutedWorkload()


def _merged(first: FinalRead, second: FinalRead) -> FinalRead:
    """Combine the final reads of workloads that read back in different ways."""
    contents = {content.node: content for content in first.contents}
    for content in second.contents:
        known = contents.get(content.node, content)
        contents[content.node] = replace(
            known,
            table_hashes={**known.table_hashes, **content.table_hashes},
            row_counts={**known.row_counts, **content.row_counts},
        )
    missing = tuple(dict.fromkeys((*first.missing, *second.missing)))
    strays = {
        node: {**first.strays.get(node, {}), **second.strays.get(node, {})}
        for node in (*first.strays, *second.strays)
    }
    return replace(
        first if first.timeline else second,
        values={**first.values, **second.values},
        contents=tuple(content for node, content in contents.items() if node not in missing),
        missing=missing,
        strays=strays,
    )
