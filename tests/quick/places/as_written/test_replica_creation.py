"""Only what Patroni and the new data directory show tells which method rebuilt a node."""

import pytest

from outlast._internal.places.as_written.running.replica_creation import ReplicaCreation

RESTORED = "pgBackRest backup started at 2027-01-04 12:00:00"
CLONED = "pg_basebackup base backup"
NO_STANZA = "ERROR: [037]: restore command requires option: pg1-path\n"


def method_of(log, backup_label, methods=("from-backup", "basebackup")):
    creation = ReplicaCreation(
        node="db3",
        methods=methods,
        restoring=[name for name in methods if name.startswith("from")],
        has_restore_command=True,
        log=log,
        backup_label=backup_label,
    )
    return creation.used_method(str)


@pytest.mark.parametrize("name", ["from-backup", "from.s3", "from backup", "from_backup"])
def test_a_fallback_is_seen_whatever_the_first_method_is_called(name):
    method = method_of(
        f"{NO_STANZA}INFO: replica has been created using basebackup\n", CLONED, (name, "basebackup")
    )
    assert method.is_needless_fallback
    assert method.trouble == f"its method {name} failed although there is a backup: {NO_STANZA.strip()}"


@pytest.mark.parametrize(
    "line",
    [
        "replica has been created using from-backup",
        '{"message": "replica has been created using from-backup"}',
    ],
)
def test_the_managers_own_line_and_the_backups_label_prove_a_restore(line):
    method = method_of(line, RESTORED)
    assert (method.label, method.doubt) == ("from a backup", "")
    assert method.evidence == (
        'Patroni logged "replica has been created using from-backup"',
        f'db3 started from the base backup "{RESTORED}"',
    )


def test_a_method_is_not_mistaken_for_one_whose_name_it_starts_with():
    method = method_of("replica has been created using from-s3\n", RESTORED, ("from", "from-s3"))
    assert (method.description, method.is_needless_fallback) == ("Patroni's method from-s3", True)


def test_a_log_without_errors_does_not_show_that_the_first_method_worked():
    assert "does not name the method" in method_of("", CLONED).doubt


def test_a_quiet_log_is_enough_if_only_one_method_can_have_made_the_copy():
    assert method_of("", RESTORED).label == "from a backup"
    assert method_of("", CLONED, ("basebackup",)).doubt == ""


def test_a_script_with_a_fallback_of_its_own_proves_no_restore():
    method = method_of("replica has been created using from-backup\n", CLONED)
    assert method.label == ""
    assert method.doubt.startswith(f'its data came from "{CLONED}"')
