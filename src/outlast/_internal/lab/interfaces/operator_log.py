"""Controls and records operator actions: recovery steps that Outlast performs in place of a human operator.

Code that performs an operator action calls ``allows`` first and ``record`` afterwards. Both functions use files in
the lab's directory or, for a script that runs on a host, in the host's directory. They therefore also work in other
processes, such as ``outlast heal`` in another terminal.

A run can forbid actions by writing a restrictions file. That file applies only while the run holds the lock file in
the same directory, so the restrictions end if the run is killed. Pgpool-II's scripts import this module on every
call, so it must stay small.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final, Literal

from outlast._internal.base.clock import now_ns
from outlast._internal.base.files import exclusive_lock, write_atomic
from outlast._internal.results.history.operator_actions import OperatorAction

if TYPE_CHECKING:
    from outlast._internal.base.config.operator import OperatorActionName

ACTIONS_FILE: Final = "operator-actions.jsonl"
RESTRICTIONS_FILE: Final = "operator-restrictions.json"
LOCK_FILE: Final = "operator-restrictions.lock"
LOCK_TIMEOUT_S: Final = 2.0


@dataclass(slots=True)
class Restrictions:
    """A run's restrictions on operator actions, the recovery steps that Outlast performs in place of a human.

    Attributes:
        off: The actions that are disabled.
        stopped: The members that a fault has stopped permanently. No operator action is performed for them.
        powered_off: The stopped members whose hosts also stay powered off.
    """

    off: list[str] = field(default_factory=list)
    stopped: list[str] = field(default_factory=list)
    powered_off: list[str] = field(default_factory=list)

    def write(self, folders: Iterable[Path]) -> None:
        """Write the restrictions to each directory. The caller must hold their locks through ``restricted``."""
        for folder in folders:
            write_atomic(folder / RESTRICTIONS_FILE, json.dumps(asdict(self)))


@contextlib.asynccontextmanager
async def restricted(folders: Sequence[Path], restrictions: Restrictions) -> AsyncIterator[None]:
    """Enforce restrictions for a with block. Raises ClusterError when another run already restricts the lab."""
    taken = (
        "another drill on this lab has disabled operator actions or uses 'heal: never'; wait for it to finish"
    )
    async with contextlib.AsyncExitStack() as stack:
        for folder in folders:
            await stack.enter_async_context(exclusive_lock(folder / LOCK_FILE, LOCK_TIMEOUT_S, taken))
            stack.callback((folder / RESTRICTIONS_FILE).unlink, missing_ok=True)
        restrictions.write(folders)
        yield


def restrictions_in(folder: Path) -> Restrictions:
    """Return the restrictions that are in force now."""
    try:
        text = (folder / RESTRICTIONS_FILE).read_text()
        with (folder / LOCK_FILE).open() as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return Restrictions(**json.loads(text))
    except FileNotFoundError:
        pass
    return Restrictions()


def allows(folder: Path, action: OperatorActionName, node: str = "") -> bool:
    """Return whether an operator action is currently allowed, on ``node`` if a node is given."""
    restrictions = restrictions_in(folder)
    return action not in restrictions.off and node not in restrictions.stopped


def record(
    folder: Path,
    action: OperatorActionName | Literal["lease"],
    node: str,
    detail: str,
    at_ns: int | None = None,
) -> None:
    """Append an operator action to the log. ``at_ns`` is its monotonic start time, which defaults to now."""
    entry = OperatorAction(now_ns() if at_ns is None else at_ns, action, node, detail)
    with (folder / ACTIONS_FILE).open("a") as file:
        file.write(json.dumps(asdict(entry)) + "\n")


@contextlib.contextmanager
def recording(folder: Path, action: OperatorActionName, node: str) -> Iterator[list[str]]:
    """Yield a list of step descriptions, and record the steps as one action when the block ends or fails.

    Nothing is recorded if the list stays empty.
    """
    at_ns, steps = now_ns(), list[str]()
    try:
        yield steps
    except BaseException:
        if steps:
            steps.append("did not finish")
        raise
    finally:
        if steps:
            record(folder, action, node, "; ".join(steps), at_ns)


def recorded(folders: Iterable[Path], since_ns: int) -> tuple[OperatorAction, ...]:
    """Return the actions recorded in ``folders`` that began at or after ``since_ns``, in chronological order."""
    actions = []
    for folder in folders:
        with contextlib.suppress(OSError):  # no action yet, or a host's disk is gone
            for line in (folder / ACTIONS_FILE).read_text(errors="replace").splitlines():
                with contextlib.suppress(ValueError):  # a line may be truncated by a power loss
                    actions.append(OperatorAction(**json.loads(line)))
    until_ns = now_ns()  # a monotonic time in the future must be from before the last reboot
    return tuple(
        sorted(
            (action for action in actions if since_ns <= action.at_ns <= until_ns),
            key=lambda action: action.at_ns,
        )
    )
