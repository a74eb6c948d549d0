"""``env_file`` gives a program each value in full, or is refused with the line and the cause."""

import time

import dotenv
import pytest
from program import outlast_in_process

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.application.env_files import read_env_file


@pytest.fixture
def read(tmp_path):
    def written_and_read(content, known=None, fixed=None):
        path = tmp_path / ".env"
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return read_env_file(path, "env_file", known or {}, fixed or {})

    return written_and_read


def test_references_are_filled_in_from_the_lab_the_file_and_the_shell(read):
    lines = [
        "\ufeffexport A = one # comment",
        "B='${A} #'",
        'C="x\\n${A}\ny"',
        "D=pa$word#1\r",
        "URL=old",
        "E=${URL}/${UNSET:-none}/${UNSET-other}/${SHELL_OWN}/${a b}",
        "A=two",
    ]
    assert read("\n".join(lines), {"SHELL_OWN": "s"}, {"URL": "lab"}) == {
        "A": "two",
        "B": "${A} #",
        "C": "x\none\ny",
        "D": "pa$word#1",
        "URL": "old",
        "E": "lab/none/other/s/${a b}",
    }


@pytest.mark.parametrize("value", ["Ann's shop", 'say "hi"', "a #b", " 0123 ", "two\nlines", "é=ü", ""])
def test_what_python_dotenv_writes_is_read_back(tmp_path, value):
    dotenv.set_key(tmp_path / ".env", "NAME", value)
    assert read_env_file(tmp_path / ".env", "env_file", {}, {}) == {"NAME": value}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_every_encoding_of_the_manual_is_read(read, encoding, newline):
    assert read(f"A=café{newline}B='x{newline}y'{newline}".encode(encoding)) == {"A": "café", "B": "x\ny"}


def test_lines_that_set_nothing_are_skipped(read):
    text = b"set -a\n; comment\n;OLD=1\n// note\n[shop]\n# caf\xe9\nA: one\nexport A\nset +a\n"
    assert read(text) == {"A": "one"}


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (b"my canary", "not NAME=value"),
        (b"source canary.sh", "not NAME=value"),
        (b"canary+/", "not NAME=value"),
        (b'B="canary', "quote"),
        (b'B="x"canary', "quote"),
        (b"B='Ann's canary'", "quote"),
        (b"B: 'x' canary", "quote"),
        (b"B=canary\xe9", "UTF-8"),
        (b'B="x\n# canary\xe9"', "UTF-8"),
        pytest.param(b"B=" + b"canary" * 22_000, "128 KiB", id="long"),
    ],
)
def test_a_bad_line_is_named_but_not_quoted(read, line, cause):
    with pytest.raises(ConfigError, match=cause) as raised:
        read(b"A=1\n\n" + line + b"\nC=2\n")
    assert raised.value.line == 3 and "canary" not in str(raised.value)


def test_values_cannot_grow_without_a_bound(read):
    with pytest.raises(ConfigError, match="larger than 256 KiB once"):
        read(f"A={'x' * 50_000}\nB={'${A}' * 50_000}")


@pytest.mark.parametrize(
    "text",
    [
        "".join(f"V{number}=${{A}}\n" for number in range(20_000)),
        "A=" + "${a:-" * 25_000,
        "A=x" + " " * 120_000 + "y#",
    ],
    ids=["lines", "references", "blanks"],
)
def test_a_file_at_the_limit_takes_linear_time(read, text):
    started_s = time.process_time()
    assert len(read(text)) == len(text.splitlines())
    assert time.process_time() - started_s < scaled(2)


@pytest.mark.parametrize("setting", ["env_file: .env\n", ""])
def test_a_file_over_the_limit_is_refused_before_anything_starts(tmp_path, monkeypatch, setting):
    (tmp_path / ".env").write_text("SETTING=value\n" * 20_000)
    (tmp_path / "outlast.yaml").write_text(f"argv: sleep 1\n{setting}")
    monkeypatch.chdir(tmp_path)
    done = outlast_in_process("assess", "--dry-run")
    assert done.code == 64 and ".env is larger than 256 KiB" in " ".join(done.err.split())
