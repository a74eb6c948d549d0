"""A script that uncordons a Kubernetes node. Outlast's cleanup process (the janitor) runs it if Outlast dies.

It is not a plain kubectl command, because it must first check that the cordon is still Outlast's.
"""

from __future__ import annotations

import asyncio
import sys

from outlast._internal.places.kubernetes.cordon import uncordon
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError

if __name__ == "__main__":
    context, namespace, machine, mark = sys.argv[1:]
    try:
        asyncio.run(uncordon(Kubectl(context, namespace), machine, mark))
    except KubectlError as error:
        sys.exit(error.message)
