"""All primaries must continue one archive, and the review stays silent where the files allow that."""

import pytest
from sound_clusters import write_cluster

from outlast._internal.review.files import review_files

RULES = ("archive-partial", "archive-not-restored", "archive-split", "archive-partly-discarded")


def archiving(archive, restore=""):
    return f'{{archive_mode: "on", archive_command: "{archive}", restore_command: "{restore}"}}'


USUAL = archiving("cp %p /wal/%f", "cp /wal/%f %p")
BOTH = "cp /wal/%f %p || cp /old/%f %p"


@pytest.mark.parametrize(
    ("usual", "third", "expected"),
    [
        (USUAL, archiving("gzip <%p >/wal//%f.gz", "cp /wal/%f %p"), set()),
        (USUAL, archiving("cp %p /old/%f", "cp /wal/%f %p"), {("error", "archive-not-restored")}),
        (USUAL, archiving("rsync %p nas:/export/%f", "cp /wal/%f %p"), {("warning", "archive-not-restored")}),
        (USUAL, archiving("cp %p /old/%f", "cp /old/%f %p"), {("warning", "archive-split")}),
        (archiving("cp %p /wal/%f", BOTH), archiving("cp %p /old/%f", BOTH), set()),
        (archiving("rsync %p db3:/in/%f", "cp /in/%f %p"), archiving("rsync %p db1:/in/%f"), set()),
        (archiving("rsync %p nas:/export/%f", "cp /wal/%f %p"), archiving("rsync %p nas:/export/%f"), set()),
        (
            archiving(
                "pgbackrest --stanza=shop archive-push %p", "pgbackrest --stanza=shop archive-get %f %p"
            ),
            archiving("pgbackrest --stanza=test archive-push %p"),
            {("error", "archive-not-restored")},
        ),
        (USUAL, archiving("/bin/true"), {("error", "archive-partly-discarded")}),
        (archiving("cat %p >/dev/null"), USUAL, {("error", "archive-partly-discarded")}),
        (archiving("/bin/true"), archiving("exit 0"), set()),
        (USUAL, archiving("cp %p /wal/%f || true"), set()),
        (USUAL, archiving("true && cp %p /wal/%f"), set()),
        (USUAL, "{archive_mode: false}", {("error", "archive-partial")}),
        (USUAL, "{work_mem: 8MB}", {("warning", "archive-partial")}),
    ],
)
def test_the_nodes_archives_are_compared(tmp_path, usual, third, expected):
    write_cluster(tmp_path, "patroni")
    for name, parameters in (("db1.yml", usual), ("db2.yml", usual), ("db3.yml", third)):
        path = tmp_path / name
        path.write_text(path.read_text().replace("  data_dir:", f"  parameters: {parameters}\n  data_dir:"))
    found = review_files([str(tmp_path)])
    assert {(item.severity, item.rule) for item in found if item.rule in RULES} == expected
