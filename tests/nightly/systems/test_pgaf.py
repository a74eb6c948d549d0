"""``outlast drill FILE.pgaf`` on a real pg_auto_failover."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast, outlast_in_process
from skips import cannot, needs

from outlast._internal.lab.hosts.state import labs_folder, runs_folder
from outlast._internal.postgres.builds.install import find

pytestmark = needs("pg_autoctl")
EXAMPLE = CHECKOUT / "examples" / "power-failure.pgaf"


def test_steps_pass_until_the_first_failing_one(tmp_path: Path) -> None:
    file = tmp_path / "wrong.pgaf"
    file.write_text(
        EXAMPLE.read_text() + "step wrong { assert west state is secondary }\nstep never { sleep 1s }"
    )
    done = outlast("drill", str(file), "--tap")
    assert [line.partition(" - ")[0] for line in done.out.splitlines()[1:8]] == [
        "1..6",
        *(f"ok {number}" for number in range(1, 6)),
        "not ok 6",
    ], done.out
    assert "west is primary" in done.out
    assert done.code == (2 if "too busy" in done.out else 1)
    [log] = runs_folder().glob("*/logs/west-pg_autoctl.log")
    assert "prepare_promotion" in log.read_text()
    assert outlast("report", str(log.parents[1]), "--json").json["checks"][-1]["name"] == "wrong"
    assert [*labs_folder().iterdir()] == []


def passes(folder: Path, text: str, *words: str) -> None:
    """Run one of Outlast's own specifications, which must pass."""
    (folder / "own.pgaf").write_text(text)
    done = outlast("drill", str(folder / "own.pgaf"), "--tap", *words, timeout_s=280)
    assert done.code == 0, done.out + done.err


def own_build(*libraries: str) -> list[str]:
    """Return the options that name the build in OUTLAST_TEST_PG_AUTOCTL; skip without it, or its libraries."""
    prefix = os.environ.get("OUTLAST_TEST_PG_AUTOCTL")
    cannot(
        None if prefix else "OUTLAST_TEST_PG_AUTOCTL names no PostgreSQL with pg_auto_failover's main branch"
    )
    postgres = find(None, Path(str(prefix), "bin"))
    cannot(next((f"{prefix} has no {name}" for name in libraries if not postgres.has_library(name)), None))
    return ["--bin", f"postgres={prefix}", "--bin", f"pg_autoctl={prefix}"]


@pytest.mark.slow
def test_a_citus_worker_fails_over_with_its_rows(tmp_path: Path) -> None:
    text = """
        cluster { monitor formation { head coordinator  east worker group 1  west worker group 1 } }
        setup { wait until primary, secondary in group 1 timeout 180s }
        step failover {
            sql head { CREATE TABLE t (n int); SELECT create_distributed_table('t', 'n', shard_count => 2) }
            sql head { INSERT INTO t SELECT generate_series(1, 100) }
            perform failover group 1
            wait until west state is primary and east state is secondary timeout 180s
            compose kill east
            sql head { SELECT sum(n) FROM t }
            expect { 5050 }
        }"""
    passes(tmp_path, text, *own_build("citus"))


@pytest.mark.slow
def test_with_an_authority_only_a_certificate_opens_the_monitor(tmp_path: Path) -> None:
    uri = "postgresql://autoctl_node@monitor/pg_auto_failover?sslmode=verify-full"
    text = f"""
        cluster {{ monitor ssl verify-full auth cert formation {{ east }} }}
        step login {{
            exec east psql -wc "SELECT 1" "{uri}"
            exec-fails east psql -wc "SELECT 1" "{uri}&sslcert=none"
        }}"""
    passes(tmp_path, text, *own_build())


@pytest.mark.slow
def test_a_hangup_to_all_spares_a_node_that_waits_for_its_launch(tmp_path: Path) -> None:
    text = """
        cluster { monitor formation { east create and launch deferred } }
        step hangup {
            exec east sh -c "kill -HUP -1"
            exec east pg_autoctl node start
            wait until east state is single
        }"""
    passes(tmp_path, text, *own_build())


@pytest.mark.slow
def test_a_debian_cluster_is_made_on_its_host_alone_and_adopted(tmp_path: Path) -> None:
    text = """
        cluster { monitor formation { east debian-cluster adopted } }
        step adopted {
            wait until east state is single
            logs east contains "Found a debian style installation"
        }"""
    passes(tmp_path, text)
    assert [*Path("/etc/postgresql").glob("*/adopted")] == []


@pytest.mark.parametrize("words", [["--keep"], ["--set", "sync=off"], ["switchover"], ["--tap", "--json"]])
def test_options_that_would_be_ignored_are_refused(words: list[str]) -> None:
    assert outlast_in_process("drill", str(EXAMPLE), *words).code == 64
