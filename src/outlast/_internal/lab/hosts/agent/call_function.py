"""Runs a Python function in a new interpreter.

    python -m outlast._internal.lab.hosts.agent.call_function NAME FUNCTION ARGUMENT…

A host's init process normally forks and calls the function directly. A host with a simulated clock needs a
new interpreter instead, because the dynamic loader preloads the clock library only on exec.
"""

from __future__ import annotations

import importlib
import sys

from outlast._internal.lab.hosts.agent import syscalls

if __name__ == "__main__":
    syscalls.set_process_name(sys.argv[1])
    sys.argv = sys.argv[2:]
    package, _, function = sys.argv[0].partition(":")
    sys.exit(getattr(importlib.import_module(package), function)())
