"""Runs Ansible's own modules and action plugins in the seal. The caller gives them paths in a host's directory."""

from __future__ import annotations

import importlib.util
import json
import os
import re
import runpy
import sys
import tempfile
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, Final

import ansible.module_utils.basic  # noqa: F401 - every module needs it, so it is loaded before they fork
from ansible.playbook.task import Task
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import action_loader, connection_loader

from .journal import HOSTS, WORK

Arguments = Mapping[str, Any]
_COLLECTIONS: Final = {
    "ini_file": "community.general",
    "cronvar": "community.general",
    "postgresql_pg_hba": "community.postgresql",
    "sysctl": "ansible.posix",
    "synchronize": "ansible.posix",
}
_NEED_A_HOST: Final = ("owner", "group", "validate", "backup", "attributes", "attr", "seuser", "setype")
"""The arguments that are left out, because the seal has neither the host's accounts nor its programs."""
_QUICK_STAT: Final = {"get_mime": False, "get_attributes": False}
_PROGRAMS: Final = {
    "crontab": """\
#!/bin/sh
for last; do :; done
if [ "$last" = -l ]; then cat "$OUTLAST_CRONTAB"; else cat "$last" > "$OUTLAST_CRONTAB"; fi
""",
    "sysctl": "#!/bin/sh\n",
}
"""Stand-ins for the programs through which a module would change this machine, rather than a host's files."""
_PROGRAM_DIRECTORY: Final = WORK / "bin"


def install_programs() -> None:
    _PROGRAM_DIRECTORY.mkdir()
    for name, script in _PROGRAMS.items():
        (_PROGRAM_DIRECTORY / name).write_text(script)
        (_PROGRAM_DIRECTORY / name).chmod(0o755)


def _python_name(module: str) -> str:
    if module in _COLLECTIONS:
        return f"ansible_collections.{_COLLECTIONS[module]}.plugins.modules.{module}"
    return f"ansible.modules.{module}"


def is_installed(module: str) -> bool:
    try:
        return importlib.util.find_spec(_python_name(module)) is not None
    except ImportError:
        return False


def run_module(module: str, arguments: Arguments, crontab: str = "") -> dict[str, Any]:
    """Run a module as Ansible's guide to debugging does, in a copy of this process, which saves its imports.

    Args:
        crontab: The file that the program ``crontab`` reads and replaces.

    Raises:
        RuntimeError: The module failed, or is not installed.
    """
    request, reply = WORK / "module-arguments", WORK / "module-result"
    kept = {key: value for key, value in arguments.items() if key not in _NEED_A_HOST}
    request.write_text(json.dumps({"ANSIBLE_MODULE_ARGS": kept}, default=str))
    if (child := os.fork()) == 0:
        try:
            os.environ.update(PATH=f"{_PROGRAM_DIRECTORY}:{os.environ['PATH']}", OUTLAST_CRONTAB=crontab)
            with reply.open("w") as sys.stdout:
                sys.argv = [module, str(request)]
                runpy.run_module(_python_name(module), run_name="__main__")
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    result: dict[str, Any] = json.loads(reply.read_text() or "{}")
    if not result and module in _COLLECTIONS:
        name = f"{_COLLECTIONS[module]}.{module}"
        raise RuntimeError(f"{name} is not installed, or cannot run; 'pip install ansible' brings it")
    if not result:
        raise RuntimeError(f"the module {module} crashed")
    require_success(result)
    return result


def require_success(result: Arguments) -> None:
    """Raise RuntimeError for the result of a task that failed. Its message has the paths that the host sees."""
    if result.get("failed"):
        raise RuntimeError(re.sub(rf"{HOSTS}/[^/]+", "", str(result.get("msg"))))


class RealActions:
    """Runs action plugins, such as ``copy``, for the task of Outlast's own plugin.

    Attributes:
        variables: The task's variables.
    """

    def __init__(self, own: ActionBase, variables: Mapping[str, Any], stated: Arguments) -> None:
        self._own, self._stated = own, stated
        self.variables = variables

    def find(self, directory: str, name: str) -> str:
        """Return the path of a file of the project, as Ansible searches for it. Raises AnsibleError."""
        return str(self._own._find_needle(directory, name))

    def run(self, name: str, arguments: Arguments) -> dict[str, Any]:
        task = self._own._task.copy()
        task.args = dict(arguments)
        task.untemplated_args = self._stated  # before 2.19, assert reads its claims there
        with tempfile.TemporaryDirectory() as self._scratch:
            return dict(self._load(name, task).run(task_vars=dict(self.variables)))

    def _load(self, name: str, task: Task, **_others: object) -> ActionBase:
        """Return an action plugin whose modules, and whose other action plugins, also run in the seal."""
        loaders = SimpleNamespace(action_loader=SimpleNamespace(get=self._load))
        connection = connection_loader.get("local", self._own._play_context)
        connection._shell.tmpdir = self._scratch
        action = action_loader.get(
            f"ansible.builtin.{name.rpartition('.')[2]}",
            task=task,
            connection=connection,
            play_context=self._own._play_context,
            loader=self._own._loader,
            templar=self._own._templar,
            shared_loader_obj=loaders,
        )

        def execute(module_name: str, module_args: Arguments | None = None, **_others: object) -> Arguments:
            module = module_name.rpartition(".")[2]
            arguments = dict(task.args if module_args is None else module_args)
            if module == "stat":
                arguments.update(_QUICK_STAT)
                arguments.pop("get_size", None)  # it is meant for Windows
            return run_module(module, arguments)

        action._shared_loader_obj = loaders  # since 2.19, the constructor ignores that argument
        action._execute_module = execute
        action._fixup_perms2 = action._remove_tmp_path = lambda *_arguments, **_options: None
        return action
