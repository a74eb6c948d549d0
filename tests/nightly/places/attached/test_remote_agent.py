"""The remote agent, started on this machine, with the creation of a file as its fault."""

from __future__ import annotations

import ast
import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

import pytest
from waiting import until_async

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.attached import network_survey, remote_agent
from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient

PYTHON = os.environ.get("OUTLAST_AGENT_PYTHON", sys.executable)


def step(*argv: object) -> list[dict[str, Any]]:
    return [{"run": list(map(str, argv)), "timeout_s": scaled(20)}]


async def start(folder: Path, **more: Any) -> RemoteAgentClient:
    """Start an agent whose first journal directory is not writable, like a full or read-only disk."""
    return await RemoteAgentClient.start(
        "db1", MachineAccess((), PYTHON, journal_folders=("/proc", str(folder)), **more)
    )


async def broken(folder: Path, **more: Any) -> tuple[RemoteAgentClient, int]:
    """Return an agent with a fault in force, and its pid."""
    agent = await start(folder, **more)
    await agent.ask("do", key="k", steps=step("touch", folder / "fault"), undo=step("rm", folder / "fault"))
    assert len(list(folder.iterdir())) == 2
    return agent, int((await agent.ask("run", argv=["sh", "-c", "echo $PPID"], timeout_s=scaled(20)))[1])


@pytest.fixture
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("machine")


@pytest.mark.parametrize("how", ["closed", "terminated", "killed", "silent"])
async def test_the_agent_undoes_a_fault_when_it_is_disconnected_or_killed(folder: Path, how: str) -> None:
    agent, pid = await broken(folder, silence_s=scaled(3) if how == "silent" else 3600)
    if how == "closed":
        await agent.close()
    elif how in ("terminated", "killed"):
        os.kill(pid, signal.SIGTERM if how == "terminated" else signal.SIGKILL)
    else:
        assert agent._heart is not None
        agent._heart.cancel()
    await until_async(lambda: not any(folder.iterdir()), "the fault and its journal to go")
    with pytest.raises(HostError, match="db1: the agent is disconnected"):
        await agent.ask("time")
    await agent.close()


async def test_the_next_agent_undoes_what_a_dead_one_left_and_nothing_else(folder: Path) -> None:
    first, pid = await broken(folder)
    planted = folder / f"{remote_agent.JOURNAL_PREFIX}planted"
    planted.write_text(json.dumps(step("touch", folder / "obeyed")))
    planted.chmod(0o666)
    second = await start(folder)
    with pytest.raises(HostError, match="another Outlast"):
        await second.ask("recover")
    first._process.kill()
    os.kill(pid, signal.SIGKILL)
    await first.close()
    assert await second.ask("recover") == 1
    assert list(folder.iterdir()) == [planted]
    await second.close()


async def test_no_fault_is_injected_if_the_journal_cannot_be_written(folder: Path) -> None:
    agent = await start(folder / "missing")
    with pytest.raises(HostError, match="cannot write the undo journal"):
        await agent.ask("do", key="k", steps=step("touch", folder / "fault"), undo=[])
    await agent.close()
    assert not any(folder.iterdir())


async def test_a_hanging_undo_step_does_not_block_the_others(folder: Path) -> None:
    agent = await start(folder)
    hangs = {"run": ["tail", "-f", "/dev/null"], "timeout_s": 0.1}
    await agent.ask("do", key="k", steps=[], undo=[hangs, *step("touch", folder / "taken")])
    with pytest.raises(HostError, match="tail timed out"):
        await agent.ask("undo", key="k")
    await agent.close()
    assert sorted(path.name[:12] for path in folder.iterdir()) == ["outlast-undo", "taken"]


async def test_the_offset_of_our_own_clock_is_within_its_error(folder: Path) -> None:
    agent = await start(folder)
    offset_s, error_s = await agent.clock_offset()
    await agent.close()
    assert abs(offset_s) <= error_s


@pytest.mark.parametrize("module", [remote_agent, network_survey])
def test_the_agent_needs_only_python_3_9_and_the_standard_library(module: Any) -> None:
    tree = ast.parse(Path(module.__file__).read_text(), feature_version=(3, 9))
    names = [node.names[0].name for node in ast.walk(tree) if isinstance(node, ast.Import)]
    names += [str(node.module) for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)]
    assert {name.split(".")[0] for name in names} <= sys.stdlib_module_names
