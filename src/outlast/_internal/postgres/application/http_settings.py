"""The settings of the HTTP requests that Outlast sends to a user's program."""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Callable, Mapping, Sequence
from string import Template
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import secrets_in
from outlast._internal.base.units import parse_rate_per_s
from outlast._internal.drill.workloads.parameters import Parameter

NUMBER_VARIABLE: Final = "OUTLAST_REQUEST"
"""The variable that expands to a number that is unique to each request."""
VARIABLE_IN_URL: Final = re.compile(r"\$(?:(\w+)|\{(\w+)\})")
_SOURCES: Final = ("field", "cookie", "json", "header", "regex")
TIMEOUT_S: Final = 5.0
WAITING_MAX: Final = 250
"""How many requests may be waiting for an answer at once."""
_RATE_PER_S: Final = 10.0
_METHODS: Final = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_FRAMING_HEADERS: Final = ("content-length", "transfer-encoding", "connection")
_EXAMPLE: Final = "for example: http://localhost:8000/orders"


class Request(NamedTuple):
    """An HTTP request that is sent repeatedly, or once as a part of the login.

    Attributes:
        body: A string, or None for no body, or a mapping or list that is sent as JSON.
        form: The fields of a form, which take the place of the body.
        status: The statuses that count as success, if the user states them.
        capture: For each new variable, its one source and what to take from that, as in ``{"json": "token"}``.
        must_write: Overrides the program's setting of that name, unless it is None.
    """

    url: str
    method: str
    headers: dict[str, str]
    body: Any
    form: dict[str, Any] | None = None
    status: Sequence[int] = ()
    capture: dict[str, dict[str, str]] | None = None
    must_write: bool | str | None = None

    @property
    def only_reads(self) -> bool:
        return self.method in ("GET", "HEAD")

    @property
    def address(self) -> tuple[str, int]:
        """The host and the port."""
        parts = urlsplit(self.url)
        return parts.hostname or "", parts.port or 80

    @property
    def variables(self) -> list[str]:
        """The names of the variables that the request's headers, body and form use."""
        names: list[str] = []
        texts = [self.headers, self.body, self.form]
        map_texts(texts, lambda text: names.extend(Template(text).get_identifiers()))
        return names


def map_texts(value: Any, convert: Callable[[str], object]) -> Any:
    """Return a JSON value with each of its strings converted."""
    if isinstance(value, Mapping):
        return {name: map_texts(item, convert) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [map_texts(item, convert) for item in value]
    return convert(value) if isinstance(value, str) else value


def labels(requests: Sequence[Request]) -> tuple[str, ...]:
    """Return a distinct name for each request. The query string is left out, because it may hold a secret."""
    names = [f"{request.method} {request.url.partition('?')[0]}" for request in requests]
    return tuple(
        f"{name} (#{number})" if names.count(name) > 1 else name for number, name in enumerate(names, 1)
    )


def secrets(requests: Sequence[Request], variables: Mapping[str, str]) -> list[str]:
    """Return the secret values in the requests, which must be redacted if the program prints them."""
    found = secrets_in([request._replace(capture=None)._asdict() for request in requests], "http")
    found = [Template(text).safe_substitute(variables) for text in found]
    return found + [variables.get(name, "") for request in requests for name in request.variables]


def rate_per_s(requests: Sequence[Request], stated_per_s: float, timeout_s: float) -> float:
    """Return the request rate for each URL: the user's rate ``stated_per_s``, or a default if that is 0.

    Raises ConfigError if more than ``WAITING_MAX`` requests could be in flight at once.
    """
    most_per_s = WAITING_MAX / (len(requests) * timeout_s)
    if most_per_s < (stated_per_s or 1):
        raise ConfigError(
            f"up to {len(requests) * timeout_s * (stated_per_s or 1):,.0f} requests could be waiting at once, and the "
            f"limit is {WAITING_MAX}",
            key=f"workload.command.{'http_rate' if stated_per_s else 'http'}",
            hint="use fewer URLs, a lower http_rate or a shorter http_timeout",
        )
    return stated_per_s or min(_RATE_PER_S, most_per_s)


class _Rate(Parameter):
    @property
    def expected(self) -> str:
        return "a rate of at least 1/s"

    def _accepted(self, value: Any) -> float | None:
        try:
            per_s = parse_rate_per_s(value) if isinstance(value, str | int | float) else 0
        except ValueError:
            return None
        return per_s if per_s >= 1 else None


class _SwitchOrTable(Parameter):
    @property
    def expected(self) -> str:
        return "true, false, or the name of a table"

    def _accepted(self, value: Any) -> Any:
        switch = super()._accepted(value)
        is_table = switch is None and isinstance(value, str) and value.strip()
        return value if is_table else switch


_MUST_WRITE: Final = _SwitchOrTable(
    "must_write",
    "bool",
    None,
    "require each request other than GET, or a load script, to cause a write to this table or to any; "
    "the default with faults",
)


class _Requests(Parameter):
    """A workload parameter that holds one HTTP request or a list of them.

    Error messages do not quote values, because a value may hold a secret.
    """

    @property
    def expected(self) -> str:
        return "a URL, or a list of URLs or of {url, method, body, headers}"

    def parse(self, value: object, workload: str) -> list[Request]:
        key = f"workload.{workload}.{self.name}"
        if not isinstance(value, list | tuple):
            return [self._request(value, key)]
        if not value:
            raise ConfigError(f"must be {self.expected}", key=key, hint=_EXAMPLE)
        return [self._request(item, f"{key}[{index}]") for index, item in enumerate(value)]

    def _request(self, value: object, key: str) -> Request:
        given = {"url": value} if isinstance(value, str) else value
        if not isinstance(given, Mapping) or not isinstance(given.get("url"), str):
            raise ConfigError(f"must be {self.expected}", key=key, hint=_EXAMPLE)
        if "capture" in given and self.name != "login":
            hint = "move this request to login, which is sent once, before the others"
            raise ConfigError("works only under login", key=f"{key}.capture", hint=hint)
        if unknown := [name for name in given if name not in Request._fields]:
            hint = f"choose one of: {', '.join(Request._fields)}"
            raise ConfigError("unknown setting for a request", key=f"{key}.{unknown[0]}", hint=hint)
        if problem := _url_problem(given["url"]):
            raise ConfigError(problem, key=key, hint=_EXAMPLE)
        body = given.get("body")
        if not isinstance(body, str | Mapping | list | tuple | None):
            raise ConfigError("must be text, or a mapping or a list to send as JSON", key=f"{key}.body")
        form = _form(given["form"], f"{key}.form") if "form" in given else None
        if form is not None and body is not None:
            raise ConfigError("cannot be combined with body", key=f"{key}.form", hint="remove one of them")
        method = str(given.get("method", "GET" if body is None and form is None else "POST")).upper()
        if method not in _METHODS:
            raise ConfigError(f"must be one of {', '.join(_METHODS)}", key=f"{key}.method")
        headers = _headers(given.get("headers", {}), f"{key}.headers")
        status = _statuses(given["status"], f"{key}.status") if "status" in given else ()
        capture = _captures(given["capture"], f"{key}.capture") if "capture" in given else None
        request = Request(given["url"], method, headers, map_texts(body, str), form, status, capture)
        return self._with_must_write(request, given["must_write"], key) if "must_write" in given else request

    def _with_must_write(self, request: Request, value: object, key: str) -> Request:
        must_write = _MUST_WRITE.parse(value, key.removeprefix("workload."))
        if must_write and (self.name == "login" or request.only_reads):
            raise ConfigError(
                "does not apply to the login, or to GET and HEAD requests",
                key=f"{key}.must_write",
                hint="remove it",
            )
        return request._replace(must_write=must_write)


def _form(given: object, key: str) -> dict[str, list[str]]:
    if not isinstance(given, Mapping):
        raise ConfigError("must be a mapping of field names to text", key=key)
    form = {}
    for name, value in given.items():
        values = value if isinstance(value, list | tuple) else [value]
        if not all(isinstance(item, str | int | float) for item in values):
            raise ConfigError(
                "must be text, or a list of texts", key=f"{key}.{name}", hint="put it in quotes"
            )
        form[str(name)] = [item if isinstance(item, str) else json.dumps(item) for item in values]
    return form


def _statuses(given: object, key: str) -> list[int]:
    statuses = list(given) if isinstance(given, list | tuple) else [given]
    if not statuses or not all(re.fullmatch(r"[234]\d\d", str(status)) for status in statuses):
        hint = "a status from 500 always counts as downtime"
        raise ConfigError("must be a status from 200 to 499, or a list of them", key=key, hint=hint)
    return [int(str(status)) for status in statuses]


def _captures(given: object, key: str) -> dict[str, dict[str, str]]:
    hint = f"for example: {{TOKEN: {{json: access_token}}}}; the sources are {', '.join(_SOURCES)}"
    if not isinstance(given, Mapping):
        raise ConfigError("must map the names of variables to their sources", key=key, hint=hint)
    for name, place in given.items():
        if not re.fullmatch(r"[A-Za-z_]\w*", str(name), re.ASCII):
            raise ConfigError("is not a valid name for a variable", key=f"{key}.{name}", hint=hint)
        entries = list(place.items()) if isinstance(place, Mapping) else []
        if len(entries) != 1 or entries[0][0] not in _SOURCES or not isinstance(entries[0][1], str):
            raise ConfigError(
                "must name one source, and what to take from it", key=f"{key}.{name}", hint=hint
            )
        if "regex" in place:
            require_one_group(place["regex"], f"{key}.{name}.regex", "the value", r"'token=(\w+)'")
    return {name: dict(place) for name, place in given.items()}


def require_one_group(pattern: str, key: str, what: str, example: str) -> None:
    """Raise ConfigError unless a setting is a regular expression with one group, which matches ``what``."""
    hint = f"for example: {example}"
    try:
        groups = re.compile(pattern).groups
    except re.error as error:
        raise ConfigError(f"is not a regular expression: {error}", key=key, hint=hint) from None
    if groups != 1:
        raise ConfigError(f"must have exactly one group, which matches {what}", key=key, hint=hint)


def _url_problem(url: str) -> str:
    if not re.fullmatch(r"[!-~]+", url):
        return "the URL must have only printable ASCII characters and no spaces; percent-encode the others"
    try:
        parts = urlsplit(url)
        if parts.port == 0:
            return "the URL's port must not be 0"
    except ValueError:
        return "the URL has an invalid host or port"
    if parts.scheme != "http":
        return "the URL must start with http://"
    if "@" in parts.netloc:
        return "the URL must not hold a user or a password; give an Authorization header in a drill file"
    if not _is_loopback(parts.hostname or ""):
        return (
            "the URL's host must be localhost or a loopback address, because requests go only to your program"
        )
    return ""


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _headers(given: object, key: str) -> dict[str, str]:
    if not isinstance(given, Mapping) or not all(_HEADER_NAME.fullmatch(str(name)) for name in given):
        raise ConfigError("must be a mapping of header names to text", key=key)
    for name, value in given.items():
        if type(value) not in (str, int) or not re.fullmatch(r"[\t -~]*", str(value)):
            raise ConfigError("must be one line of ASCII text", key=f"{key}.{name}")
        if str(name).lower() in _FRAMING_HEADERS:
            raise ConfigError("cannot be set: Outlast sets it for each request", key=f"{key}.{name}")
    return {str(name): str(value) for name, value in given.items()}


PARAMETERS: Final = (
    _Requests("http", "string", None, "requests to send to the program, which listens on localhost"),
    _Requests("login", "string", None, "requests to send once before those; their cookies are kept"),
    _Rate("http_rate", "string", None, "how often each request is sent; 10/s if not set"),
    Parameter(
        "http_timeout",
        "duration",
        None,
        "how long a request may take; 5s if not set",
        minimum=0.1,
        maximum=120,
    ),
    _MUST_WRITE,
)
