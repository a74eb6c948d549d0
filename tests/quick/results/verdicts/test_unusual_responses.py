"""A response with a good status fails if it lacks what every response has in the control run."""

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.control.responses import ResponseLog
from outlast._internal.postgres.application.control.trace import (
    ActivityTrace,
    MeasuredSeconds,
    check_control_file,
)
from outlast._internal.postgres.application.response_traits import ObservedResponse, traits_of
from outlast._internal.results.history.comparison import MeasureKind


def answered(responses):
    trace = ActivityTrace()
    log = ResponseLog(trace, ["GET /"], ["Xy-secret"])
    for second, response in enumerate(responses):
        traits = (
            traits_of(303, response, b"") if response[0] == "/" else traits_of(200, "", response.encode())
        )
        log.add(ObservedResponse(second * NS_PER_S, 0, second, traits, 0))
    return log, trace.between(0, len(responses) * NS_PER_S)


@pytest.mark.parametrize(
    ("usual", "later", "oddity"),
    [
        (["/thanks"], "/sorry", "with a redirect to /sorry instead of a redirect to /thanks"),
        (["/cart"], "/cart?error=1", "with a redirect to /cart?error instead of a redirect to /cart"),
        (['{"state": "ok"}'], '{"state": "late"}', 'with state: "late" instead of state: "ok"'),
        (['{"hits": [{"id": 1}]}'], '{"hits": []}', "without hits.0.id: a number"),
        (["<h1>Order 7</h1>"], "<h1>Sorry</h1>", 'with the h1 "Sorry" instead of the h1 "Order #"'),
        (["/orders/17"], "/orders/2051", None),
        (['{"item": "tea"}', '{"item": "jam"}'], '{"item": "rice"}', None),
        (['{"id": 1, "last_error": null}'], '{"id": 2, "last_error": "closed", "retries": 3}', None),
    ],
)
def test_a_response_after_the_fault(usual, later, oddity):
    _, control = answered((usual * 20)[:20])
    log, own = answered((usual * 10)[:10] + [later] * 10)
    log.add_unusual(own, control, 10 * NS_PER_S)
    counts = {name: values.sum() for name, values in own.named(MeasureKind.BAD_RESPONSES).items()}
    assert counts == ({f"GET / {oddity}": 10} if oddity else {})


def test_the_controls_file_keeps_the_measures_and_no_secret(tmp_path):
    _, control = answered(['{"password": "letmein", "note": "Xy-secret"}', "/next?token=letmein"])
    control.write(file := tmp_path / "control.json")
    assert MeasuredSeconds.read(file).of(MeasureKind.RESPONSES, "GET /").tolist() == [1, 1]
    assert "letmein" not in file.read_text() and "Xy-secret" not in file.read_text()


@pytest.mark.parametrize("content", ["", "[]", "notes", '{"length": 1, "start_s": 0, "series": []}'])
def test_another_file_is_never_taken_for_the_controls(tmp_path, content):
    (file := tmp_path / "notes").write_text(content)
    with pytest.raises(ConfigError, match="cannot be read as the record of a control run"):
        check_control_file(file)
