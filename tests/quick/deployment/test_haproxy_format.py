"""The parser reads haproxy.cfg as HAProxy does, and the editor changes only what it must."""

import random

import pytest
from sound_clusters import HAPROXY

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.haproxy import editor
from outlast._internal.deployment.formats.haproxy.conditions import HaproxyEnvironment
from outlast._internal.deployment.formats.haproxy.parser import (
    config_arguments,
    loaded_files,
    parse,
    parse_all,
    read_sections,
)
from outlast._internal.deployment.formats.haproxy.words import seconds_of, split_address, split_words
from outlast._internal.deployment.model.haproxy import CheckTiming

FIRST_LINE = At("haproxy.cfg", 1, "")


def sections_of(text, **variables):
    return parse([Source("haproxy.cfg", text)], HaproxyEnvironment(variables)).sections


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("a\tb#c", ["a", "b"]),
        (r"a\ b \#c \x41 \1", ["a b", "#c", "A", r"\1"]),
        ("""'a #"b'"c'd" # it's""", ["""a #"bc'd"""]),
        (r"'\n' \n", [r"\n", "\n"]),
    ],
)
def test_quotes_and_escapes_form_words(line, words):
    assert split_words(line) == words


@pytest.mark.parametrize(
    ("time", "seconds"),
    [("1500", 1.5), ("1m", 60), ("1ms", 0.001), ("2h", 7200), ("5min", 300), ("1.5s", None), ("s", None)],
)
def test_a_time_has_its_unit(time, seconds):
    assert seconds_of(time) == seconds


@pytest.mark.parametrize(
    ("address", "parts"),
    [
        ("ipv4@db1:5432", ("db1", 5432)),
        (":::5000", ("::", 5000)),
        ("[::1]:5000-5002", ("::1", 5000)),
        ("db1", ("db1", None)),
        ("unix@/run/a:1", ("", None)),
    ],
)
def test_an_address_has_a_host_and_a_port(address, parts):
    assert split_address(address) == parts


@pytest.mark.parametrize(
    ("arguments", "port", "is_certain"),
    [
        ('"db1:${PORT}" "${OPTIONS[*]}"', 5433, True),
        ("db1:$PORT check", 5433, True),
        ('"db1:${OWN}" check', 5434, True),
        ('"db1:${OTHER-5435}" check', 5435, False),
        ('"db1:${PRESET}" check', 5436, False),
        ('"db1:${OTHER}" check', None, False),
    ],
)
def test_variables_come_from_the_unit_and_the_global_section(arguments, port, is_certain):
    text = f"global\n setenv OWN 5434\n presetenv PRESET 5436\n presetenv PORT 1\nbackend a\n server db1 {arguments}\n"
    (server,) = sections_of(text, PORT="5433", OPTIONS="inter 1s  check")[-1].servers
    assert (server.port, server.is_certain, "check" in server.options) == (port, is_certain, True)


@pytest.mark.parametrize(
    ("condition", "outcomes"),
    [
        ("0", ["no"]),
        ('defined(SITE) && !(streq("$SITE",b) || version_before(2.4))', ["yes"]),
        ("version_atleast(3.0)", ["no"]),
        ("feature(TFO)", ["yes", "no"]),
        ("defined(OTHER)", ["no", "yes"]),
        ('streq("${OTHER-a}",a)', ["yes", "no"]),
        ("feature(TFO) || !feature(TFO)", ["yes", "yes"]),
        ("(" * 5000, ["yes", "no"]),
    ],
    ids=lambda value: str(value)[:30],
)
def test_each_outcome_of_a_condition_is_read_the_likeliest_first(condition, outcomes):
    hidden = ".if 0\n.if 1\nlisten hidden\n.else\nlisten hidden\n.endif\n"
    text = f"{hidden}.elif {condition}\nlisten yes\n.else\nlisten no\n.endif\n"
    readings, are_all = parse_all([Source("haproxy.cfg", text)], {"SITE": "a"}, "2.6.12")
    assert [section.name for reading in readings for section in reading.sections] == outcomes
    assert are_all


def test_a_section_inherits_from_the_last_or_the_named_defaults():
    text = (
        "defaults a\n default-server inter 1s check\ndefaults b from a\n default-server rise 5\ndefaults\n"
        "backend plain\n server x h:1\n"
        "backend named from b\n server x h:1\n default-server inter 3s no-check\n server y h:2 fastinter 1s\n"
    )
    servers = [server for section in sections_of(text) for server in section.servers]
    assert [CheckTiming.of(server).time_to_mark_up_s for server in servers] == [4, 5, 7]
    assert ["check" in server.options for server in servers] == [False, True, False]


def test_files_are_loaded_in_the_order_of_the_command_line():
    argv = ["haproxy", "-C", "/etc", "-f", "z.cfg", "-f", "conf.d/", "-p", "/run/pid", "--", "/last"]
    names = ("b.cfg", "a.cfg", ".a.cfg", "a.cfg.bak", "old/a.cfg")
    paths = ["/last", "/run/pid", "/etc/z.cfg", *(f"/etc/conf.d/{name}" for name in names)]
    loaded = loaded_files(config_arguments(argv), paths)
    assert loaded == ["/etc/z.cfg", "/etc/conf.d/a.cfg", "/etc/conf.d/b.cfg", "/last"]


def test_an_import_names_the_line_that_haproxy_rejects():
    with pytest.raises(ConfigError, match="a quote is not closed") as raised:
        read_sections(Source("haproxy.cfg", "\n" * 200_000 + "listen a\n  description it's\n"))
    assert raised.value.line == 200_002


def restyled(section, generator):
    lines = []
    for line in section.splitlines():
        words = line.replace("1s", generator.choice(["1s", "1000", "1000ms", "1000000us"])).split()
        quoted = [generator.choice(["{}", "'{}'", '"{}"']).format(word) for word in words]
        lines.append(generator.choice(["", " ", "\t"]) + generator.choice([" ", " \t "]).join(quoted))
        lines.append(
            generator.choice(["\n", "\r\n", "\n\n", " # inter 30s rise 5\n", "\n#server it's x:1\n"])
        )
    return "".join(lines)


@pytest.mark.parametrize("seed", range(20))
def test_comments_spacing_quotes_units_and_order_change_nothing(seed):
    def meaning(text):
        return {
            (section.name, section.path, server.host, section.check_port(server), CheckTiming.of(server))
            for section in sections_of(text)
            for server in section.servers
        }

    generator = random.Random(seed)
    sections = [HAPROXY, "global\n maxconn 9\n", "backend web\n server a h:80 check inter 1s rise 7\n"]
    shuffled = generator.sample(sections, len(sections))
    assert meaning("".join(restyled(section, generator) for section in shuffled)) == meaning(
        "".join(sections)
    )


@pytest.mark.parametrize(
    ("edit", "after"),
    [
        (
            editor.set_option(FIRST_LINE, "port", "8009"),
            "\tserver port  h:1 id 3  no-check port 8009 # port 1",
        ),
        (editor.set_option(FIRST_LINE, "check"), "\tserver port  h:1 id 3  check port '8' # port 1"),
        (
            editor.set_option(FIRST_LINE, "rise", "1"),
            "\tserver port  h:1 id 3  no-check port '8' rise 1 # port 1",
        ),
        (editor.remove_option(FIRST_LINE, "port"), "\tserver port  h:1 id 3  no-check # port 1"),
    ],
)
def test_an_edit_keeps_the_rest_of_its_line(edit, after):
    assert edit("\tserver port  h:1 id 3  no-check port '8' # port 1") == after


def test_what_a_variable_holds_is_not_edited():
    with pytest.raises(NotEditableError):
        editor.replace_text(FIRST_LINE, "/replica", "/primary")('option httpchk "$PATH" # /replica')
