"""Lets ssh reach the sshd of a lab's sealed hosts, and nothing else."""

from __future__ import annotations

import shlex
import shutil
from pathlib import Path

import pytest
from program import command, outlast

EXAMPLE = Path(__file__).parents[2] / "examples/patroni-keepalived"


def start_with_ssh(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Start the example as the lab ``theirs``, and put an ssh for it on the PATH."""
    started = outlast("up", str(EXAMPLE), "--name=theirs")
    assert started.code == 0, started.err
    inside = ("exec", "--lab=theirs", "db1", "--")
    (directory / "known").write_text(outlast(*inside, "ssh-keyscan", "-ted25519", "db1", "db2", "db3").out)
    proxy = shlex.join(command(*inside, "bash", "-c", "exec 3<>/dev/tcp/%h/22; cat <&3 & cat >&3"))
    (directory / "ssh_config").write_text(
        f"User postgres\nPubkeyAuthentication no\nUserKnownHostsFile {directory}/known\nProxyCommand {proxy}\n"
    )
    (directory / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {directory}/ssh_config "$@"\n')
    (directory / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(directory), prepend=":")
