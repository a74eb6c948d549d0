"""Finds what a scratch copy of a Compose project has left behind."""

from __future__ import annotations

import subprocess

from outlast._internal.lab.hosts.docker.compose import PROJECT, resources
from outlast._internal.lab.hosts.docker.scratch import bridge_prefix
from outlast._internal.lab.hosts.state import labs_folder


def left_of(project: str) -> list[str]:
    images = _lines("docker", "images", "--all", "--quiet", f"--filter=label={PROJECT}={project}")
    rules = [rule for rule in _lines("iptables", "-w", "-S") if bridge_prefix(project) in rule]
    return [*resources(project), *images, *rules, *map(str, labs_folder().glob(project))]


def _lines(*argv: str) -> list[str]:
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.splitlines()
