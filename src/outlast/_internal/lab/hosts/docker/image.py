"""The images from which a lab's containers are created.

By default, a container mounts this machine's own files read-only, so it sees the same files as a host in a
namespace lab. The default image has no files, only the root directory's symlinks and mount points, and is
built almost instantly. Alternatively, a lab can use a real image: either Outlast's Debian image or one of the
user's.
"""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker.daemon import MissingError, ask, ask_now, refusal

REPOSITORY: Final = "outlast"
LABEL: Final = "org.outlast.image"
DEBIAN: Final = f"{REPOSITORY}:debian"
BUILD_SILENCE_S: Final = 600.0
PRIVATE: Final = frozenset(("boot", "dev", "lost+found", "proc", "run", "sys", "tmp", "var"))
"""Top-level directories of the machine that are not mounted into containers as a whole.

A container either has a private version of each directory or does not need it.
"""


def shared_folders(root: Path = Path("/")) -> list[Path]:
    """Return the machine's top-level directories that are mounted into containers of the default image."""
    return sorted(
        place
        for place in root.iterdir()
        if place.name not in PRIVATE and place.is_dir() and not place.is_symlink()
    )


async def machine_image() -> str:
    """Return the name of the default image for this machine, importing it if the daemon does not have it yet."""
    layer = _layer(Path("/"))
    name = f"machine-{hashlib.sha256(layer).hexdigest()[:12]}"
    whole = f"{REPOSITORY}:{name}"
    if not await ask("listing images", lambda daemon: daemon.images(whole)):
        progress = await ask(
            f"image {whole}",
            lambda daemon: daemon.import_image_from_data(
                layer, repository=REPOSITORY, tag=name, changes=[f"LABEL {LABEL}=machine"]
            ),
        )
        for event in map(json.loads, progress.splitlines()):
            if "error" in event:  # errors are reported in the stream, after HTTP status 200
                raise refusal(f"image {whole}", event["error"])
    return whole


async def debian_image(base: str | None, progress: Callable[[str], None]) -> str:
    """Build Outlast's Dockerfile and return the image's name. Raises UnavailableError or HostError.

    The first build takes minutes. Later ones reuse the daemon's cached layers.

    Args:
        base: A Debian 12 image to start from instead of the one on Docker Hub.
        progress: Called with each line of the build's output.
    """

    def build(daemon: Any) -> None:
        events = daemon.build(
            fileobj=io.BytesIO(Path(__file__).with_name("Dockerfile").read_bytes()),
            tag=DEBIAN,
            buildargs={"BASE": base} if base else {},
            labels={LABEL: "debian"},
            network_mode="host",  # the daemon may have no default bridge network
            forcerm=True,
            decode=True,
            timeout=scaled(BUILD_SILENCE_S),
        )
        for event in events:
            if "error" in event:
                raise UnavailableError(
                    refusal(f"building {DEBIAN}", event["error"].strip()).message,
                    hint="the build needs access to Debian packages and a Debian 12 base image; pass --base to use a "
                    "local image",
                )
            if line := event.get("stream", "").strip():
                progress(line)

    await ask(f"building {DEBIAN}", build)
    return DEBIAN


def image_id(name: str) -> str:
    """Return the id of a local image, without pulling it. Raises UnavailableError if it is missing."""
    try:
        return str(ask_now(f"image {name}", lambda daemon: daemon.inspect_image(name))["Id"])
    except MissingError as error:
        hint = "run outlast image build debian" if name == DEBIAN else f"run docker pull {name}"
        raise UnavailableError(f"Docker image {name} not found locally", hint=hint) from error


@dataclass(frozen=True, slots=True)
class Image:
    """An image that Outlast built.

    Attributes:
        in_use: Whether any container, running or stopped, was created from the image.
    """

    name: str
    size_bytes: int
    in_use: bool


async def images() -> list[Image]:
    """Return the images that Outlast built, sorted by name."""
    found = await ask("listing images", lambda daemon: daemon.images(filters={"label": LABEL}))
    containers = await ask("listing containers", lambda daemon: daemon.containers(all=True))
    used = {container["ImageID"] for container in containers}
    return sorted(
        (Image(name, each["Size"], each["Id"] in used) for each in found for name in each["RepoTags"] or ()),
        key=attrgetter("name"),
    )


async def remove_image(name: str) -> None:
    """Remove an image. Raises HostError when a container uses it."""
    await ask(f"image {name}", lambda daemon: daemon.remove_image(name))


def _layer(root: Path) -> bytes:
    """Return a tar archive of the root directory's symlinks and of empty mount points.

    The archive is reproducible: the same machine always produces the same bytes.
    """
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w") as tar:
        for place in (*sorted(root.iterdir()), root / "var/run"):  # programs look for sockets in /var/run
            entry = tarfile.TarInfo(str(place.relative_to(root)))
            if place.is_symlink():
                entry.type, entry.linkname = tarfile.SYMTYPE, str(place.readlink())
            elif place.is_dir():
                entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            else:
                continue
            tar.addfile(entry)
    return raw.getvalue()


def mounts(
    writable: Sequence[Path], visible: Mapping[Path, Path], followed: Sequence[Path]
) -> list[dict[str, Any]]:
    """Return a container's bind mounts in the Docker API's format.

    Args:
        writable: Directories to mount writable.
        visible: Read-only mounts, as a mapping from the path in the container to the path on the machine.
        followed: Directories to mount writable, including everything that is mounted below them now or later.
    """
    read_only = dict.fromkeys(visible, True)
    return [
        {
            "Type": "bind",
            "Source": str(visible.get(place, place)),
            "Target": str(place),
            "ReadOnly": is_read_only,
            # By default, exclude submounts. They may be another container's file systems, and mounting them here
            # would keep them busy.
            "BindOptions": {"Propagation": "rslave"}
            if place in followed
            else {"NonRecursive": True, "Propagation": "rprivate"},
        }
        for place, is_read_only in (read_only | dict.fromkeys((*writable, *followed), False)).items()
    ]
