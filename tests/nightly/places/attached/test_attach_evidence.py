"""Attaching works with each encoding of a database."""

from __future__ import annotations

import pytest
from tests.ci.places.attached import test_attach_evidence as usual
from tests.ci.places.attached.test_attach_evidence import running as running
from tests.ci.places.attached.test_attach_evidence import servers as servers


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["LATIN1", "EUC_JP", "WIN1251", "EUC_TW", "UTF8"])
def test_any_encoding_and_date_style(servers, encoding, monkeypatch):
    usual.test_any_encoding_and_date_style(servers, encoding, monkeypatch)
