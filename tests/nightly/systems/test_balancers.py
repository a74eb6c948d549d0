"""The complete scenario of a cluster with two balancers."""

from __future__ import annotations

import pytest
from tests.ci.systems.test_balancers import PRODUCTION, needs_pgpool, nine_steps


@needs_pgpool
@pytest.mark.slow
def test_a_cluster_with_two_balancers_completes_the_nine_step_scenario() -> None:
    nine_steps(PRODUCTION)
