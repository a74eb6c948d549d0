"""The stand-in for sudo, systemctl and similar commands on a sandboxed lab host.

It sends its arguments and standard streams to the host's init process, which carries out the command. This file is
copied to the host and runs there as a script, so it imports nothing from Outlast. It also avoids json and socket, which
would triple its start-up time.
"""

import _socket
import os
import sys

CONTROL = "run/outlast/control"


def main() -> int:
    """Send the command to the host's init process, and return the command's exit status.

    To run a command from outside the sandbox, Outlast calls a copy of this script that is named ``enter``. That
    copy is next to the host's root directory.
    """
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
    """Run `main` in a process that was forked from the host's agent, Outlast's Python helper process.

    This avoids starting a new interpreter.

    ``sys.argv[1]`` is the path of the script that would otherwise have been run. `main` sees it as ``sys.argv[0]``.
    """
    del sys.argv[0]
    return main()


if __name__ == "__main__":
    sys.exit(main())
