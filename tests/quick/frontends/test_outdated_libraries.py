"""A crash in an environment with an outdated library is explained, and is not called a bug."""

from __future__ import annotations

import pytest

from outlast._internal.frontends.cli.failure import failure_of


@pytest.mark.parametrize(("version", "code"), [("1.10.2", 64), ("2.7.4", 64), ("2.100.0", 70)])
def test_a_crash_is_blamed_on_a_library_only_if_it_is_too_old(tmp_path, monkeypatch, version, code) -> None:
    record = tmp_path / f"pydantic-{version}.dist-info"
    record.mkdir()
    (record / "METADATA").write_text(f"Name: pydantic\nVersion: {version}\n")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(TypeError) as crash:
        raise TypeError("unexpected keyword argument")
    failure, exit_code = failure_of(crash.value)
    assert exit_code == code
    assert (version in failure.message) == (code == 64)
