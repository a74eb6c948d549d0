"""Quotes text for SQL without loading a driver."""


def literal(text: str) -> str:
    """Quote text as an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"


def identifier(text: str) -> str:
    """Quote text as an SQL identifier."""
    return '"' + text.replace('"', '""') + '"'
