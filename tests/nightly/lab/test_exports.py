"""Exporting the configuration of a cluster with HAProxy."""

from __future__ import annotations

from pathlib import Path

from program import outlast_in_process
from skips import needs


@needs("haproxy")
def test_export_config_writes_a_directory_or_stdout_and_run_stays_the_default_subcommand(
    tmp_path: Path,
) -> None:
    done = outlast_in_process(
        "export", "config", "patroni-3dcs", "--set", "sync=off", "-o", str(tmp_path / "made")
    )
    assert done.code == 0, done.err
    assert sorted(path.name for path in (tmp_path / "made").iterdir()) == [
        "haproxy.cfg",
        *(f"patroni-node-{number}.patroni.yml" for number in (1, 2, 3)),
    ]
    assert "# file: patroni-node-1.patroni.yml" in outlast_in_process("export", "config", "patroni-3dcs").out
    assert set(outlast_in_process("export", "config", "patroni", "--json").json["files"]) == {
        f"pg-node-{number}.patroni.yml" for number in (1, 2, 3)
    }
    for words in (("export", "no-run", "--format", "json"), ("export", "run", "no-run", "--format", "json")):
        assert "no-run is not a stored run" in outlast_in_process(*words).err
    assert outlast_in_process("export", "config").code == 64
