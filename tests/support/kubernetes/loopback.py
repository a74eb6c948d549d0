"""An API server on loopback, with tokens and RBAC but no nodes and no controllers. It needs no root."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from kubernetes import control_plane
from kubernetes.api import RBAC, Api, wait

_WITHOUT_CONTROLLERS = [
    "--endpoint-reconciler-type=none",  # it refuses a loopback address
    "--disable-admission-plugins=ServiceAccount",  # nothing creates a namespace's default account
]


@contextmanager
def api_server(folder: Path) -> Iterator[Api]:
    """Run etcd and kube-apiserver with their files in a folder. They end with this process, however it ends."""
    port, etcd_port, peer_port = _free_ports(3)
    api = Api(folder, f"https://127.0.0.1:{port}")
    control_plane.write_credentials(api)
    with (
        _running(control_plane.etcd(api, etcd_port, peer_port), folder) as check_etcd,
        _running([*control_plane.api_server(api, etcd_port), *_WITHOUT_CONTROLLERS], folder) as check_server,
    ):
        wait(lambda: check_etcd() and check_server() and api.get("/readyz"), "the API server")
        _aggregate_roles(api)
        yield api


@contextmanager
def _running(command: list[str], folder: Path) -> Iterator[Callable[[], bool]]:
    log = folder / f"{Path(command[0]).name}.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", *command], stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )

    def check() -> bool:
        assert process.poll() is None, f"{command[0]} exited:\n{log.read_text()[-2000:]}"
        return True

    try:
        yield check
    finally:
        process.kill()
        process.wait()


def _free_ports(count: int) -> list[int]:
    with ExitStack() as held:
        return [
            held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)
        ]


def _aggregate_roles(api: Api) -> None:
    """Fill the built-in roles from their parts, which is otherwise the controller manager's job."""
    roles = f"/apis/{RBAC}/v1/clusterroles"
    for name in ("view", "edit", "admin"):  # each is a part of the next
        parts = api.get(f"{roles}?labelSelector={RBAC}/aggregate-to-{name}%3Dtrue")["items"]
        api.request("PATCH", f"{roles}/{name}", {"rules": [rule for part in parts for rule in part["rules"]]})
