"""A scratch copy of the user's Compose project, which runs beside the real one without touching it."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_network
from operator import methodcaller
from pathlib import Path
from types import MappingProxyType
from typing import Final

from outlast._internal.assess.compose.isolation import IsolatedModel, name_gateways, path_of, text_of
from outlast._internal.assess.compose.isolation_keys import ComposeModel
from outlast._internal.assess.compose.isolation_subnets import place_subnets, subnets_in_use
from outlast._internal.assess.compose.plain_project import (
    difference_from_plain,
    equals_plain,
    inactive_services,
)
from outlast._internal.assess.compose.project_commands import require_docker, resolve, run_compose
from outlast._internal.assess.compose.project_files import CopiedPaths, below, small_texts, write_overlay
from outlast._internal.assess.compose.shell_variables import shell_variables
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.compose.invocation import ComposeInvocation
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.hosts.attached.lab import AttachedLab
from outlast._internal.lab.hosts.docker import scratch
from outlast._internal.lab.hosts.docker.compose import START_TIMEOUT_S, program
from outlast._internal.lab.hosts.docker.daemon import MissingError, ask
from outlast._internal.lab.hosts.docker.image import machine_image

UP_TIMEOUT_S: Final = 600.0
"""The timeout of ``docker compose up``, which waits for the health checks that ``depends_on`` names."""


class ScratchProject:
    """A temporary, isolated copy of the user's Compose project.

    Create it with ``plan``. Always call ``remove`` after ``start``, even if ``start`` failed.

    Attributes:
        name: The name of the copy's Compose project. The copy is also registered as a lab with this name, so that
            ``outlast down`` can remove the copy.
        folder: The lab's private directory. It exists from the first ``start`` until ``remove``.
        invocation: How the user selected the project.
        files: The user's Compose files, in their real directories.
        resolved: The user's resolved configuration, with its secrets, its published ports and its real paths.
        differences: How the copy differs from the user's project.
        has_doubtful_files: Whether a deployed file seems to be missing, or a file seems to be only for the test.
        shell_variables: The variables that the project takes from the shell, or uses although nothing sets them.
    """

    def __init__(self, invocation: ComposeInvocation, resolved: ComposeModel, *, allow_network: bool) -> None:
        self.name = f"outlast-{secrets.token_hex(4)}"
        self.folder = lab_folder(self.name)
        self.invocation = invocation
        self.files = _real_files(invocation)
        self.resolved = resolved
        self.differences: tuple[LabDifference, ...] = ()
        self.has_doubtful_files = False
        self.shell_variables: Sequence[str] = ()
        self._allow_network = allow_network
        self._moved: Sequence[str] = ()
        self._built: object = None

    @classmethod
    def plan(cls, files: Sequence[Path], *, allow_network: bool = False) -> ScratchProject:
        """Read a project, and plan a copy that is isolated from the original. Nothing is created yet.

        Raises:
            UnavailableError: There is no Compose, or no usable daemon.
            ConfigError: Compose rejects the files, or they cannot be isolated.
        """
        for file in files:
            if not os.access(file, os.R_OK):
                raise ConfigError("the file does not exist or is not readable", file=str(file))
        require_docker()
        invocation = replace(ComposeInvocation.of_user(files), program=program())
        paths = _real_files(invocation)
        resolved, unset = resolve(invocation)
        if not resolved["services"]:
            raise ConfigError(
                "has no active service", file=str(paths[0]), hint="select profiles with COMPOSE_PROFILES"
            )
        project = cls(invocation, resolved, allow_network=allow_network)
        mounted = CopiedPaths(project.folder)
        refusals = IsolatedModel(resolved, project.name, mounted, allow_network=allow_network).refusals
        inputs = [*mounted.sources, *{path for build in _builds(resolved) for path in _inputs(build)}]
        texts = small_texts(inputs, {*paths, paths[0].with_name(".env")})
        project._moved, collisions = place_subnets(resolved, subnets_in_use(), texts)
        isolated, copy = project._isolated(resolved, [*refusals, *collisions])
        copy.scan()
        project.differences = (
            *_differences(files[0], isolated, copy, unset),
            *inactive_services(invocation, resolved),
        )
        project._check_choice_of_files()
        project.shell_variables = sorted(shell_variables(invocation, resolved).union(unset))
        return project

    async def start(self, edited_files: Mapping[Path, bytes] = MappingProxyType({})) -> None:
        """Replace any earlier copy with a new one that has empty volumes, and return once its containers have started.

        Args:
            edited_files: New contents for some of the user's files, by path. Only the copy gets them.

        Raises:
            ConfigError: The build or the start failed.
        """
        if not self.folder.exists():
            scratch.record(self.folder)
            AttachedLab.create(self.folder, ())
        await scratch.clear(self.folder)
        if not self._allow_network:
            await scratch.fence(self.folder)
        edits = {path.resolve(): content for path, content in edited_files.items()}
        resolved = self._resolved_with(edits) if edits else self.resolved
        isolated, copy = self._isolated(resolved)
        built_from = _copy_edited_builds(isolated.model, copy, edits)
        try:
            owners = copy.write(edits)
        except OSError as error:
            raise ConfigError(f"cannot be copied: {error.strerror}", file=error.filename) from error
        await scratch.set_owners(self.folder, owners)
        await self._pull_missing(isolated.model)
        recipe = (list(_builds(isolated.model)), built_from)
        if recipe[0] and recipe != self._built:
            self._built = None
            await self._compose(isolated.model, ["build"], START_TIMEOUT_S)
            self._built = recipe
        if not self._allow_network:
            name_gateways(isolated.model, await self._create_networks(isolated.model))
        await self._compose(isolated.model, ["up", "--detach", "--no-build"], UP_TIMEOUT_S)

    async def remove(self) -> None:
        """Remove the containers, networks, volumes, built images and directory. Safe to repeat."""
        self._built = None
        if self.folder.exists():
            removal = asyncio.ensure_future(take_down(self.name))
            try:
                await asyncio.shield(removal)
            finally:
                await removal  # finish the removal even after Ctrl-C

    def _check_choice_of_files(self) -> None:
        """Record whether a file of plain Compose is missing, or a later file removes something that is refused."""
        difference = difference_from_plain(self.invocation)
        self.has_doubtful_files = difference is not None
        for count in range(1, len(self.files)):
            earlier = replace(self.invocation, files=self.invocation.files[:count])
            try:
                model, _unset = resolve(earlier)
            except ConfigError:  # these files are not a project without the later ones
                continue
            copy = IsolatedModel(
                model, self.name, CopiedPaths(self.folder), allow_network=self._allow_network
            )
            if copy.refusals and not equals_plain(self.invocation, self.resolved):
                self.has_doubtful_files = True
                difference = difference or LabDifference(
                    file=relative_name(str(earlier.files[-1])),
                    yours=", ".join(refusal.partition(":")[0] for refusal in copy.refusals),
                    lab="a later file changes this; if you deploy with that file too, export all as COMPOSE_FILE",
                )
                break
            if self.has_doubtful_files and equals_plain(earlier, model):
                self.has_doubtful_files = difference_from_plain(earlier) is not None
        if difference:
            self.differences += (difference,)

    def _isolated(
        self, resolved: ComposeModel, refusals: Sequence[str] = ()
    ) -> tuple[IsolatedModel, CopiedPaths]:
        copy = CopiedPaths(self.folder / scratch.FILES / "copy")
        isolated = IsolatedModel(
            resolved, self.name, copy, allow_network=self._allow_network, moved=self._moved
        )
        if refused := refusals or isolated.refusals:
            raise ConfigError(
                "a copy of this project cannot be isolated from your machine:\n  "
                + "\n  ".join(sorted(refused)),
                hint="pass an override file with another --compose. In it, remove a key with `KEY: !reset null`, "
                "or leave out a service that the cluster does not need with `profiles: [unused]`",
            )
        return isolated, copy

    def _resolved_with(self, edits: Mapping[Path, bytes]) -> ComposeModel:
        """Return the configuration that Compose resolves once ``edits`` are applied to the user's files.

        The edited files are in a temporary directory. The result has the user's original paths.
        """
        root = self.folder / scratch.FILES / "edited"
        root.parent.mkdir(exist_ok=True)
        env_files = [file.resolve() for file in self.invocation.env_files]
        # Links stay unresolved, because Compose takes ".." from a link's own place.
        files = [Path(os.path.normpath(file)) for file in self.invocation.files]
        write_overlay(root, [*files, *env_files], edits)
        in_overlay = replace(
            self.invocation,
            name=self.resolved["name"],
            files=tuple(below(root, file) for file in files),
            env_files=tuple(below(root, file) for file in env_files),
        )
        model, _unset = resolve(in_overlay)
        prefix = json.dumps(text_of(root)).strip('"')
        resolved: ComposeModel = json.loads(json.dumps(model).replace(prefix, ""))
        return resolved

    async def _create_networks(self, model: ComposeModel) -> dict[str, str]:
        """Create the networks before the containers, and return the IPv4 gateway of each."""
        used = sorted({key for service in model["services"].values() for key in service.get("networks", ())})
        if not used:
            return {}
        # Use a throwaway container, because Compose creates only the networks that a container uses.
        user = {"image": await machine_image(), "command": ["true"], "networks": used}
        only_networks = {"name": self.name, "networks": model["networks"], "services": {"networks": user}}
        await self._compose(only_networks, ["create"], UP_TIMEOUT_S)
        await self._compose(only_networks, ["rm", "--force"], UP_TIMEOUT_S)
        gateways: dict[str, str] = {}
        for key in used:
            name = model["networks"][key]["name"]
            for pool in (await ask(name, methodcaller("inspect_network", name)))["IPAM"]["Config"]:
                if (subnet := ip_network(pool.get("IPRange") or pool["Subnet"], strict=False)).version == 4:
                    gateways.setdefault(key, pool.get("Gateway") or str(subnet[1]))
        return gateways

    async def _pull_missing(self, model: ComposeModel) -> None:
        """Pull only the images that the daemon lacks, because a pull could update an image that the user relies on."""
        for key, service in model["services"].items():
            image = service["image"]
            if (
                image.startswith(f"{self.name}:")
                or self.resolved["services"].get(key, {}).get("pull_policy") == "never"
            ):
                continue
            try:
                await ask(image, methodcaller("inspect_image", image))
            except MissingError:
                wanted = {option: service[option] for option in ("image", "platform") if option in service}
                try:
                    await self._compose(
                        {"name": self.name, "services": {key: wanted}}, ["pull"], START_TIMEOUT_S
                    )
                except ConfigError as error:
                    error.hint = f"if you build the image {image} yourself, build it first"
                    raise

    async def _compose(self, model: ComposeModel, arguments: Sequence[str], timeout_s: float) -> None:
        await run_compose(model, self.files[0].parent, arguments, timeout_s)


def _real_files(invocation: ComposeInvocation) -> tuple[Path, ...]:
    return tuple(file.parent.resolve() / file.name for file in invocation.files)


def _builds(model: ComposeModel) -> Iterator[ComposeModel]:
    return (service["build"] for service in model["services"].values() if "build" in service)


def _inputs(build: ComposeModel) -> list[Path]:
    """Return a build's context and Dockerfile, and its further contexts. Those that are URLs are left out."""
    context = path_of(build["context"])
    dockerfile = context / path_of(build.get("dockerfile", "Dockerfile"))
    paths = (context, dockerfile, *map(path_of, build.get("additional_contexts", {}).values()))
    return [Path(os.path.realpath(path)) for path in paths if path.is_absolute()]


def _copy_edited_builds(
    model: ComposeModel, copy: CopiedPaths, edits: Mapping[Path, bytes]
) -> dict[Path, bytes]:
    """Change each build whose inputs include an edited file, so that it builds from a copy of those inputs.

    Return the entries of ``edits`` that affect a build.
    """
    used: dict[Path, bytes] = {}
    for build in _builds(model):
        inputs = _inputs(build)
        own = {path: content for path, content in edits.items() if any(map(path.is_relative_to, inputs))}
        if not own:
            continue
        used |= own
        context = path_of(build["context"])
        if context.is_absolute():
            build["context"] = text_of(copy.add(context))
            if "dockerfile" in build:
                build["dockerfile"] = text_of(copy.add(context / path_of(build["dockerfile"])))
        for key, source in build.get("additional_contexts", {}).items():
            if path_of(source).is_absolute():
                build["additional_contexts"][key] = text_of(copy.add(path_of(source)))
    return used


def _differences(
    first: Path, isolated: IsolatedModel, copy: CopiedPaths, unset: Sequence[str]
) -> Iterator[LabDifference]:
    changes = [(f"{key} ({', '.join(names)})", instead) for (key, instead), names in isolated.changes.items()]
    changes += [(f"the data in {path}", "leaves it out") for path in sorted(copy.emptied)]
    changes += [(f"${name}, which is not set", "leaves it empty, as Compose does") for name in unset]
    for yours, instead in changes:
        yield LabDifference(file=str(first), yours=yours, lab=f"the copy {instead}", decisive=False)
