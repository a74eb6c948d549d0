"""The chart of an outage shows the writes that it interrupted."""

from dataclasses import replace

from histories import ops, s, steady

from outlast._internal.results.history.history import History
from outlast._internal.results.report.html.chart import outage_chart
from outlast._internal.results.report.html.lanes import ChartData
from outlast._internal.results.report.html.series import op_times

FIRST_READ = 1000


def test_reads_on_standbys_do_not_fill_the_gap() -> None:
    recorded = ops([*steady(0, 4), *steady(8, 12, start=100), *steady(0, 12, start=FIRST_READ)])
    functions = (recorded.value >= FIRST_READ).astype(recorded.f.dtype)
    history = History(replace(recorded, f=functions, f_names=("append", "read")), start_ns=s(0), end_ns=s(12))

    series = outage_chart(ChartData(history, op_times(history), (), 12), "append", 4, 8).series

    acknowledged_s = series.start_s + series.kept.nonzero()[0] * series.width_s
    assert {round(at_s) for at_s in acknowledged_s} == {4, 8}
