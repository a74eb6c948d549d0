"""``check`` reads a directory of Jepsen's store, and histories that PowerShell saved."""

import gzip
from pathlib import Path

import pytest

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.offline import check


def events(read: int) -> list[tuple[str, str, str]]:
    """Return writes to two independent keys, then a read of the first, which holds 1."""
    writes = [(kind, "write", value) for value in ("[0 1]", "[1 2]") for kind in ("invoke", "ok")]
    return [*writes, ("invoke", "read", "[0 nil]"), ("ok", "read", f"[0 {read}]")]


def edn(read: int) -> str:
    return "".join(
        f"{{:index {index}, :time {index}, :type :{kind}, :process 0, :f :{f}, :value {value}}}\n"
        for index, (kind, f, value) in enumerate(events(read))
    )


def txt(read: int) -> str:
    return "".join(f"0\t:{kind}\t:{f}\t{value}\n" for kind, f, value in events(read))


@pytest.fixture
def run(tmp_path: Path) -> Path:
    folder = tmp_path / "store" / "etcd" / "20260101T000000.000Z"
    folder.mkdir(parents=True)
    for name in ("jepsen.log", "other.log", "test.jepsen"):
        (folder / name).write_text("x")
    (tmp_path / "store" / "latest").symlink_to(folder)
    return folder


@pytest.mark.parametrize(("read", "verdict"), [(1, "pass"), (2, "fail")])
def test_a_run_is_judged_key_by_key_from_its_history_edn(tmp_path, run, read, verdict):
    (run / "history.edn").write_text(edn(read))
    (run / "history.txt").write_text("not read")
    checked = check(tmp_path / "store" / "latest", model="register")
    assert (checked.verdict, checked.format) == (verdict, "jepsen-edn")


def test_history_txt_is_read_when_it_is_alone_or_asked_for(run):
    (run / "history.txt").write_text(txt(2))
    assert check(run, model="register").verdict == "fail"
    (run / "history.edn").write_text(edn(1))
    assert check(run, "jepsen-txt", "register").verdict == "fail"


def test_a_run_without_a_text_history_says_what_is_missing(run):
    with pytest.raises(HistoryError, match=r"cannot read Jepsen's binary test\.jepsen"):
        check(run, model="register")
    (run / "test.jepsen").unlink()
    with pytest.raises(HistoryError, match=r"Jepsen run has no history\.edn"):
        check(run, model="register")


def test_the_whole_store_is_refused_with_a_run_to_name(tmp_path, run):
    (run / "history.edn").write_text(edn(1))
    with pytest.raises(HistoryError) as caught:
        check(tmp_path / "store", model="register")
    assert str(caught.value.hint).endswith("store/latest")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("text", [edn(2), txt(2)], ids=["edn", "txt"])
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_history_saved_on_windows_gets_the_same_verdict(tmp_path, encoding, text, pack):
    (tmp_path / "history").write_bytes(pack(text.replace("\n", "\r\n").encode(encoding)))
    assert check(tmp_path / "history", model="register").verdict == "fail"
