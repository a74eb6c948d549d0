"""Other checkers' test histories get the verdict that their authors expect.

The histories are not ours to ship. OUTLAST_PEERS names a folder with checkouts of any of anishathalye/porcupine,
jepsen-io/knossos, jepsen-io/elle, ligurio/elle-cli, lassemoldrup/AWDIT, hengxin/IsoVista and amnore/PolySI.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import pytest
from skips import cannot

import outlast
from outlast._internal.frontends.cli.results.histories import check
from outlast._internal.results.checkers.judge import judge
from outlast._internal.results.history.formats.sessions import SessionTxn, session_ops
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome

pytestmark = pytest.mark.slow

VERDICTS = {"true": "pass", "good": "pass", "ok": "pass", "false": "fail", "bad": "fail"}


def checkout(name: str) -> Path:
    folder = Path(os.environ.get("OUTLAST_PEERS", os.devnull)) / name
    cannot(
        None if folder.is_dir() else f"no checkout of {name}: set OUTLAST_PEERS to the folder that holds it"
    )
    return folder


def files(folder: Path, pattern: str) -> list[Path]:
    found = sorted(folder.glob(pattern))
    assert found, f"no {pattern} in {folder}"
    return found


def verdict_of(txns: list[tuple[int, list[list[Any]]]], level: str) -> str:
    """Judge committed transactions, given as (session, micro-operations)."""
    ops = session_ops(SessionTxn(session, mops, Outcome.OK) for session, mops in txns)
    return judge(History(ops), "rw-register", level)[0].verdict


def test_porcupine_histories_get_the_expected_verdicts() -> None:
    source = checkout("porcupine")
    logs = re.findall(r"checkJepsen\(t, (\d+), (\w+)\)", (source / "porcupine_test.go").read_text())
    assert logs
    for number, expected in logs:
        log = source / f"test_data/jepsen/etcd_{int(number):03}.log"
        assert outlast.check(log).verdict == VERDICTS[expected], log
    for log in files(source, "test_data/kv/*.txt"):
        assert outlast.check(log).verdict == VERDICTS[log.stem.partition("-")[2]], log


def test_knossos_histories_get_the_expected_verdicts() -> None:
    for path in files(checkout("knossos"), "data/*/*/*.edn"):
        checked = outlast.check(path, model=path.parts[-3])
        ops = checked.history.ops
        proves_nothing = len(ops) and not ops.outcome_is(Outcome.OK).any()  # Knossos passes these
        assert checked.verdict == ("invalid" if proves_nothing else VERDICTS[path.parts[-2]]), path


@pytest.mark.parametrize(
    ("name", "level", "verdict"),
    [
        ("huge-scc", "strong-snapshot-isolation", "fail"),
        ("si-without-g-single", "snapshot-isolation", "pass"),
        ("si-without-g-single", "repeatable-read", "fail"),
    ],
)
def test_elle_histories_get_the_expected_verdicts(name: str, level: str, verdict: str) -> None:
    path = checkout("elle") / f"histories/{name}.edn"
    assert outlast.check(path, model="list-append", consistency=level).verdict == verdict


def test_elle_cli_histories_get_the_expected_exit_codes() -> None:
    source = checkout("elle-cli")
    lines = re.findall(
        r'run_test (\d) "--model (\S+) .*?(histories/[^ "]+)', (source / "test.sh").read_text()
    )
    expected = {(model, name): int(code) for code, model, name in lines if (source / name).exists()}
    assert expected
    # Its register example reads a 3 that nobody wrote, which Elle does not look for.
    expected |= {key: 1 for key in expected if key[0] == "rw-register"}
    codes = {
        (model, name): check.main(["--elle-cli", "-m", model, str(source / name)], standalone_mode=False)
        for model, name in expected
    }
    assert codes == expected


def test_awdit_histories_get_the_expected_verdicts() -> None:
    """A history's folder names the strongest level that it keeps."""
    levels = {
        "none": "",
        "read-committed": "strong-session-read-committed",
        "read-atomic": "read-atomic",
        "causal": "causal",
    }
    source = checkout("AWDIT") / "histories/tests"
    for path in files(source, "**/*.txt"):
        txns = [
            (number, [[f, int(key), int(value)] for f, key, value in re.findall(r"(\w) (\d+) (\d+)", txn)])
            for number, session in enumerate(re.split("=+", path.read_text()))
            for txn in re.split("-+", session)
        ]
        kept = list(levels).index(path.relative_to(source).parts[0])
        verdicts = [verdict_of(txns, level) for level in levels.values() if level]
        assert verdicts == ["pass"] * kept + ["fail"] * (3 - kept), path


@pytest.mark.parametrize(
    ("name", "level"),
    [
        ("dgraph_si", "strong-session-snapshot-isolation"),
        ("pg_ser_bug", "strong-session-serializable"),
        ("yugabyte_tcc", "causal"),
    ],
)
def test_isovista_bug_histories_fail(name: str, level: str) -> None:
    assert (
        outlast.check(checkout("IsoVista") / f"history/bugs/{name}.txt", consistency=level).verdict == "fail"
    )


@pytest.mark.parametrize(
    ("project", "name", "level"),
    [
        ("PolySI", "TestVerifier", "strong-session-snapshot-isolation"),
        ("IsoVista", "TestSIVerifier", "strong-session-snapshot-isolation"),
        ("IsoVista", "TestSERVerifier", "strong-session-serializable"),
    ],
)
def test_histories_in_java_tests_get_the_expected_verdicts(project: str, name: str, level: str) -> None:
    text = (checkout(project) / f"src/test/java/{name}.java").read_text()
    expected, verdicts = {}, {}
    for test in re.sub(r"//.*|\s", "", text).split("@Testvoid")[1:]:
        title, sessions, events = test.split("Map.of(")
        parts = re.split(r"(\d+),List\.of", events)
        mops = {
            txn: [
                [f[0].lower(), key, int(value)]
                for f, key, value in re.findall(r'(\w+),"(\w+)",(\d+)', listed)
            ]
            for txn, listed in zip(parts[1::2], parts[2::2], strict=True)
        }
        members = re.findall(r"(\d+),List\.of\(([\d,]+)", sessions)
        txns = [(int(session), mops[txn]) for session, listed in members for txn in listed.split(",")]
        expected[title] = "pass" if "assertTrue" in events else "fail"
        verdicts[title] = verdict_of(txns, level)
    assert expected
    assert verdicts == expected
