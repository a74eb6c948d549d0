"""The request and response models of the control API."""

from __future__ import annotations

from typing import Annotated, Any, Final

from pydantic import BaseModel, ConfigDict, Field, JsonValue

Name = Annotated[str, Field(min_length=1, max_length=80, pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]*$")]


class ActionRequest(BaseModel):
    """A request for an action. Set `preview` to describe the action without running it."""

    model_config = ConfigDict(extra="forbid")
    preview: bool = False


class SwitchoverRequest(ActionRequest):
    """`target` is the node to promote. By default, a standby is chosen automatically."""

    target: Name | None = None


class InjectRequest(ActionRequest):
    """`fault` is the fault's name, `on` is a symbolic target or a node, and `params` overrides the defaults."""

    fault: Name
    on: Name
    params: dict[Name, JsonValue] = Field(default_factory=dict)


class DrillRequest(ActionRequest):
    """`drill` is the drill's name. It runs on the running lab `lab`, or else on a new lab from the preset `system`.

    `sets` is a list of KEY=VALUE overrides.
    """

    drill: Name
    lab: Name | None = None
    system: Name | None = None
    sets: list[Annotated[str, Field(max_length=200, pattern=r"^[a-z][a-z0-9_.-]*=")]] = Field(
        default_factory=list, max_length=20
    )
    seed: Annotated[int, Field(ge=0, lt=2**63)] | None = None


class SessionRequest(BaseModel):
    """`token` is the token that `outlast serve` printed."""

    token: str = Field(max_length=200)


class JobDocument(BaseModel):
    """A command that was started."""

    id: str
    what: str
    lab: str
    command: str
    began_ms: int
    said: str
    code: int | None
    ended_ms: int | None
    verdict: str | None
    run: str | None
    error: str


class Preview(BaseModel):
    """A preview of an action. `harm` is true if the action disrupts the cluster."""

    what: str
    says: list[str]
    command: str
    harm: bool


ANSWERS: Final[dict[int | str, dict[str, Any]]] = {
    200: {"model": Preview},
    202: {"model": JobDocument},
    404: {},
    409: {},
    422: {},
}
"""The possible responses to an action request: a preview, the job that was started, or an error."""
