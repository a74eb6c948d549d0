"""Reads the reports of etcd's robustness tests.

Each client has a file ``operations.json``, in which each object is one Porcupine operation:

    {"ClientId": 1, "Input": {"Type": "txn", …}, "Call": ns, "Output": {…, "Revision": 7}, "Return": ns}

An operation whose output is an error has an unknown outcome. These operations are not checked: ranges at an explicit
revision or without a result, requests that got a client error, compactions and defragmentations.

Source: report/client.go, model/types.go and model/deterministic.go in etcd's tests/robustness.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.formats.files import open_text, unreadable
from outlast._internal.results.history.formats.json_values import json_values
from outlast._internal.results.history.op import NEVER, Ops, Outcome

FILE: Final = "operations.json"
_IGNORED: Final = frozenset({"compact", "defragment"})
_KV_ONLY: Final = "the kv model supports only get, put and delete on single keys"

_Call = tuple[Any, str, str | None, Any, Any, int, int, Outcome, str, int]
"""A parsed operation.

The fields are the client, function, key, request, response, call time (ns), return time (ns), outcome, file
and line.
"""


def read_etcd_robustness(path: Path, model: str | None = None) -> Ops:
    """Return the operations of one file, or of all clients in a directory. O(n log n).

    Args:
        model: The model that will check the operations. With ``kv``, each request becomes a get or a put on one
            key, and a request that cannot be converted is an error. Otherwise, no request is converted, and the
            ``etcd`` model treats the entire store as a single object.

    Raises:
        HistoryError: An operation is invalid. The error names the line.
    """
    with unreadable(str(path)):
        files = sorted(path.glob(f"**/{FILE}")) if path.is_dir() else [path]
        if not files:
            raise HistoryError(f"does not contain {FILE}", file=str(path))
        calls = [call for file in files for call in _calls(file, as_kv=model == "kv")]
    return _ops(calls)


def _ops(read: list[_Call | None]) -> Ops:
    """Convert calls to operations. A None stands for a call that is skipped."""
    calls = [call for call in read if call is not None]
    events = [(call[5], 0, number) for number, call in enumerate(calls)]
    events += [(call[6], 1, number) for number, call in enumerate(calls) if call[6] != NEVER]
    events.sort()
    pairer = EventPairer()
    for _ in range(len(read) - len(calls)):
        pairer.drop("of types that are not checked")
    processes: dict[int, Any] = {}
    for at, is_end, number in events:
        client, f, key, asked, gave, _, _, outcome, file, line = calls[number]
        pairer.file = file
        if is_end:
            pairer.complete(processes[number], outcome, gave, f=f, time_ns=at, line=line)
            continue
        # An operation with an unknown outcome stays open. If a report reuses its client's id, each later operation
        # is assigned to a new logical process.
        processes[number] = client if not pairer.is_open(client) else f"{client}, operation {number}"
        pairer.invoke(processes[number], f, key, asked, time_ns=at, line=line)
    return pairer.ops()


def _calls(path: Path, *, as_kv: bool) -> Iterator[_Call | None]:
    file = str(path)
    with unreadable(file), open_text(path) as stream:
        for value, line in json_values(stream, file):
            try:
                call = _call(value, file, line, as_kv=as_kv)
            except (KeyError, TypeError, ValueError, AttributeError, OverflowError) as error:
                raise HistoryError(
                    f"not a valid etcd robustness test operation: {type(error).__name__}: {error}",
                    file=file,
                    line=line,
                ) from None
            yield call


def _call(value: dict[str, Any], file: str, line: int, *, as_kv: bool) -> _Call | None:
    request, response = value["Input"], value["Output"] or {}
    kind = request["Type"]
    unknown = bool(_first(response, "Error", "Err", "PartialResponse", "ResultUnknown", "Persisted"))
    if kind in _IGNORED or response.get("ClientError") or (kind == "range" and unknown):
        return None
    if kind == "range" and request["Range"].get("Revision"):
        return None
    key, f, asked, gave = (_kv if as_kv else _etcd)(kind, request, None if unknown else response)
    begin, end = int(value["Call"]), NEVER if unknown else int(value["Return"])
    if end < begin:
        raise ValueError(f"the return time {end} is before the call time {begin}")
    outcome = Outcome.INFO if unknown else Outcome.OK
    return value["ClientId"], f, key, asked, gave, begin, end, outcome, file, line


def _etcd(kind: str, request: dict[str, Any], response: dict[str, Any] | None) -> tuple[None, str, Any, Any]:
    """Convert an operation for the ``etcd`` model.

    Return the key (always None), the function, the invocation's value ``[request, None]``, and the
    completion's value ``[request, response]``, which is None if the outcome is unknown.
    """
    if kind == "txn":
        txn = request["Txn"]
        asked: list[Any] = [
            [_condition(condition) for condition in txn["Conditions"] or ()],
            [_operation(operation) for operation in txn["OperationsOnSuccess"] or ()],
            [_operation(operation) for operation in txn["OperationsOnFailure"] or ()],
        ]
    elif kind == "range":
        asked = _range(request["Range"])
    elif kind in ("leaseGrant", "leaseRevoke"):
        asked = [request["LeaseGrant" if kind == "leaseGrant" else "LeaseRevoke"]["LeaseID"]]
    else:
        raise ValueError(f"unknown request type {kind}")
    if response is None:
        return None, kind, [asked, None], None
    gave: list[Any] = [response["Revision"]]
    if kind == "txn":
        missed = bool(response["Txn"].get("Failure"))
        results = response["Txn"]["Results"] or ()
        done = asked[2 if missed else 1]
        if len(results) != len(done):
            raise ValueError(
                f"the number of results ({len(results)}) does not match the number of operations ({len(done)})"
            )
        gave += [missed, [_result(each[0], result) for each, result in zip(done, results, strict=True)]]
    elif kind == "range":
        gave.append(_result("range", response["Range"]))
    return None, kind, [asked, None], [asked, gave]


def _kv(kind: str, request: dict[str, Any], response: dict[str, Any] | None) -> tuple[str, str, Any, Any]:
    """Convert an operation to a get or put of one key. A missing key has the value "", as in Porcupine's model."""
    if kind == "range":
        start, end, _ = _range(request["Range"])
        if end:
            raise ValueError(f"found a key range, but {_KV_ONLY}")
        pairs = (response or {})["Range"]["KVs"] or ()
        return start, "get", None, _value(pairs[0]["Value"]) if pairs else ""
    if kind != "txn":
        raise ValueError(f"found a request of type {kind}, but {_KV_ONLY}")
    operations = request["Txn"]["OperationsOnSuccess"] or []
    if request["Txn"]["Conditions"] or len(operations) != 1:
        raise ValueError(
            f"found a conditional or multi-operation transaction (operations: {len(operations)}), but {_KV_ONLY}"
        )
    operation: list[Any] = _operation(operations[0])
    name, key = str(operation[0]), str(operation[1])
    if name == "range":
        if operation[2]:
            raise ValueError(f"found a key range, but {_KV_ONLY}")
        if response is None:
            return key, "get", None, None
        pairs = response["Txn"]["Results"][0].get("KVs") or ()
        return key, "get", None, _value(pairs[0]["Value"]) if pairs else ""
    if name == "put" and operation[3]:
        raise ValueError(f"found a put with a lease, but {_KV_ONLY}")
    written = str(operation[2]) if name == "put" else ""
    return key, "put", written, written


def _condition(condition: dict[str, Any]) -> list[Any]:
    version = condition.get("ExpectedVersion") or 0
    what = "version" if version else "revision"
    return [condition["Key"], what, version or condition.get("ExpectedRevision") or 0]


def _operation(operation: dict[str, Any]) -> list[Any]:
    """Return a transaction's operation as ``[name, key, …]``.

    Older reports put the operation's fields next to ``Type``, and newer reports put them in a nested object.
    """
    name = operation["Type"].removesuffix("-operation")
    fields = operation.get(name.capitalize()) or operation
    if name == "range":
        return ["range", *_range(fields)]
    if name == "put":
        return ["put", fields["Key"], _value(fields["Value"]), fields.get("LeaseID") or 0]
    if name == "delete":
        return ["delete", fields["Key"]]
    raise ValueError(f"unknown operation type {name}")


def _range(fields: dict[str, Any]) -> list[Any]:
    if fields.get("WithPrefix"):
        start = fields["Key"]
        return [start, start[:-1] + chr(ord(start[-1]) + 1) if start else "\0", fields.get("Limit") or 0]
    return [_first(fields, "Start", "Key") or "", fields.get("End") or "", fields.get("Limit") or 0]


def _result(name: str, result: dict[str, Any]) -> Any:
    if name == "range":
        pairs = [[kv["Key"], _value(kv.get("Value") or {}), kv["ModRevision"]] for kv in result["KVs"] or ()]
        return [pairs, result["Count"]]
    return result.get("Deleted") or 0 if name == "delete" else None


def _value(value: Any) -> str:
    """Return a value as text. The report stores only the hash of a long value."""
    if isinstance(value, str):
        return value
    return f"hash {value['Hash']}" if value.get("Hash") else str(value.get("Value") or "")


def _first(fields: dict[str, Any], *names: str) -> Any:
    return next((fields[name] for name in names if fields.get(name)), None)
