"""Finds the Kubernetes programs, and installs them from conda-forge into a cache directory."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import conda_programs

VERSION = "1.34"
PREFIX = conda_programs.CACHE / f"kubernetes-{VERSION}"
BIN = PREFIX / "bin"
PACKAGES = [*(f"kubernetes-{part} {VERSION}.*" for part in ("server", "node", "client")), "etcd"]
CNI_PLUGINS = Path("/usr/lib/cni")
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

_FOR_NODES = ("containerd", "ctr", "runc", "tini", "nft", "iptables", "ip", "unshare", "nsenter", "ps")


def lack_for_api_server() -> str | None:
    """Return why no API server can start, or None."""
    return (
        None
        if conda_programs.is_installed(PREFIX)
        else "the Kubernetes programs are missing: run `make kubernetes-programs`"
    )


def lack_for_nodes() -> str | None:
    """Return why no cluster with nodes can start, or None."""
    if os.geteuid() != 0:
        return "Kubernetes nodes need root: run `sudo make test-kubernetes`"
    absent = [name for name in _FOR_NODES if not shutil.which(name, path=SYSTEM_PATH)]
    absent += [] if (CNI_PLUGINS / "ptp").exists() else ["the CNI plugins"]
    absent += [] if postgres_home() else ["Debian's PostgreSQL"]
    if absent:
        return f"missing for Kubernetes nodes: {', '.join(absent)}; run `sh tools/systems.sh --kubernetes`"
    return lack_for_api_server()


def postgres_home() -> Path | None:
    """Return the directory of the newest PostgreSQL from Debian, which has TLS, unlike the one from PyPI."""
    homes = [program.parents[1] for program in Path("/usr/lib/postgresql").glob("*/bin/postgres")]
    return max(homes, key=lambda home: float(home.name), default=None)


def install() -> None:
    conda_programs.install(PREFIX, PACKAGES, "600 MB")


def environment(kubeconfig: Path) -> dict[str, str]:
    """Return the variables with which kubectl, of the server's version, talks to a test cluster and nothing else."""
    client = kubeconfig.parent / "client"
    if not (client / "kubectl").exists():  # BIN itself would put its etcd before the labs' own
        client.mkdir(exist_ok=True)
        (client / "kubectl").symlink_to(BIN / "kubectl")
    return {
        "KUBECONFIG": str(kubeconfig),
        "KUBECACHEDIR": str(kubeconfig.parent / "cache"),
        "PATH": f"{client}:{os.environ['PATH']}",
        "NO_PROXY": "*",
        "no_proxy": "*",
    }
