"""Whether the files or the lab explain an entry that never works, and which warning predicts it."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from duty_cells import duty_cell
from many_entries import edit, many_entries, spec_of

from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.settling import settled_review
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.drill.run.feature_duties import FeatureDuties
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.places.as_written.production.client_logins import ClientLogins
from outlast._internal.places.as_written.production.named_entry import NamedEntry
from outlast._internal.places.as_written.production.named_features import NamedFeatures
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.entries import probed_state
from outlast._internal.results.history.features import FeatureKind
from outlast._internal.review.engine import check_deployment

DATABASES = "orders = host=127.0.0.1 port=5433 user=owner\nowned = host=127.0.0.1 user=owner\n"
REJECTED = "pg_hba.conf rejects connection"


@pytest.fixture(scope="module")
def spec(tmp_path_factory):
    directory = many_entries(tmp_path_factory.mktemp("files"))
    edit(directory, "**/pgbouncer.ini", "app_db1 =", DATABASES + "app_db1 =")
    edit(directory, "**/haproxy.cfg", "*:5011", "*:5011 accept-proxy")
    edit(
        directory,
        "**/haproxy.cfg",
        "*:5001",
        "*:5001\n    tcp-request connection reject if !{ src 10.0.0.0/8 }",
    )
    edit(directory, "db2/**/haproxy.cfg", "GET /primary", "GET /primry")
    return spec_of(directory)


@pytest.fixture(scope="module")
def review(spec):
    return list(check_deployment(Deployment.of(stack_of(spec))))


def test_only_what_the_lab_lacks_excuses_an_entry(spec):
    named = NamedFeatures.of(spec, stack_of(spec))
    assert {entry.subject for entry in named.entries if entry.lab_limit} == {
        "owned",
        "db-vip:5011",
    }
    assert {duty.name for duty in named.duties()} > {
        "port-5000",
        "port-5001",
        "database-orders",
        "login-batch",
    }


def test_a_role_that_only_a_group_can_admit_is_excused(tmp_path):
    directory = many_entries(tmp_path)
    edit(directory, "**/patroni.yml", "host all all", "host all app,postgres,+staff")
    spec = spec_of(directory)
    limited = {entry.subject for entry in NamedFeatures.of(spec, stack_of(spec)).entries if entry.lab_limit}
    assert limited == {"batch", "hashed"}


def test_a_login_is_tested_where_the_servers_see_its_role(tmp_path):
    directory = many_entries(tmp_path)
    edit(directory, "**/pgbouncer.ini", "app_db1 =", "forced = host=127.0.0.1 user=app\napp_db1 =")
    spec = replace(spec_of(directory), database="forced")
    login = next(entry for entry in ClientLogins(spec, stack_of(spec)).logins() if entry.subject == "batch")
    assert login.options["dbname"] == "billing"


def test_a_prediction_names_the_entry_that_its_line_defines(review):
    assert {(item.rule, *item.entries) for item in review if item.entries} == {
        ("pgbouncer-port", "database-orders"),
        ("haproxy-endpoint", "port-5000"),
    }


@pytest.mark.parametrize(
    ("result", "outcome"),
    [({"state": "proved"}, "refuted"), ({"never_worked": True}, ""), ({"is_testable": False}, "")],
)
def test_only_a_working_entry_refutes_its_warning(spec, review, result, outcome):
    item = next(item for item in review if item.rule == "pgbouncer-port")
    coverage = [
        duty_cell(item.hosts[0], "pgbouncer serves", "proved"),
        duty_cell("cluster", "database orders works", name="database-orders", **result),
    ]
    (settled,) = settled_review([item], [(SimpleNamespace(spec=spec), RunOutcome(seed=1))], coverage)
    assert settled.outcome == outcome


@pytest.mark.parametrize(
    ("error", "recovers", "lab_limit", "name", "expected"),
    [
        (REJECTED, False, "", "login-billing", ("untested", True, True)),
        ("password authentication failed", False, "", "login-billing", ("untested", True, True)),
        ("LDAP authentication failed", False, "", "login-billing", ("untested", False, False)),
        (REJECTED, False, "it needs a group", "login-billing", ("untested", False, False)),
        ("Connection refused", False, "it needs a group", "login-billing", ("untested", True, True)),
        (REJECTED, False, "", "", ("untested", False, False)),
        (REJECTED, True, "it needs a group", "login-billing", ("failed", True, False)),
    ],
)
async def test_a_step_records_why_a_login_did_not_work_at_first(error, recovers, lab_limit, name, expected):
    login = NamedEntry(FeatureKind.LOGIN, "billing", lab_limit=lab_limit)
    probe = AsyncMock(return_value=probed_state(login, "" if recovers else error))
    cluster = SimpleNamespace(
        client_entries=lambda: {login.name: ClientEntry(login.kind, probe, (), name=name)},
        view=AsyncMock(return_value=SimpleNamespace(primary="db2", nodes=[])),
    )
    (duty,) = await FeatureDuties(cluster, [probed_state(login, error)]).after_step([], 0, 1, None)
    assert (duty.state, duty.is_testable, duty.never_worked) == expected
    assert duty.name == (name if duty.never_worked else "")
    assert duty.reason.endswith(error)
