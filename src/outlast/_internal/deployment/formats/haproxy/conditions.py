"""Evaluates the variables and the ``.if`` conditions of haproxy.cfg, as far as the user's files determine them.

Source: HAProxy's cfgcond.c, and its manual on "Environment variables" and "Conditional blocks".
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.deployment.formats.haproxy.words import VARIABLE
from outlast._internal.deployment.releases import is_older

_TOKEN: Final = re.compile(r"\|\||&&|[!()]|\w+\([^()]*\)|[^\s!()&|]+")
_TOKENS_MAX: Final = 100
"""The maximum number of tokens in a condition. It limits the parser's recursion.

A longer condition is treated as a single predicate whose value is unknown.
"""


@dataclass(slots=True)
class HaproxyEnvironment:
    """The variables and the version with which HAProxy starts, as far as the files show them.

    A variable that no file sets counts as unknown, because it may still be set elsewhere.

    Attributes:
        version: HAProxy's version, or "" if it is not known.
        assumed: The assumed value of each predicate that cannot be evaluated from the files. When such a predicate is
            first evaluated, its more likely value is added here.
        presets: The values from ``presetenv``, which apply unless the variable is already set.
    """

    variables: dict[str, str] = field(default_factory=dict)
    version: str = ""
    assumed: dict[str, bool] = field(default_factory=dict)
    presets: dict[str, str] = field(default_factory=dict)

    def apply(self, words: Sequence[str]) -> None:
        """Apply a line of the global section that changes variables, such as ``setenv``. Other lines are ignored."""
        match words:
            case ["setenv", name, value]:
                self.variables[name] = value
            case ["presetenv", name, value]:
                self.presets.setdefault(name, value)
            case ["unsetenv", *names]:
                self._forget(names)
            case ["resetenv", *kept]:
                self._forget([name for name in self.variables | self.presets if name not in kept])

    def _forget(self, names: Sequence[str]) -> None:
        for name in names:
            self.variables.pop(name, None)
            self.presets.pop(name, None)

    def known_value(self, variable: re.Match[str]) -> str:
        """Return a variable's value if the files set it, or else the unexpanded reference."""
        return self.variables.get(variable["bare"] or variable["name"], variable[0])

    def likely_value(self, variable: re.Match[str]) -> str:
        """Return a variable's value, or else its default, or else the unexpanded reference."""
        name = variable["bare"] or variable["name"]
        default = variable[0] if variable["default"] is None else variable["default"]
        return self.variables.get(name, self.presets.get(name, default))

    def holds(self, condition: str) -> bool:
        """Return whether a condition is true. Its known variables must already be expanded."""
        tokens = deque(_TOKEN.findall(condition))
        if len(tokens) > _TOKENS_MAX:
            return self.assumed.setdefault(condition, True)
        return self._any(tokens)

    def _any(self, tokens: deque[str]) -> bool:
        values = [self._all(tokens)]
        while _take(tokens, "||"):
            values.append(self._all(tokens))
        return any(values)

    def _all(self, tokens: deque[str]) -> bool:
        values = [self._term(tokens)]
        while _take(tokens, "&&"):
            values.append(self._term(tokens))
        return all(values)

    def _term(self, tokens: deque[str]) -> bool:
        if _take(tokens, "!"):
            return not self._term(tokens)
        if _take(tokens, "("):
            value = self._any(tokens)
            _take(tokens, ")")
            return value
        return bool(tokens) and self._predicate(tokens.popleft())

    def _predicate(self, text: str) -> bool:
        name, _, argument = text.removesuffix(")").partition("(")
        if name == "version_before":
            return not self._predicate(f"version_atleast({argument})")
        if name == "strneq":
            return not self._predicate(f"streq({argument})")
        if VARIABLE.search(text):
            likely = VARIABLE.sub("", VARIABLE.sub(self.likely_value, text))
            return self.assumed.setdefault(text, self._decided(likely) is True)
        decided = self._decided(text)
        return self.assumed.setdefault(text, name != "defined") if decided is None else decided

    def _decided(self, predicate: str) -> bool | None:
        name, _, arguments = predicate.removesuffix(")").partition("(")
        match name, arguments.split(","):
            case "defined", [variable] if variable in self.variables or variable in self.presets:
                return True
            case "streq", [first, second]:
                return first == second
            case "strstr", [text, part]:
                return part in text
            case "version_atleast", [version] if self.version:
                return not is_older(self.version, version)
        return bool(name.strip("-0")) if re.fullmatch(r"-?[0-9]*", name) else None


def _take(tokens: deque[str], wanted: str) -> bool:
    """Remove the next token if it is the wanted one, and return whether it was."""
    if not tokens or tokens[0] != wanted:
        return False
    tokens.popleft()
    return True
