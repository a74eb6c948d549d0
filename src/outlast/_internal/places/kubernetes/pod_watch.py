"""Keeps a list of pods up to date by watching the API server instead of polling it."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping
from typing import Final
from urllib.parse import urlencode

from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure, stop
from outlast._internal.places.kubernetes.pod import Pod

RETRY_S: Final = 1.0
_REFUSALS: Final = (KubectlFailure.FORBIDDEN, KubectlFailure.UNAUTHORIZED)

_UNTIL_INPUT_ENDS: Final = '"$@" & exec >&- 2>&-; read -r _; kill 0'
"""A shell wrapper that kills kubectl when stdin closes. An idle watch would otherwise outlive a killed Outlast."""


class PodWatch:
    """Tracks the pods that match a query, such as ``{"labelSelector": "app=db"}``.

    Attributes:
        pods: The pods by name. Each change creates a new mapping, so other threads can read it safely.
        is_current: Whether ``pods`` is in sync with the API server.
        error: Why it is out of sync, if that is known.
    """

    def __init__(self, kubectl: Kubectl, query: Mapping[str, str], role_label: str = "") -> None:
        self._kubectl, self._query, self._role_label = kubectl, query, role_label
        self.pods: Mapping[str, Pod] = {}
        self.is_current = False
        self.error: KubectlError | None = None
        self._changed = asyncio.Event()

    async def listed(self) -> tuple[dict[str, Pod], str]:
        """Ask the API server for the pods, and return them with the list's version. Raises KubectlError."""
        found = await self._kubectl.raw("get", self._path())
        pods = (Pod.of(item, self._role_label) for item in found["items"])
        return {pod.name: pod for pod in pods}, found["metadata"]["resourceVersion"]

    async def follow(self, report: Callable[[str], None] = lambda _trouble: None) -> None:
        """Keep ``pods`` up to date until cancelled. ``report`` is called with a message for each failure."""
        try:
            while True:
                try:
                    pods, version = await self.listed()
                    self._set(pods, is_current=True)
                    await self._watch(version)
                    self._set(self.pods, is_current=False)
                except (
                    KubectlError,
                    ValueError,
                    LookupError,
                    TypeError,
                ) as cause:  # a proxy in front of the API server may send a malformed response
                    error = (
                        cause
                        if isinstance(cause, KubectlError)
                        else self._kubectl.error(
                            ("watch", "pods"), "the output of kubectl is not a list of pods"
                        )
                    )
                    self._set(self.pods, is_current=False, error=error)
                    report(f"cannot watch the pods: {error.message}")
                    await asyncio.sleep(RETRY_S)
        finally:
            self._set({}, is_current=False)

    async def current(self) -> Mapping[str, Pod]:
        """Return the pods once they are current. Raises KubectlError."""
        while not self.is_current:
            if self.error is not None:
                raise self.error
            await self.change()
        return self.pods

    async def change(self) -> None:
        """Wait for the next change."""
        await self._changed.wait()

    def address(self, name: str) -> str:
        """Return a pod's address, or "" if the address may belong to another pod by now.

        The kubelet can release a terminating pod's address before it reports the release.
        """
        pod = self.pods.get(name)
        if pod is None or pod.terminating or not self.is_current:
            return ""
        rivals = [other for other in self.pods.values() if other is not pod and other.address == pod.address]
        return "" if rivals and (not pod.ready or any(other.ready for other in rivals)) else pod.address

    async def _watch(self, version: str) -> None:
        """Apply events until the watch ends. By default, the API server ends it after 30 to 60 minutes."""
        arguments = ("get", f"--raw={self._path(watch='1', resourceVersion=version)}")
        process = await self._kubectl.start(*arguments, under=("sh", "-c", _UNTIL_INPUT_ENDS, "sh"))
        assert process.stdout is not None and process.stderr is not None
        try:
            async for line in process.stdout:
                if not line.endswith(b"\n") or (event := json.loads(line))["type"] == "ERROR":
                    return
                pod = Pod.of(event["object"], self._role_label)
                others = {name: other for name, other in self.pods.items() if name != pod.name}
                self._set(others if event["type"] == "DELETED" else others | {pod.name: pod}, is_current=True)
            if printed := (await process.stderr.read()).decode(errors="replace"):
                error = self._kubectl.error(("watch", "pods"), printed)
                if error.failure in _REFUSALS:  # other errors are handled by listing the pods again
                    raise error
        finally:
            await stop(process)

    def _path(self, **more: str) -> str:
        return f"{self._kubectl.path('pods')}?{urlencode({**self._query, **more})}"

    def _set(self, pods: Mapping[str, Pod], *, is_current: bool, error: KubectlError | None = None) -> None:
        self.pods, self.is_current, self.error = pods, is_current, error
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()
