"""Shared labs for contract tests, which are reusable test classes that verify a plugin against Outlast's interfaces."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import ClassVar, Final

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.interfaces.base import Cluster

ODD_FOLDER: Final = 'st ate\'s %d é "q" ' + "x" * 100
"""A valid but awkward name for a state directory.

It exposes programs that pass paths to a shell or use them for Unix sockets.
"""


@contextmanager
def lab_up(
    state: Path, name: str, spec: ClusterSpec, then: Callable[[Cluster], Awaitable[None]] | None = None
) -> Iterator[str]:
    """Run a lab for the duration of a ``with`` block, and yield its name. Fails if its removal leaves anything behind.

    The lab outlives the event loop that created it, so that each test can attach from its own loop. The lab
    does not outlive this process.

    Args:
        state: The state directory to use.
        then: A callback that receives the cluster once it is up.
    """

    async def up() -> None:
        made = await lifecycle.bring_up(spec, name, lambda _text: None, keep=False)
        if then is not None:
            await then(made.cluster)

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OUTLAST_STATE", str(state))
        asyncio.run(up())
        yield name
        patch.setenv("OUTLAST_STATE", str(state))  # set it again, because a test's cleanup may have reset it
        residue = asyncio.run(take_down(name)).residue
        assert not residue, f"lab {name} left behind: {', '.join(residue)}"


class SharedLab:
    """A lab that consecutive tests share. It is replaced after a test fails, so that failures do not cascade.

    Args:
        up: A function that returns a context manager, which starts a lab and yields the lab's name.
    """

    def __init__(self, up: Callable[[], AbstractContextManager[str]]) -> None:
        self._up = up
        self._lab = ExitStack()
        self._name: str | None = None

    @contextmanager
    def for_test(self, session: pytest.Session) -> Iterator[str]:
        """Yield the lab's name to one test."""
        if self._name is None:
            self._name = self._lab.enter_context(self._up())
        failures = session.testsfailed
        yield self._name
        if session.testsfailed > failures:
            self.close()

    def close(self) -> None:
        """Remove the lab, if there is one."""
        self._name = None
        self._lab.close()


class LabContract:
    """The base class of plugin conformance tests (contracts) that need a cluster.

    The tests of one class share a lab in a temporary directory.

    Attributes:
        system: A preset or a cluster file.
        settings: Overrides of the cluster, as for ``--set``.
        healthy_timeout_s: How long the cluster may take to become healthy again, on a quiet machine.
    """

    system: ClassVar[str]
    settings: ClassVar[Sequence[str]] = ()
    healthy_timeout_s: ClassVar[float] = 90.0

    _shared: ClassVar[tuple[Path, SharedLab] | None] = None

    def spec(self) -> ClusterSpec:
        """Return the cluster to bring up."""
        return load_cluster(self.system, list(self.settings))

    @pytest.fixture
    def contract_cluster(
        self, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
    ) -> Iterator[Cluster]:
        """Yield the running cluster. Override this fixture to use a lab of your own."""
        cls = type(self)
        shared = cls._shared
        if shared is None:
            folder = tmp_path_factory.mktemp("contract") / ODD_FOLDER
            shared = cls._shared = folder, SharedLab(lambda: lab_up(folder, "contract", self.spec()))
        state, lab = shared
        with lab.for_test(request.session) as name, pytest.MonkeyPatch.context() as patch:
            patch.setenv("OUTLAST_STATE", str(state))
            yield lookup.attach(name)

    @classmethod
    def teardown_class(cls) -> None:
        """Remove the lab."""
        shared, cls._shared = cls._shared, None
        if shared is not None:
            shared[1].close()
