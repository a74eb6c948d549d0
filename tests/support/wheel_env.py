"""The wheel of this checkout, and commands that run in an environment of their own."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from outlast._internal.base.timeout_scaling import scaled

ROOT = Path(__file__).parents[2]


def build_wheel(folder: Path) -> Path:
    """Build the wheel into a directory and return it."""
    succeed([sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder], ROOT)
    (wheel,) = folder.glob("*.whl")
    return wheel


def run(command: list[str | Path], folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a program in a directory, without the environment variables that point to this checkout or this pytest."""
    inherited = {key: value for key, value in os.environ.items() if not key.startswith(("PYTHON", "PYTEST"))}
    return subprocess.run(
        command,
        cwd=folder,
        env=inherited | variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=scaled(240),
        check=False,
    )


def succeed(command: list[str | Path], folder: Path, **variables: str) -> str:
    """Run a program as ``run`` does, assert that it exits with 0, and return its output."""
    done = run(command, folder, **variables)
    assert done.returncode == 0, f"{command}: exit {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def uv(*arguments: str | Path) -> None:
    """Run uv and assert that it succeeds."""
    succeed([sys.executable, "-m", "uv", "--quiet", *arguments], ROOT)


def demo_arguments() -> str:
    """Return the arguments with which ``make demo`` runs outlast."""
    (arguments,) = re.findall(r"/outlast (drill .+)", (ROOT / "Makefile").read_text())
    return arguments
