"""The plan for files that run as written."""

import pytest
from checkout import CHECKOUT
from skips import needs

import outlast
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.system import System
from outlast._internal.places.as_written.system import AsWrittenSystem

PATRONI = CHECKOUT / "examples/patroni/patroni.yml"

pytestmark = needs("ip")


def test_a_dry_run_names_the_hosts_and_their_programs(monkeypatch):
    monkeypatch.setattr(AsWrittenSystem, "check_startable", System.check_startable)
    plan = outlast.assess(PATRONI, dry_run=True, only="switchover")
    assert [host for host, programs in plan.hosts.items() if "patroni" in programs] == ["db1", "db2", "db3"]


@pytest.mark.parametrize(("error", "is_offered"), [(UnavailableError, True), (ConfigError, False)])
def test_a_translation_is_offered_only_if_the_lab_may_be_at_fault(monkeypatch, error, is_offered):
    async def refuse(*_):
        raise error("it does not start", hint="repair it")

    monkeypatch.setattr(AsWrittenSystem, "check_startable", refuse)
    with pytest.raises(error) as refusal:
        outlast.assess(PATRONI, dry_run=True)
    assert refusal.value.hint.endswith("patroni.yml --translate") is is_offered
