"""The request loop of a lab's agents and network helper. One thread handles each request synchronously.

It is deliberately minimal. These processes fork, so they must not have threads or a library's event loop.
"""

from __future__ import annotations

import contextlib
import os
import selectors
import socket
import traceback
from collections.abc import Callable

from outlast._internal.lab.hosts.agent import messages

Handler = Callable[[messages.Message, list[int], socket.socket], messages.Message | None]
"""The type of a request handler, which takes the request, its file descriptors and its connection.

A handler returns the reply, or None if it sends the reply itself.
"""


class RequestServer:
    """A server for requests on a Unix socket. The ``op`` field of a request selects its handler."""

    def __init__(self, listener: socket.socket) -> None:
        self._listener = listener
        self._selector = selectors.DefaultSelector()
        self.handlers: dict[str, Handler] = {}
        self.on_disconnect: Callable[[socket.socket], None] = lambda _connection: None
        self.watch(listener, self._accept)

    def watch(self, file: socket.socket | int, ready: Callable[[], None]) -> None:
        """Call ``ready`` whenever ``file`` becomes readable."""
        self._selector.register(file, selectors.EVENT_READ, ready)

    def unwatch(self, file: socket.socket | int) -> None:
        self._selector.unregister(file)

    def serve_forever(self) -> None:
        """Handle requests until the process exits."""
        while True:
            for key, _events in self._selector.select():
                key.data()

    def _accept(self) -> None:
        connection, _address = self._listener.accept()
        self.watch(connection, lambda: self._serve(connection))

    def _serve(self, connection: socket.socket) -> None:
        try:
            message, fds = messages.receive(connection)
        except OSError:
            message, fds = None, []
        if message is None:
            self.unwatch(connection)
            self.on_disconnect(connection)
            connection.close()
            return
        try:
            handler = self.handlers.get(str(message.get("op")))
            if handler is None:
                raise ValueError(f"unknown request {message.get('op')!r}")
            reply = handler(message, fds, connection)
        except Exception as error:  # noqa: BLE001 - a failed request must not stop the server
            log(traceback.format_exc())
            reply = messages.Failure.of(error).to_message()
        finally:
            for fd in fds:
                os.close(fd)
        if reply is not None:
            answer(connection, reply)


def answer(connection: socket.socket, message: messages.Message) -> None:
    """Send a reply. If the caller has disconnected, log that instead of raising an error."""
    try:
        messages.send(connection, message)
    except OSError:
        log("a client disconnected before its reply was sent")


def log(message: str) -> None:
    """Write a line to the lab's log. Write errors are ignored, so that a full disk does not stop the lab."""
    with contextlib.suppress(OSError):
        print(message, flush=True)
