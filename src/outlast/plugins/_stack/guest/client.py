"""A host's sudo, systemctl and their kin: passes its arguments and open files to the host's init.

A copy runs as a script, so it imports nothing of Outlast.
"""

import json
import os
import socket
import sys

CONTROL = "run/outlast/control"


def main() -> int:
    """Return the command's exit status. A copy named ``enter`` lies beside the host's root, outside the seal."""
    directory, _, name = sys.argv[0].rpartition("/")
    request: dict[str, object] = {"argv": [name, *sys.argv[1:]], "cwd": "/", "env": {}}
    if name != "enter":
        request |= {"cwd": os.path.realpath("."), "env": dict(os.environ)}
    try:
        os.chdir(f"{directory}/root" if name == "enter" else "/")
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as init:
            init.connect(CONTROL)
            socket.send_fds(init, [json.dumps(request).encode()], [0, 1, 2])
            return int(init.recv(16) or 255)
    except OSError as error:
        print(f"the host's init does not answer: {error.strerror}", file=sys.stderr)
        return 255


if __name__ == "__main__":
    sys.exit(main())
