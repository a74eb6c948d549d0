"""Runs a Python function in a new interpreter.

    python -m outlast.hosts.agent.call_function NAME FUNCTION ARGUMENT…

A host's init normally calls such a function in a fork of itself. On a host that has its own clock, the
program must be executed afresh instead, so that the dynamic loader preloads the clock library.
"""

from __future__ import annotations

import importlib
import sys

from outlast.hosts.agent import syscalls

if __name__ == "__main__":
    syscalls.set_process_name(sys.argv[1])
    sys.argv = sys.argv[2:]
    package, _, function = sys.argv[0].partition(":")
    sys.exit(getattr(importlib.import_module(package), function)())
