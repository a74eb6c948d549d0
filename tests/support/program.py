"""Runs the outlast command as a user would, either as the current user or as an unprivileged one."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.frontends.cli.main import run

ORDINARY = ["unshare", "--user", "--map-user=1000", "--map-group=1000", "--"]
"""Turns root into an unprivileged user: euid 1000 in a new user namespace."""

USERS = ["root", "ordinary"] if os.geteuid() == 0 else ["ordinary"]


@dataclass(frozen=True)
class Done:
    """The exit code and output of a command."""

    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        return json.loads(self.out)


def command(*words: str, user: str | None = None) -> list[str]:
    prefix = ORDINARY if user == "ordinary" and os.geteuid() == 0 else []
    return [*prefix, sys.executable, "-m", "outlast._internal.frontends.cli.main", *words]


def outlast(*words: str, user: str | None = None, timeout_s: float = 120, stdin: str | None = None) -> Done:
    done = subprocess.run(
        command(*words, user=user),
        input=stdin,
        capture_output=True,
        text=True,
        timeout=scaled(timeout_s),
        check=False,
    )
    return Done(done.returncode, done.stdout, done.stderr)


def outlast_in_process(*words: str) -> Done:
    """Run a command in this process, which saves a second of imports. Use it only for commands that start nothing."""
    with redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()) as err:
        code = run(list(words))
    return Done(code, out.getvalue(), err.getvalue())


def clean_clone(folder: Path) -> Path:
    """Clone the last commit of this repository into folder/outlast."""
    subprocess.run(["git", "clone", "--quiet", Path(__file__).parents[2], folder / "outlast"], check=True)
    return folder / "outlast"
