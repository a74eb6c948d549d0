"""Searches for a linearization of one object, using Wing and Gong's algorithm with Lowe's cache.

The search is depth-first over configurations. A configuration is the set of operations linearized so far, and
the resulting state. The worst case is exponential in the number of concurrent operations.

*Required* operations are those that were acknowledged. They are numbered in order of invocation. All of them
below ``low`` are linearized, and ``mask`` has a set bit for each later operation that is linearized. As long as
operations complete soon after they begin, ``low`` and ``mask`` each fit in a machine word, however long the
history is.

*Crashed* operations are those whose outcome is unknown. They may take effect at any time after their invocation,
or never. They are stored separately and tried last. Those with the same call have the same effect, so they form a
class, and a configuration only counts how many of each class it has used.

These rules prune the search:

- A read that leaves the state unchanged is linearized as soon as it is legal, because anything that could come next
  can still follow it. This does not apply to a write of the current value, which may be needed later.
- A configuration is not visited twice (Lowe's cache). Nor is a configuration that differs from a visited
  configuration only by having used more crashed operations.
- Pending operations with the same call are interchangeable, so only the one that completes first is tried. A crashed
  operation is tried only if no acknowledged operation with the same call is pending.
- If no call decreases the state, as in a counter that only grows, a configuration is abandoned as soon as a
  pending read has a value below the state.
- A crashed operation must make a difference. An operation X is not tried directly after a crashed operation C if
  X would have led to the same state without C. The linearization with the fewest crashed operations never
  contains such a pair, so no solution is missed.

Sources: Wing and Gong, "Testing and Verifying Concurrent Objects" (JPDC 1993); Lowe, "Testing for
Linearizability" (CCPE 2017); Horn and Kroening, "Faster linearizability checking via P-compositionality"
(FORTE 2015). The windowed mask and the rule for crashed operations are Outlast's additions.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

ILLEGAL: Final = -1
"""The value that stands in for the next state when an operation is not legal in the current state."""

OPEN: Final = 1 << 62
"""A position after the last event, used as the completion of an operation that never completes."""

BYTES_PER_CONFIGURATION: Final = 130
"""The bytes that one visited search state (a *configuration*) takes in the cache, which is a set of integers.

It was measured with CPython 3.11 on random histories.
"""

_EAGER_STEPS: Final = 5_000
"""The base number of search steps to take depth-first, before the search restarts in its breadth-first mode.

Two more steps are allowed for each acknowledged operation. ``_start_levels`` describes the breadth-first mode.
"""

_STATE_BITS: Final = 24
_LOW_BITS: Final = 32


class TransitionRow(dict[int, int]):
    """One row of the transition table, which maps each call to the next state. It is filled on demand."""

    __slots__ = ("_state", "_step")

    def __init__(self, state: int, step: Callable[[int, int], int]) -> None:
        self._state = state
        self._step = step

    def __missing__(self, call: int) -> int:
        following = self[call] = self._step(self._state, call)
        return following


@dataclass(frozen=True, slots=True)
class Crashed:
    """A group (*class*) of operations that make the same call and whose outcome is unknown (*crashed*).

    Attributes:
        call: The integer that encodes the call: the operations' function together with its value.
        invoked: The positions of their invocations, in ascending order.
        ops: Their indices in the history, in the same order.
        shift: The bit offset in ``SearchFrame.used`` of the count of this group's linearized operations.
    """

    call: int
    invoked: tuple[int, ...]
    ops: tuple[int, ...]
    shift: int

    @property
    def field(self) -> int:
        """The bit mask for this group's count in ``SearchFrame.used``, before it is shifted by ``shift``."""
        return (1 << len(self.invoked).bit_length()) - 1


@dataclass(slots=True)
class SearchFrame:
    """One step on the search path: the operations linearized so far, the resulting state, and the untried choices.

    Attributes:
        used: How many operations with an unknown outcome (*crashed*) have been linearized, packed into one bit
            field for each group of equal calls.
        bound: The earliest completion among the operations that are not yet linearized. The next operation
            must have been invoked before it.
        before: The state before the crashed operation that led to this frame. It is −1 if no crashed operation led
            here, or if a later operation already depends on the crashed one.
    """

    low: int
    mask: int
    state: int
    used: int
    bound: int
    before: int
    choices: list[int]
    taken: int = 0
    """The mask of the reads that were linearized greedily on entering this frame.

    ``low`` and ``mask`` already include these reads.
    """
    last: int = -1
    """The choice that is being explored from this frame.

    It is the number of an acknowledged operation, or −2 − k for an operation with an unknown outcome from the group
    ``Search.crashed[k]``.
    """
    crashed_tried: bool = False


@dataclass(slots=True)
class Search:
    """The resumable linearizability search for one object.

    The search must linearize every acknowledged (*required*) operation, and may linearize any operation whose
    outcome is unknown (*crashed*). States and calls are integer codes, where a call is a function with its value.

    Attributes:
        invoked: The event positions at which the required operations were invoked, in ascending order.
        returned: The event positions at which the required operations completed.
        calls: The call code of each required operation.
        n_pure: The number of read-only (*pure*) calls, which have the lowest codes.
        crashed: The crashed operations, grouped by call, in order of first invocation.
        rows: The transition table, indexed as ``rows[state][call]``. A history's searches share it.
        targets: A shortcut that saves lookups in ``rows``. For a read-only call, it holds the only state in which the
            call is legal. For any other call, it holds the state that the call always produces. −1 means that
            ``rows`` must be consulted.
    """

    invoked: Sequence[int]
    returned: Sequence[int]
    calls: Sequence[int]
    n_pure: int
    crashed: Sequence[Crashed]
    rows: list[TransitionRow]
    targets: list[int]
    order: Sequence[Any] | None = None
    """For each state, a value that no operation can decrease, such as a growing counter's. None if there is none.

    A search path is abandoned if a pending read is legal only in a state with a smaller value.
    """
    steps: int = 0
    furthest: int = -1
    """The furthest event position at which the search hit a dead end.

    If the search fails, this is the completion of the operation that could not be linearized.
    """
    furthest_states: set[int] = field(default_factory=set)
    stack: list[SearchFrame] = field(default_factory=list)
    seen: set[int] = field(default_factory=set)
    seen_using: dict[int, list[int]] = field(default_factory=dict)
    """The visited search states that were reached by linearizing operations with an unknown outcome.

    The value lists ``SearchFrame.used`` for each visit to the state.
    """
    later: list[SearchFrame] = field(default_factory=list)
    """The frames that are deferred to the next level, which may linearize one more operation of unknown outcome."""
    level: list[SearchFrame] = field(default_factory=list)
    by_level: bool = False
    """Whether the search is breadth-first in the number of linearized operations of unknown outcome.

    See ``_start_levels``.
    """
    _guards: int = 0
    _started: bool = False

    def __post_init__(self) -> None:
        self.invoked = [*self.invoked, OPEN]
        self.returned = [*self.returned, OPEN]
        for kind in self.crashed:
            self._guards |= (kind.field + 1) << kind.shift
        self.calls = [*self.calls, -1]  # A sentinel, which is never read.

    @property
    def memory_bytes(self) -> int:
        """The approximate memory use of the search."""
        configurations = len(self.seen) + 3 * len(self.seen_using)
        frames = len(self.stack) + len(self.later) + len(self.level)
        return configurations * BYTES_PER_CONFIGURATION + frames * 400

    @property
    def placed(self) -> int:
        """The largest n such that the current path has linearized all of the first n acknowledged operations."""
        return self.stack[-1].low if self.stack else 0

    def run(self, budget: int) -> bool | None:
        """Continue the search for up to ``budget`` more steps.

        Return whether the object is linearizable, or None if that is still undecided. One step takes about 2
        µs, plus time proportional to the number of concurrent operations.
        """
        limit = self.steps + budget
        if self.crashed and not self.by_level and self.steps > 2 * len(self.calls) + _EAGER_STEPS:
            self._start_levels()
        if not self._started:
            self._started = True
            if self._enter(0, 0, 0, 0, -1):
                return True
        stack, seen, rows, calls, targets = self.stack, self.seen, self.rows, self.calls, self.targets
        while True:
            if self.steps >= limit:
                return None
            if not stack:
                if not self.level:
                    if not self.later:
                        return False
                    self.level, self.later = self.later, []
                stack.append(self.level.pop())
            frame = stack[-1]
            choices = frame.choices
            if not choices:
                if self.crashed and not frame.crashed_tried:
                    frame.crashed_tried = True
                    choices.extend(self._crashed_choices(frame))
                    if choices and self.by_level:
                        self.later.append(stack.pop())
                    if choices:
                        continue
                if frame.bound >= self.furthest:
                    self._stuck(frame.bound, frame.state)
                stack.pop()
                continue
            choice = frame.last = choices.pop()
            low, mask, used, before = frame.low, frame.mask, frame.used, -1
            if choice >= 0:
                state = targets[calls[choice]]
                if state < 0:
                    state = rows[frame.state][calls[choice]]
                mask |= 1 << (choice - low)
                if mask & 1:
                    run = (~mask & (mask + 1)).bit_length() - 1
                    mask >>= run
                    low += run
            else:
                kind = self.crashed[-2 - choice]
                state = rows[frame.state][kind.call]
                used += 1 << kind.shift
                before = frame.state
            packed = (mask << _STATE_BITS | state) << _LOW_BITS | low
            if packed in seen:
                # An earlier visit reached this state without any operation of unknown outcome, so this visit cannot
                # find anything new.
                continue
            if used:
                if self._dominated(packed, used):
                    continue
            else:
                seen.add(packed)
            if self._enter(low, mask, state, used, before):
                return True

    def _start_levels(self) -> None:
        """Restart the search, breadth-first in the number of crashed (unacknowledged) operations that are linearized.

        Each such number is a *level*. All configurations that use k crashed operations are explored before any that
        uses k + 1. The depth-first search tries crashed operations as soon as it is stuck. That is fast if the
        crashed operations explain the reads, but otherwise it enumerates all their combinations. A search by levels
        skips nearly all combinations, because it has already reached the same configurations with fewer crashed
        operations.
        """
        for known in (self.stack, self.seen, self.seen_using, self.later, self.level):
            known.clear()
        self.by_level, self._started = True, False

    def _enter(self, low: int, mask: int, state: int, used: int, before: int) -> bool:
        """Linearize the legal reads, collect the choices and push a frame. Return True if no operation remains."""
        self.steps += 1
        invoked, returned, calls, n_pure = self.invoked, self.returned, self.calls, self.n_pure
        targets, row, order = self.targets, self.rows[state], self.order
        bound, lost = OPEN, False
        choices: list[int] = []
        taken = 0
        index, rest, bit, urgent = low, mask, 1, -1
        while invoked[index] < bound:
            if rest & 1:
                # A long-running operation leaves a long run of linearized operations in the mask. Skip the run at once.
                if rest & 0xFFFF == 0xFFFF:
                    run = (~rest & (rest + 1)).bit_length() - 2
                    index, bit, rest = index + run, bit << run, rest >> run
                rest >>= 1
            else:
                rest >>= 1
                call = calls[index]
                target = targets[call]
                if call < n_pure:
                    following = target if target >= 0 else row[call]
                    if following == state:
                        taken |= bit
                    else:
                        if returned[index] < bound:
                            bound = returned[index]
                            urgent = call
                        if order is not None and order[target] < order[state]:
                            lost = True
                        if target < 0 <= following:
                            choices.append(index)  # The read reveals an initial value, as in multi-register.
                else:
                    if returned[index] < bound:
                        bound = returned[index]
                        urgent = -1
                    if target >= 0 or row[call] >= 0:
                        choices.append(index)
            index += 1
            bit <<= 1
        if lost:
            if bound >= self.furthest:
                self._stuck(bound, state)
            return False
        if before >= 0:
            earlier = self.rows[before]
            if any(
                taken >> offset & 1 and earlier[calls[low + offset]] != before
                for offset in range(taken.bit_length())
            ):
                # The previous operation, whose outcome is unknown, made a read legal, so it is not redundant.
                before = -1
            else:
                choices = [op for op in choices if earlier[calls[op]] != row[calls[op]]]
        if taken:
            mask |= taken
            if mask & 1:
                run = (~mask & (mask + 1)).bit_length() - 1
                mask >>= run
                low += run
        if bound == OPEN and low >= len(invoked) - 1:
            self.stack.append(SearchFrame(low, mask, state, used, bound, before, [], taken))
            return True
        if len(choices) > 1:
            choices = self._by_urgency(choices, urgent)
        self.stack.append(SearchFrame(low, mask, state, used, bound, before, choices, taken))
        return False

    def _by_urgency(self, choices: list[int], urgent: int) -> list[int]:
        """Order the choices so that the most urgent is last, and keep only one for each call.

        Args:
            urgent: The call of a read that completes before all other pending operations but is not yet legal, or −1.
                A choice that makes this read legal is tried first.
        """
        returned, calls, targets = self.returned, self.calls, self.targets
        choices.sort(key=returned.__getitem__, reverse=True)
        alike = {calls[op]: op for op in choices}  # For each call, keep the last, which completes first.
        if len(alike) < len(choices):
            choices = [op for op in choices if alike[calls[op]] == op]
        wanted = targets[urgent] if urgent >= 0 else -1
        if wanted < 0:
            return choices
        for place in range(len(choices) - 2, -1, -1):
            if targets[calls[choices[place]]] == wanted:
                choices.append(choices.pop(place))
                break
        return choices

    def _dominated(self, packed: int, used: int) -> bool:
        """Return whether an earlier visit to the search state ``packed`` makes this visit redundant.

        ``used`` counts the linearized operations of unknown outcome, for each group of equal calls. The visit is
        redundant if an earlier one used no more from any group. If it is not redundant, it is recorded.
        """
        entered = self.seen_using.setdefault(packed, [])
        guards = self._guards
        for counts in entered:
            # Compare all counts in one subtraction. Each field has a guard bit above its count, which stays
            # set unless that field needs a borrow.
            if ((used | guards) - counts) & guards == guards:
                return True
        entered.append(used)
        return False

    def _crashed_choices(self, frame: SearchFrame) -> list[int]:
        """Return the groups of crashed (unacknowledged) operations that are worth linearizing next, as choice numbers.

        A group must have an unused operation that was invoked before ``frame.bound``, and its call must be legal and
        change the state. A group is skipped if its call makes the previous crashed operation redundant, or if an
        acknowledged operation with the same call is pending.
        """
        row = self.rows[frame.state]
        earlier = self.rows[frame.before] if frame.before >= 0 else None
        choices = []
        open_calls = self._open_calls(frame)
        for number, kind in enumerate(self.crashed):
            if kind.invoked[0] >= frame.bound:
                break
            count = frame.used >> kind.shift & kind.field
            if count == len(kind.invoked) or kind.invoked[count] >= frame.bound:
                continue
            following = row[kind.call]
            if following < 0 or following == frame.state:
                continue
            if earlier is not None and earlier[kind.call] == following:
                continue
            if kind.call in open_calls:
                continue
            choices.append(-2 - number)
        return choices

    def _open_calls(self, frame: SearchFrame) -> set[int]:
        """Return the calls of the acknowledged operations that are not yet linearized and may come next."""
        found: set[int] = set()
        index, rest = frame.low, frame.mask
        while self.invoked[index] < frame.bound:
            if not rest & 1:
                found.add(self.calls[index])
            index, rest = index + 1, rest >> 1
        return found

    def _stuck(self, bound: int, state: int) -> None:
        if bound > self.furthest:
            self.furthest = bound
            self.furthest_states.clear()
        if len(self.furthest_states) < 16:
            self.furthest_states.add(state)

    def linearization(self) -> list[int]:
        """Return the operations on the current path, in linearization order.

        An acknowledged operation appears as its number in this search. An unacknowledged operation with index i in
        the history appears as ``-1 - i``. The list is empty if ``by_level`` is set, because the search then keeps no
        path.
        """
        if self.by_level:
            return []
        order: list[int] = []
        low, mask = 0, 0
        for frame in self.stack:
            greedy = frame.taken
            base = low
            order.extend(base + offset for offset in range(greedy.bit_length()) if greedy >> offset & 1)
            if frame.last >= 0:
                order.append(frame.last)
                low, mask = frame.low, frame.mask | 1 << (frame.last - frame.low)
                run = (~mask & (mask + 1)).bit_length() - 1
                low, mask = low + run, mask >> run
            else:
                low, mask = frame.low, frame.mask
                if frame.last < -1:
                    kind = self.crashed[-2 - frame.last]
                    order.append(-1 - kind.ops[frame.used >> kind.shift & kind.field])
        return order
