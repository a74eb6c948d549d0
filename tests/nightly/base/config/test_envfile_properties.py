"""An env file with any Unicode text is read correctly or refused."""

from hypothesis import given
from hypothesis import strategies as st
from tests.quick.base.config.test_envfile import values

from outlast._internal.base.config.formats.env import parse_env
from outlast._internal.base.errors import ConfigError


@given(
    st.text(
        st.characters(min_codepoint=32, exclude_categories=["Cs", "Zl", "Zp"], exclude_characters="'\x85\x7f")
    )
)
def test_any_line_of_text_survives_single_quotes(text):
    assert values(f"A='{text}'") == {"A": text}


@given(st.text())
def test_any_text_is_read_or_refused(text):
    try:
        parse_env(text, file="f")
    except ConfigError as error:
        assert error.line is not None
