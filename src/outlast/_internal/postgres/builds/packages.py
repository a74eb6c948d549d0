"""The names of Debian's PostgreSQL packages on this machine, for hints."""

from __future__ import annotations

from outlast._internal.lab.interfaces.programs import package_hint
from outlast._internal.postgres.builds.sources import distribution_major


def postgres_package_hint(suffix: str = "", major: int | None = None) -> str:
    """Return how to install Debian's PostgreSQL, or an extension of it such as ``-repmgr``.

    Args:
        suffix: What follows the version in the package's name.
        major: The PostgreSQL version; the default is the version in this machine's distribution.
    """
    own = distribution_major()
    package = f"postgresql-{major or own or 'VERSION'}{suffix}"
    return package_hint(package) if major in (None, own) else f"apt-get install {package}"
