"""The part of ``bench review`` that measures how a review's time grows with the number of clusters or hosts.

It leaves out the command's start-up, which would hide the growth. Each review runs in a new fork, so that none finds
its files parsed already.
"""

from __future__ import annotations

import gc
import multiprocessing
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Final

from benchmarks.case import Case
from outlast._internal.review.files import review_clusters

FACTOR: Final = 10
_CLUSTER: Final = Path(__file__).with_name("sound_cluster")
_MANIFEST: Final = """\
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: shop}
spec:
  instances: 3
  storage: {size: 20Gi}
  backup: {barmanObjectStore: {destinationPath: 's3://backups/'}}
---
apiVersion: postgresql.cnpg.io/v1
kind: ScheduledBackup
metadata: {name: shop}
spec: {cluster: {name: shop}, schedule: '0 0 2 * * *'}
"""
_CONTAINER: Final = """\
  db@:
    image: example/patroni
    command: patroni /etc/patroni.yml
    networks: {default: {ipv4_address: 172.28.0.2@}}
    volumes: [./db@.yml:/etc/patroni.yml]
"""
_PROXY: Final = "  proxy: {image: haproxy, volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg]}\n"
_Files = dict[str, str]


def _manifests(count: int) -> _Files:
    return {"all.yaml": "".join(_MANIFEST.replace("shop", f"shop{number}") for number in range(count))}


def _loose_files(count: int, extra: Mapping[str, str] | None = None) -> _Files:
    cluster = {path.name: path.read_text() for path in _CLUSTER.iterdir()} | dict(extra or {})
    files = {}
    for number in range(count):
        for name, text in cluster.items():
            own = text.replace("shop", f"shop{number}").replace("172.28.0.", f"172.28.{number}.")
            files[f"shop{number}/{name}"] = own
    return files


def _compose_projects(count: int) -> _Files:
    nodes = "".join(_CONTAINER.replace("@", number) for number in "123")
    return _loose_files(count, {"compose.yml": f"services:\n{nodes}{_PROXY}"})


def _hosts(count: int) -> _Files:
    """Return one cluster of `count` hosts, of which the first also runs HAProxy."""
    node = (_CLUSTER / "db1.yml").read_text().replace("172.28.0.21/32", "172.28.1.0/24")
    proxy = (_CLUSTER / "haproxy.cfg").read_text().partition("  server ")[0]
    files = {"hosts": "", "db1/etc/systemd/system-preset/proxy.preset": "enable haproxy.service\n"}
    for number in range(1, count + 1):
        name, address = f"db{number}", f"172.28.1.{number}"
        files["hosts"] += f"{address} {name}\n"
        files[f"{name}/etc/patroni/config.yml"] = node.replace("db1", name).replace("172.28.0.21", address)
        files[f"{name}/etc/systemd/system-preset/node.preset"] = "enable patroni.service\n"
        proxy += f"  server {name} {address}:5432 check port 8008\n"
    return files | {"db1/etc/haproxy/haproxy.cfg": proxy}


LAYOUTS: Final[Mapping[str, tuple[Callable[[int], _Files], int]]] = {
    "clusters in manifests": (_manifests, 30),
    "clusters in loose files": (_loose_files, 6),
    "Compose projects": (_compose_projects, 6),
    "hosts of one cluster": (_hosts, 10),
}
"""What grows, with the function that writes its files, and the smaller number."""


def growth_cases(rounds: int) -> Iterator[Case]:
    """Yield each layout's least CPU time in `rounds` reviews, beside that for a tenth of the clusters or hosts."""
    for name, (files_of, count) in LAYOUTS.items():
        _review_s(files_of(1))  # This imports the rules, and compiles their patterns.
        with multiprocessing.get_context("fork").Pool(1, gc.freeze, maxtasksperchild=1) as forks:
            times_s = forks.map(_review_s, [files_of(count), files_of(count * FACTOR)] * rounds, chunksize=1)
        yield Case(
            f"{count * FACTOR:,} {name}", min(times_s[1::2]), "s", min(times_s[::2]), f"{count} of them"
        )


def _review_s(files: _Files) -> float:
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).parent.mkdir(parents=True, exist_ok=True)
            Path(directory, name).write_text(text)
        started_s = time.process_time()
        review = review_clusters([directory])
        elapsed_s = time.process_time() - started_s
    if len({file for cluster in review.clusters for file in cluster.files}) < len(files.keys() - {"hosts"}):
        raise RuntimeError("the review skipped some of the files, so its time means nothing")
    return elapsed_s
