"""The action plugin that stands in for every task. Only a task that writes files or starts services takes effect."""

from __future__ import annotations

import base64
import json
import re
import shlex
import subprocess
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from ansible.errors import AnsibleError
from ansible.playbook.task import Task
from ansible.plugins.action import ActionBase

from .clones import follow_clone
from .facts import facts_of
from .files import PATH_ARGUMENTS, Arguments, HostFiles, full_path, is_set, path_in
from .journal import CONTROLLER, UNKNOWN, VAULT, PlaybookEvent, record, request
from .shell_edits import apply_edits
from .tasks import FACTS, registered_names, stated_task
from .unknowns import Certainty, conditions_of, expressions_in, find_unknown, mark

_EDITORS: Final = {
    **{name: f"ansible.modules.{name}" for name in ("lineinfile", "blockinfile", "replace")},
    "ini_file": "ansible_collections.community.general.plugins.modules.ini_file",
    "postgresql_pg_hba": "ansible_collections.community.postgresql.plugins.modules.postgresql_pg_hba",
}
WRITERS: Final = ("template", "copy", "assemble", "file", *_EDITORS)
SERVICES: Final = ("service", "systemd", "systemd_service", "sysvinit")
COMMANDS: Final = ("command", "shell", "raw", "script", "expect")
_FACT_MODULES: Final = {"package_facts": "packages", "service_facts": "services"}
_UNDEFINED: Final = re.compile(r"'(\w+)' is undefined")
_UNDEFINED_MAX: Final = 50
_RUN_FILE: Final = re.compile(
    r"""(?m)(?:^|[;&<]|\b(?:ba)?sh |\bsudo | -[cf] )[ "']*(/[\w./-]+\.(?:sh|sql))\b"""
)
"""Matches a script that a command runs."""
_INCLUDED: Final = re.compile(r"""['"]([\w./-]+\.\w+)['"]""")


def undefined_in(error: object) -> str:
    """Return the variable that an error calls undefined, or ""."""
    found = _UNDEFINED.search(str(error))
    return found[1] if found else ""


def target_of(task: Task, delegate: str, variables: Mapping[str, Any]) -> str:
    """Return the inventory's name for the host on which a task acts."""
    if delegate in (CONTROLLER, "127.0.0.1") or task.connection == "local":
        return CONTROLLER
    if delegate and delegate not in variables["groups"]["all"]:
        for host in variables["groups"]["all"]:
            if variables["hostvars"][host].get("ansible_host") == delegate:
                return str(host)
    return str(delegate or variables["inventory_hostname"])


class ActionModule(ActionBase):  # type: ignore[misc]
    """Runs one task for one host. It never opens the connection."""

    _requires_connection = False
    _certainty: Certainty = "known"

    def run(self, tmp: object = None, task_vars: Any = None) -> dict[str, Any]:
        self._stated = stated_task(self._task)
        self._variables = dict(task_vars)
        self._expressions = [*conditions_of(self._task), *expressions_in(self._stated.arguments)]
        self._path = ""
        host = target_of(self._task, self._task.delegate_to or "", task_vars)
        self._files = HostFiles(host, self._task.get_path())
        for name in task_vars:
            if name.startswith(VAULT):
                record(PlaybookEvent("vault", path=str(task_vars[name])))
        result, undefined = self._run_with_stand_ins()
        unknown = (
            find_unknown(self._expressions, task_vars) if self._files.touched or self._task.register else ""
        )
        for path in self._files.touched:
            for name in undefined:
                self._files.record("undefined", path, name)
            if unknown:
                self._files.record("guessed", path, unknown)
        has_output = self._certainty != "succeeded" and self._stated.module not in WRITERS
        is_doubtful = has_output and (unknown or undefined)
        for name in registered_names(self._task):
            mark(task_vars["inventory_hostname"], name, "unknown" if is_doubtful else self._certainty)
        return {"changed": True, "failed": False, **result}

    def _run_with_stand_ins(self) -> tuple[dict[str, Any], list[str]]:
        """Run the task until it meets no more undefined variables. Return its result, and those that are no secrets."""
        undefined: list[str] = []
        while True:
            self._templar.available_variables = self._variables
            try:
                return self._dispatch(self._arguments()), undefined
            except Exception as error:  # noqa: BLE001 - a project's plugins raise anything
                name = undefined_in(error)
                if not name or name in self._variables or len(undefined) > _UNDEFINED_MAX:
                    return self._fail(error), undefined
            if name in request()["secrets"]:
                self._files.record("secret", text=name)
            else:
                undefined.append(name)
            self._variables = {**self._variables, name: request()["secrets"].get(name, UNKNOWN + name)}

    def _arguments(self) -> dict[str, Any]:
        stated: dict[str, Any] = {}
        for defaults in self._task.module_defaults or ():
            for action, values in defaults.items():
                if action.rpartition(".")[2] == self._stated.module:
                    stated.update(values)
        stated.update(self._stated.arguments)
        if self._stated.module in WRITERS:  # so that an error in another argument can name the file
            self._path = path_in(self._templar.template({"path": path_in_stated(stated)}))
        arguments = dict(self._templar.template(stated))
        for key in ("_variable_params", "_raw_params"):
            if isinstance(arguments.get(key), dict):
                arguments = {**arguments.pop(key), **arguments}
        omitted = self._variables.get(
            "omit"
        )  # before 2.19, it is a text that only Ansible's own arguments lose
        return {key: value for key, value in arguments.items() if omitted is None or value != omitted}

    def _fail(self, error: Exception) -> dict[str, Any]:
        module = self._stated.module
        if module in (*WRITERS, *SERVICES, "sysctl"):
            path = full_path(self._path) if self._path else ""
            self._files.record("failed", path, str(error), (module,))
            self._files.touched += filter(None, [path])
        else:
            self._skip(self._stated.arguments)
        self._certainty = "unknown"
        return self._unknown_result()

    def _dispatch(self, arguments: Arguments) -> dict[str, Any]:
        module, files = self._stated.module, self._files
        if module == FACTS:
            if self._variables.get("ansible_facts", {}).get("nodename"):
                return {}
            return {"ansible_facts": facts_of(self._variables["inventory_hostname"], self._variables)}
        if module == "hostname":
            return {"ansible_facts": facts_of(files.host, self._variables, arguments["name"])}
        if module in ("fail", "assert"):
            return self._check(arguments)
        if module == "stat":
            return self._stat(arguments)
        if module == "slurp":
            self._certainty = "assumed"
            return files.slurp(arguments.get("src") or arguments["path"])
        if self._task.check_mode:
            self._certainty = "unknown"
            return self._unknown_result()
        if module in _EDITORS:
            return files.edit(_EDITORS[module], arguments)
        if module in WRITERS:
            self._write(arguments)
            return {"dest": path_in(arguments), "path": path_in(arguments)}
        if module in SERVICES:
            self._set_service(arguments)
        elif module == "sysctl" and arguments.get("state", "present") == "present":
            line = f"{arguments.get('name') or arguments['key']} = {arguments.get('value', arguments.get('val'))}"
            files.append(arguments.get("sysctl_file", "/etc/sysctl.conf"), line)
        elif module == "cron" and "job" in arguments and arguments.get("state", "present") == "present":
            times = [str(arguments.get(key, "*")) for key in ("minute", "hour", "day", "month", "weekday")]
            when = f"@{arguments['special_time']}" if arguments.get("special_time") else " ".join(times)
            files.append("/etc/cron.d/ansible", f"{when} {arguments.get('user', 'root')} {arguments['job']}")
        elif not self._edit_by_command(arguments):
            self._skip(arguments)
        self._certainty = "unknown" if self._stated.may_fail else "succeeded"
        return self._unknown_result()

    def _edit_by_command(self, arguments: Arguments) -> bool:
        """Apply a command that only edits files, and return whether it was one."""
        module, command = self._stated.module, command_in(arguments)
        if module == "command" and command.startswith("sed "):
            command = shlex.join(shlex.split(command))
        elif module != "shell":
            return False
        if self._files.host == CONTROLLER or "creates" in arguments or "removes" in arguments:
            return False
        is_dash = self._variables.get("ansible_os_family") == "Debian" and "executable" not in arguments
        try:
            return apply_edits(command, self._files, "dash" if is_dash else "bash")
        except subprocess.SubprocessError:
            return False

    def _write(self, arguments: Arguments) -> None:
        module, files = self._stated.module, self._files
        if module == "file":
            files.set_state(arguments)
            is_removal = arguments.get("state") == "absent"
            if is_removal and not find_unknown(self._expressions, self._variables, strictly=True):
                files.record("removed", full_path(path_in(arguments)))
        elif module == "template":
            self._render(arguments)
        elif "content" in arguments:
            content = arguments["content"]
            text = json.dumps(content) if isinstance(content, (dict, list)) else str(content)
            files.put(arguments, "", text.encode(), self._task.get_path())
        else:
            stated = arguments["src"]
            is_remote = is_set(arguments, "remote_src", default=module == "assemble")
            source = files.locate(stated) if is_remote else Path(self._find_needle("files", stated))
            (files.assemble if module == "assemble" else files.copy)(arguments, source)

    def _render(self, arguments: Arguments) -> None:
        """Run Ansible's own ``template``, and take the file that it would hand to ``copy``."""
        source = Path(self._find_needle("templates", arguments["src"]))
        text = source.read_text(errors="replace")
        included = [source.parent / name for name in _INCLUDED.findall(" ".join(expressions_in(text)))]
        self._expressions += expressions_in(
            [text, *(file.read_text() for file in included if file.is_file())]
        )

        def copy_action(_name: str, task: Task, **_others: object) -> SimpleNamespace:
            self._files.put(arguments, source.name, Path(task.args["src"]).read_bytes(), str(source))
            return SimpleNamespace(run=lambda **_variables: {})

        loaders = SimpleNamespace(action_loader=SimpleNamespace(get=copy_action))
        result = self._run_real("template", arguments, loaders)
        if result.get("failed"):
            raise AnsibleError(result.get("msg"))

    def _run_real(self, module: str, arguments: Arguments, loaders: object) -> dict[str, Any]:
        task = self._task.copy()
        task.args = dict(arguments)
        task.untemplated_args = self._stated.arguments  # before 2.19, assert reads its claims there
        action = self._shared_loader_obj.action_loader.get(
            f"ansible.builtin.{module}",
            task=task,
            connection=self._connection,
            play_context=self._play_context,
            loader=self._loader,
            templar=self._templar,
            shared_loader_obj=loaders,
        )
        action._shared_loader_obj = loaders  # since 2.19, the constructor ignores that argument
        return dict(action.run(task_vars=self._variables))

    def _check(self, arguments: Arguments) -> dict[str, Any]:
        """Record that the playbook would stop here, unless that rests on a task that was not run."""
        claims = self._stated.arguments.get("that", [])
        self._expressions += map(str, claims if isinstance(claims, list) else [claims])
        if self._stated.may_fail or find_unknown(self._expressions, self._variables, strictly=True):
            return {}
        result = self._run_real(self._stated.module, arguments, self._shared_loader_obj)
        if result.get("failed"):
            self._files.record("stopped", text=str(result.get("msg")))
        return {}

    def _stat(self, arguments: Arguments) -> dict[str, Any]:
        result = self._files.stat(arguments)
        may_be_packaged = not result["stat"]["exists"] and path_in(arguments).startswith("/etc/")
        self._certainty = "unknown" if may_be_packaged else "assumed"
        return {**result, "changed": False}

    def _set_service(self, arguments: Arguments) -> None:
        name = str(arguments.get("name") or arguments.get("service") or arguments.get("unit") or "")
        if not name:
            return
        unit = name.removesuffix(".service")
        self._files.touched.append(unit)
        if arguments.get("enabled") is not None:
            self._files.record("service", unit, "enabled" if is_set(arguments, "enabled") else "disabled")
        if is_set(arguments, "masked"):
            self._files.record("service", unit, "masked")
        if state := arguments.get("state"):
            self._files.record("service", unit, "stopped" if state == "stopped" else "started")

    def _skip(self, arguments: Arguments) -> None:
        """Record a task that is not run, so that Outlast can tell whether it would have changed a file."""
        if self._stated.module not in COMMANDS:
            self._files.record(
                "module", path_in(arguments), json.dumps(arguments, default=str), (self._stated.module,)
            )
            return
        command = command_in(arguments)
        if self._stated.module == "script":
            try:
                command = Path(self._find_needle("files", command.split()[0])).read_text(errors="replace")
            except AnsibleError as error:
                self._files.record("failed", text=str(error), names=("script",))
        scripts = tuple(path for path in _RUN_FILE.findall(command) if self._files.locate(path).is_file())
        for path in scripts:
            command += "\n" + self._files.locate(path).read_text(errors="replace")
        self._files.record("command", text=command, names=scripts)
        follow_clone(command, HostFiles(self._files.host, self._task.get_path()))

    def _unknown_result(self) -> dict[str, Any]:
        if fact := _FACT_MODULES.get(self._stated.module):
            mark(self._files.host, fact, "assumed")
            return {"ansible_facts": {fact: {}}}
        value = UNKNOWN + "".join(registered_names(self._task)[:1])
        texts = dict.fromkeys(("stdout", "user_input", "path", "dest"), value)
        texts["content"] = (
            base64.b64encode(value.encode()).decode() if self._stated.module == "slurp" else value
        )
        # A command that may fail usually asks whether something is there already. On a new host, it is not.
        return {**texts, "stdout_lines": [value], "stderr": "", "rc": int(self._stated.may_fail), "files": []}


def path_in_stated(arguments: Arguments) -> object:
    """Return the file that a task names, as the object from which Ansible can tell that it may be templated."""
    return next((arguments[key] for key in PATH_ARGUMENTS if key in arguments), "")


def command_in(arguments: Arguments) -> str:
    stated = arguments.get("_raw_params") or arguments.get("cmd") or arguments.get("command")
    return str(stated or " ".join(map(str, arguments.get("argv", ()))))
