"""``outlast inject`` and ``outlast heal``: inject a fault into a running lab, and remove it again."""

from __future__ import annotations

import asyncio
import random
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.config.document import parse_value
from outlast._internal.base.config.target_lists import join_targets
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.timeout_scaling import scaled, unscaled
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Injection, with_defaults
from outlast._internal.drill.faults.fast_forward import unavailable_reason
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.target_validation import check_injection
from outlast._internal.drill.run.injections import Injections
from outlast._internal.frontends.cli.options import (
    Duration,
    RunOptions,
    collect,
    fast_forward_option,
    json_option,
    lab_option,
    seed_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.restart import start_on_request
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import Reservable, adapted, in_use
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import means

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON

HOLD_S: Final = 30.0


@dataclass(frozen=True, slots=True)
class InjectOptions(RunOptions):
    """The options of ``inject``. For this command, ``--set`` sets parameters of the fault."""

    targets: tuple[str, ...] = ()
    hold_s: float | None = None


@click.command()
@click.argument("name", metavar="FAULT")
@collect(
    InjectOptions,
    click.option(
        "--on",
        "targets",
        multiple=True,
        required=True,
        metavar="TARGET",
        help="Target: a node name, primary, one-standby, zone:a, link:a-b, … Repeat the option or use commas for "
        "several.",
    ),
    lab_option,
    click.option("--set", "sets", multiple=True, metavar="PARAM=VALUE", help="Set a parameter of the fault."),
    click.option("--for", "hold_s", type=Duration(), help="Heal the fault after this duration."),
    fast_forward_option,
    seed_option("Random seed. Reuse the seed of an earlier injection to repeat its random choices."),
    json_option,
)
@asynchronous
async def inject(name: str, options: InjectOptions) -> int:
    """Inject a fault into a running lab, and check that it took effect.

    The fault lasts until you run ``outlast heal``, or for the duration that you set with --for. On an attached
    cluster, it is always healed before the command exits, by default after 30 s.
    """
    target, hold_s = join_targets(options.targets), options.hold_s
    cluster = lookup.attach(options.lab, lookup.LOOK)
    if options.fast_forward and (reason := unavailable_reason(cluster.spec, [(fault(name), target)])):
        raise ConfigError(reason, key="--fast-forward")
    injections = Injections(cluster, probes=False)
    if hold_s is None and not isinstance(cluster, Reservable):
        return await _inject(cluster, injections, name, target, options)
    async with in_use(cluster):
        try:
            code = await _inject(cluster, injections, name, target, options)
            if code == 0:
                click.echo(f"healing in {hold_s or HOLD_S:g} s; press Ctrl-C to heal now", err=True)
                await asyncio.sleep(hold_s or HOLD_S)
        finally:
            await injections.heal_all()
            injections.require_healed()
    return code


async def _inject(
    cluster: Cluster, injections: Injections, name: str, target: str, options: InjectOptions
) -> int:
    kind = adapted(fault(name), cluster)
    params = with_defaults(kind, dict(_setting(text) for text in options.sets))
    check_injection(kind, target, params, cluster)
    opened = await injections.inject(kind, target, params, random.Random(options.seed))
    skips = await injections.fast_forward(opened) if options.fast_forward else []
    record = injections.record(opened)
    evidence = "; ".join([record.evidence, *map(str, skips)])
    is_skipped = any(skip.skipped for skip in skips)
    if options.as_json:
        hit: list[JSON] = list(record.targets)
        print_json({"lab": cluster.lab.name, "fault": name, "targets": hit, "params": dict(record.params),
                    "fast_forward": is_skipped, "effective": record.effective, "evidence": evidence,
                    "means": list(means(opened.injection.details))})  # fmt: skip
    else:
        verb = {True: "took effect", False: "did not take effect", None: "may have taken effect"}
        say(f"{name} on {', '.join(record.targets)} {verb[record.effective]}: {evidence}")
    return 0 if record.effective and is_skipped == options.fast_forward else EXIT_CODES[Verdict.INVALID]


@click.command()
@lab_option
@click.option(
    "--wait",
    type=Duration(),
    default="60s",
    show_default=True,
    help="How long to wait for a healthy cluster.",
)
@json_option
@asynchronous
async def heal(lab: str | None, wait: float, as_json: bool) -> int:
    """Heal all faults in a lab and wait until the cluster is healthy.

    This also starts every stopped server whose host is powered on, regardless of why it stopped.
    """
    # Imported here, so that `outlast inject` does not have to load Rich.
    from outlast._internal.frontends.cli.console import ERR, Reporter

    if click.get_current_context().get_parameter_source("wait") is not click.core.ParameterSource.DEFAULT:
        # On a busy machine, timeouts are multiplied by a factor. Divide by it here, so that an explicit --wait is
        # exact.
        wait = unscaled(wait)
    cluster = lookup.attach(lab, lookup.LOOK)
    with Reporter("heal", quiet=as_json) as progress:
        progress("healing the faults")
        healed, failed = await (
            _recover(cluster) if isinstance(cluster, Reservable) else journal.heal_all(cluster)
        )
        whole_s = None
        if not failed:
            for member in cluster.spec.members():
                host = cluster.lab.hosts.get(member.name)
                if host is not None and host.is_on:
                    await start_on_request(cluster, member.name)
            progress(f"waiting up to {scaled(wait):g} s for a healthy cluster")
            whole_s = round(await wait_until_ready(cluster, wait), 3)
    for failure in failed:
        ERR.print(f"NOT HEALED: {failure}", style="bold red", markup=False)
    if as_json:
        done: list[JSON] = [
            {"fault": injection.fault, "targets": list(injection.targets)} for injection in healed
        ]
        left: list[JSON] = list(failed)
        print_json({"lab": cluster.lab.name, "healed": done, "failed": left, "whole_s": whole_s})
    else:
        for injection in healed:
            say(f"healed {injection.fault} on {', '.join(injection.targets)}")
        say(
            f"faults healed: {len(healed)}"
            + (f"; not healed: {len(failed)}" if failed else "")
            + ("" if whole_s is None else f"; the cluster was healthy after {whole_s:.1f} s")
        )
    return HostError.exit_code if failed else 0


async def _recover(cluster: Cluster) -> tuple[list[Injection], list[str]]:
    """Heal an attached cluster by reserving it, which undoes the faults that a killed run left behind.

    Return the healed injections and the error messages, as ``journal.heal_all`` does.
    """
    assert isinstance(cluster, Reservable)
    noted = [entry.injection for entry in journal.entries(cluster.lab)]
    async with cluster.reserve(faults=True):
        problems = list(cluster.unreachable_machines())
    return [] if problems else noted, problems


def _setting(text: str) -> tuple[str, JSON]:
    name, sign, value = text.partition("=")
    if not sign:
        raise ConfigError(f"expected PARAM=VALUE, got {text!r}", key="--set")
    return name, parse_value(value, place=f"--set {text}")


COMMANDS: Final = (inject, heal)
