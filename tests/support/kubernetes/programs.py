"""Finds the Kubernetes programs, and installs them from conda-forge into a cache directory."""

from __future__ import annotations

import asyncio
import fcntl
import os
import shutil
import subprocess
from pathlib import Path

from outlast.plugins.postgres.builds.conda_settings import CHANNEL, conda_settings

VERSION = "1.34"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "outlast-tests"
PREFIX = CACHE / f"kubernetes-{VERSION}"
BIN = PREFIX / "bin"
PACKAGES = [*(f"kubernetes-{part} {VERSION}.*" for part in ("server", "node", "client")), "etcd"]
INSTALL_TIMEOUT_S = 900
CNI_PLUGINS = Path("/usr/lib/cni")
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

_COMPLETE = PREFIX / ".complete"
_FOR_NODES = ("containerd", "ctr", "runc", "tini", "nft", "iptables", "ip", "unshare", "nsenter", "ps")


def lack_for_api_server() -> str | None:
    """Return why no API server can start, or None."""
    return (
        None if _COMPLETE.exists() else "the Kubernetes programs are missing: run `make kubernetes-programs`"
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
    """Install the programs unless they are there. An interrupted installation starts over."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "kubernetes.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if _COMPLETE.exists():
            return
        print(
            f"installing Kubernetes {VERSION} and etcd from {CHANNEL} into {PREFIX}: 600 MB, once", flush=True
        )
        shutil.rmtree(PREFIX, ignore_errors=True)
        if shutil.which("micromamba"):
            create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(PREFIX)]
            channel = ["--override-channels", "--channel", CHANNEL]
            subprocess.run([*create, *channel, *PACKAGES], check=True, timeout=INSTALL_TIMEOUT_S)
        else:
            asyncio.run(asyncio.wait_for(_install_with_rattler(), INSTALL_TIMEOUT_S))
        _COMPLETE.touch()


async def _install_with_rattler() -> None:
    import rattler  # costly, and needed once

    settings = conda_settings(os.environ)
    os.environ.update(settings.environment)
    downloads = PREFIX / ".downloads"
    client = rattler.Client.from_config(rattler.Config.load_from_default_locations("pixi"))
    records = await rattler.solve(
        [rattler.Channel(settings.mirror or CHANNEL)],
        PACKAGES,
        gateway=rattler.Gateway(cache_dir=downloads / "index", client=client),
        virtual_packages=rattler.VirtualPackage.detect(),
    )
    await rattler.install(
        records, PREFIX, cache_dir=downloads / "packages", client=client, show_progress=False
    )
    shutil.rmtree(downloads)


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
