"""Serves the web application, on 127.0.0.1 only."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import secrets
import stat
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import uvicorn

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.frontends.web.app import make_app
from outlast._internal.frontends.web.guard import Guard
from outlast._internal.lab.hosts.ports import listen_on

ADDRESS: Final = "127.0.0.1"
TOKEN_CHARS_MIN: Final = 16
END_STREAMS_S: Final = 2


class _Server(uvicorn.Server):
    """A uvicorn server that leaves signal handling to the CLI."""

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Install no signal handlers."""
        yield


def read_token(path: Path) -> str:
    """Return the token in a file. Raises ConfigError if the file is unreadable, not private, or has no valid token."""
    try:
        mode = path.stat().st_mode
        token = path.read_text().strip()
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(
            f"cannot read the token file: {error}", file=str(path), key="--token-file"
        ) from error
    if mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise ConfigError(
            "the token file is accessible to other users", file=str(path), hint=f"run: chmod 600 {path}"
        )
    if len(token) < TOKEN_CHARS_MIN or not token.isprintable() or " " in token:
        raise ConfigError(
            f"expected a token of at least {TOKEN_CHARS_MIN} characters, without spaces", file=str(path)
        )
    return token


def new_token() -> str:
    return secrets.token_urlsafe(32)


async def serve(port: int, token: str, ready: Callable[[str], None]) -> None:
    """Serve the application until cancelled.

    Args:
        port: The port to listen on, or 0 for any free port.
        ready: Called with the server's URL as soon as its socket is listening.

    Raises:
        UnavailableError: The port cannot be used.
    """
    try:
        listening = listen_on(port)
    except OSError as error:
        message = f"cannot listen on {ADDRESS}:{port}: {os.strerror(error.errno or 0)}"
        raise UnavailableError(
            message, hint="choose another port with --port, or use --port 0 to pick a free one"
        ) from error
    bound = int(listening.getsockname()[1])
    logging.getLogger("uvicorn.error").setLevel(logging.CRITICAL)
    app = make_app(Guard(token, bound))
    server = _Server(
        uvicorn.Config(
            app,
            log_config=None,
            access_log=False,
            server_header=False,
            timeout_graceful_shutdown=END_STREAMS_S,
            timeout_keep_alive=30,
        )
    )
    work = asyncio.create_task(server.serve(sockets=[listening]))
    try:
        ready(f"http://{ADDRESS}:{bound}/")  # early connections wait in the socket's backlog
        await asyncio.shield(work)
    finally:
        # The pages' event streams never end by themselves, and the server would wait for them. So end the streams
        # first.
        await app.state.hub.end()
        server.should_exit = True
        await work
        listening.close()
