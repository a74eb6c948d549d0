"""A backup job among loose files is never left out in silence, so Outlast's own backup cannot stand in for it."""

import shutil

import pytest
from changed_files import sound_cluster
from checkout import CHECKOUT
from many_entries import edit
from offline import write_files

from outlast._internal.deployment.loose.saving import save
from outlast._internal.deployment.stack.clusters import place
from outlast._internal.places.as_written.production.backups import BackupPlan
from outlast._internal.places.as_written.reading.reader import read_stack

ARCHIVING = "parameters: {archive_mode: 'on', archive_command: pgbackrest --stanza=shop archive-push %p}"
OPTIONS = "[global]\nrepo1-path=/srv/backups\n[shop]\npg1-path=/var/lib/postgresql/data\n"
BACKUP = "pgbackrest --stanza=shop backup"
CRONTAB = f"0 1 * * * postgres {BACKUP}\n"


def loose_files(directory, files):
    shutil.copy(CHECKOUT / "examples/patroni/patroni.yml", directory)
    edit(directory, "patroni.yml", "use_pg_rewind: true", ARCHIVING)
    write_files(directory, {"pgbackrest.conf": OPTIONS, **files})
    return directory


def compose_project(directory, files):
    shutil.copytree(CHECKOUT / "examples/imports/compose", directory, dirs_exist_ok=True)
    edit(
        directory,
        "patroni.yml",
        "work_mem: 8MB",
        "archive_mode: 'on'\n        archive_command: pgbackrest --stanza=shop archive-push %p",
    )
    write_files(directory, files)
    return directory


def jobs_of(*paths):
    return BackupPlan.of(read_stack(list(map(str, paths)))).jobs


@pytest.mark.parametrize(
    "files",
    [
        {"crontab": CRONTAB},
        {"jobs/postgres.cron": f"@daily {BACKUP}\n"},
        {"crontab.txt": "30 2 * * sun /usr/local/bin/pg-backup.sh full\n"},
        {
            "nightly.service": f"[Service]\nExecStart=/usr/bin/{BACKUP}\n",
            "nightly.timer": "[Timer]\nOnCalendar=daily\n",
        },
        {"scripts/nightly.sh": "#!/bin/sh\npg_basebackup -Ft -D /srv/base/$(date +%F)\n"},
        {"setup.sh": f"#!/bin/sh\necho '0 1 * * * {BACKUP}' | crontab -\n"},
    ],
    ids=lambda files: next(iter(files)),
)
def test_a_job_without_a_host_leaves_the_restore_in_doubt(tmp_path, files):
    (job,) = jobs_of(loose_files(tmp_path, files))
    assert job.place == str(tmp_path / next(iter(files))) and "--hosts" in job.doubt


@pytest.mark.parametrize(
    "files",
    [
        {},
        {"crontab": f"# {CRONTAB}0 1 * * * postgres pg_dump shop -f /srv/backup/shop.sql\n"},
        {"clone.sh": "#!/bin/sh\npg_basebackup -h db1 \\\n  -D /var/lib/postgresql/data -R\n"},
        {"README": CRONTAB, "examples/crontab": CRONTAB},
    ],
)
def test_other_files_are_not_jobs(tmp_path, files):
    assert jobs_of(loose_files(tmp_path, files)) == ()


def test_a_job_in_a_hosts_own_tree_is_run(tmp_path):
    loose_files(tmp_path, {"db1/etc/cron.d/backup": CRONTAB})
    (tmp_path / "patroni.yml").rename(tmp_path / "db1/etc/patroni.yml")
    assert [(job.host, job.doubt) for job in jobs_of(tmp_path)] == [("db1", "")]


def test_the_doubt_survives_an_import_until_a_host_has_the_job(tmp_path_factory):
    hosts = tmp_path_factory.mktemp("saved") / "hosts"
    save(place([str(loose_files(tmp_path_factory.mktemp("loose"), {"crontab": CRONTAB}))]), str(hosts))
    assert "no file says which host" in jobs_of(hosts)[0].doubt
    write_files(hosts, {"db1/etc/cron.d/backup": CRONTAB})
    assert [(job.host, job.doubt) for job in jobs_of(hosts)] == [("db1", "")]


def test_a_job_beside_a_directory_of_hosts_is_in_doubt(tmp_path):
    hosts = sound_cluster("patroni", tmp_path)
    (hosts / "crontab").write_text(CRONTAB)
    assert [job.place for job in jobs_of(hosts) if job.doubt] == [str(hosts / "crontab")]


@pytest.mark.parametrize("name", ["pgbackrest-db2.conf", "pgbackrest/conf.d/shop.conf"])
def test_options_of_pgbackrest_that_no_host_has_prevent_a_pass(tmp_path, name):
    stack = read_stack([str(loose_files(tmp_path, {name: "[global]\nrepo1-path=/elsewhere\n"}))])
    about_options = [
        own for own in stack.differences if own.decisive and "options of pgBackRest" in own.yours
    ]
    assert [own.file for own in about_options] == [str(tmp_path / name)]


def test_a_container_runs_a_mounted_crontab_only_if_it_starts_cron(tmp_path):
    compose_project(tmp_path, {"backup.cron": CRONTAB})
    mount = "    - ./patroni.yml:/etc/patroni.yml:ro\n"
    edit(tmp_path, "docker-compose.yml", mount, f"{mount}    - ./backup.cron:/etc/cron.d/backup\n")
    assert {job.doubt.endswith("does not start cron") for job in jobs_of(tmp_path)} == {True}
    command = "  command: sh -c 'cron && exec patroni /etc/patroni.yml'\n"
    edit(tmp_path, "docker-compose.yml", "x-patroni: &patroni\n", f"x-patroni: &patroni\n{command}")
    assert {job.doubt for job in jobs_of(tmp_path)} == {""}


def test_a_service_that_takes_backups_leaves_the_restore_in_doubt(tmp_path):
    service = f"  nightly:\n    image: example/tools\n    command: {BACKUP}\n"
    edit(compose_project(tmp_path, {}), "docker-compose.yml", "  adminer:\n", f"{service}  adminer:\n")
    (job,) = jobs_of(tmp_path)
    assert "docker-compose.yml:" in job.place and job.doubt
