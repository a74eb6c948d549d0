"""Releasing the blank end of a WAL file frees its space, keeps its content, and stays inside the host."""

from outlast._internal.places.as_written.sandbox.blank_wal import release_blank_wal

NAME = "000000010000000000000003"
CONTENT = b"record".ljust(2**20, b"\0") + b"last".ljust(7 * 2**20, b"\0")


def test_only_the_hosts_own_files_become_sparse(tmp_path):
    own, outside = tmp_path / "root" / NAME, tmp_path / "machine" / NAME
    for file in (own, outside):
        file.parent.mkdir()
        file.write_bytes(CONTENT)
    (own.parent / "pg_wal").symlink_to(outside.parent)
    (own.parent / f"{NAME}.partial").symlink_to(outside)
    blocks = outside.stat().st_blocks

    release_blank_wal(own.parent)

    assert own.read_bytes() == CONTENT
    assert own.stat().st_blocks <= blocks / 2
    assert outside.stat().st_blocks == blocks
