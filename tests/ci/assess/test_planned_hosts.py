"""The plan for files that run as written."""

import pytest
from checkout import CHECKOUT
from skips import needs

import outlast
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.interfaces.system import System
from outlast._internal.places.as_written.system import AsWrittenSystem

PATRONI = CHECKOUT / "examples/patroni/patroni.yml"

pytestmark = needs("ip")


def test_a_dry_run_names_the_hosts_and_their_programs(monkeypatch):
    monkeypatch.setattr(AsWrittenSystem, "check_startable", System.check_startable)
    plan = outlast.assess(PATRONI, dry_run=True, only="switchover")
    assert [host for host, programs in plan.hosts.items() if "patroni" in programs] == ["db1", "db2", "db3"]


def test_the_plan_has_the_differences_that_the_start_showed(monkeypatch):
    observed = LabDifference(file=str(PATRONI), yours="work_mem = 8MB", lab="another value is in effect")

    async def start(*_):
        return (observed,)

    monkeypatch.setattr(AsWrittenSystem, "check_startable", start)
    plan = outlast.assess(PATRONI, dry_run=True)
    assert observed in plan.differences
    assert any("differ" in obstacle for obstacle in plan.obstacles)


@pytest.mark.parametrize(("error", "is_offered"), [(UnavailableError, True), (ConfigError, False)])
def test_a_translation_is_offered_only_if_the_lab_may_be_at_fault(monkeypatch, error, is_offered):
    async def refuse(*_):
        raise error("it does not start", hint="repair it")

    monkeypatch.setattr(AsWrittenSystem, "check_startable", refuse)
    with pytest.raises(error) as refusal:
        outlast.assess(PATRONI, dry_run=True)
    assert refusal.value.hint.endswith("patroni.yml --translate") is is_offered


def test_a_dry_run_refuses_a_translation_that_cannot_start(monkeypatch):
    async def fail(*_, **_options):
        raise ClusterError("db1 has exited")

    monkeypatch.setattr(lifecycle, "bring_up", fail)
    with pytest.raises(ConfigError, match="the translated cluster cannot start: db1 has exited"):
        outlast.assess(PATRONI, translate=True, dry_run=True)
