"""The tour has the same results in labs and on the real machines, whose own state confirms them."""

from pathlib import Path

import pytest
from judge.site import ADDRESSES, HOSTS
from judge.staging import NAME, Staging

IN_PLACE = ("assess", NAME, "--in-place", "--yes", "--rto", "45s")
IN_LABS = ("--rto", "45s", "--jobs", "1", "--budget", "30m", "--accept-differences")
TOUR_S = 1800
NODE_DUTIES = {(host, duty) for host in HOSTS for duty in ("takes over", "follows", "rejoins")}
MISTAKES = {
    # db2's HAProxy cannot reach db1.
    "proxy": ("/etc/haproxy/haproxy.cfg", "s/db1:6432/db1:6423/", "haproxy"),
    # db2 cannot rewind, because there is no such role.
    "rewind": (
        "/etc/patroni/config.yml",
        r"s/^    superuser:/    rewind: {username: rewinder, password: Canary-rewind}\n&/",
        "patroni",
    ),
}

pytestmark = pytest.mark.timeout(4000)


@pytest.fixture
def staging(production_of):
    return Staging(production_of("plain"))


def planted(staging, mistake):
    file, edit, unit = MISTAKES[mistake]
    plant = f"cp {file} /var/tmp/sound; sed -i '{edit}' {file}; systemctl restart {unit}"
    return staging.changed("db2", plant, f"cat /var/tmp/sound > {file}; systemctl restart {unit}")


def duties(assessment, state):
    return {(duty["host"], duty["duty"]) for duty in assessment["coverage"] if duty["state"] == state}


def toured(staging, name, steps, then_in_place=()):
    """Return the assessments of a copy and of the machines. The copy's failures are accepted, so no fix is sought."""
    copy = staging.outlast.collect(staging.site, name)
    staging.attach("faults=all", "rebuilds", "shared=db2")  # a mistyped port looks like another cluster's
    with staging.outlast.started("assess", copy.name, *IN_LABS, "--only", steps, "--accept", steps) as labs:
        real = staging.run(*IN_PLACE, "--only", ",".join((steps, *then_in_place)), timeout_s=TOUR_S)
        return labs.reply(TOUR_S).json, real.json


def rewinds(staging, host):
    return staging.site.run(host, "journalctl -u patroni").count("pg_rewind exit code=0")


@pytest.mark.xdist_group("tour")
def test_a_sound_cluster_does_its_duties_in_both_places(staging, record):
    before, rewound = staging.configuration(), {host: rewinds(staging, host) for host in HOSTS}
    lab, real = toured(staging, "sound", "tour")
    assert (real["selected_verdict"], real["stopped"]) == ("pass", "")
    assert duties(real, "proved") >= {*NODE_DUTIES, ("db1", "haproxy hands over"), ("db2", "haproxy serves")}
    assert ("db3", "haproxy serves") in duties(real, "untested")  # two other instances would be down
    assert all(rewinds(staging, host) > rewound[host] for host in HOSTS)
    assert (staging.cluster.health_problem(), staging.cluster.write_problem()) == ("", "")
    assert staging.configuration() == before
    assert staging.leftover_roles() == ""

    record("tour", real_proved=len(duties(real, "proved")), lab_proved=len(duties(lab, "proved")))
    assert duties(lab, "failed") == set()
    assert duties(lab, "proved") >= duties(real, "proved")


@pytest.mark.xdist_group("tour-pgaf")
def test_pg_auto_failover_does_its_duties_in_both_places(production_of, record):
    staging = Staging(production_of("pgaf"))
    lab, real = toured(staging, "sound", "tour")
    record("tour", real_proved=len(duties(real, "proved")), lab_proved=len(duties(lab, "proved")))
    assert (real["selected_verdict"], real["stopped"]) == ("pass", "")
    assert duties(real, "proved") >= NODE_DUTIES
    assert all("Done!" in staging.site.run(host, "journalctl -u pgautofailover") for host in HOSTS)
    assert (staging.cluster.health_problem(), staging.cluster.write_problem()) == ("", "")
    # Only a lab tests a second loss. The unit that pg_autoctl prints fails that test, for want of KillMode=mixed.
    failed = [
        (duty["host"], duty["duty"], duty["step"]) for duty in lab["coverage"] if duty["state"] == "failed"
    ]
    assert failed == [("db1", "rejoins", "tour-primary-then-successor")]
    assert duties(real, "proved") - duties(lab, "proved") == {("db1", "rejoins")}


@pytest.mark.xdist_group("tour")
def test_a_broken_backup_proxy_fails_in_both_places_and_ends_the_tour_in_place(staging):
    step = "tour-haproxy-under-db1"
    with planted(staging, "proxy"):
        lab, real = toured(staging, "proxy", step, then_in_place=["tour-db1-to-db2"])
        with staging.changed("db1", "systemctl stop haproxy", "systemctl start haproxy"):
            staging.site.wait_for("db2", f"ip address | grep {ADDRESSES['db-vip']}/", "the virtual address")
            assert staging.cluster.write_problem()
    assert duties(real, "failed") == {("db2", "haproxy serves")}
    # Only a lab also probes each entry behind that proxy.
    entries = {("cluster", f"{name} works") for name in ("port db-vip:5000", "database shop", "login app")}
    assert duties(lab, "failed") == duties(real, "failed") | entries
    assert ("db2", "takes over") in duties(real, "untested")
    assert list(staging.cluster.primaries()) == ["db1"]


@pytest.mark.xdist_group("tour")
def test_a_node_that_cannot_rewind_fails_in_both_places(staging):
    step = "tour-db2-to-db3"
    with planted(staging, "rewind"):
        staging.cluster.wait_until_healthy()
        lab, real = toured(staging, "rewind", step)
        assert len(staging.cluster.primaries()["db3"]) == 1
    assert duties(lab, "failed") == duties(real, "failed") == {("db2", "rejoins")}
    assert "patronictl reinit shop db2" in real["stopped"]


@pytest.mark.xdist_group("tour-in-place")
def test_the_applications_login_is_enough_to_choose_an_asynchronous_successor(production_of):
    staging = Staging(production_of("debian"), "PGUSER=app")
    staging.attach("faults=all", "rebuilds")
    real = staging.run(*IN_PLACE, "--only", "tour-db1-to-db2").json
    assert real["selected_verdict"] == "pass"
    assert duties(real, "proved") >= {("db2", "takes over"), ("db1", "rejoins")}
    assert "by switchover" not in {duty["label"] for duty in real["coverage"]}
    assert (
        staging.cluster.sql("db2", "\\connect shop\nselect relname from pg_class where relname ~ 'outlast'")
        == ""
    )

    (file,) = Path(real["store"], "drills").glob("*tour-db1-to-db2.yaml")
    staging.attach("faults=all")
    drill = ("drill", str(file), "--lab", NAME, "--set", "route=null")
    assert "--allow rebuilds" in staging.run(*drill).json["error"]["hint"]
    assert "net_partition on db2" in str(staging.run(*drill, "--dry-run").json)


@pytest.mark.xdist_group("tour-in-place")
def test_on_repmgr_the_tour_waits_for_the_operator_and_resumes(production_of):
    staging = Staging(production_of("repmgr"))
    staging.attach("faults=all", "rebuilds")
    command = ("assess", NAME, "--in-place", "--yes", "--only", "tour")
    first = staging.run(*command).json
    assert ("db2", "takes over") in duties(first, "proved")
    assert "standby clone" in first["stopped"]

    staging.cluster.restore()  # db1 is the primary again, which the next steps cannot start from
    resumed = staging.run(*command, "--resume").json
    assert resumed["tested"][0]["store"] == first["tested"][0]["store"]
    assert "make db2 the primary" in str(resumed["not_tested"])
    assert list(staging.cluster.primaries()) == ["db1"]
