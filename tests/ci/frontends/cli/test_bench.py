"""Benchmarks are available only in a checkout."""

from __future__ import annotations

import ast
import importlib
import inspect
from pathlib import Path

import pytest

from outlast._internal.frontends.cli.main import run
from outlast._internal.frontends.cli.tools import bench


def test_without_a_checkout_a_bench_is_refused_with_a_hint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(bench, "CHECKOUT", tmp_path)
    assert run(["bench", "idle"]) == 64
    assert "not included in the installed package" in capsys.readouterr().err


@pytest.mark.parametrize("name", bench.BENCHES)
def test_every_bench_has_cases(name: str) -> None:
    assert callable(importlib.import_module(f"benchmarks.{name.replace('-', '_')}").cases)


@pytest.mark.parametrize("name", bench.BENCHES)
def test_a_bench_calls_outlast_with_arguments_that_it_takes(name: str) -> None:
    """Benches take too long to run in a test, so nothing else notices a signature that has changed."""
    module = importlib.import_module(f"benchmarks.{name.replace('-', '_')}")
    wrong = []
    for call in ast.walk(ast.parse(inspect.getsource(module))):
        if not isinstance(call, ast.Call) or not isinstance(call.func, ast.Name):
            continue
        called, keywords = vars(module).get(call.func.id), [word.arg or "" for word in call.keywords]
        is_spread = "" in keywords or any(isinstance(argument, ast.Starred) for argument in call.args)
        is_ours = getattr(called, "__module__", "").startswith("outlast.")
        if not is_ours or is_spread or (isinstance(called, type) and issubclass(called, Exception)):
            continue
        if hasattr(called, "__pydantic_fields__"):  # its signature has the keys of files, not its fields
            continue
        try:
            inspect.signature(called).bind(*call.args, **dict.fromkeys(keywords))
        except TypeError as error:
            wrong.append(f"line {call.lineno}: {call.func.id}: {error}")
    assert wrong == []


def test_without_java_the_comparison_reports_that_it_skipped_kafka(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    assert run(["bench", "raftlog-kafka"]) == 0
    assert "skipped Kafka. Kafka needs Java and Maven; not found: java, mvn" in capsys.readouterr().err
