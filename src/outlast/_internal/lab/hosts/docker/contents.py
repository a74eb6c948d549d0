"""Inspects the contents of an image by running commands in it.

Images are immutable, so results are cached by the image's id.
"""

from __future__ import annotations

import contextlib
import hashlib
import subprocess
from functools import cache
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker import interpreter
from outlast._internal.lab.hosts.docker.daemon import TIMEOUT_S, MissingError, ask_now
from outlast._internal.lab.hosts.docker.image import LABEL, image_id
from outlast._internal.lab.hosts.state import cache_folder

_LIST: Final = """
IFS=:
for folder in $PATH /usr/local/sbin /usr/sbin /usr/lib/postgresql/*/bin /usr/pgsql-*/bin /usr/local/pgsql/bin; do
  printf '%s\\n' "$folder"/*
  if [ -x "$folder/postgres" ]; then printf '%s\\n' "${folder%/*}"/lib/*.so "${folder%/*}"/lib/postgresql/*.so; fi
done
"""


@cache
def files(image: str) -> tuple[Path, ...]:
    """Return the paths of an image's programs and PostgreSQL libraries. Raises UnavailableError.

    Programs on the image's PATH come first.
    """
    return tuple(map(Path, dict.fromkeys(output(image, "/bin/sh", "-c", _LIST).splitlines())))


def output(image: str, *argv: str) -> str:
    """Run a command in an image, without a network, and return its output. An uncached call takes about 0.5 s.

    Raises UnavailableError if there is no daemon or no such image, or if the command cannot run in the image.
    """
    if interpreter.is_mounted():  # already running in the image, where no daemon is reachable
        done = subprocess.run(argv, capture_output=True, text=True, timeout=scaled(TIMEOUT_S), check=False)
        return done.stdout + done.stderr
    pinned = image_id(image)
    answer = cache_folder() / "images" / hashlib.sha256(repr((pinned, argv)).encode()).hexdigest()[:32]
    with contextlib.suppress(FileNotFoundError):
        return answer.read_text()
    try:
        printed = ask_now(f"image {image} cannot run {argv[0]}", lambda daemon: _run(daemon, pinned, argv))
    except HostError as error:
        raise UnavailableError(
            error.message, hint="use an image that contains a shell, coreutils and PostgreSQL"
        ) from error
    if printed:
        answer.parent.mkdir(exist_ok=True)
        write_atomic(answer, printed)
    return printed


def _run(daemon: Any, image: str, argv: tuple[str, ...]) -> str:
    """Run a command in a container that the daemon removes automatically, even if this process is killed."""
    config = daemon.create_host_config(
        network_mode="none", auto_remove=True, read_only=True, cap_drop=["ALL"]
    )
    made = daemon.create_container(image, entrypoint=list(argv), labels={LABEL: "probe"}, host_config=config)
    with contextlib.closing(daemon.attach(made, stream=True)) as stream:
        daemon.start(made)
        try:
            daemon.wait(made, timeout=scaled(TIMEOUT_S), condition="removed")
        except OSError:  # the container is already gone, or it hangs
            with contextlib.suppress(MissingError):
                ask_now(
                    "removing a container", lambda _daemon: daemon.remove_container(made, force=True, v=True)
                )
        return b"".join(stream).decode(errors="replace")
