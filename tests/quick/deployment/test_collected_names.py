"""``outlast collect`` reports the names that it did not look up."""

from types import SimpleNamespace

import pytest

from outlast._internal.deployment.collect import addresses


@pytest.mark.parametrize(
    ("count", "lacking"),
    [(99, []), (101, ["the addresses of n199 and later names, beyond the limit of 100"])],
)
async def test_names_beyond_the_limit_are_reported(monkeypatch, count, lacking):
    async def resolve_none(*_):
        return {"fact": {}}

    monkeypatch.setattr(addresses, "ask", resolve_none)
    host = SimpleNamespace(facts={}, lacking=[], live=SimpleNamespace(network_name="db1", access=None))
    await addresses._names([host], "\n".join(f"host = n{100 + number}" for number in range(count)))
    assert host.lacking == lacking
