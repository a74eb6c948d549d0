"""A host's sudo, systemctl and their kin: passes its arguments and open files to the host's init.

A copy runs as a script, so it imports nothing of Outlast. Importing json and socket would triple its start-up time.
"""

import _socket
import os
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
        init = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
        init.connect(CONTROL)
        streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
        init.sendmsg([ascii(request).encode()], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
        return int(init.recv(16) or 255)
    except OSError as error:
        print(f"the host's init does not answer: {error.strerror}", file=sys.stderr)
        return 255


def forked() -> int:
    """Run as a fork of the host's agent, which saves starting an interpreter. The first argument is a copy's path."""
    del sys.argv[0]
    return main()


if __name__ == "__main__":
    sys.exit(main())
