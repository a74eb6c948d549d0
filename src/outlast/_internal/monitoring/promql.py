"""Finds the selectors in a PromQL expression, and detects when it can have no result because series are missing.

The expression is not evaluated. A recursive descent parser reads the tokens once, and knows
only enough grammar to distinguish selectors from functions, keywords and labels.

Source: Prometheus documentation, "Querying basics" and "Operators".
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

_TOKEN: Final = re.compile(
    r"""(?P<space>\s+|\#[^\n]*)
    |(?P<text>"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`)
    |(?P<number>(?:[0-9]|\.[0-9])[0-9a-zA-Z_.]*)
    |(?P<word>[a-zA-Z_:][a-zA-Z0-9_:]*)
    |(?P<sign>=~|!~|!=|==|>=|<=|[-+*/%^(){}\[\],<>=@:])""",
    re.VERBOSE,
)
_LABEL_LISTS: Final = ("by", "without", "on", "ignoring", "group_left", "group_right")
_WORDS: Final = (*_LABEL_LISTS, "and", "or", "unless", "offset", "bool", "inf", "nan", "atan2")
_AGGREGATIONS: Final = (
    *("sum", "min", "max", "avg", "group", "stddev", "stdvar"),
    *("count", "count_values", "bottomk", "topk", "quantile"),
)
_ABSENCE: Final = ("absent", "absent_over_time")
"""The PromQL functions that return a result only if their argument has no series."""

_NAME: Final = re.compile(r"""__name__\s*=\s*["'`]([^"'`]+)["'`]""")


@dataclass(frozen=True, slots=True)
class Selector:
    """A series selector.

    Attributes:
        name: The metric name, or "" if the selector matches only on labels.
        text: The selector's source text, without whitespace between tokens.
    """

    name: str
    text: str


class PromqlError(ValueError):
    """An expression that cannot be parsed."""


def selectors(expr: str) -> tuple[Selector, ...]:
    """Return the distinct selectors of an expression, in order. Raises PromqlError."""
    seen: dict[Selector, None] = {}

    def note(selector: Selector) -> bool:
        seen[selector] = None
        return False

    lacking(expr, note)
    return tuple(seen)


def lacking(expr: str, is_there: Callable[[Selector], bool]) -> tuple[Selector, ...]:
    """Return the required selectors that match no series, or () if the expression can have a result.

    ``a or b`` needs only one of its operands, ``a unless b`` needs only ``a``, and ``absent(a)`` needs no
    series.

    Args:
        is_there: Returns whether any series matches a selector.

    Raises:
        PromqlError: The expression cannot be parsed.
    """
    reader = _ExpressionReader(_tokens(expr), is_there)
    missing = reader.alternatives()
    if reader.peek() is not None:
        raise PromqlError(f"unmatched {reader.peek()!r}")
    return tuple(dict.fromkeys(missing))


def _tokens(expr: str) -> list[tuple[str, str]]:
    tokens = []
    at = 0
    while at < len(expr):
        match = _TOKEN.match(expr, at)
        if match is None:
            raise PromqlError(f"syntax error at {expr[at : at + 20]!r}")
        at = match.end()
        if match.lastgroup != "space":
            tokens.append((match.lastgroup or "", match.group()))
    return tokens


class _ExpressionReader:
    """Parses an expression's tokens in one pass, and collects the selectors that match no series."""

    def __init__(self, tokens: list[tuple[str, str]], is_there: Callable[[Selector], bool]) -> None:
        self._tokens = tokens
        self._at = 0
        self._is_there = is_there

    def peek(self, ahead: int = 0) -> str | None:
        """Return the text of an upcoming token, or None at the end."""
        place = self._at + ahead
        return self._tokens[place][1] if place < len(self._tokens) else None

    def alternatives(self) -> list[Selector]:
        """Parse ``or`` branches up to a comma, a closing parenthesis or the end.

        If any branch has all the series that it needs, return an empty list. Otherwise return the missing
        selectors of all branches.
        """
        branches: list[list[Selector]] = [[]]
        excluded = False
        while (text := self.peek()) not in (None, ")", ","):
            assert text is not None
            word = text.lower() if self._tokens[self._at][0] == "word" else ""
            if word == "or":
                branches.append([])
            if word in ("and", "or", "unless"):
                excluded = word == "unless"
                self._at += 1
                continue
            needed = self._operand(word)
            if not excluded:
                branches[-1] += needed
        whole = any(not branch for branch in branches)
        return [] if whole else [selector for branch in branches for selector in branch]

    def _operand(self, word: str) -> list[Selector]:
        """Parse one token with its arguments or matchers. Return the required selectors that match no series."""
        kind, text = self._tokens[self._at]
        if text == "(":
            return self._arguments()
        if text == "[":
            self._skip_to("]")
            return []
        if text == "{":
            return self._selector("")
        self._at += 1
        if kind != "word":
            return []
        following = self.peek()
        if word in _LABEL_LISTS and following == "(":
            self._skip_to(")")
            return []
        labels_first = word in _AGGREGATIONS and (following or "").lower() in ("by", "without")
        # In `sum by (job) (x)`, `sum` needs no series. The caller goes on to parse `(x)` as a separate operand.
        if word in _WORDS or labels_first:
            return []
        if following == "(":
            needed = self._arguments()
            return [] if word in _ABSENCE else needed
        return self._selector(text)

    def _arguments(self) -> list[Selector]:
        """Parse a parenthesized list of expressions. Return the required selectors that match no series."""
        self._at += 1
        selectors = self.alternatives()
        while self.peek() == ",":
            self._at += 1
            selectors += self.alternatives()
        if self.peek() != ")":
            raise PromqlError("unclosed bracket")
        self._at += 1
        return selectors

    def _selector(self, name: str) -> list[Selector]:
        matchers = ""
        if self.peek() == "{":
            matchers = "".join(self._skip_to("}"))
            if not name and (named := _NAME.search(matchers)):
                name = named[1]
            selector = Selector(name, matchers if "__name__" in matchers else f"{name}{matchers}")
        else:
            selector = Selector(name, name)
        return [] if self._is_there(selector) else [selector]

    def _skip_to(self, end: str) -> list[str]:
        """Skip tokens up to and including the delimiter ``end``, and return their texts."""
        start = self._at
        while (text := self.peek()) is not None:
            self._at += 1
            if text == end and self._tokens[self._at - 1][0] == "sign":
                return [token for _kind, token in self._tokens[start : self._at]]
        raise PromqlError(f"missing {end!r}")
