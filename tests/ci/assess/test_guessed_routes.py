"""A route that Outlast chose among several is a stated guess, and its failure alone does not fail the cluster."""

from dataclasses import replace

import pytest
from many_entries import edit, spec_of
from open_routes import DIRECT, POOLERS, with_poolers_only, with_proxy
from program import outlast_in_process
from scripted_assessment import skip_the_start
from waiting import delay

from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.assess.reading.guessed_route import excuse_guessed_route
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.assess.trials import Trial
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.drill.run.route_watch import RouteWatch
from outlast._internal.lab.interfaces.hops import RouteLogins
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.section import facts_of, guessed_routes
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.other_routes import OtherRoute

SLOW, LOST = FindingKind.SLOW_RECOVERY, FindingKind.LOST_WRITES
READ_ONLY = "session is read-only"


def entries(directory):
    return [route["entry"] for route in guessed_routes(facts_of(spec_of(directory)))]


def test_poolers_that_serve_only_their_own_node_are_a_guess(tmp_path):
    assert entries(with_poolers_only(tmp_path)) == [POOLERS, DIRECT]


def test_the_outermost_proxy_is_no_guess(tmp_path):
    assert entries(with_proxy(tmp_path)) == []


def test_a_proxy_that_bypasses_the_poolers_is_a_guess(tmp_path):
    directory = with_proxy(tmp_path)
    edit(directory, "db?/etc/haproxy/haproxy.cfg", ":6432", ":5432")
    assert entries(directory) == ["host=db-vip port=5000", POOLERS]


@pytest.mark.parametrize("stated", [(), ("--set", f"stack.entry={POOLERS}")])
def test_the_routes_are_listed_unless_the_user_states_one(tmp_path, monkeypatch, stated):
    skip_the_start(monkeypatch)
    done = outlast_in_process("assess", str(with_poolers_only(tmp_path)), "--dry-run", "--json", *stated)
    assert done.json["entry"] == POOLERS
    assert any(f"--set 'stack.entry={DIRECT}'" in warning for warning in done.json["warnings"]) == (
        not stated
    )


@pytest.mark.parametrize(
    "line", [f'set: ["stack.entry={DIRECT}"]', f"cluster: {{stack: {{entry: '{DIRECT}'}}}}"]
)
def test_outlast_yaml_saves_the_route(tmp_path, monkeypatch, line):
    skip_the_start(monkeypatch)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "outlast.yaml").write_text(f"sources: [{with_poolers_only(tmp_path).name}]\n{line}\n")
    plan = outlast_in_process("assess", "--dry-run", "--json").json
    assert (plan["entry"], plan["warnings"]) == (DIRECT, [])


def test_an_empty_stack_section_leaves_the_route_to_the_files(tmp_path, monkeypatch):
    skip_the_start(monkeypatch)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "outlast.yaml").write_text(
        f"sources: [{with_poolers_only(tmp_path).name}]\ncluster:\n  stack:\n"
    )
    assert outlast_in_process("assess", "--dry-run", "--json").json["entry"] == POOLERS


class StalledCluster:
    """Its clients stop committing at once. Each route works from a given time on."""

    def __init__(self, own_s, other_s):
        self.own_s, self.other_s, self.since_ns = own_s, other_s, now_ns()

    def has_guessed_route(self):
        return True

    async def try_routes(self):
        at_s = seconds_between(self.since_ns, now_ns())
        return RouteLogins(READ_ONLY * (at_s < self.own_s), {DIRECT: "refused" * (at_s < self.other_s)})


@pytest.mark.usefixtures("virtual_clock")
@pytest.mark.parametrize(
    ("own_s", "other_s", "expected_s"), [(999, 19.9, [20]), (999, 999, []), (0, 0, []), (19.9, 19.9, [])]
)
async def test_another_route_counts_only_if_it_lets_in_whom_the_guess_refuses(own_s, other_s, expected_s):
    cluster = StalledCluster(own_s, other_s)
    watch = RouteWatch(lambda: {"worker": cluster.since_ns})
    async with watch.watching(cluster):
        await delay(60)
    assert [route.downtime_s for route in watch.results()] == pytest.approx(expected_s, abs=0.6)


@pytest.fixture(scope="module")
def power_off(tmp_path_factory):
    spec = spec_of(with_poolers_only(tmp_path_factory.mktemp("routes")))
    (failure,) = (f for f in system(spec.system).failures(spec) if f.drill.name == "primary-power-off")
    return Experiment(failure, spec, failure.drill, model_s=30, outage_limit_s=35)


STALLED = RunOutcome(
    seed=1,
    found={SLOW: Occurrence("Writes stopped", stuck_program="pgbouncer"), LOST: Occurrence("3 lost")},
    open_kinds=frozenset(),
    other_routes=(OtherRoute(DIRECT, 22.5, READ_ONLY),),
)


def test_only_the_downtime_of_a_guessed_route_is_left_open(power_off):
    outcome = excuse_guessed_route(STALLED, power_off, FailureSelection())
    assert (set(outcome.found), outcome.open_kinds) == ({LOST}, {SLOW})
    assert f'PgBouncer gave "{READ_ONLY}", but a direct connection worked after 22.5 s' in outcome.gap
    assert Trial(power_off, outcomes=[outcome]).is_hopeless
    assert "your application connects through PgBouncer" in power_off.failure.guesses


@pytest.mark.parametrize(
    ("changes", "accepted"),
    [
        ({"other_routes": ()}, ()),
        ({"other_routes": (OtherRoute(DIRECT, 35.1, READ_ONLY),)}, ()),
        ({"found": {SLOW: Occurrence("Commits wait", stuck_program="postgres")}}, ()),
        ({}, ("primary-power-off:downtime",)),
    ],
)
def test_downtime_stays_a_finding_if_no_route_avoids_it_or_the_user_accepts_it(power_off, changes, accepted):
    outcome = replace(STALLED, **changes)
    assert excuse_guessed_route(outcome, power_off, FailureSelection(accepted=accepted)) == outcome
