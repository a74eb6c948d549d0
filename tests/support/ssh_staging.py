"""A Patroni lab with an sshd on each node, and the cluster file that attaches it."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from labs import lab_up
from program import command
from strangers import serve_ssh, start_patroni, traces, write_json
from waiting import until

from outlast._internal.base.config import load_cluster, to_document
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.places.attached.attachment import attach, read_file
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.spec import OFFERED_FAULTS
from outlast._internal.systems.patroni.settings import REST_PORT, REST_USER


@dataclass
class Staging:
    ours: Cluster
    home: Path
    document: dict[str, Any]

    @property
    def nodes(self) -> list[str]:
        return [node.name for node in self.ours.spec.nodes]

    def file(self, **keys: Any) -> str:
        return write_json(self.home / "staging.json", self.document | keys)

    def attach(self, **keys: Any) -> None:
        asyncio.run(attach(read_file(Path(self.file(**keys))), ()))

    def traces(self) -> str:
        return traces(self.ours.lab, self.nodes)

    def spare(self) -> str:
        """Return the standby that commits do not wait for."""
        return next(node.name for node in asyncio.run(self.ours.view()).nodes if node.sync == "async")

    def wait_until_as_before(self) -> None:
        until(lambda: not self.traces(), "nothing of ours to be left")
        asyncio.run(wait_until_ready(self.ours, 90))

    @contextmanager
    def drill(self, fault: str, node: str) -> Iterator[subprocess.Popen[str]]:
        """Run a drill whose fault would last for minutes, and kill Outlast when the block ends."""
        timeline = [{"at": 0.2, "fault": fault, "on": node}]
        drill = {
            "name": "long",
            "workload": {"append": {"clients": 1, "rate": 5}},
            "timeline": timeline,
            "duration": 600,
        }
        words = command("drill", write_json(self.home / "long.json", drill), "--lab", "staging")
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as tool:
            try:
                assert tool.stderr is not None
                said = ""
                while "load for" not in said:
                    line = tool.stderr.readline()
                    assert line, said
                    said += line
                yield tool
            finally:
                tool.kill()


@contextmanager
def staging_lab(tmp_path_factory: pytest.TempPathFactory, *settings: str) -> Iterator[Staging]:
    home = tmp_path_factory.mktemp("home")

    async def describe(ours: Cluster) -> dict[str, Any]:
        lab, nodes = ours.lab, [node.name for node in ours.spec.nodes]
        await serve_ssh(lab, nodes, home)
        rest = {
            node: await lab.publish(f"{node}/api", lab.hosts[node].address, REST_PORT, None) for node in nodes
        }
        apis = {node: f"http://127.0.0.1:{rest[node].port}" for node in nodes}
        places = ",".join(f"127.0.0.1:{lab.published[node].port}" for node in nodes)
        found: dict[str, Any] = to_document(
            await discover([f"postgresql://postgres@{places}/postgres", apis[nodes[0]]], "staging")
        )
        return found | {
            "nodes": [
                node | {"api": apis[node["name"]], "via": f"ssh://root@{node['name']}"}
                for node in found["nodes"]
            ],
            "ssh_options": ["-F", str(home / "ssh_config")],
            "dcs": [f"{member.address}:2379" for member in ours.spec.dcs],
            "start": start_patroni(lab),
            "allow": ["load", "switchover", "faults=" + ",".join(OFFERED_FAULTS)],
        }

    spec = load_cluster("patroni", settings or ["profile=fast"])
    with lab_up(tmp_path_factory.mktemp("ours"), "ours", spec), pytest.MonkeyPatch.context() as patch:
        ours = lookup.attach("ours")
        patch.setenv("PGPASSFILE", str(ours.credentials.passfile))
        patch.setenv("PATRONI_RESTAPI_USERNAME", REST_USER)
        patch.setenv("PATRONI_RESTAPI_PASSWORD", ours.credentials.password(REST_USER))
        yield Staging(ours, home, asyncio.run(describe(ours)))
