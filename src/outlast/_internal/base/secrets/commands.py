"""Finds the passwords that commands take in short options or on standard input."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.source import SecretPlace, SourceText

_MAX_ARGUMENTS: Final = 100


class _PasswordOption(NamedTuple):
    """The command-line options in which a family of programs takes a password.

    Attributes:
        programs: Regular expressions for the programs' names, separated by ``|``. Each starts with plain text.
        options: The options that take the password.
        after_user: The separator between the user and the password, if the option takes both.
        is_attached: Whether the password must follow the option without a space, as in ``mysql -pSECRET``.
    """

    programs: str
    options: tuple[str, ...]
    after_user: str = ""
    is_attached: bool = False

    def cues(self) -> list[str]:
        """Return the plain text with which each program's name starts."""
        without_groups = re.sub(r"\(.*?\)", "()", self.programs)
        return re.findall(r"(?:^|\|)([\w -]+)", without_groups)


class _Argument(NamedTuple):
    """One argument of a shell command.

    If a quoted value is attached to an option, as in ``-p'secret'``, `option` is ``-p`` and `place` covers only
    ``secret``. For any other argument, `option` is "".
    """

    place: SecretPlace
    option: str


_OPTIONS: Final = (
    _PasswordOption(r"ipmitool|ipmi(?:_\w+)?|ipmiutil", ("-P", "-k", "-y")),
    _PasswordOption(r"ipmipower|ipmi-(?:chassis|power|sensors|raw)|bmc-\w+", ("-p", "-k")),
    _PasswordOption(
        r"fence_\w+|racadm|ilorest|mongo\w*|rabbitmqadmin|docker login|podman login|az login", ("-p",)
    ),
    _PasswordOption(r"mysql\w*|mariadb[\w-]*|7z(?:a)?", ("-p",), is_attached=True),
    _PasswordOption(r"redis-cli|valkey-cli", ("-a",)),
    _PasswordOption(r"ldap(?:search|modify|add|delete|whoami|passwd)", ("-w",)),
    _PasswordOption(r"snmp(?:get|set|walk|trap|inform|bulk\w+)", ("-c", "-A", "-X")),
    _PasswordOption(r"mosquitto_[ps]ub|sqlcmd|zip|unzip", ("-P",)),
    _PasswordOption(r"pg_enc", ("-K",)),
    _PasswordOption(r"consul agent", ("-encrypt",)),
    _PasswordOption(r"swaks", ("-ap",)),
    _PasswordOption(r"sendemail", ("-xp",)),
    _PasswordOption(r"openssl (?:enc|aes[\w-]+)", ("-k", "-K")),
    _PasswordOption(r"curl|etcdctl", ("-u", "-U", "--user", "--username", "--proxy-user"), after_user=":"),
    _PasswordOption(r"curl", ("-b", "--cookie"), after_user="="),
    _PasswordOption(r"lftp", ("-u",), after_user=","),
    _PasswordOption(r"smbclient|rpcclient|net rpc", ("-U", "--user"), after_user="%"),
)
_GAP: Final = re.compile(r"(?>(?:[ \t]|\\\n|,\s*+)+)")
_OPTION_NAME: Final = re.compile(r"""--?[\w-]++=?(?=\\?['"])""")
_SSHPASS: Final = r"""(?i)\bsshpass\}?["',]*+(?:\s++-v)?[\s\\]++["']?-p(?:["'],)?[ \t]*+"""
_AFTER_USER_OPTION: Final = r"""[\s"']-[uUl] ?[^\s-]\S{,80}+ +-[pP] *+"""
_READS_PASSWORD: Final = (
    r"\bsudo(?: +-[ugp] +\S{1,80}+| +-[\w-]{1,20}+){,5}? +(?:-[a-zA-Z]{,4}S[a-zA-Z]{,4}|--stdin)\b"
    r"|(?<![\w.-])(?:(?P<logins>chpasswd)|(?<!/etc/)(?:smb)?passwd|kinit|cryptsetup)(?![\w./-])"
    r"|--password-stdin|--passphrase-fd"
)
_PRINT: Final = re.compile(
    r"""\b(?:echo(?>(?: +-[neE]+)*)|printf(?: +["']?%s(?:\\+n)?["']?(?= +[^|\s]))?) +"""
)
_PROGRAM_CUES: Final = {known: known.cues() for known in _OPTIONS}
_OPTION_CUES: Final = (" -", "\t-", '"-', "'-")
_READER_CUES: Final = ("sudo", "passwd", "--pass", "kinit", "cryptsetup")
CUES: Final = (*_OPTION_CUES, *_READER_CUES)


def in_options(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the passwords in options. An unknown program's ``-p`` may be a port, so it counts only after a user."""
    if source.is_message and not source.has_any(_OPTION_CUES):
        return
    for known, cues in _PROGRAM_CUES.items():
        position = 0
        pattern = rf"""(?i)(?<![\w.-])(?:{known.programs})\}}?(?:["']|=["']?|(?=\s))"""
        for program in source.matches(pattern, cues):
            if program.start() >= position:
                arguments = _arguments(source, program.end())
                position = arguments[-1].place.end if arguments else position
                yield from _passwords(source, known, arguments)
    for option in source.matches(_SSHPASS, ["sshpass"]):
        if word := source.word(option.end(), ";&|)"):
            yield word[0]
    for option in source.matches(_AFTER_USER_OPTION, [" -p"]):
        if (word := source.word(option.end(), ";&|)")) and values.is_like_password(word[0].value):
            yield word[0]


def in_user_options(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the password in ``--user user:password``. Docker and Podman are skipped: they take ``user:group``."""
    for option in source.matches(r"""[\s"'](?:-u|--user)[ =]++""", ["-u ", "-u=", "--user"]):
        word = source.word(option.end(), ";&|)")
        password = word and source.after_user(word[0])
        if password and not re.search(r"docker|podman", source.before(option.start())):
            yield password


def in_standard_input(source: SourceText) -> Iterator[SecretPlace]:
    """Yield the text that is piped or redirected into a program that reads a password."""
    for reader in source.matches(_READS_PASSWORD, _READER_CUES):
        for text in (*_piped(source, reader.start()), *_redirected(source, reader.end())):
            for line in re.finditer(r"(?:(?!\\n).)+|\\n", source.text[text.start : text.end]):
                place = source.place(text.start + line.start(), text.start + line.end())
                password = source.after_user(place) if reader["logins"] else place
                if password and line[0] != r"\n":
                    yield password


def _arguments(source: SourceText, position: int) -> list[_Argument]:
    """Return the arguments from `position` to the end of the shell command."""
    arguments: list[_Argument] = []
    while len(arguments) < _MAX_ARGUMENTS:
        if gap := _GAP.match(source.text, position):
            position = gap.end()
        elif arguments:
            break
        option = _OPTION_NAME.match(source.text, position)
        word = source.word(option.end() if option else position, ";&|<>`")
        if not word or source.text[position] == "#":
            break
        place, position = word
        arguments.append(_Argument(place, option[0].rstrip("=") if option else ""))
    return arguments


def _passwords(
    source: SourceText, known: _PasswordOption, arguments: list[_Argument]
) -> Iterator[SecretPlace]:
    previous = ""
    for argument, option in arguments:
        place = None
        attached = re.match(r"(?:--[\w-]+=|-encrypt=|-\w)(?=.)", argument.value)
        if option in known.options or (previous in known.options and not known.is_attached):
            place = argument
        elif attached and attached[0].rstrip("=") in known.options:
            place = source.place(argument.start + attached.end(), argument.end)
        previous = argument.value
        # -u can end a group of flags, as in curl -fsu.
        if known.after_user and re.fullmatch(r"-[a-zA-Z]+u", previous):
            previous = "-u"
        # Drop the parenthesis that closes a $(...).
        if place and not source.is_quoted(place) and place.value.endswith(")"):
            place = source.place(place.start, place.end - 1)
        if place and known.after_user:
            place = source.after_user(place, known.after_user)
        if place and not values.is_ordinary(place.value):
            yield place


def _piped(source: SourceText, reader_start: int) -> Iterator[SecretPlace]:
    """Yield the text that echo or printf pipes into the command that starts at `reader_start`."""
    start = max(0, reader_start - 300)
    for printer in _PRINT.finditer(source.text, start, reader_start):
        if not (word := source.word(printer.end(), ";&|")):
            continue
        between = source.text[word[1] : reader_start]
        if re.fullmatch(r"(?>(?:[ \t]|\\\n)*)\|\s*+(?:\\\n)?[^|;&\n]*", between):
            yield word[0]


def _redirected(source: SourceText, reader_end: int) -> Iterator[SecretPlace]:
    """Yield the here-string of the command that ends at `reader_end`. For chpasswd, yield a here-document too."""
    rest = source.text[reader_end : reader_end + 1000]
    if (here := re.match(r"[^|;&\n<]*+<<< *", rest)) and (
        word := source.word(reader_end + here.end(), ";&|)")
    ):
        yield word[0]
    document = re.match(r"(?s)[^\n<]*+<<-? *\W?(\w++)[^\n]*+\n(.*?)\n\t*\1\b", rest)
    if document and source.text.endswith("chpasswd", 0, reader_end):
        yield source.place(reader_end + document.start(2), reader_end + document.end(2))
