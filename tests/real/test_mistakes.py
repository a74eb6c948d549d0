"""No mistake on a running cluster passes."""

import pytest
from judge.mistakes import ARCHIVE_MISTAKES, PATRONI_MISTAKES, REPMGR_MISTAKES

MISTAKES = {"hardened": PATRONI_MISTAKES, "repmgr": REPMGR_MISTAKES, "debian": ARCHIVE_MISTAKES}


@pytest.mark.xdist_group("hardened")
def test_the_review_has_no_error_before_a_mistake_is_planted(production_of):
    production = production_of("hardened")
    assert production.outlast.review(production.copy) == (0, [])


@pytest.mark.parametrize(
    ("layout", "mistake"),
    [
        pytest.param(layout, mistake, id=f"{layout}-{mistake.name}", marks=pytest.mark.xdist_group(layout))
        for layout, mistakes in MISTAKES.items()
        for mistake in mistakes
    ],
)
def test_a_mistake_does_not_pass(layout, mistake, production_of, record):
    production = production_of(layout)
    cluster, outlast = production.cluster, production.outlast
    cluster.restore()
    with mistake.planted(cluster):
        copy = outlast.collect(cluster.site, mistake.name)
    code, errors = outlast.review(copy)
    is_named = code == 1 and mistake.is_named_in(errors)
    record(
        "mistakes",
        layout=layout,
        mistake=mistake.name,
        review_exit=code,
        named=is_named,
        review_detail=[error["summary"] for error in errors],
    )
    assert is_named, f"the review exited with {code}, and its errors are {errors}"
