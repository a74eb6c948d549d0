"""The tests that every system must pass."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import ClassVar, Final

import pytest

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.process.stop_all import StopAll
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.hosts.residue import take_census
from outlast._internal.lab.interfaces.base import CAPABILITIES, Cluster
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast.contract.labs import LabContract

_PRINT_PRIMARY: Final = """
import asyncio, sys
from outlast._internal.lab.clusters.lookup import attach
from outlast._internal.lab.interfaces.wait import wait_until_ready

async def main(cluster):
    await wait_until_ready(cluster, float(sys.argv[2]))
    print((await cluster.view()).primary)

asyncio.run(main(attach(sys.argv[1])))
"""
_PASSWORD_LENGTH_MIN: Final = 12
"""The minimum length of the passwords that are searched for in files.

Shorter passwords could match unrelated content by chance. Generated passwords are long enough, so this skips only
passwords that the user chose.
"""


class SystemContract(LabContract):
    """Tests that every system must pass. A subclass must set ``system``.

    Attributes:
        unchecked_capabilities: The capabilities to skip when method signatures are checked. Outlast detects a
            capability by its method names. List a capability here if the cluster does not implement it, but has
            unrelated methods with the same names.
    """

    unchecked_capabilities: ClassVar[tuple[str, ...]] = ()

    def test_its_capabilities_fit_their_protocols(self) -> None:
        """The methods of each capability have the right signatures.

        Capabilities are detected by method name, so an unrelated method called ``connect`` would wrongly make the
        cluster appear to have a capability.
        """
        cluster = unstarted(self.spec(), "client-1")
        for capability, protocol in CAPABILITIES.items():
            if capability in self.unchecked_capabilities or not isinstance(cluster, protocol):
                continue
            for name, wanted in inspect.getmembers(protocol, inspect.isfunction):
                if not name.startswith("_") and not _accepts_calls_of(getattr(cluster, name), wanted):
                    pytest.fail(
                        f"{name} matches the capability {capability}, but has the wrong signature: rename it, or "
                        f"change its signature to {inspect.signature(wanted)}"
                    )

    def test_it_comes_up_healthy(self, contract_cluster: Cluster) -> None:
        """After start-up, the cluster reports that it is ready and that every node is healthy."""
        view = asyncio.run(contract_cluster.view())
        assert view.ready and not view.missing, f"not healthy after bring-up: {view.missing}"
        healthy = {node.name for node in view.nodes if node.healthy}
        absent = [node.name for node in contract_cluster.spec.nodes if node.name not in healthy]
        assert not absent, f"the cluster is reported as ready, but {absent} is not reported as healthy"
        assert len(view.primaries) <= 1, f"several primaries: {view.primaries}"

    def test_another_process_finds_it(self, contract_cluster: Cluster) -> None:
        """``attach`` works from the lab's directory alone, without the state of the process that created the lab."""
        timeout_s = self.healthy_timeout_s
        command = [sys.executable, "-c", _PRINT_PRIMARY, contract_cluster.lab.name, str(timeout_s)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=scaled(2 * timeout_s))
        assert done.returncode == 0, done.stderr
        primary = asyncio.run(contract_cluster.view()).primary
        assert done.stdout.strip() == str(primary), (
            f"another process sees {done.stdout.strip()} as the primary, expected {primary}"
        )

    def test_its_passwords_stay_private(self, contract_cluster: Cluster) -> None:
        """Passwords are only in private files: not in logs, data, arguments or environments."""
        passwords = contract_cluster.credentials.passwords.values()
        secrets = [text.encode() for text in passwords if len(text) >= _PASSWORD_LENGTH_MIN]
        folder = contract_cluster.lab.folder
        files = list(_holders(folder.rglob("*"), secrets))
        assert files or not secrets, f"the passwords are not stored in {folder}"
        exposed = [
            str(path)
            for path in files
            if path.stat().st_mode & 0o077
            or path.suffix == ".log"
            or {"data", "log", "backups"} & set(path.relative_to(folder).parts[:-1])
        ]
        pids = [pid for pid, _started in take_census(folder).processes]
        of_processes = (Path(f"/proc/{pid}/{name}") for pid in pids for name in ("cmdline", "environ"))
        exposed += map(str, _holders(of_processes, secrets))
        assert not exposed, f"a password is exposed in {exposed}"

    def test_a_node_restarts(self, contract_cluster: Cluster) -> None:
        """A powered-off node is reported as unhealthy, and then recovers. It also recovers from ``outlast stop``."""
        asyncio.run(self._power_cycle(contract_cluster))

    def test_it_leaves_nothing_behind(self, contract_cluster: Cluster) -> None:
        """No process, namespace, mount or file outlives the lab."""
        self.teardown_class()
        assert not contract_cluster.lab.folder.exists(), f"{contract_cluster.lab.folder} still exists"

    async def _power_cycle(self, cluster: Cluster) -> None:
        primary = (await cluster.view()).primary
        names = [node.name for node in cluster.spec.nodes]
        name = next((name for name in reversed(names) if name != primary), names[0])
        await cluster.lab.hosts[name].power_off()

        async def still_healthy() -> str:
            view = await cluster.view()
            return (
                "the cluster is still reported as ready, or the node is still reported as healthy"
                if view.ready or view.node(name).healthy
                else ""
            )

        await wait_for(still_healthy, self.healthy_timeout_s, f"{name} to be shown as down")
        await bring_back(cluster, (name,))
        await wait_until_ready(cluster, self.healthy_timeout_s)
        stop = StopAll()
        if stop.unavailable_reason(cluster) is None:
            await journal.inject(stop, cluster, (name,), with_defaults(stop, {"dcs": False}), Random(0))
            _healed, failed = await journal.heal_all(cluster)
            assert not failed, f"{name} did not start again after it was stopped: {failed}"
            await wait_until_ready(cluster, self.healthy_timeout_s)


def _accepts_calls_of(method: Callable[..., object], wanted: Callable[..., object]) -> bool:
    """Return whether a bound method takes the arguments of a protocol's function."""
    _self, *parameters = inspect.signature(wanted).parameters.values()
    keywords = {each.name: None for each in parameters if each.kind is each.KEYWORD_ONLY}
    try:
        inspect.signature(method).bind(*[None] * (len(parameters) - len(keywords)), **keywords)
    except TypeError:
        return False
    return True


def _holders(paths: Iterator[Path], secrets: list[bytes]) -> Iterator[Path]:
    """Yield the regular files that contain one of the secrets."""
    for path in paths:
        content = b""
        with contextlib.suppress(OSError):  # the file may have been deleted since it was listed
            content = path.read_bytes() if path.is_file() and not path.is_symlink() else b""
        if any(secret in content for secret in secrets):
            yield path
