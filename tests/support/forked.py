"""Runs Python code in a new process without paying for Outlast's imports each time.

The process is a fork of a server that has imported the core, but no optional package and no third-party plugin.
"""

import multiprocessing
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from outlast._internal.base.registry import installed_plugins
from outlast._internal.base.timeout_scaling import scaled

OUTLAST = "import runpy; runpy.run_module('outlast._internal.frontends.cli.main', run_name='__main__')"
_PRELOADED = "experiments.suites.suite frontends.cli.output systems.patroni.system translate.importing"
_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(["pytest", *(f"outlast._internal.{name}" for name in _PRELOADED.split())])


def run_python(code, *arguments, env=None, cwd="."):
    """Return what ``subprocess.run`` would for ``python -c CODE ARGUMENTS``, with the output as text."""
    with tempfile.TemporaryDirectory() as folder:
        out, err = Path(folder, "out"), Path(folder, "err")
        argv = ["-c", *map(str, arguments)]
        process = _CONTEXT.Process(target=_run, args=(code, argv, dict(env or os.environ), cwd, out, err))
        process.start()
        try:
            process.join(scaled(60))
            assert process.exitcode is not None, f"{argv} timed out"
        finally:
            process.kill()
        return subprocess.CompletedProcess(argv, process.exitcode, out.read_text(), err.read_text())


def _run(code, argv, env, cwd, out, err):
    for number, path in enumerate((out, err), start=1):
        os.dup2(os.open(path, os.O_WRONLY | os.O_CREAT), number)
    assert not installed_plugins.cache_info().currsize, "a preloaded module has looked for plugins"
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    sys.argv = argv
    sys.path[:0] = env.get("PYTHONPATH", "").split(os.pathsep)
    exec(code, {"__name__": "__main__"})
