"""etcd's log files on a sealed host take no memory until the disk is filled."""

from outlast._internal.drill.faults.disk.disk_full import _allocate_logs

SIZE = 1 << 20


def test_only_the_hosts_own_etcd_logs_get_their_space(tmp_path):
    logs = tmp_path / "root/member/wal"
    logs.mkdir(parents=True)
    files = [logs / "0-0.wal", logs / "0.tmp", tmp_path / "root/table", tmp_path / "outside"]
    for path in files:
        with path.open("wb") as file:
            file.truncate(SIZE)
    (logs / "1-0.wal").symlink_to(tmp_path / "outside")
    (tmp_path / "address").symlink_to("root")

    _allocate_logs(tmp_path / "address")

    assert [path.stat().st_blocks * 512 >= SIZE for path in files] == [True, True, False, False]
