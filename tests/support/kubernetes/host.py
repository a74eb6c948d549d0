"""Records the state of the host that a Kubernetes node would change if it were not contained."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from pathlib import Path

from kubernetes.cgroups import Cgroup
from kubernetes.lifetime import CGROUP_PREFIX
from kubernetes.programs import SYSTEM_PATH

_COUNTERS = re.compile(r"ns_last_pid|perf_event_max_sample_rate")
"""Writable sysctls that the kernel changes by itself."""
_FOLDERS = ("/etc", "/opt", "/run", "/usr/libexec", "/var/lib", "/var/log")
_LISTINGS = ("ip -brief link", "ip route", "nft --stateless list ruleset", "uname --nodename")


def snapshot(cluster: str) -> set[str]:
    """Return one line for each sysctl, mount, link, route, firewall rule, control group and system directory.

    Only the named test cluster counts, because others may start and stop beside it.
    """
    lines = {f"mount: {line}" for line in Path("/proc/self/mounts").read_text().splitlines()}
    for command in _LISTINGS:
        listed = subprocess.check_output(command.split(), env={"PATH": SYSTEM_PATH}, text=True)
        lines |= {f"{command}: {line}" for line in listed.splitlines()}
    own = Cgroup.named(CGROUP_PREFIX + cluster).folders
    for folder in (*map(Path, _FOLDERS), *(group.parent for group in own)):
        for entry in folder.glob("*"):
            if entry.is_dir() and (entry in own or not entry.name.startswith(CGROUP_PREFIX)):
                lines.add(f"directory: {entry}")
    return lines | _sysctls()


def _sysctls() -> set[str]:
    found = set()
    for folder, _, names in os.walk("/proc/sys"):
        for file in (Path(folder, name) for name in names if not _COUNTERS.fullmatch(name)):
            with contextlib.suppress(OSError):  # some cannot be read
                # Only settings: the other modes are statistics, secrets and actions.
                if file.stat().st_mode & 0o644 == 0o644:
                    found.add(f"{file} = {file.read_text().strip()}")
    return found
