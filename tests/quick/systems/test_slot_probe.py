"""The probe of a logical slot is repeated with its own last result."""

import asyncio
from types import SimpleNamespace

from outlast._internal.postgres.features.replication import slot_again, slots


def primary_at(position):
    async def rows(_query):
        return [
            (
                {
                    "slot_name": "orders",
                    "slot_type": "logical",
                    "active": False,
                    "confirmed_flush_lsn": position,
                },
            )
        ]

    return SimpleNamespace(name="db2", rows=rows)


def test_a_slot_that_was_created_again_stays_lost():
    (state,) = asyncio.run(slots(primary_at("0/1742870"), ["orders"], {}))
    assert asyncio.run(slot_again(primary_at("0/1742870"), state)).level == 1
    for _attempt in range(2):
        state = asyncio.run(slot_again(primary_at("0/60026B0"), state))
        assert state.level == 0
