"""Settings with their lines, and the review that applies rules to them.

A rule in a plugin's YAML file has the texts of a ``ReviewItem``, in which ``{key}`` and ``{value}`` are the setting's.
A rule with ``in`` and ``when`` needs no code. ``when`` gives a regular expression for each setting, and ``!`` negates
one. A missing setting is "", and a switch is ``on`` or ``off``. The first setting is reported, and ``set`` corrects it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import Any, Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni

from outlast.config.importers.base import shown
from outlast.history._review import ReviewItem
from outlast.plugins.postgres.editing.conf_text import with_assignment
from outlast.plugins.postgres.editing.yaml_text import with_values
from outlast.plugins.postgres.importers._topology import WILDCARDS, machine_of
from outlast.plugins.postgres.importers.draft import host_and_port, is_address

Edit = Callable[[str], str]
"""Returns a file's corrected text. Raises NotEditableError."""
YAML_KINDS: Final = ("patroni", "patronictl", "vip-manager")
_SWITCHES: Final = {"true": "on", "yes": "on", "false": "off", "no": "off"}


@cache
def shipped(path: Path) -> Any:
    """Return a YAML file of Outlast or Patroni."""
    return yaml.load(path.read_bytes(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def closest(word: str, known: Iterable[str]) -> str:
    """Return the name of which a word is probably a misspelling, or ""."""
    return "".join(get_close_matches(word.lower().replace("-", "_"), list(known), n=1, cutoff=0.82))


@dataclass(frozen=True, slots=True)
class FileSetting:
    """A setting in a user's file. A missing one has no value, and the line of its section.

    Attributes:
        kind: The format of its file.
        is_certain: False if something that the review cannot read may override it.
    """

    kind: str
    file: str
    line: int | None = None
    path: tuple[str | int, ...] = ()
    value: Any = None
    is_certain: bool = True

    def __bool__(self) -> bool:
        return self.value is not None

    @property
    def text(self) -> str:
        """Its value as text."""
        return str(self.value) if self else ""

    @property
    def word(self) -> str:
        """Its value in lower case, with one spelling for switches."""
        return _SWITCHES.get(self.text.lower(), self.text.lower())

    @property
    def is_on(self) -> bool:
        """Whether it is a switch that is on."""
        return self.word in ("on", "1")

    def number(self, default: int) -> int:
        """Return its value if that is an integer."""
        return int(self.text) if re.fullmatch(r"-?[0-9]{1,18}", self.text) else default

    def set_to(self, value: Any) -> Edit:
        """Return the edit that gives it a value."""
        if self.kind in YAML_KINDS:
            return lambda text: with_values(text, {self.path: value})
        return lambda text: with_assignment(text, str(self.path[-1]), value)

    def substitute(self, pattern: str, new: str) -> Edit:
        """Return the edit that replaces the first match on its line."""

        def edit(text: str) -> str:
            lines, index = text.split("\n"), (self.line or 1) - 1
            lines[index] = re.sub(pattern, lambda _: new, lines[index], count=1)
            return "\n".join(lines)

        return edit

    def renamed(self, name: str) -> Edit:
        """Return the edit that corrects its key."""
        return self.substitute(rf"(?i)\b{re.escape(str(self.path[-1]))}\b", name)


@dataclass(eq=False, slots=True)
class FileSettings:
    """The settings of a file or a section, by dotted key. host: where the file is, or "" if that is unknown."""

    root: FileSetting
    entries: dict[str, FileSetting] = field(default_factory=dict)
    text: str = ""
    host: str = ""

    def __getitem__(self, key: str) -> FileSetting:
        if key in self.entries:
            return self.entries[key]
        section, _, name = key.rpartition(".")
        parent = self[section] if section else self.root
        return replace(parent, path=(*parent.path, name), value=None)

    def below(self, key: str) -> FileSettings:
        """Return a section."""
        inner = {
            name[len(key) + 1 :]: one for name, one in self.entries.items() if name.startswith(f"{key}.")
        }
        return replace(self, root=self[key], entries=inner)

    def find(self, pattern: str) -> list[FileSetting]:
        """Return a pattern's group wherever it matches in the file's lines, outside comments."""
        return [
            replace(self.root, line=number, value=found)
            for number, line in enumerate(self.text.split("\n"), start=1)
            for found in re.findall(pattern, re.sub(r"(?<!\S)#.*|^\s*[;!].*", "", line))
        ]


@dataclass(eq=False, slots=True, kw_only=True)
class ReviewedNode:
    """A PostgreSQL server, as its manager's file describes it. A host or port that is not known is empty.

    Attributes:
        hba: Its pg_hba lines, if they are known.
        logins: The database and user of each connection that it makes to the primary, by purpose.
    """

    name: str
    host: str
    port: int | None
    parameters: FileSettings
    hba: Sequence[FileSetting]
    logins: Mapping[str, tuple[str, str]]
    may_lead: bool = True
    api_port: int | None = None
    api_has_tls: bool = False


@dataclass(slots=True)
class FileReview:
    """The user's files, and what was found in them. It holds nothing that the lab supplies.

    Attributes:
        addresses: All addresses of a host, by each name and address that a ``hosts`` file gives it.
        lab_hosts: The ``host`` of the files that belong to a name or an address.
        versions: The version of each program, by ``host``, where it is known.
        variables: The environment variables that any file sets.
        node_count: The number of PostgreSQL servers, or 0 if there may be more than the files show.
        is_one_cluster: Whether the files are known to belong together. If not, rules marked ``across`` only warn.
        found: Each item, with its correction if it has one.
    """

    rules: Mapping[str, Any]
    rollouts: Mapping[str, str]
    files: list[FileSettings] = field(default_factory=list)
    addresses: dict[str, list[str]] = field(default_factory=dict)
    lab_hosts: dict[str, str] = field(default_factory=dict)
    versions: dict[str, Mapping[str, str]] = field(default_factory=dict)
    variables: set[str] = field(default_factory=set)
    node_count: int = 0
    is_one_cluster: bool = False
    nodes: list[ReviewedNode] = field(default_factory=list)
    found: dict[ReviewItem, Edit | None] = field(default_factory=dict)

    def of(self, kind: str) -> list[FileSettings]:
        """Return the files of a format, each once."""
        files = [one for one in self.files if one.root.kind == kind]
        first = {one.root.file: one for one in reversed(files)}
        return [one for one in files if first[one.root.file] is one]

    def on(self, host: str, kind: str) -> FileSettings:
        """Return a host's file of a format. If it has none, nothing is reported on the result."""
        files = (one for one in self.files if host and (one.host, one.root.kind) == (host, kind))
        return next(files, FileSettings(FileSetting(kind, "")))

    def machine(self, endpoint: str) -> str:
        """Return one spelling of an endpoint's host, or "" for a wildcard, a placeholder or IPv6."""
        host = host_and_port(endpoint)[0]
        if host in WILDCARDS or not re.fullmatch(r"[A-Za-z0-9][\w.-]*", host):
            return ""
        return self.addresses.get(host, [machine_of(host)])[0]

    def excludes(self, listening: str, host: str) -> bool:
        """Return whether a server that listens on a list of addresses is certainly not reachable on a host."""
        return host not in ("", "localhost") and all(
            one == "localhost" or (is_address(one) and is_address(host) and one != host)
            for one in map(self.machine, listening.split(","))
        )

    def add(
        self, name: str, at: FileSetting, edit: Edit | None = None, *, sure: bool = True, **words: object
    ) -> None:
        """Report a setting. An error that is not sure becomes a warning. words: fill the rule's texts."""
        rule, dotted = self.rules[name], ".".join(part for part in at.path if isinstance(part, str))
        sure = sure and at.is_certain and (self.is_one_cluster or not rule.get("across"))
        severity: Any = "warning" if rule["severity"] == "error" and not sure else rule["severity"]
        words = {"key": dotted, "value": shown(at.value) or "empty" if at else "not set"} | words
        texts = {key: rule.get(key, "").format(**words) for key in ("summary", "consequence", "correction")}
        usual = (text for start, text in self.rollouts.items() if f"{at.kind} {dotted}".startswith(start))
        steps = [rule.get("rollout", next(usual, "")), self.rollouts["restart"] * rule.get("restart", False)]
        texts["correction"] = " ".join(filter(None, [texts["correction"], *steps]))
        if at.file:
            item = ReviewItem(file=at.file, line=at.line, severity=severity, rule=name, **texts)
            self.found.setdefault(item, edit)

    def apply(self, group: str, settings: FileSettings, **facts: bool) -> None:
        """Apply a group of rules that need no code. facts: further switches that ``when`` can name."""
        known = {key: "on" if value else "off" for key, value in facts.items()}
        for name, rule in self.rules.items():
            if rule.get("in") == group and all(
                bool(re.fullmatch(pattern.removeprefix("!"), known.get(key, settings[key].word), re.DOTALL))
                != pattern.startswith("!")
                for key, pattern in rule["when"].items()
            ):
                at = settings[next(iter(rule["when"]))]
                self.add(name, at, at.set_to(rule["set"]) if "set" in rule else None)

    def expect_same(
        self, name: str, settings: Sequence[FileSetting], default: str = "", *, sure: bool = True
    ) -> None:
        """Report the settings that differ from the most common one. A rule with ``adopt`` takes a majority's value."""
        values = [one.text.strip("/") or default for one in settings]
        for usual, count in Counter(values).most_common(1):
            model = settings[values.index(usual)]
            may_adopt = self.rules[name].get("adopt") and model and count > len(values) / 2
            for one, value in zip(settings, values, strict=True):
                if value != usual:
                    edit = one.set_to(model.value) if may_adopt else None
                    self.add(name, one, edit, sure=sure and model.is_certain, other=model.file)

    def expect_unique(self, name: str, settings: Iterable[FileSetting]) -> None:
        """Report the settings that repeat an earlier one's value."""
        seen: dict[str, FileSetting] = {}
        for one in settings:
            if re.fullmatch(r"[\w.:-]+", one.text) and (first := seen.setdefault(one.text, one)) is not one:
                self.add(name, one, other=f"{first.file}:{first.line}")

    def check_spelling(
        self, settings: FileSettings, known: Sequence[str], rule: str = "misspelt-key", *, sure: bool = True
    ) -> None:
        """Report the keys that are at most two letters away from a known key that is missing."""
        names = {one.lower().replace("-", "_"): one for one in known}
        for key, one in settings.entries.items():
            right = names.get(closest(key, names)) if key not in known else ""
            if right and not settings[right] and abs(len(key) - len(right)) < 2 and not key[-1].isdigit():
                letters, wanted = Counter(key), Counter(right)
                if (letters - wanted).total() + (wanted - letters).total() <= 2:
                    self.add(rule, one, one.renamed(right), sure=sure, right=right)
