"""``outlast examples``: copies the example files that the tour and the tutorial use."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import click

import outlast
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.extras import checkout
from outlast._internal.base.wording import plural
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import print_json, say

_HIDDEN_EXAMPLES: Final = (".env.test", ".env.prod")
"""The only dotfiles that are copied. Other names that start with a dot are skipped, because they are tool caches."""


@click.command()
@click.argument(
    "folder", type=click.Path(path_type=Path, file_okay=False), default="examples", metavar="[DIRECTORY]"
)
@json_option
def examples(folder: Path, as_json: bool) -> None:
    """Copy the example clusters, drills, applications and CI jobs into DIRECTORY (default: ./examples).

    Existing files are never overwritten. If an existing file differs from the example, nothing is copied.
    """
    files = {folder / name: content for name, content in _shipped().items()}
    for path, content in files.items():
        if (obstacle := _obstacle(path, content)) is not None:
            raise ConfigError(
                f"{obstacle} already exists and differs from the example; nothing was copied",
                hint="move that file, or choose another directory: outlast examples DIRECTORY",
            )
    new = [path for path in files if not path.exists()]
    for path in new:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(files[path])
    if as_json:
        print_json({"written": [str(path) for path in new]})
    else:
        say(f"copied {plural(len(new), 'example file')} to {folder} ({len(files) - len(new)} already there)")


def _shipped() -> dict[Path, bytes]:
    """Return the contents of the examples by relative path. In a wheel, they are in ``outlast/examples``."""
    root = (checkout() or Path(outlast.__file__).parent) / "examples"
    return {
        name: (root / name).read_bytes()
        for name in sorted(path.relative_to(root) for path in root.rglob("*") if path.is_file())
        if name.name in _HIDDEN_EXAMPLES
        or not any(part.startswith((".", "__pycache__")) for part in name.parts)
    }


def _obstacle(path: Path, content: bytes) -> Path | None:
    """Return the existing path that prevents writing ``content`` to ``path``, or None.

    A file that already has this content is not an obstacle.
    """
    nearest = next(place for place in (path, *path.parents) if place.is_symlink() or place.exists())
    fits = (path.is_file() and path.read_bytes() == content) if nearest == path else nearest.is_dir()
    return None if fits else nearest


COMMANDS: Final = (examples,)
