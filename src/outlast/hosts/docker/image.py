"""What containers of a lab are made from.

By default that is this machine's own files, read-only, as hosts of namespaces see them: an image with no file, only
the root folder's links and mount points, which is made in a moment. Or it is a real image, ours or the user's.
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

from outlast.errors import UnavailableError
from outlast.hosts.docker.daemon import MissingError, ask, ask_now, refusal
from outlast.pace import scaled

REPOSITORY: Final = "outlast"
LABEL: Final = "org.outlast.image"
DEBIAN: Final = f"{REPOSITORY}:debian"
BUILD_SILENCE_S: Final = 600.0
PRIVATE: Final = frozenset(("boot", "dev", "lost+found", "proc", "run", "sys", "tmp", "var"))
"""Folders of the root that a container has for itself, or does without."""


def shared_folders(root: Path = Path("/")) -> list[Path]:
    """Return the folders of this machine that every container sees."""
    return sorted(
        place
        for place in root.iterdir()
        if place.name not in PRIVATE and place.is_dir() and not place.is_symlink()
    )


async def machine_image() -> str:
    """Return the name of the image for this machine's files, made when the daemon has none yet."""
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
            if "error" in event:  # after a status of 200
                raise refusal(f"image {whole}", event["error"])
    return whole


async def debian_image(base: str | None, progress: Callable[[str], None]) -> str:
    """Build our Dockerfile and return the image's name. Minutes at first; after that the daemon has its layers.

    base: a Debian 12 image to start from instead of Docker Hub's. Raises UnavailableError, HostError.
    """

    def build(daemon: Any) -> None:
        events = daemon.build(
            fileobj=io.BytesIO(Path(__file__).with_name("Dockerfile").read_bytes()),
            tag=DEBIAN,
            buildargs={"BASE": base} if base else {},
            labels={LABEL: "debian"},
            network_mode="host",  # a daemon may have no default bridge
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
    """Return the id of an image that the daemon has; nothing is pulled. Raises UnavailableError."""
    try:
        return str(ask_now(f"image {name}", lambda daemon: daemon.inspect_image(name))["Id"])
    except MissingError as error:
        hint = "run outlast image build debian" if name == DEBIAN else f"run docker pull {name}"
        raise UnavailableError(f"Docker image {name} not found locally", hint=hint) from error


@dataclass(frozen=True, slots=True)
class Image:
    """An image that was made here. in_use: whether a container, running or not, was made from it."""

    name: str
    size_bytes: int
    in_use: bool


async def images() -> list[Image]:
    """Return the images that were made here, by name."""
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
    """Return a tar file of the root's links and of empty folders. The same machine gives the same bytes."""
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
    """Return a container's mounts. visible: read-only, the machine's paths by the container's. See ContainerPlan."""
    read_only = dict.fromkeys(visible, True)
    return [
        {
            "Type": "bind",
            "Source": str(visible.get(place, place)),
            "Target": str(place),
            "ReadOnly": is_read_only,
            # Not what is mounted below it: a container would keep another's files busy.
            "BindOptions": {"Propagation": "rslave"}
            if place in followed
            else {"NonRecursive": True, "Propagation": "rprivate"},
        }
        for place, is_read_only in (read_only | dict.fromkeys((*writable, *followed), False)).items()
    ]
