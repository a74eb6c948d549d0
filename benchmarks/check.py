"""``bench check``: the whole of ``outlast check FILE``, from the start of Python to the verdict.

The peer is a plain loop that reads the same events from JSON lines into a list with ``json.loads``, and checks nothing.
Both run as processes of their own and are measured in CPU seconds. Each file has three cases: the command beside the
loop, the checker's share beside the command (both in wall time), and peak memory beside the file's size. The files look
like Jepsen's, with ``:index`` and ``:time``, two orders of keys, and a nemesis.
OUTLAST_BENCH_OPS sets the number of operations.
"""

from __future__ import annotations

import json
import multiprocessing
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np

from benchmarks.case import Case
from outlast._internal.base.errors import ConfigError
from outlast._internal.results.history.exports.rows import value_at
from outlast._internal.results.history.op import Outcome
from outlast._internal.testing.simulated_history import list_append_history, register_history
from outlast._internal.testing.simulated_objects import concurrent_history

_LOOP = "import json, sys\nevents = []\nfor line in open(sys.argv[1]):\n    events.append(json.loads(line))"
_HISTORIES = (  # name, model, the files that are measured
    ("register", "register", ("edn", "jsonl", "json")),
    ("register-keys", "register", ("edn",)),
    ("cas-register-keys", "cas-register", ("edn",)),
    ("list-append", "list-append", ("edn", "jsonl")),
)
_OPS_PER_KEY = 1000
_NEMESIS_EVERY = 5000


def cases() -> list[Case]:
    """Return the cases. About three minutes for 500,000 operations."""
    count = os.environ.get("OUTLAST_BENCH_OPS") or "500000"
    if not count.isdecimal() or int(count) < _OPS_PER_KEY:
        raise ConfigError(
            f"expected a number of at least {_OPS_PER_KEY}, got {count}", key="OUTLAST_BENCH_OPS"
        )
    found = []
    for name, model, suffixes in _HISTORIES:
        with tempfile.TemporaryDirectory(prefix="outlast-bench-") as folder:
            stem = Path(folder, name)
            # In another process: a child's peak memory starts from that of its parent.
            with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
                pool.submit(write_files, stem, int(count)).result()
            loop_s, _, _ = _run("-c", _LOOP, f"{stem}.jsonl")
            for suffix in suffixes:
                found += _measured(Path(f"{stem}.{suffix}"), model, loop_s)
    return found


def _measured(file: Path, model: str, loop_s: float) -> list[Case]:
    start_s = time.monotonic()
    cpu_s, peak_bytes, output = _run(
        "-m", "outlast._internal.frontends.cli.main", "check", "--json", "--model", model, str(file)
    )
    wall_s = time.monotonic() - start_s
    checker_s = sum(check["elapsed_s"] for check in json.loads(output)["checks"])
    name = file.name.replace(".", "-")
    return [
        Case(name, cpu_s, "s", loop_s, "json.loads loop"),
        Case(f"{name}-checker", checker_s, "s", wall_s, "entire command"),
        Case(f"{name}-memory", peak_bytes / 2**20, "MiB", file.stat().st_size / 2**20, "file size"),
    ]


def _run(*arguments: str) -> tuple[float, int, bytes]:
    """Run Python; return its CPU seconds, peak resident bytes and output. Raises AssertionError unless it exits 0."""
    with subprocess.Popen([sys.executable, *arguments], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise AssertionError(f"{arguments[-1]} did not pass: {output[:500]!r}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024, output


def write_files(stem: Path, count: int) -> None:
    """Write the history that stem names as EDN, as JSON lines, and as one JSON array on a single line."""
    f, process, invoke_pos, complete_pos, values = (
        _transactions(count) if stem.name == "list-append" else _registers(count, stem.name)
    )
    with (
        stem.with_suffix(".edn").open("w") as edn,
        stem.with_suffix(".jsonl").open("w") as lines,
        stem.with_suffix(".json").open("w") as array,
    ):
        for index, event in enumerate(np.argsort(np.concatenate([invoke_pos, complete_pos])).tolist()):
            done, op = divmod(event, len(f))
            for text in _events(
                index, values[op][2] if done else "invoke", process[op], f[op], values[op][done]
            ):
                lines.write(text + "\n")
                array.write(("[" if not index else ", ") + text)
                edn.write(_as_edn(text) + "\n")
        array.write("]")


def _events(index: int, kind: str, process: int, f: str, value: Any) -> Iterator[str]:
    when = f'"index": {index}, "time": {index * 51_437}'
    what = f'"process": {process}, "f": "{f}", "value": {json.dumps(value)}'
    yield (
        f'{{"type": "{kind}", {what}, {when}}}'
        if kind != "invoke"
        else f'{{{when}, "type": "invoke", {what}}}'
    )
    if index % _NEMESIS_EVERY == 1:
        cut = '["isolated", {"n1": ["n2", "n3"]}]'
        yield f'{{{when}, "type": "info", "process": "nemesis", "f": "partition", "value": {cut}}}'


def _as_edn(text: str) -> str:
    """Return an event in EDN. Every string in these histories is a keyword."""
    text = (
        text.replace('":', "").replace('",', ",").replace('"]', "]").replace('"', ":").replace("null", "nil")
    )
    return text.replace(", ", " ").replace(" :value", ", :value")


def _registers(count: int, name: str) -> tuple[list[str], list[int], Any, Any, list[Any]]:
    """Return the columns f, process, positions and (invoked value, completed value, type) for one or many registers."""
    keyed = name.endswith("-keys")
    if name.startswith("cas"):
        ops = concurrent_history("cas-register", _OPS_PER_KEY, processes=5, crash_share=0.0)
    else:
        ops = register_history(_OPS_PER_KEY if keyed else count)
    keys = count // len(ops)
    f = [ops.f_names[code] for code in ops.f.tolist()]
    read = [value_at(ops, op) for op in range(len(ops))]
    kinds = ["fail" if failed else "ok" for failed in ops.outcome_is(Outcome.FAIL).tolist()]
    own = [(None if f[op] == "read" else value, value, kinds[op]) for op, value in enumerate(read)]
    values = [([key, a], [key, b], kind) for key in range(keys) for a, b, kind in own] if keyed else own
    later = np.arange(keys)[:, None] * 2 * len(ops)
    invoke_pos, complete_pos = (ops.invoke_pos + later).ravel(), (ops.complete_pos + later).ravel()
    return f * keys, ops.process.tolist() * keys, invoke_pos, complete_pos, values


def _transactions(count: int) -> tuple[list[str], list[int], Any, Any, list[Any]]:
    """Return the columns of ``_registers`` for transactions on lists."""
    txns = list_append_history(count)
    writes, keys, appended = txns.is_write.tolist(), txns.key.tolist(), txns.value.tolist()
    starts, lists, elements = txns.mop_start.tolist(), txns.list_start.tolist(), txns.elements.tolist()
    asked = [
        ("append", k, v) if w else ("r", k, None) for w, k, v in zip(writes, keys, appended, strict=True)
    ]
    told = [
        mop if writes[at] else ("r", mop[1], elements[lists[at] : lists[at + 1]] or None)
        for at, mop in enumerate(asked)
    ]
    values = [(asked[low:high], told[low:high], "ok") for low, high in pairwise(starts)]
    return ["txn"] * count, txns.process.tolist(), txns.invoke_pos, txns.complete_pos, values
