"""An emulated watchdog device, which resets the host when Patroni's keepalives stop.

Patroni's ``testing`` driver writes its watchdog commands to a named pipe instead of /dev/watchdog:
``Ctimeout=N`` sets the timeout in seconds, ``V`` disarms the watchdog, and anything else is a keepalive. This
program reads the pipe. If the watchdog is armed and the timeout expires, this program kills every other process on
the host except init, much as a hardware watchdog resets the machine. This program does not restart them.

Source: Patroni, watchdog/linux.py; Linux watchdog API.
"""

from __future__ import annotations

import os
import re
import select
import signal
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

_TIMEOUT = re.compile(rb"Ctimeout=(\d+)\n")


def read_orders(data: bytes, timeout_s: float) -> tuple[bool, float]:
    """Return whether the watchdog is armed, and its timeout in seconds, after the commands in ``data``."""
    for order in _TIMEOUT.finditer(data):
        timeout_s = float(order.group(1))
    return not data.endswith(b"V"), timeout_s


def main() -> int:
    """Create the named pipe at the path in ``argv[1]``, and watch it until killed."""
    pipe = Path(sys.argv[1])
    pipe.unlink(missing_ok=True)
    os.mkfifo(pipe, 0o600)
    # Open both ends, so that Patroni's open never blocks and its death causes silence instead of EOF.
    fd = os.open(pipe, os.O_RDWR)
    armed, timeout_s, fed = False, 60.0, 0.0
    while True:
        wait_s = max(0.0, fed + timeout_s - time.monotonic()) if armed else None
        ready, _, _ = select.select([fd], [], [], wait_s)
        if ready:
            armed, timeout_s = read_orders(os.read(fd, 4096), timeout_s)
            fed = time.monotonic()
        elif armed:
            now = datetime.now(UTC).isoformat(" ", "milliseconds")
            print(f"{now} no keepalive for {timeout_s:g} s: resetting the host", flush=True)
            os.kill(-1, signal.SIGKILL)
            armed = False
