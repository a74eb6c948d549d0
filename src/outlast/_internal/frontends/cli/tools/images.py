"""``outlast image``: manages the Docker images that container labs use."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import click

from outlast._internal.frontends.cli.console import OUT, Reporter, table
from outlast._internal.frontends.cli.options import json_option
from outlast._internal.frontends.cli.output import asynchronous, print_json, say

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


@click.group()
def image() -> None:
    """Build, list and remove the Docker images that labs use.

    'outlast up --runtime docker' builds an image automatically if needed. That image is small, because its
    containers use the programs on this machine.
    """


@image.command(short_help="Build an image")
@click.argument("which", type=click.Choice(["machine", "debian"]), default="machine")
@click.option("--base", metavar="IMAGE", help="For the debian image: the Debian 12 base image.")
@json_option
@asynchronous
async def build(which: str, base: str | None, *, as_json: bool) -> None:
    """Build an image and print its name.

    The machine image uses the programs installed on this machine. The debian image contains its own Debian packages,
    for machines without them; use it with 'outlast up --image outlast:debian'.
    """
    # The Docker modules are imported inside each command, so that --help does not have to load them.
    from outlast._internal.lab.hosts.docker.image import debian_image, machine_image

    if base and which != "debian":
        raise click.UsageError("--base can be used only with 'outlast image build debian'")
    with Reporter(f"image {which}") as progress:
        name = await (debian_image(base, progress) if which == "debian" else machine_image())
    print_json({"image": name}) if as_json else say(name)


@image.command("ls", short_help="List the images built by Outlast")
@json_option
@asynchronous
async def list_images(*, as_json: bool) -> None:
    """List the Docker images built by Outlast."""
    from outlast._internal.lab.hosts.docker.image import images

    found = await images()
    if as_json:
        entries: list[JSON] = [
            {"image": image.name, "bytes": image.size_bytes, "in_use": image.in_use} for image in found
        ]
        print_json({"images": entries})
        return
    shown = table("image", "size", "in use")
    for listed in found:
        shown.add_row(listed.name, f"{listed.size_bytes:,} bytes", "yes" if listed.in_use else "no")
    OUT.print(shown)


@image.command("rm", short_help="Remove the unused images built by Outlast")
@json_option
@asynchronous
async def remove(*, as_json: bool) -> None:
    """Remove the Docker images built by Outlast, except those that a container is using."""
    from outlast._internal.lab.hosts.docker.image import images, remove_image

    unused = [image.name for image in await images() if not image.in_use]
    for name in unused:
        await remove_image(name)
    if as_json:
        removed: list[JSON] = [*unused]
        print_json({"removed": removed})
    else:
        say(f"removed: {', '.join(unused) or 'nothing'}")


COMMANDS: Final = (image,)
