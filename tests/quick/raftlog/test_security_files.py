"""Unsafe or mistaken security settings are refused with their place, and without their secrets."""

from __future__ import annotations

import io
import re
from pathlib import Path

import pytest

from raftlog.cli import main
from raftlog.config import SecuritySettings, parse
from raftlog.errors import ConfigError
from raftlog.security.credentials import Credentials
from raftlog.security.passwords import SHA_256, PasswordHash
from raftlog.security.users import Users

HASHED = f'password_hash = "{PasswordHash.of("hunter2").text()}"\n'


def private(folder: Path, text: str, mode: int = 0o600) -> Path:
    (folder / "file").write_text(text)
    (folder / "file").chmod(mode)
    return folder / "file"


@pytest.mark.parametrize("host", ["0.0.0.0", "::", "10.0.0.1", "127.0.0.1.example.org"])
@pytest.mark.parametrize("port", ["kafka", "peer", "admin", "published_listen"])
def test_plaintext_beyond_loopback_must_be_asked_for(port: str, host: str) -> None:
    own = {"id": 1, "kafka": "localhost:1", "peer": "::1:2", "admin": "127.0.0.2:3", "published": "far:4"}
    kafka: dict[str, object] = {}
    raw = {"cluster": "c", "node_id": 1, "data_dir": "d", "peers": [own], "kafka": kafka}
    parse(raw, "f")
    (own if port in own else kafka)[port] = f"{host}:9"
    with pytest.raises(ConfigError, match="not a loopback address"):
        parse(raw, "f")
    with pytest.raises(ConfigError, match=r"security\.cert_file"):
        parse({**raw, "security": {}}, "f")
    parse({**raw, "allow_plaintext": True}, "f")
    parse({**raw, "security": dict.fromkeys(SecuritySettings.model_fields, "x")}, "f")


@pytest.mark.parametrize(
    ("text", "mode", "words"),
    [
        (f"[a]\n{HASHED}", 0o644, "accessible to all users"),
        ('[a]\npassword_hash = "hunter2"', 0o600, "a.password_hash: must be the output"),
        (f'[a]\n{HASHED}password = "hunter2"', 0o600, "a.password: Extra"),
        (f'[a]\n{HASHED}topics.t = ["fly"]', 0o600, "a.topics.t.0"),
        (f'[a]\n{HASHED}topics."*x" = ["read"]', 0o600, "only at the end"),
        (f'[""]\n{HASHED}', 0o600, "a user name must be"),
    ],
    ids=lambda value: str(value)[:24],  # without the salt, which differs between workers
)
def test_wrong_users_file_is_refused(text: str, mode: int, words: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=words) as caught:
        Users(private(tmp_path, text, mode))
    assert "hunter2" not in str(caught.value)


def test_an_invalid_certificate_is_rejected(tmp_path: Path) -> None:
    files = dict.fromkeys(SecuritySettings.model_fields, private(tmp_path, "junk"))
    with pytest.raises(ConfigError, match="cannot use"):
        Credentials(SecuritySettings.model_validate({**files, "peer_name": "p"}))


def test_users_file_of_the_document_works_with_a_printed_hash(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("hunter2\n"))
    assert [main(["hash-password"]), main(["hash-password"])] == [0, 64], "the second is empty"
    *_, block = re.findall(r"```toml\n(.*?)```", Path("docs/systems/raftlog.md").read_text(), re.S)
    user = Users(private(tmp_path, block.replace('"scram:4096:…"', capsys.readouterr().out))).claimed(
        "billing"
    )
    assert [user.password.matches(word) for word in ("hunter2", "hunter", "", "\0")] == [
        True,
        False,
        False,
        False,
    ]
    assert [user.topics.allows("write", name) for name in (b"invoices-1", b"orders")] == [True, False]


def test_an_unknown_user_gets_a_stable_salt(tmp_path: Path) -> None:
    path = private(tmp_path, f"[a]\n{HASHED}")
    first, again, other = (Users(path).claimed(name).password.for_scram(SHA_256)[0] for name in "xxy")
    assert first == again != other
