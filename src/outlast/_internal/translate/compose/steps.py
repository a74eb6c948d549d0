"""The manual steps that keep a printed Compose command from reaching the wrong project or the wrong volumes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from outlast._internal.base.secrets import redacted_command
from outlast._internal.postgres.editing.editor import FIRST

FIND_OPTIONS: Final = (
    f"{FIRST} Outlast cannot know how you started the project. OPTIONS stands for its -p, -f, --env-file and other "
    "options, if any. Use them in the same directory and with the same variables as then. The labels of a container "
    "show the project name and the files: docker inspect CONTAINER | grep com.docker.compose.project"
)
ONE_AT_A_TIME: Final = "Go on to the next only when it has kept its data and has rejoined"


def placeholder_command(*arguments: str) -> str:
    """Return a command that Compose refuses to run until the user has replaced OPTIONS."""
    return redacted_command(["docker", "compose", "OPTIONS", *arguments])


def dry_run_step(command: Callable[..., str]) -> str:
    """Return the step in which Compose compares the project that `command` selects with the running containers.

    ``config --hash`` cannot replace the dry run. It ignores the names of the project and of its volumes, and it
    differs from the label of a container that shares another's network.
    """
    return (
        f"{FIRST} Before you edit any file, check that this dry run reports only Running for each service, and stay "
        "in that shell. If it reports anything else or asks a question, stop. The directory, options, variables, "
        "files or image then differ from those of the container, and recreating it can lose its data: "
        f"{command('--dry-run', 'up', '-d', '--no-deps', 'SERVICE')}"
    )
