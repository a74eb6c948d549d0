"""Finds all rules of the review."""

from __future__ import annotations

import pkgutil
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import cache
from importlib import import_module
from importlib.resources import files

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import built_in_plugins
from outlast._internal.deployment.facts.problem import fact_rule_texts
from outlast._internal.review import rules
from outlast._internal.review.rule import ReviewRule, RuleCheck


@cache
def all_checks() -> tuple[RuleCheck, ...]:
    """Return the checks in ``review/rules``, and in the package ``rules`` of each built-in plugin."""
    packages = {
        found.name: f"{rules.__name__}.{found.name}" for found in pkgutil.iter_modules(rules.__path__)
    }
    for plugin in built_in_plugins():
        if files(plugin.package).joinpath("rules/__init__.py").is_file():
            packages[plugin.name] = f"{plugin.package}.rules"
    return tuple(check for name in sorted(packages) for check in _checks_in(packages[name]))


def _checks_in(name: str) -> Iterator[RuleCheck]:
    """Yield the checks in a module, or in a package and all its modules."""
    module = import_module(name)
    yield from (member for member in vars(module).values() if isinstance(member, RuleCheck))
    for inner in pkgutil.iter_modules(getattr(module, "__path__", []), f"{name}."):
        yield from _checks_in(inner.name)


@cache
def all_rules() -> Mapping[str, ReviewRule]:
    """Return the rules about files and about running hosts, sorted by name."""
    found = [*_fact_rules(), *(check.rule for check in all_checks())]
    return {rule.name: rule for rule in sorted(found, key=lambda rule: rule.name)}


def _fact_rules() -> Iterator[ReviewRule]:
    for name, texts in fact_rule_texts().items():
        yield ReviewRule(
            name=name,
            title=texts["title"],
            severity=texts["severity"],
            summary=texts["summary"],
            consequence=texts["consequence"],
            correction=texts["correction"],
            cost=texts.get("cost", ""),
            source="What outlast collect or outlast doctor observes on the running hosts",
            example=None,
        )


def require_rules(names: Iterable[str], key: str) -> None:
    """Raise ConfigError for an unknown rule name. ``key`` is the option or setting that supplied the names."""
    for name in names:
        if name not in all_rules():
            raise ConfigError(f"there is no rule named {name!r}", key=key, hint=spelling_hint(name))


def spelling_hint(name: str) -> str:
    """Return a hint for an unknown rule name: the closest name, or else the command that lists the rules."""
    close = get_close_matches(name, all_rules(), n=1)
    return f"did you mean {close[0]!r}?" if close else "run 'outlast ls rules' to list the rules"
