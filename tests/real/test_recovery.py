"""A lab rebuilds a node and restores a backup exactly if a DBA can do so on the real machines."""

import pytest
from judge import recovery
from judge.cluster import FIRST
from judge.site import HOSTS

STEPS = "tour-rebuild-db3,tour-restore"
SHARED = "lab-wal-is-archived-in-var-lib-pgbackrest"  # collect cannot tell that a bind mount is shared
IN_LABS = ("--rto", "60s", "--jobs", "1", "--no-simulate", "--only", STEPS, "--accept", f"{STEPS},{SHARED}")
JOB = f"30 1 * * 0 postgres curl -sf http://$(hostname):8008/primary && {recovery.BACKUP}"
FROM_BACKUP = """
  create_replica_methods: [pgbackrest]
  pgbackrest: {command: pgbackrest --stanza=shop restore, keep_data: true, no_params: true}
"""
# No standby can read the archive, and the archive lacks the timelines' history files.
BROKEN = """
postgresql:
  parameters: {archive_command: "echo %f | grep -q history || pgbackrest --stanza=shop archive-push %p"}
  recovery_conf: null
"""

pytestmark = pytest.mark.timeout(3000)


@pytest.mark.parametrize(
    ("patch", "works"),
    [
        pytest.param("{}", True, id="sound", marks=pytest.mark.xdist_group("recovery")),
        pytest.param(BROKEN, False, id="broken", marks=pytest.mark.xdist_group("broken-recovery")),
    ],
)
def test_the_lab_agrees_on_a_rebuild_and_a_restore(patch, works, own_production_of, record):
    production = own_production_of("debian")
    cluster, site = production.cluster, production.cluster.site
    for host in HOSTS:
        site.run(host, "cat > /etc/cron.d/backup; systemctl enable --now cron", f"{JOB}\n")
        recovery.set_replica_methods(cluster, host, FROM_BACKUP)
    site.run(FIRST, "patronictl edit-config --force --quiet --apply -", patch)
    recovery.wait_for_settings(cluster, has_restore_command=works)
    copy = production.outlast.collect(site, "with-backups")

    with production.outlast.started("assess", copy.name, *IN_LABS) as labs:
        real = {
            "is rebuilt": recovery.rebuilds(cluster, "db3"),
            "a backup restores": recovery.restores(cluster),
        }
        cells = labs.reply(2400).json["coverage"]

    coverage = {cell["duty"]: cell for cell in cells if cell["host"] in ("db3", "cluster")}
    for duty, does_work in real.items():
        record("recovery", duty=duty, sound=works, real=does_work, lab=coverage[duty]["state"])
        assert does_work == works
        assert coverage[duty]["state"] == ("proved" if works else "failed"), coverage[duty]["reason"]
    assert "cron.d/backup" in coverage["a backup restores"]["reason"]
