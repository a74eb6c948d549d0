"""Reading a history is bounded in size and in time, and an empty one does not pass."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

import outlast
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.units import parse_size_bytes
from outlast._internal.frontends.cli.main import run
from outlast._internal.results.checkers.judge import MODELS
from outlast._internal.results.history.formats import read_history
from outlast._internal.results.history.formats.edn import read_forms
from outlast._internal.results.history.formats.jepsen_txt import read_jepsen_txt
from outlast._internal.results.history.formats.limits import ReadingTimeoutError, limited

PAIR = b"{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n"


@pytest.mark.parametrize("packed", [False, True])
def test_a_history_beyond_the_limit_is_refused_until_the_limit_is_raised(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], packed: bool
) -> None:
    file = tmp_path / "history"
    file.write_bytes(gzip.compress(PAIR * 100) * 10 if packed else PAIR * 1000)
    check = ["check", str(file), "--model", "register", "--max-size"]
    assert run([*check, str(len(PAIR) * 1000 - 1)]) == 64
    error = " ".join(capsys.readouterr().err.split())
    assert "larger than the limit of 87,999 bytes" in error
    assert "--max-size" in error
    assert run([*check, "88kB"]) == 0
    assert run([*check, "big"]) == 64
    assert "is not a size" in capsys.readouterr().err


def test_export_has_the_same_limit(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "history.edn"
    file.write_bytes(PAIR)
    export = ["export", str(file), "--format", "json", "--max-size"]
    assert run([*export, "87"]) == 64
    assert "larger than the limit" in capsys.readouterr().err
    assert run([*export, "88"]) == 0


def test_a_gzipped_file_is_measured_before_it_is_parsed(tmp_path: Path) -> None:
    file = tmp_path / "history.json.gz"
    file.write_bytes(gzip.compress(b"no JSON" + b" " * 4_000_000))
    with pytest.raises(HistoryError, match="larger than the limit"):
        read_history(file, "json", max_bytes=3_000_000)


def test_there_is_a_limit_by_default(tmp_path: Path) -> None:
    file = tmp_path / "history.edn"
    with file.open("wb") as stream:
        stream.write(PAIR)
        stream.truncate(2**30 + 1)
    with pytest.raises(HistoryError, match="limit of 1,073,741,824 bytes"):
        outlast.check(file, model="register")


@pytest.mark.parametrize(
    ("text", "size"), [("12", 12), ("1.5 MB", 1_500_000), ("4GiB", 4 << 30), ("2k", 2000)]
)
def test_sizes_are_decimal_or_binary(text: str, size: int) -> None:
    assert parse_size_bytes(text) == size


@pytest.mark.parametrize("content", [PAIR, b'{"type": "ok", "f": "write", "value": 1}', b"w(1,5,0,0)\n"])
def test_a_deadline_that_passes_while_reading_gives_unknown(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], content: bytes
) -> None:
    file = tmp_path / "history"
    file.write_bytes(content)
    assert run(["check", str(file), "--model", "register", "--deadline", "0s", "--json"]) == 2
    (check,) = json.loads(capsys.readouterr().out)["checks"]
    assert (check["name"], check["verdict"]) == ("reading", "unknown")
    page = tmp_path / "page.html"
    assert run(["check", str(file), "--model", "register", "--deadline", "0s", "--html", str(page)]) == 2
    assert "timed out while reading the history" in page.read_text()


def test_the_general_reader_stops_at_the_deadline_within_one_long_form() -> None:
    with limited(0, None), pytest.raises(ReadingTimeoutError):
        read_forms("[" + "1 " * 20_000)


@pytest.mark.parametrize("model", MODELS)
def test_an_empty_history_is_invalid(model: str) -> None:
    checked = outlast.check("[]\n", model=model)
    assert checked.verdict == "invalid"
    assert checked.checks[0].summary == "no client operations: the history is empty"


def test_a_byte_that_is_not_text_is_named_by_its_place_in_the_file(tmp_path: Path) -> None:
    file = tmp_path / "history.edn"
    file.write_bytes(PAIR * 10_000 + b"\xff")
    with pytest.raises(HistoryError, match=r"not a text file: .* at byte 880000$"):
        read_history(file)


def test_a_deadline_within_a_field_of_a_text_history_is_not_a_syntax_error() -> None:
    with limited(0, None), pytest.raises(ReadingTimeoutError):
        read_jepsen_txt(["0\t:invoke\t:write\t[" + "1 " * 20_000 + "]"])
