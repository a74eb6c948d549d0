"""Smoke tests: one real drill for each verdict, with nothing but what PyPI provides. None may leave residue."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from residue import traces
from waiting import until

from outlast._internal.lab.hosts.state import labs_folder, state_folder


@pytest.fixture(autouse=True)
def _no_residue(_own_state_folder: None) -> Iterator[None]:
    """Fail a test that leaves a process, a mount or a lab's directory behind."""
    yield
    until(lambda: not traces(state_folder()), "every process and mount of the lab to go", 5)
    assert list(labs_folder().glob("*")) == []
