"""A real cluster starts although the lab lacks its libraries and the helpers of its start."""

import asyncio

import pytest
from checkout import CHECKOUT
from skips import needs
from waiting import until_async

from outlast._internal.assess.planning.start import forecast_start
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import RejectedFilesError
from outlast._internal.base.lab_differences import STOOD_IN
from outlast._internal.lab.clusters.lifecycle import temporary
from outlast._internal.places.as_written.running.met_differences import MetDifferences
from outlast._internal.places.as_written.sandbox.hosts import root_of, run_on

pytestmark = [pytest.mark.lab, pytest.mark.timeout(240), needs("ip")]


@pytest.fixture
def cluster_with(tmp_path):
    def write(helper):
        text = (CHECKOUT / "examples/patroni/patroni.yml").read_text()
        preload = (
            "use_pg_rewind: true\n      parameters: {shared_preload_libraries: 'pg_cron,$libdir/pgaudit'}"
        )
        text = text.replace("use_pg_rewind: true", preload)
        text = text.replace("\nbootstrap:", "\nbootstrap:\n  post_bootstrap: /opt/acme/seed")
        (tmp_path / "patroni.yml").write_text(text)
        (tmp_path / "patroni.service").write_text(
            f"[Service]\nUser=postgres\nExecStartPre={helper}\nExecStart=/usr/bin/patroni /etc/patroni/patroni.yml\n"
            "[Install]\nWantedBy=multi-user.target\n"
        )
        return load_cluster(str(tmp_path))

    return write


def test_the_lab_starts_again_with_a_stand_in_for_each_missing_step(cluster_with):
    async def start():
        spec = cluster_with("/usr/libexec/acme/prepare")
        async with temporary(spec, "stand-ins", print, keep=False) as started:
            cluster = started.cluster
            async with await cluster.connect("db1", timeout_s=20) as connection:
                await connection.execute("CREATE EXTENSION pg_cron")
            return cluster.spec.differences, cluster.log_files("db1")["stand-ins"].read_text()

    differences, calls = asyncio.run(start())
    decisive = {difference.yours for difference in differences if difference.decisive}
    assert decisive == {"/usr/libexec/acme/prepare is missing", "/opt/acme/seed is missing"}
    assert "postgres called prepare" in calls
    assert "postgres called seed" in calls


def test_a_run_meets_the_programs_that_a_script_computes_and_hides(cluster_with, tmp_path):
    cluster_with("/usr/libexec/acme/prepare")
    config = tmp_path / "patroni.yml"
    callbacks = "\npostgresql:\n  callbacks: {on_start: /etc/patroni/started.sh}"
    config.write_text(config.read_text().replace("\npostgresql:", callbacks))
    (tmp_path / "started.sh").write_text(
        "#!/bin/sh\n"
        '[ -e /run/go ] || exit 0; for word in pare; do TOOL="acme-$word"; done\n'
        '"$TOOL" 2>/dev/null | cat\n'
        'sudo "$TOOL-2" 2>/dev/null | cat\n'
        'echo a | xargs "$TOOL-3" 2>/dev/null | cat; PATH=/opt "$TOOL-4" 2>/dev/null | cat\n'
        'sudo -u nobody find / -maxdepth 0 -exec "/opt/$TOOL" {} + 2>/dev/null; sleep 1\n'
        '"/usr/libexec/acme/pre$word"; echo $? >/run/status.new; mv /run/status.new /run/status\n'
    )
    (tmp_path / "started.sh").chmod(0o755)

    async def start():
        async with temporary(load_cluster(str(tmp_path)), "stand-ins", print, keep=False) as started:
            cluster = started.cluster
            host = cluster.lab.hosts["db1"]
            await run_on(host, "touch", "/run/go")
            await run_on(host, "systemctl", "restart", "patroni", timeout_s=90)
            status = root_of(cluster.lab, "db1") / "run/status"
            await until_async(status.exists, "the callback to end", 60)
            return status.read_text(), MetDifferences(cluster).differences()

    status, differences = asyncio.run(start())
    assert status == "127\n"
    assert {(difference.yours, difference.line) for difference in differences if difference.decisive} == {
        ("acme-pare is missing", 3),
        ("acme-pare-2 is missing", None),
        ("acme-pare-3 is missing", None),
        ("acme-pare-4 is missing", None),
        ("/opt/acme-pare is missing", None),
        ("a script ran prepare outside a service's start", None),
        ("a script ran sudo acme-pare-2 as postgres", None),
        ("a script ran sudo find as postgres", None),
    }


def test_a_missing_fence_stops_the_start(cluster_with):
    async def start():
        async with temporary(cluster_with("/usr/libexec/acme/fence"), "stand-ins", print, keep=False):
            pass

    with pytest.raises(RejectedFilesError, match="cannot run /usr/libexec/acme/fence"):
        asyncio.run(start())


def test_a_trial_start_lists_a_missing_step_only_as_its_stand_in(cluster_with):
    spec = cluster_with("/usr/libexec/acme/prepare")
    forecast = asyncio.run(forecast_start(spec, print, starts_fully=True))
    missing = [own for own in forecast.differences if own.yours.endswith(" is missing")]
    assert {own.lab for own in missing} == {STOOD_IN}
