"""The command line for test clusters that stay up between commands."""

from __future__ import annotations

import os
import signal
import tempfile
from pathlib import Path

import click

from kubernetes import cloudnative, images, lifetime, loopback, programs, volumes
from kubernetes.api import Api
from kubernetes.database import EDITOR, Database
from kubernetes.node import CONTROL_PLANE_ADDRESS

_SWITCH = click.Choice(["on", "off"])


@click.group()
def main() -> None:
    """Run a real Kubernetes for tests."""


@main.command()
def install() -> None:
    """Install Kubernetes and etcd from conda-forge into the cache directory."""
    programs.install()


@main.command("api-server")
def api_server() -> None:
    """Run only an API server, on loopback, until interrupted."""
    assert not (lack := programs.lack_for_api_server()), lack
    with tempfile.TemporaryDirectory() as folder, loopback.api_server(Path(folder)) as api:
        api.kubectl("create", "namespace", "db")
        click.echo(f"admin: {api.admin}\n{EDITOR}: {api.add_user(EDITOR, 'db')}")
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        signal.pause()


@main.command()
@click.argument("name")
@click.option("--synchronous", is_flag=True, help="Start Patroni in synchronous mode.")
@click.option("--no-python", is_flag=True, help="Use the image that has no Python on PATH.")
def start(name: str, synchronous: bool, no_python: bool) -> None:
    """Start three nodes with Patroni at k8s://db/orders, and leave them running."""
    assert not (lack := programs.lack_for_nodes()), lack
    with lifetime.owned(name) as cluster:
        click.echo(f"starting Kubernetes, with logs in {cluster.folder}")
        cluster.start()
        click.echo("three nodes are ready; starting Patroni")
        database = Database(cluster)
        database.deploy(images.PATRONI_WITHOUT_PYTHON if no_python else images.PATRONI, synchronous)
        lifetime.keep(cluster)
    click.echo(f"{database.url} is healthy")


@main.command("start-cloudnative")
@click.argument("name")
def start_cloudnative(name: str) -> None:
    """Start three nodes with the provided CloudNativePG and no database, and leave them running."""
    assert not (lack := programs.lack_for_nodes() or cloudnative.lack()), lack
    with lifetime.owned(name) as cluster:
        click.echo(f"starting Kubernetes, with logs in {cluster.folder}")
        cluster.start()
        click.echo("three nodes are ready; starting the operator")
        cloudnative.install(cluster)
        lifetime.keep(cluster)
    click.echo("the operator is ready")


@main.command(context_settings={"allow_interspersed_args": False})
@click.option("--user", default=EDITOR, show_default=True, help="Whose kubeconfig to use, such as admin.")
@click.argument("name")
@click.argument("command", nargs=-1, required=True)
def enter(user: str, name: str, command: tuple[str, ...]) -> None:
    """Run a command where the API server is reachable, but pods and Services are not."""
    cluster = lifetime.find(name)
    assert cluster.api.kubeconfig(user).exists(), f"there is no user {user}"
    with cluster.outside():
        os.execvpe(command[0], command, os.environ | programs.environment(cluster.api.kubeconfig(user)))


@main.command()
@click.argument("name")
def stop(name: str) -> None:
    """Remove a cluster and all its data."""
    lifetime.stop(name)


@main.command()
@click.argument("name")
def restore(name: str) -> None:
    """Start what was killed, uncordon, return to asynchronous mode, and wait until Patroni is healthy."""
    cluster = lifetime.find(name)
    cluster.restore()
    Database(cluster).restore()


@main.command()
@click.argument("name")
@click.argument("state", type=_SWITCH)
def synchronous(name: str, state: str) -> None:
    """Switch Patroni's synchronous mode."""
    Database(lifetime.find(name)).set_synchronous(state == "on")


@main.command("direct-route")
@click.argument("name")
@click.argument("state", type=_SWITCH)
def direct_route(name: str, state: str) -> None:
    """Make pods and Services reachable for `enter`."""
    lifetime.find(name).set_direct_route(state == "on")


@main.command("kill-node")
@click.argument("name")
@click.argument("node", type=click.Choice(["node-1", "node-2", "node-3"]))
def kill_node(name: str, node: str) -> None:
    """End every process of a node at once."""
    lifetime.find(name).kill_node(node)


@main.command("start-node")
@click.argument("name")
@click.argument("node", type=click.Choice(["node-1", "node-2", "node-3"]))
def start_node(name: str, node: str) -> None:
    """Boot a killed node."""
    lifetime.find(name).start_node(node)


@main.command(hidden=True)
@click.argument("name")
def provision(name: str) -> None:
    """Provision volumes. This runs inside the control plane."""
    volumes.provision(Api(lifetime.HOME / name, f"https://{CONTROL_PLANE_ADDRESS}:6443"))


@main.command(hidden=True)
@click.argument("name")
def watch(name: str) -> None:
    """Remove a cluster once its owner has died."""
    lifetime.remove_if_abandoned(name)
