"""Installing Debian's packages into the cache, with the real dpkg-deb and a local stand-in for apt-get."""

from __future__ import annotations

from pathlib import Path

import pytest
from skips import needs

from outlast._internal.base.errors import UnavailableError
from outlast._internal.places.as_written.software.packages import install_program, program_folder

APT = r"""#!/bin/sh
[ "$1" = download ] || exec echo 'Inst library (1 Debian)'
[ -z "$OFFLINE" ] || { echo 'no route' >&2; exit 100; }
shift
umask 022
for name; do
  mkdir -p $name/DEBIAN $name/bin $name/usr/bin
  printf 'Package: %s\nVersion: 1\nArchitecture: all\n' $name > $name/DEBIAN/control
  echo $name > $name/bin/$name
  ln -s /bin/$name $name/usr/bin/$name
  dpkg-deb -b $name
done
"""


@needs("dpkg-deb")
async def test_a_program_arrives_with_its_dependencies_or_not_at_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "apt-get").touch(0o755)
    (tmp_path / "apt-get").write_text(APT)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("OFFLINE", "1")
    folder = program_folder("rsync")
    with pytest.raises(UnavailableError, match="cannot fetch rsync: no route"):
        await install_program("rsync", print)
    assert not any(path.is_dir() for path in folder.parent.iterdir())
    monkeypatch.delenv("OFFLINE")
    assert await install_program("rsync", print)
    assert {path.read_text() for path in folder.glob("usr/bin/*")} == {"rsync\n", "library\n"}
    assert not await install_program("rsync", print)
