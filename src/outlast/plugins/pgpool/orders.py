"""How orders reach the agents: one JSON line a connection, {"token", "do", …}, answered by one line.

They cross the lab's wires, so a partition stops them as it would stop SSH.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from outlast.errors import OutlastError
from outlast.hosts import certificates

CONFIG: Final = "failover.json"
"""On every host: the token, the nodes, and the balancers other than this one."""
PORT: Final = 5999
CONNECT_TIMEOUT_S: Final = 1.0
LINE_BYTES_MAX: Final = 65536

Obey = Callable[[Mapping[str, Any]], Awaitable[Mapping[str, object]]]


class CommandError(Exception):
    """What could not be done; its text goes to the log."""


def read_config(folder: Path) -> dict[str, Any]:
    """Return what the host of a folder knows of its cluster now."""
    config: dict[str, Any] = json.loads((folder / CONFIG).read_text())
    return config


def tell(folder: Path, address: str, order: Mapping[str, object], timeout_s: float) -> Mapping[str, Any]:
    """Give the agent at address an order from the host of folder and return its answer.

    Raises CommandError when it refuses or fails, OSError when it does not answer within timeout_s.
    """
    token = read_config(folder)["token"]
    connection = socket.create_connection((address, PORT), CONNECT_TIMEOUT_S)
    connection.settimeout(timeout_s)
    if tls := certificates.context(folder):
        connection = tls.wrap_socket(connection, server_hostname=address)
    with connection:
        connection.sendall(json.dumps({"token": token, **order}).encode() + b"\n")
        with connection.makefile("r") as reader:
            line = reader.readline(LINE_BYTES_MAX)
    if not line.endswith("\n"):
        raise CommandError(f"the agent at {address} closed the connection")
    answer: dict[str, Any] = json.loads(line)
    if "error" in answer:
        raise CommandError(f"{address}: {answer['error']}")
    return answer


def tell_all(
    folder: Path, addresses: Sequence[str], order: Mapping[str, object], timeout_s: float
) -> dict[str, Mapping[str, Any]]:
    """Give several agents an order at once; returns the answers of those that obeyed, by address."""

    def attempt(address: str) -> Mapping[str, Any] | None:
        try:
            return tell(folder, address, order, timeout_s)
        except (CommandError, OSError):
            return None

    with ThreadPoolExecutor(max(1, len(addresses))) as pool:
        answers = zip(addresses, pool.map(attempt, addresses), strict=True)
        return {address: answer for address, answer in answers if answer is not None}


async def serve(folder: Path, obey: Obey) -> None:
    """Answer orders for ever on the address of the host of folder. obey: returns the answer to one."""
    config = read_config(folder)

    async def on_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            order = json.loads(await reader.readline())
            if not hmac.compare_digest(str(order.get("token")), config["token"]):
                raise ValueError("invalid token")
            answer = await obey(order)
        except (OutlastError, OSError, TimeoutError, ValueError) as error:
            answer = {"error": str(error)}
        writer.write(json.dumps(answer).encode() + b"\n")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(
        on_connection,
        config["address"],
        PORT,
        limit=LINE_BYTES_MAX,
        ssl=certificates.context(folder, server=True),
    )
    await server.serve_forever()
