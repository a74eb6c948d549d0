"""Rules for files that their program rejects or misreads because of their encoding or line endings.

tests/nightly/deployment/test_encodings.py checks the confirmed entries of ``_READERS`` against the real programs.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from outlast._internal.deployment.formats.encodings import (
    WITH_UNIX_LINE_ENDS,
    WITHOUT_BOM,
    EncodingFlaw,
    encoding_flaws,
)
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.stray_text import stray_text
from outlast._internal.deployment.hosts import HostFile
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.program_files import ScriptCall
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_BOM: Final = frozenset({EncodingFlaw.BOM_BEFORE_SETTING, EncodingFlaw.BOM_BEFORE_COMMENT})
_CR: Final = frozenset({EncodingFlaw.CR, EncodingFlaw.CR_AFTER_COMMENT})
_WIDE: Final = frozenset({EncodingFlaw.UTF16, EncodingFlaw.UTF16_WITHOUT_BOM, EncodingFlaw.UTF32})
_NUL: Final = frozenset({EncodingFlaw.NUL, EncodingFlaw.NUL_IN_COMMENT, EncodingFlaw.NUL_AT_END})
_CODE_PAGE: Final = frozenset({EncodingFlaw.CODE_PAGE, EncodingFlaw.CODE_PAGE_IN_COMMENT})
_GUC_SCANNER: Final = _WIDE | _BOM | _CR | {EncodingFlaw.NUL, EncodingFlaw.NUL_AT_END}
_GO_YAML: Final = _WIDE - {EncodingFlaw.UTF16} | _NUL | _CODE_PAGE


class _FileReader(NamedTuple):
    """A program that reads one file format.

    Attributes:
        flaws: The encoding flaws that make the program reject or misread a file.
        is_confirmed: Whether a test confirms these flaws by running the program.
    """

    name: str
    flaws: frozenset[EncodingFlaw]
    is_confirmed: bool = True


_READERS: Final = {
    "patroni": _FileReader("Patroni", _WIDE | _NUL | _CODE_PAGE),
    "postgresql": _FileReader("PostgreSQL", _GUC_SCANNER),
    "pg_hba": _FileReader("PostgreSQL", _WIDE | _BOM | _CR | _NUL - {EncodingFlaw.NUL_AT_END}),
    "repmgr": _FileReader("repmgr", _GUC_SCANNER),
    "pgpool": _FileReader("Pgpool-II", _GUC_SCANNER - {EncodingFlaw.BOM_BEFORE_COMMENT, EncodingFlaw.CR}),
    "pgbouncer": _FileReader("PgBouncer", _WIDE | _BOM | _CR | _NUL - {EncodingFlaw.NUL_AT_END}),
    "userlist": _FileReader("PgBouncer", _WIDE | _BOM),
    "haproxy": _FileReader("HAProxy", _WIDE | _BOM | _CR | _NUL),
    "keepalived": _FileReader("keepalived", _WIDE | _BOM | _CR | {EncodingFlaw.NUL}),
    "etcd": _FileReader("etcd", _GO_YAML),
    "unit": _FileReader("systemd", _WIDE | {EncodingFlaw.CODE_PAGE}),
    "environment": _FileReader(
        "systemd", _WIDE | _NUL | {EncodingFlaw.BOM_BEFORE_SETTING, EncodingFlaw.CODE_PAGE}
    ),
    "script": _FileReader("The kernel", _WIDE | _BOM | _CR | {EncodingFlaw.CRLF}),
    "vip-manager": _FileReader("vip-manager", _GO_YAML, is_confirmed=False),
    "pg_autoctl": _FileReader(
        "pg_autoctl", _WIDE | _CR | {EncodingFlaw.BOM_BEFORE_SETTING}, is_confirmed=False
    ),
    "consul": _FileReader("Consul", _WIDE, is_confirmed=False),
    "zookeeper": _FileReader("ZooKeeper", _WIDE | {EncodingFlaw.BOM_BEFORE_SETTING}, is_confirmed=False),
}
_CAUSES: Final = {
    **dict.fromkeys(_WIDE, "The file is in UTF-16"),
    EncodingFlaw.UTF32: "The file is in UTF-32",
    **dict.fromkeys(_BOM, "The file starts with a byte order mark (BOM)"),
    **dict.fromkeys(_CR, "The line ends are carriage returns (CR) alone"),
    EncodingFlaw.CRLF: "The script has Windows line ends (CRLF)",
    **dict.fromkeys(_NUL, "This line has a NUL byte, as when PowerShell's >> appends UTF-16"),
    EncodingFlaw.NUL_AT_END: "The file ends in NUL bytes",
    **dict.fromkeys(_CODE_PAGE, "This line is not UTF-8, but in a legacy code page such as cp1252"),
}
_SKIP_THE_FIRST_LINE: Final = {
    "environment": "systemd drops the variable on the first line.",
    "pgpool": "Pgpool-II ignores the setting on the first line.",
    "zookeeper": "ZooKeeper ignores the setting on the first line.",
    "keepalived": "keepalived --config-test fails, and keepalived ignores the first line with any block that it opens.",
}


def fatal_flaws(kind: str, content: bytes) -> dict[EncodingFlaw, int]:
    """Return the flaws that make the program for format ``kind`` reject or misread a file, with line numbers."""
    if kind not in _READERS:
        return {}
    return {flaw: line for flaw, line in encoding_flaws(content).items() if flaw in _READERS[kind].flaws}


def _problems(deployment: Deployment, wanted: Collection[EncodingFlaw]) -> Iterator[Problem]:
    for owner in deployment.program_files:
        for flaw, line in fatal_flaws(owner.kind, owner.file.written_content).items():
            if flaw in wanted:
                yield _problem(owner.kind, owner.file, flaw, line)
    scripts: dict[str, tuple[HostFile, list[ScriptCall]]] = {}
    for call in deployment.script_calls:
        if call.script and call.script.as_written.text.startswith("#!"):
            scripts.setdefault(call.script.origin, (call.script, []))[1].append(call)
    for script, calls in scripts.values():
        yield from _script_problems(script, calls, wanted)


def _problem(kind: str, file: HostFile, flaw: EncodingFlaw, line: int) -> Problem:
    reader = _READERS[kind]
    effect = f"{reader.name} does not start with this file, or misreads it."
    if kind == "script":
        effect = "The kernel cannot run the script, so the command that names it fails."
    elif kind == "userlist":
        effect = "PgBouncer finds no user in the file, so their logins fail."
    elif flaw in _BOM:
        effect = _SKIP_THE_FIRST_LINE.get(kind, f"{reader.name} rejects the file.")
    fix = WITHOUT_BOM if flaw in _BOM else None
    if flaw is EncodingFlaw.CRLF:
        fix = WITH_UNIX_LINE_ENDS
    words = {"cause": _CAUSES[flaw], "effect": effect}
    return Problem(FileSetting(kind, file.origin, line), words, fix, reader.is_confirmed)


def _script_problems(
    script: HostFile, calls: list[ScriptCall], wanted: Collection[EncodingFlaw]
) -> Iterator[Problem]:
    """Yield the encoding problems of a script.

    The kernel reads only the ``#!`` line, and only if the script is executed directly. A flaw in a later line, or
    in a script that is run as in ``sh script``, may be harmless. Such a flaw is either reported as uncertain or not
    reported.
    """
    is_shell = re.search(r"sh\b", script.as_written.text.partition("\n")[0]) is not None
    for flaw, line in fatal_flaws("script", script.written_content).items():
        if flaw not in wanted:
            continue
        problem = _problem("script", script, flaw, line)
        direct = [call for call in calls if not call.is_wrapped]
        if line == 1 and any(flaw not in _BOM or not call.has_shell for call in direct):
            yield problem
        elif is_shell or (line == 1 and direct):
            effect = "A shell takes these bytes for part of a command, so the script may fail."
            yield replace(problem, words={**problem.words, "effect": effect}, is_certain=False)


@ReviewRule(
    name="byte-order-mark",
    title="A file starts with a byte order mark that its program does not skip",
    severity="error",
    summary="{cause}",
    consequence="{effect}",
    correction="Save the file as UTF-8 without a BOM.",
    source="postgres -C, pg_hba_file_rules, pgbouncer, haproxy -c, keepalived -t, repmgrd, Pgpool-II's pg_md5 and "
    "systemd's parser of environment files, each on such a file. Patroni, etcd and units take a BOM",
    example=RuleExample(
        cluster="by host",
        files="db1/etc/pgbouncer/pgbouncer.ini",
        bad=r"\xef\xbb\xbf[databases]",
        good="[databases]",
        has_escapes=True,
    ),
)
def check_byte_order_marks(deployment: Deployment) -> Iterator[Problem]:
    """Report a byte order mark that the file's program does not skip. Some Windows editors add one."""
    return _problems(deployment, _BOM)


@ReviewRule(
    name="line-ends",
    title="A file has line ends that its program does not take",
    severity="error",
    summary="{cause}",
    consequence="{effect}",
    correction="Save the file with Unix line ends (LF). In Git, have .gitattributes say eol=lf for it.",
    source="execve(2) on such a script, and each program on such a file. They all take CRLF in their configuration, "
    "and Patroni, etcd and systemd take CR too",
    example=RuleExample(
        cluster="by host",
        files="*/etc/keepalived/check-haproxy.sh",
        bad=r"#!/bin/sh\r",
        good="#!/bin/sh",
        has_escapes=True,
    ),
)
def check_line_ends(deployment: Deployment) -> Iterator[Problem]:
    """Report CR line endings that a program misreads, and CRLF line endings in a script.

    In a ``#!`` line, the kernel treats the carriage return as part of the interpreter's name or argument.
    """
    return _problems(deployment, {*_CR, EncodingFlaw.CRLF})


@ReviewRule(
    name="not-utf-8",
    title="A file is in an encoding that its program cannot read",
    severity="error",
    summary="{cause}",
    consequence="{effect}",
    correction="Save the file as plain UTF-8 text.",
    source="Each program on such a file. Patroni and etcd reject a legacy code page even in a comment",
    example=RuleExample(
        cluster="patroni", files="db3.yml", bad=r"# Z\xfcrich", good="# Zurich", has_escapes=True
    ),
)
def check_encodings(deployment: Deployment) -> Iterator[Problem]:
    """Report a file that its program cannot read because of UTF-16, UTF-32, NUL bytes or a legacy code page.

    Windows PowerShell writes UTF-16, and older editors use a code page.
    """
    return _problems(deployment, _WIDE | _NUL | _CODE_PAGE)


@ReviewRule(
    name="stray-text",
    title="A line has a no-break space, or other text that its program does not skip",
    severity="error",
    summary="This line has {what}",
    consequence="The program takes that for part of a name or a value, so it rejects or misreads the line.",
    correction="Type the line again without it, and check the rest of the file for the same.",
    source='haproxy -c reports "unknown keyword" for a no-break space; systemd.syntax(7); java.util.Properties',
    example=RuleExample(
        cluster="patroni", files="haproxy.cfg", bad=r"  mode\xc2\xa0tcp", good="  mode tcp", has_escapes=True
    ),
)
def check_stray_text(deployment: Deployment) -> Iterator[Problem]:
    """Report one line with stray text in each file. Text that was copied from a web page often has some."""
    files = [(owner.kind, owner.file) for owner in deployment.program_files]
    if live := deployment.stack.live_settings:
        files.append(("patronictl", live))
    for kind, file in files:
        if found := stray_text(file.as_written.text, kind):
            yield Problem(
                FileSetting(kind, file.origin, found.line), {"what": found.what}, is_certain=found.is_certain
            )
