"""The pytest guide's tests of pools run as they are printed, and one test's stale name does not reach the next."""

import pytest
from manual import GUIDES, ExampleFile, ManualReader, commands, examples

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300)]

TWO_TESTS = """
import asyncio, asyncpg, pytest

pytestmark = pytest.mark.ha_cluster("managed", endpoint={"stale_for": "60s"})

async def is_standby(cluster):
    async with asyncpg.create_pool(**cluster.asyncpg("endpoint"), min_size=1) as pool:
        return await pool.fetchval("SELECT pg_is_in_recovery()")

@pytest.fixture
def starts_on_a_standby(ha_cluster):
    return asyncio.run(is_standby(ha_cluster))

def test_first(ha_cluster):
    with ha_cluster.inject("host_power_off"):
        ha_cluster.wait_until("failed-over")
    ha_cluster.wait_until("healthy")
    assert asyncio.run(is_standby(ha_cluster))

def test_second(ha_cluster, starts_on_a_standby):
    assert not starts_on_a_standby
"""


@pytest.mark.parametrize("name", ["test_pools.py", "test_stale_name.py"])
def test_an_example_passes(name, tmp_path):
    reader = ManualReader(tmp_path)
    reader.follow(step for step in examples(GUIDES["pytest"]) if isinstance(step, ExampleFile))
    (command,) = (command for command in commands(GUIDES["pytest"]) if name in command)
    assert "2 passed" in reader.run(command)


def test_the_name_catches_up_between_tests(tmp_path):
    (tmp_path / "test_two.py").write_text(TWO_TESTS)
    assert "2 passed" in ManualReader(tmp_path).run("pytest test_two.py --ha-required")
