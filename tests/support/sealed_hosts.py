"""A lab's sealed hosts with the user's files, on which no service has been started."""

from contextlib import asynccontextmanager

from many_entries import spec_of

from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.lookup import lab_folder, write_spec
from outlast._internal.lab.hosts.program_folders import hidden_folders
from outlast._internal.lab.hosts.runtimes import LabPlan
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.sandbox import hosts


@asynccontextmanager
async def sealed_hosts(directory, *booted):
    """Yield the cluster and the stack of a directory of hosts. Only those in `booted` are on."""
    name = lifecycle.unique_name("sealed")
    spec = await lifecycle.provide_programs(spec_of(directory), lab_folder(name), lambda _step: None)
    async with lifecycle.empty_lab(spec.runtime, name, LabPlan(spec.subnet, visible=hidden_folders())) as lab:
        write_spec(lab.folder, spec)
        cluster, stack, _ = await system(spec.system)._make_hosts(lab, spec)
        for host in booted:
            await lab.hosts[host].power_on()
            await hosts.boot(lab.hosts[host])
            await hosts.wait_for_init(lab, host)
        yield cluster, stack
