"""A client's properties never fall back to less security, and no error repeats a password."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.kafka.security import kafka_security

LOGIN = "security.protocol=sasl_plaintext\nsasl.username=u\n"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "security.protocol"),
        (LOGIN, "is required"),
        (f"{LOGIN}sasl.mechanisms=PLAIN", "unencrypted"),
        (f"{LOGIN}sasl.mechanism=GSSAPI", "must be one of"),
        ("sasl.password hunter2", "not supported"),
        ("security.protocol=SSL\nssl.ca.location=nowhere", "ssl.ca.location"),
    ],
)
def test_wrong_properties_are_refused(text: str, words: str, tmp_path: Path) -> None:
    (tmp_path / "client").write_text(f"sasl.password=hunter2\n{text}")
    with pytest.raises(ConfigError, match=words) as caught:
        kafka_security(str(tmp_path / "client"))
    assert "hunter2" not in str(caught.value)
