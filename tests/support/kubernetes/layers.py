"""Image layers, made of files that are installed on this machine."""

from __future__ import annotations

import io
import re
import shutil
import subprocess
import tarfile
from collections.abc import Callable
from pathlib import Path, PurePosixPath

from kubernetes.programs import SYSTEM_PATH

MERGED_INTO_USR = ("bin", "sbin", "lib", "lib64")


class Layer:
    """A set of files, by their path in the image."""

    def __init__(self) -> None:
        self.copies: dict[str, Path] = {}
        self.texts: dict[str, str] = {}
        self.links: dict[str, str] = {}
        self.writable: list[str] = []

    def add_programs(self, *names: str) -> None:
        for name in names:
            found = shutil.which(name, path=SYSTEM_PATH)
            assert found, f"the test images need the program {name}"
            self.copies[f"/usr/bin/{name}"] = Path(found)

    def add_tree(
        self, source: Path, target: str = "", leave_out: Callable[[Path], object] | None = None
    ) -> None:
        for file in source.rglob("*"):
            relative = file.relative_to(source)
            if not (leave_out and leave_out(relative)) and file.is_file():
                self.copies[f"{target or source}/{relative}"] = file

    def add_libraries(self, below: Layer | None = None) -> None:
        """Add the shared libraries that the files need, except those that the layer below has."""
        binaries = [file for file in self.copies.values() if _is_elf(file)]
        listed = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
        included = {file.resolve() for file in binaries}
        for library in map(Path, set(re.findall(r"(/\S+) \(0x", listed))):
            if library.resolve() in included:
                continue
            if library.parts[1] in MERGED_INTO_USR:
                target = f"/usr{library}"
            else:
                target = str(library) if library.is_relative_to("/usr/lib") else f"/usr/lib/{library.name}"
            if below is None or target not in below.copies:
                self.copies[target] = library

    def pack(self) -> bytes:
        names = [*self.copies, *self.texts, *self.links]
        folders = {str(parent) for name in [*names, *self.writable] for parent in PurePosixPath(name).parents}
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for folder in sorted((folders | set(self.writable)) - {"/"}):
                mode = 0o1777 if folder in self.writable else 0o755
                archive.addfile(_entry(folder, type=tarfile.DIRTYPE, mode=mode))
            for name, file in self.copies.items():
                status = file.stat()  # Python's bytecode is valid only with the source's time
                with file.open("rb") as content:
                    archive.addfile(_entry(name, size=status.st_size, mtime=int(status.st_mtime)), content)
            for name, text in self.texts.items():
                add_bytes(archive, name, text.encode())
            for name, target in self.links.items():
                archive.addfile(_entry(name, type=tarfile.SYMTYPE, linkname=target))
        return packed.getvalue()


def add_bytes(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    archive.addfile(_entry(name, size=len(content)), io.BytesIO(content))


def _entry(name: str, **attributes: object) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name.lstrip("/"))
    for key, value in {"mode": 0o755, **attributes}.items():
        setattr(entry, key, value)
    return entry


def _is_elf(file: Path) -> bool:
    with file.open("rb") as content:
        return content.read(4) == b"\x7fELF"
