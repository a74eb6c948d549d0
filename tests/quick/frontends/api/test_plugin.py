"""The pytest plugin, on fake clusters that record how they were requested."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any, ClassVar
from unittest.mock import Mock

import pytest

import outlast._internal.frontends.api
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.frontends.api.evidence import keep

pytest_plugins = ["pytester"]


class Told:
    """A fake cluster that records how it was requested. ``made`` lists all instances in order."""

    made: ClassVar[list[Told]] = []

    def __init__(self, what: str = "patroni", *, limits: Any = None, **settings: Any) -> None:
        self.what, self.settings, self.limits = what, settings, limits
        self.made.append(self)
        self.is_up = False

    def __enter__(self) -> Told:
        self.is_up = True
        return self

    def __exit__(self, *_: object) -> None:
        self.is_up = False


@pytest.fixture
def project(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setattr(Told, "made", [])
    monkeypatch.setattr(outlast._internal.frontends.api, "cluster", Told)
    return pytester


def run(project: pytest.Pytester, *words: str) -> pytest.RunResult:
    return project.runpytest_inprocess("-p", "outlast.pytest_plugin", "--strict-markers", "-rs", *words)


def asked() -> list[tuple[str, dict[str, Any]]]:
    return [(one.what, one.settings) for one in Told.made]


def test_a_module_shares_one_cluster_that_a_marker_selects(project: pytest.Pytester) -> None:
    project.makepyfile(
        test_default="def test_a(ha_cluster): assert ha_cluster.is_up\ndef test_b(ha_cluster): assert ha_cluster.is_up",
        test_marked="""
            import pytest
            pytestmark = pytest.mark.ha_cluster("patroni", nodes=3, sync="on")
            @pytest.fixture(scope="module")
            def app(ha_cluster): return ha_cluster
            def test_a(app): assert app.settings == {"nodes": 3, "sync": "on"}
            def test_b(ha_cluster, app): assert ha_cluster is app
            @pytest.mark.ha_cluster("streaming")
            def test_c(ha_cluster): assert ha_cluster.what == "streaming"
        """,
    )
    run(project).assert_outcomes(passed=5)
    assert asked() == [("patroni", {}), ("patroni", {"nodes": 3, "sync": "on"}), ("streaming", {})]
    assert not any(one.is_up for one in Told.made)


def test_scope_comes_from_the_marker_or_the_ini_file(project: pytest.Pytester) -> None:
    both = "\ndef test_a(ha_cluster): pass\ndef test_b(ha_cluster): pass\n"
    project.makepyfile(
        test_one="import pytest\npytestmark = pytest.mark.ha_cluster(scope='function')" + both, test_two=both
    )
    run(project, "test_one.py").assert_outcomes(passed=2)
    assert len(Told.made) == 2
    run(project, "-o", "ha_scope=session", "test_two.py").assert_outcomes(passed=2)
    assert len(Told.made) == 3
    refused = run(project, "-o", "ha_scope=weekly", "test_two.py")
    assert "must be one of function, class" in refused.stdout.str() + refused.stderr.str()


def test_indirect_parameters_run_one_test_on_several_systems(project: pytest.Pytester) -> None:
    project.makepyfile(
        """
        import pytest
        @pytest.mark.parametrize("ha_cluster", ["patroni", {"what": "streaming", "nodes": 2}], indirect=True)
        def test_a(ha_cluster): pass
        """
    )
    run(project).assert_outcomes(passed=2)
    assert asked() == [("patroni", {}), ("streaming", {"nodes": 2})]


def test_ini_file_and_command_line_choose_cluster_and_limits(project: pytest.Pytester) -> None:
    project.makeini(
        "[pytest]\nha_cluster = six-node profile=fast\nha_failover_timeout = 45s\nha_lag_limit = 500ms"
    )
    project.makepyfile("def test_a(ha_cluster): pass")
    run(project, "--ha-set", "sync=off").assert_outcomes(passed=1)
    assert asked() == [("six-node", {"profile": "fast", "sync": "off"})]
    assert (Told.made[0].limits.failover_s, Told.made[0].limits.lag_s) == (45.0, 0.5)


def test_hosts_and_ports_select_an_external_cluster(project: pytest.Pytester) -> None:
    project.makeini(
        "[pytest]\nha_hosts = db1 db2\nha_ports = 5432 5433\nha_user = app\nha_passfile = /etc/my pass"
    )
    project.makepyfile("def test_a(ha_cluster): pass")
    result = run(project)
    result.assert_outcomes(passed=1)
    dsn = "host=db1,db2 port=5432,5433 user=app dbname=postgres passfile='/etc/my pass'"
    assert asked() == [("patroni", {"dsn": dsn})]
    result.stdout.fnmatch_lines([f"outlast: using {dsn}"])
    refused = run(project, "-o", "ha_ports=1 2 3")
    assert "one port, or one port for each" in refused.stdout.str() + refused.stderr.str()


def test_slow_and_destructive_select(project: pytest.Pytester) -> None:
    project.makepyfile(
        """
        import pytest
        @pytest.mark.ha_slow
        def test_slow(ha_cluster): pass
        @pytest.mark.ha_destructive
        def test_destructive(ha_cluster): pass
        @pytest.mark.ha_destructive
        def test_without_cluster(): pass
        def test_quick(ha_cluster): pass
        """
    )
    run(project, "-m", "not ha_slow and not ha_destructive").assert_outcomes(passed=1, deselected=3)
    run(project).assert_outcomes(passed=4)
    spared = run(project, "--ha-dsn", "host=db")
    spared.assert_outcomes(passed=3, skipped=1)
    spared.stdout.fnmatch_lines(["*pass --ha-run-destructive to run it"])
    run(project, "--ha-dsn", "host=db", "--ha-run-destructive").assert_outcomes(passed=4)
    run(project, "--ha-dsn", "host=db", "-o", "ha_destructive=true").assert_outcomes(passed=4)


def test_the_former_names_hold_with_a_warning(project: pytest.Pytester) -> None:
    project.makepyfile(
        """
        import pytest
        @pytest.mark.destructive
        def test_destructive(ha_cluster): pass
        """
    )
    spared = run(project, "--ha-dsn", "host=db")
    spared.assert_outcomes(skipped=1)
    spared.stdout.fnmatch_lines(["*the marker destructive is deprecated: use ha_destructive*"])
    allowed = run(project, "--ha-dsn", "host=db", "--run-destructive")
    allowed.assert_outcomes(passed=1)


def test_a_machine_without_labs_skips_with_the_reason_or_fails(
    project: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: Any, **__: Any) -> None:
        raise UnavailableError("the kernel refuses namespaces", hint="run as root")

    monkeypatch.setattr(outlast._internal.frontends.api, "cluster", refuse)
    project.makepyfile("def test_a(ha_cluster): pass\ndef test_b(ha_cluster): pass")
    skipped = run(project)
    skipped.assert_outcomes(skipped=2)
    skipped.stdout.fnmatch_lines(["*the kernel refuses namespaces (run as root)"])
    run(project, "--ha-required").assert_outcomes(errors=2)
    run(project, "-o", "ha_required=true").assert_outcomes(errors=2)


@pytest.mark.parametrize(
    "error", [ClusterError("no node came up"), ConfigError("is no setting", key="nodse")]
)
def test_a_cluster_that_does_not_come_up_is_an_error_never_a_skip(
    project: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def fail(*_: Any, **__: Any) -> None:
        raise error

    monkeypatch.setattr(outlast._internal.frontends.api, "cluster", fail)
    project.makepyfile("def test_a(ha_cluster): pass")
    failed = run(project)
    failed.assert_outcomes(errors=1)
    failed.stdout.fnmatch_lines([f"*cannot start the cluster: {error}*"])


def test_an_unavailable_fault_skips_the_test_with_its_reason(project: pytest.Pytester) -> None:
    project.makepyfile(
        """
        from outlast._internal.base.errors import UnavailableError
        def test_a(ha_cluster): raise UnavailableError("disks=on needs root")
        """
    )
    skipped = run(project)
    skipped.assert_outcomes(skipped=1)
    skipped.stdout.fnmatch_lines(["*disks=on needs root"])
    run(project, "--ha-required").assert_outcomes(failed=1)


@pytest.mark.parametrize(
    ("marker", "said"),
    [
        ("'patroni', scope='weekly'", "must be one of function"),
        ("'patroni', 3, 4", "invalid ha_cluster marker"),
    ],
)
def test_an_invalid_marker_is_reported_with_its_test(
    project: pytest.Pytester, marker: str, said: str
) -> None:
    project.makepyfile(f"import pytest\n@pytest.mark.ha_cluster({marker})\ndef test_a(ha_cluster): pass")
    result = run(project)
    assert said in result.stdout.str() + result.stderr.str()
    assert "test_a" in result.stdout.str() + result.stderr.str()
    assert not Told.made


def test_loading_the_plugin_imports_almost_nothing_of_outlast() -> None:
    """Every pytest run in the environment pays for these imports: the plugin's module and the top-level package."""
    program = (
        "import pytest, sys; before = set(sys.modules); import outlast.pytest_plugin; "
        "print(*sorted(name for name in set(sys.modules) - before if not name.startswith('_')))"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout.split() == [
        "outlast",
        "outlast._internal",
        "outlast._internal.frontends",
        "outlast._internal.frontends.pytest_plugin",
        "outlast._internal.plugins",
        "outlast.moved",
        "outlast.pytest_plugin",
    ]


@pytest.mark.parametrize("dsn", ["host=127.0.0.1 password='hunter 2'", "postgresql://app:hunter2@127.0.0.1"])
def test_the_header_hides_the_password_of_a_dsn(project: pytest.Pytester, dsn: str) -> None:
    printed = run(project, f"--ha-dsn={dsn}").stdout.str()
    assert "127.0.0.1" in printed
    assert "hunter" not in printed


def test_the_saved_logs_of_a_failed_test_hide_secrets(tmp_path: Path) -> None:
    log = tmp_path / "server.log"
    log.write_text("login with Xy7-generated failed\n")
    cluster = Mock(injected=[], recordings=[])
    cluster.spec = cluster.running.spec = ClusterSpec(system="streaming")
    cluster.running.credentials.passwords = {"app": "Xy7-generated"}
    cluster.running.script_secrets.return_value = []
    cluster.logs.return_value = {"n1": {"server": log}}
    cluster.view.side_effect = ClusterError("down")
    keep(cluster, "test", tmp_path, 0, 0)
    (saved,) = tmp_path.glob("*/n1-server.log")
    assert saved.read_text() == "login with REDACTED failed\n"


def test_a_lab_and_hosts_are_refused_together_unless_an_option_chooses(project: pytest.Pytester) -> None:
    project.makeini("[pytest]\nha_hosts = db1\nha_lab = mine")
    project.makepyfile("def test_a(ha_cluster): pass")
    refused = run(project)
    assert "ha_lab and ha_hosts" in refused.stdout.str() + refused.stderr.str()
    assert asked() == []
    run(project, "--ha-dsn", "host=db2").assert_outcomes(passed=1)
