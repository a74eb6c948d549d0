"""Clients that insert unique rows, and remember which were acknowledged."""

from __future__ import annotations

import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from itertools import cycle

from judge.cluster import RealCluster
from judge.site import HOSTS
from judge.sql import QueryFailed, Session

ROUTE = "route"
ROUTE_CLIENTS = 2
PAUSE_S = 0.2


@dataclass(frozen=True)
class Commit:
    """An acknowledged insert. ``client`` is ROUTE, or the host to which the client is pinned."""

    at: float
    key: str
    client: str


class Workload:
    def __init__(self, cluster: RealCluster) -> None:
        self.commits: list[Commit] = []
        self._site = cluster.site
        self.stopping = threading.Event()

    def write(self, client: str, dsns: list[str]) -> None:
        """Insert rows until the workload stops. After an error, go on to the next connection string."""
        for dsn in cycle(dsns):
            with suppress(QueryFailed), closing(Session(self._site, dsn)) as session:
                while not self.stopping.is_set():
                    if client == ROUTE or session.query("select pg_is_in_recovery()") == ["f"]:
                        key = uuid.uuid4().hex
                        session.query(f"insert into orders values ('{key}')")
                        self.commits.append(Commit(time.monotonic(), key, client))
                    self.stopping.wait(PAUSE_S)
            if self.stopping.wait(PAUSE_S / len(dsns)):
                return

    def has_committed_since(self, moment: float) -> bool:
        return any(commit.client == ROUTE and commit.at > moment for commit in self.commits[-100:])


@contextmanager
def running_workload(cluster: RealCluster, *, pinned: bool) -> Iterator[Workload]:
    workload = Workload(cluster)
    clients = [(ROUTE, cluster.route())] * ROUTE_CLIENTS
    if pinned:
        clients += [(host, [cluster.dsn(host)]) for host in HOSTS]
    with ThreadPoolExecutor(len(clients)) as pool:
        writers = [pool.submit(workload.write, *client) for client in clients]
        try:
            yield workload
        finally:
            workload.stopping.set()
    for writer in writers:
        writer.result()
