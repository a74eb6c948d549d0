"""A switchover that promotes the wrong node fails a duty, unless this machine was too busy."""

from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.drill.run.tour import takeover
from outlast._internal.drill.run.tour.proofs import StepEndedError


@pytest.mark.parametrize(("overload", "blamed"), [("", ["db2"]), ("this machine was too busy", [])])
async def test_a_node_that_was_skipped_is_blamed_only_on_a_quiet_machine(monkeypatch, overload, blamed):
    monkeypatch.setattr(takeover, "settle", AsyncMock())
    proofs = AsyncMock(primary=AsyncMock(return_value="db3"), overload=Mock(return_value=overload))

    with pytest.raises(StepEndedError, match=overload or "db2 could not be made the primary"):
        await takeover.switch_over(proofs, "db1", "db2")

    assert [call.args[0] for call in proofs.fail_with_log.await_args_list] == blamed
