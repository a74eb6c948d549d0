"""An import leaves out every setting that an installed program refuses."""

from __future__ import annotations

from pathlib import Path

from program import outlast_in_process
from skips import needs


@needs("pgbouncer")
def test_every_setting_that_pgbouncer_refuses_is_left_out(tmp_path: Path) -> None:
    file, out = tmp_path / "pgbouncer.ini", str(tmp_path / "cluster.yaml")
    file.write_text(
        "[pgbouncer]\nno_such_a = 1\npool_mode = session\nno_such_b = 2\nmax_client_conn = many\n"
    )
    kept = outlast_in_process("import", str(file), "-o", out, "--json").json["cluster"]["pgbouncer"]
    assert kept["pool_mode"] == "session"
    assert not {"no_such_a", "no_such_b"} & set(kept)
    assert outlast_in_process("validate", out).code == 0
