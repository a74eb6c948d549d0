"""Reports the certificates among the user's files that have expired, or soon will."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.certificates import EXPIRY_NOTICE, asks_for_verification, expiry_of
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.program_files import ProgramFile
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_PATH: Final = re.compile(r"([\w-]*)\W*?(?<![\w.-])(/[\w@./-]+)")
_AUTHORITY: Final = re.compile(r"(?i)(?<![a-z])ca|rootcert")
_EXPIRED_EXAMPLE: Final = (
    "-----BEGIN CERTIFICATE-----MB4XDTIwMDEwMTAwMDAwMFoXDTIxMDEwMTAwMDAwMFo=-----END CERTIFICATE-----"
)
"""Only the dates of a certificate, which is all that the rule reads."""
_CHECK: Final = "check port 8008"


@ReviewRule(
    name="certificate-file-expired",
    title="A certificate among your files has expired, or soon will",
    severity="error",
    summary="{path} {state} on {date}",
    consequence="Whatever verifies it refuses each new connection. Old connections may hide that until a failover.",
    correction="Renew the certificate. Then reload or restart each program that reads it.",
    usual_words={"path": "The certificate", "state": "expired", "date": "DATE"},
    source="openssl x509 -noout -enddate -in FILE",
    example=RuleExample(
        cluster="by host",
        files="db1/etc/haproxy/haproxy.cfg",
        bad=f"{_CHECK} check-ssl verify required ca-file /etc/ssl/expired-ca.crt",
        good=f"{_CHECK} check-ssl verify required ca-file /etc/ssl/renewed-ca.crt",
        replaces=_CHECK,
        given=[("db1/etc/ssl/expired-ca.crt", "", _EXPIRED_EXAMPLE)],
    ),
)
def check_certificates(deployment: Deployment) -> Iterator[Problem]:
    """It is a warning if the certificate is still valid, or if no file asks for certificates to be verified."""
    now = datetime.now(UTC)
    ending = [
        found for owner in deployment.program_files for found in _ending_before(owner, now + EXPIRY_NOTICE)
    ]
    if not ending:
        return
    is_verified = any(asks_for_verification(code_of(owner.file.text)) for owner in deployment.program_files)
    for at, expiry in ending:
        words = {"path": at.text, "state": "expired" if expiry < now else "expires", "date": expiry.date()}
        yield Problem(at, words, is_certain=is_verified and expiry < now)


def _ending_before(owner: ProgramFile, limit: datetime) -> Iterator[tuple[FileSetting, datetime]]:
    """Yield each line of a file that names a certificate which expires before `limit`, with the expiry."""
    for number, line in enumerate(code_of(owner.file.text).split("\n"), start=1):
        for key, path in _PATH.findall(line) if "/" in line else ():
            if owner.host.origin_of(path):
                expiry = expiry_of(owner.host.files[path].content, is_authority=bool(_AUTHORITY.search(key)))
                if expiry and expiry < limit:
                    yield FileSetting(owner.kind, owner.file.origin, number, (key,), path), expiry
