"""Every registered fault has a description, a mechanism and described parameters."""

from __future__ import annotations

import pytest

from outlast._internal.drill.faults.base import Fault, Mechanism
from outlast._internal.drill.faults.registry import faults


@pytest.mark.parametrize("fault", faults(), ids=lambda fault: fault.name)
def test_every_fault_has_a_description_a_mechanism_and_described_parameters(fault: Fault) -> None:
    assert fault.about
    assert fault.mechanism in Mechanism
    assert all(param.about for param in fault.params)


def test_every_mechanism_has_a_fault() -> None:
    assert {fault.mechanism for fault in faults()} == set(Mechanism)
