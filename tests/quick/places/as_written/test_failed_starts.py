"""A start that is sure to fail is refused, and a failed start says whether the lab or the files are at fault."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.base.errors import ClusterError, ConfigError, RejectedFilesError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.compose.dockerfile import read_stage
from outlast._internal.deployment.loose.containers import BUILD_STEPS
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.startup.blame import StartCause, blame_start
from outlast._internal.places.as_written.startup.obstacles import require_dcs

OF_ETCD = LabDifference(file="prod/db1/etc/default/etcd", yours="ProtectSystem", lab="ignored")
OF_PATRONI = LabDifference(file="prod/db1/etc/patroni/patroni.yml", yours="post_init", lab="missing")
OF_IMAGE = LabDifference(file="compose.yml", yours=BUILD_STEPS, lab="not run", decisive=False)
REFUSED = RejectedFilesError("app cannot log in\n--- pgbouncer on db1\nERROR broken auth file")


@pytest.fixture(autouse=True)
def _cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_cluster(Path("prod"), "by host")


@pytest.mark.parametrize(
    ("error", "difference", "cause", "is_named"),
    [
        (REFUSED, OF_ETCD, StartCause.FILES, False),
        (REFUSED, OF_PATRONI, StartCause.UNCLEAR, True),
        (RejectedFilesError("etcd failed on db1"), OF_ETCD, StartCause.UNCLEAR, True),
        (RejectedFilesError("FATAL could not find user 'pooler'"), OF_IMAGE, StartCause.LAB, True),
        (RejectedFilesError("cannot open /var/log/pooler/log"), OF_IMAGE, StartCause.UNCLEAR, True),
        (RejectedFilesError("ERROR unknown parameter: listen_prot"), OF_IMAGE, StartCause.FILES, False),
        (RejectedFilesError("FATAL: no pg_hba.conf entry for host"), OF_ETCD, StartCause.UNCLEAR, False),
        (ClusterError("timed out"), OF_ETCD, StartCause.UNCLEAR, True),
    ],
)
def test_the_files_are_blamed_only_if_no_difference_can_explain_the_error(error, difference, cause, is_named):
    blame = blame_start(error, read_stack(["prod"]), [difference])
    hints = " ".join(blame.hints())
    assert blame.cause is cause
    assert (difference.yours in hints) == is_named
    assert ("--compose" in hints) == (is_named and difference is OF_IMAGE)


def test_a_member_of_etcd_that_no_host_runs_is_refused_without_a_lab():
    require_dcs(read_stack(["prod"]))
    for file in Path("prod").glob("*/etc/default/etcd"):
        file.write_text(file.read_text().replace("db1=http", "db4=http://192.0.2.14:2380,db1=http"))
    with pytest.raises(ConfigError, match=r"etcd lists the member db4 at 192\.0\.2\.14"):
        require_dcs(read_stack(["prod"]))


def test_the_users_that_a_dockerfile_adds_are_found(tmp_path):
    Path("Dockerfile").write_text(
        "FROM alpine\nRUN addgroup -g 70 pool && adduser -S -D -h /home/x -G pool pooler; echo done\n"
        "RUN useradd --password secret -c 'the operator' --shell=/bin/sh ops\n"
    )
    assert read_stage({"folder": str(tmp_path)}).added_users == ["pool", "pooler", "ops"]


@pytest.mark.parametrize(
    ("yours", "cause"),
    [
        ("this task may change /etc/pgpool/pcp.conf", StartCause.FILES),
        ("a task changes the patroni.yml of a package", StartCause.FILES),
        ("SendSIGKILL", StartCause.FILES),
        ("this task may change /etc/pgpool/pgpool.conf", StartCause.UNCLEAR),
        ("this task may change /etc/pgpool", StartCause.UNCLEAR),
        ("/opt/render.sh is missing", StartCause.UNCLEAR),
        ("there is no .env", StartCause.UNCLEAR),
    ],
)
def test_a_difference_in_another_file_cannot_explain_a_rejected_setting(yours, cause):
    error = RejectedFilesError(
        "pgpool failed on db1 with prod/db1/etc/pgpool/pgpool.conf:\n"
        "    FATAL:  invalid configuration, failover_when_quorum_exists is not allowed in native replication mode"
    )
    difference = LabDifference(file="main.yml", yours=yours, lab="the lab does not run it")
    assert blame_start(error, read_stack(["prod"]), [difference]).cause is cause
