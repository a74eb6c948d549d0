"""Turns a clause into a sentence."""

from typing import Final

_COMMON_WORDS: Final = frozenset({"a", "an", "the", "it", "its", "no", "not", "with"})


def sentence(text: str) -> str:
    """Return ``text`` as a sentence that ends with punctuation.

    The first word is capitalised only if it is in ``_COMMON_WORDS``, because any other word may be the name
    of a node or a setting.
    """
    text = text.strip()
    if text.partition(" ")[0] in _COMMON_WORDS:
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith((".", "!", "?")) else f"{text}."
