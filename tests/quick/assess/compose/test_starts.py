"""A copy's failed start is repeated a few times, and never silently."""

from unittest.mock import AsyncMock

import pytest

from outlast._internal.assess.compose.starts import RepeatedStarts
from outlast._internal.base.errors import ClusterError, ConfigError


async def test_a_repeated_start_leaves_a_warning():
    starts = RepeatedStarts(print)
    assert await starts.run(AsyncMock(side_effect=[ClusterError("db1 exited"), "db2"]), "a copy") == "db2"
    assert starts.warnings == ["a copy failed on empty volumes, and was started again: db1 exited"]


async def test_the_last_error_lists_the_earlier_attempts():
    errors = [ClusterError(f"db{number} exited") for number in (1, 2, 3)]
    with pytest.raises(ClusterError) as caught:
        await RepeatedStarts(print).run(AsyncMock(side_effect=errors), "a copy")
    assert all(name in caught.value.message for name in ("db1", "db2", "db3"))


@pytest.mark.parametrize(("error", "attempts"), [(ClusterError, 3), (ConfigError, 1)])
async def test_a_broken_project_still_fails(error, attempts):
    start = AsyncMock(side_effect=error("broken"))
    with pytest.raises(error, match="broken"):
        await RepeatedStarts(print).run(start, "a copy")
    assert start.await_count == attempts
