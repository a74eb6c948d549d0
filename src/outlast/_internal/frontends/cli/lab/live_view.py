"""The live terminal view of a lab: its nodes and faults, and the throughput and downtime of the current run."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator
from typing import Final

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import OutlastError
from outlast._internal.drill.faults import journal
from outlast._internal.frontends.cli.console import Reporter, Watcher, table
from outlast._internal.frontends.cli.lab.node_lines import headline, node_rows
from outlast._internal.lab.clusters.shown_view import shown_view
from outlast._internal.lab.interfaces.base import Cluster, ClusterView
from outlast._internal.lab.interfaces.patience import Patience
from outlast._internal.results.history.live import Live, read_live
from outlast._internal.results.report.literal import literal_text

WATCH_S: Final = 1.0
RATES_KEPT: Final = 48
NO_ACK_S: Final = 1.0
_BLOCKS: Final = "▁▂▃▄▅▆▇█"


def sparkline(rates: list[float]) -> str:
    """Return a sparkline that is scaled to the highest rate. A ``·`` means that nothing was acknowledged."""
    top = max(rates, default=0.0)
    return "".join(
        "·" if rate <= 0 or not top else _BLOCKS[min(len(_BLOCKS) - 1, int(rate / top * len(_BLOCKS)))]
        for rate in rates
    )


def node_table(view: ClusterView) -> Table:
    """Return the nodes as a table."""
    head, *rows = node_rows(view.nodes)
    shown = table(*head)
    for row in rows:
        shown.add_row(*map(Text, row))
    return shown


class Watched:
    """Renders successive samples of one lab, and keeps the recent commit rates for the sparkline."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._patience = Patience()
        self._rates: deque[float] = deque(maxlen=RATES_KEPT)

    async def look(self) -> tuple[str, RenderableType, str]:
        """Sample the lab. Return a headline, a live display for a terminal, and a one-line summary for plain output.

        The summary omits rates and counts, so that it changes only when something has happened.
        """
        cluster = self._cluster
        view = await shown_view(cluster, self._patience)
        live = read_live(cluster.lab.folder)
        if live is not None and not live.is_running:
            live = None
        faults = self._faults()
        parts: list[RenderableType] = [node_table(view)]
        phrases = [_node_words(view)]
        if view.writable is False:
            phrases.append("not writable")
        if live is not None:
            self._rates.append(live.rate_per_s)
            parts += [Text(""), self._run(live)]
            phrases.append(
                f"{live.drill}: {live.phase}" + (", NO COMMITS" if live.outage_s > NO_ACK_S else "")
            )
        if faults:
            parts += [Text.assemble(("faults    ", "bold"), literal_text("; ".join(faults)))]
            phrases.append(f"faults: {'; '.join(faults)}")
        return headline(view, cluster), Group(*parts), "; ".join(phrases)

    def _run(self, live: Live) -> Text:
        out = live.outage_s > NO_ACK_S
        counter = f"no commits for {live.outage_s:.1f} s" if out else "none"
        counts = f"; {live.ok:,} succeeded, {live.fail:,} failed, {live.info:,} unknown"
        return Text.assemble(
            ("run       ", "bold"),
            literal_text(f"{live.drill}: {live.phase}, {live.elapsed_s:.0f} of {live.duration_s:.0f} s\n"),
            ("commits   ", "bold"),
            f"{sparkline(list(self._rates))} {live.rate_per_s:.0f}/s",
            "" if live.p99_ms is None else f", p99 latency {live.p99_ms:.1f} ms",
            # Omit the counts if they are all zero, because a user's program may report no operations.
            counts if live.ok or live.fail or live.info else "",
            "\n",
            ("downtime  ", "bold"),
            (counter, "bold red" if out else ""),
            f" (longest so far: {live.outage_worst_s:.1f} s)",
        )

    def _faults(self) -> list[str]:
        with contextlib.suppress(OutlastError, OSError):
            return [
                f"{entry.injection.fault} on {', '.join(entry.injection.targets)}"
                for entry in journal.entries(self._cluster.lab)
            ]
        return []


async def watch(cluster: Cluster, end_ns: int | None, show: Watcher) -> None:
    """Show a lab every second, until cancelled or until ``end_ns``."""
    watched = Watched(cluster)
    while True:
        show(*await watched.look())
        if end_ns is not None and now_ns() >= end_ns:
            return
        await asyncio.sleep(WATCH_S)


@contextlib.asynccontextmanager
async def shown_below(cluster: Cluster, progress: Reporter) -> AsyncIterator[None]:
    """Show a lab below the progress line for the duration of a ``with`` block. This works only on a terminal."""
    if not progress.is_live:
        yield
        return

    async def show() -> None:
        watched = Watched(cluster)
        while True:
            with contextlib.suppress(OutlastError, OSError):
                _, body, _ = await watched.look()
                progress.show_below(body)
            await asyncio.sleep(WATCH_S)

    task = asyncio.create_task(show())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        progress.show_below(None)


def _node_words(view: ClusterView) -> str:
    return ", ".join(
        f"{node.name} {node.role} {node.state}{'' if node.healthy else ' (!)'}" for node in view.nodes
    )
