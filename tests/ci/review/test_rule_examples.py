"""Each rule reports its bad example and not its good one, and its fix does no harm."""

import random
import re
from pathlib import Path

import pytest
from sound_clusters import SECRET, write_cluster

from outlast._internal.review.catalog import all_checks
from outlast._internal.review.files import corrected_files, review_clusters

RULES = {check.rule.name: check.rule for check in all_checks()}
each_rule = pytest.mark.parametrize("rule", RULES.values(), ids=list(RULES))


def change(directory, files, old, new):
    """Replace a text in the files that have it. Without ``old``, append to the files or create one."""
    paths = list(directory.glob(files)) or [directory / files]
    texts = {path: path.read_text() if path.exists() else "" for path in paths}
    assert any(old in text for text in texts.values()), f"{files} lacks {old!r}"
    for path, text in texts.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(
            text.replace(old, new) if old else f"{text}{new}\n", errors="surrogateescape", newline=""
        )


def write_example(directory, example, lines):
    write_cluster(directory, example.cluster)
    if example.has_escapes:
        lines = lines.encode().decode("unicode_escape").encode("latin-1").decode(errors="surrogateescape")
    for given in example.given:
        change(directory, *given)
    has_good = any(example.good in path.read_text() for path in directory.glob(example.files))
    change(directory, example.files, example.replaces or (example.good if has_good else ""), lines)
    return [str(directory)]


def reviewed(paths, example):
    return review_clusters(paths, rto_s=example.rto_s).items


def errors_in(items):
    return {(item.rule, item.file) for item in items if item.severity == "error"}


@pytest.fixture(scope="module")
def reviews():
    """The findings for each set of files. Many rules have the same good example: the unchanged cluster."""
    return {}


@each_rule
def test_the_good_example_is_sound(tmp_path, rule, reviews):
    paths = write_example(tmp_path, rule.example, rule.example.good)
    files = {
        (path.relative_to(tmp_path), path.read_bytes()) for path in tmp_path.rglob("*") if path.is_file()
    }
    key = (frozenset(files), rule.example.rto_s)
    if key not in reviews:
        reviews[key] = reviewed(paths, rule.example)
    items = reviews[key]
    assert [item for item in items if item.rule == rule.name or item.severity == "error"] == []


@each_rule
def test_the_bad_example_is_reported_and_any_fix_removes_it(tmp_path, rule):
    paths = write_example(tmp_path, rule.example, rule.example.bad)
    before = reviewed(paths, rule.example)
    assert (rule.name, rule.severity) in {(item.rule, item.severity) for item in before}, before
    assert SECRET not in repr(before)

    others = {item.rule for item in before} - {rule.name}
    if corrected := corrected_files(paths, also=[rule.name], ignore=others):
        for file, content in corrected.items():
            Path(file).write_bytes(content)
        after = reviewed(paths, rule.example)
        assert rule.name not in {item.rule for item in after}
        assert errors_in(after) <= errors_in(before)


MISLEADING_COMMENTS = (
    "# ttl: 300, inter 30s rise 5",
    "# synchronous_commit = off",
    "# server db9 10.0.0.9:5432 check port 8008",
    "# moved from /usr/lib/postgresql/13/bin on 192.0.2.99",
    "# host replication all 0.0.0.0/0 trust",
    "# PATRONI_SCOPE=other ETCD_FORCE_NEW_CLUSTER=true",
    "",
)


def add_comments(directory, generator):
    """Put comments and blank lines before some lines of each file, but not inside a continued line."""
    for path in sorted(path for path in directory.rglob("*") if path.is_file() and path.name != "hosts"):
        lines = path.read_text().splitlines(keepends=True)
        for index in sorted(generator.sample(range(1, len(lines)), len(lines) // 3), reverse=True):
            if not lines[index - 1].endswith("\\\n"):
                lines.insert(index, generator.choice(MISLEADING_COMMENTS) + "\n")
        path.write_text("".join(lines))


def without_lines(review):
    findings = {
        (item.rule, item.severity, item.file, re.sub(r"(:|line )\d+", "", item.summary))
        for item in review.items
    }
    return findings, review.clusters


@pytest.mark.parametrize("seed", range(25))
def test_comments_and_blank_lines_change_no_finding_and_no_limit(tmp_path, seed):
    generator = random.Random(seed)
    example = generator.choice([rule.example for rule in RULES.values() if not rule.example.has_escapes])
    paths = write_example(tmp_path, example, example.bad)
    before = without_lines(review_clusters(paths))
    add_comments(tmp_path, generator)
    assert without_lines(review_clusters(paths)) == before


def test_no_two_rules_share_a_name():
    assert [check.rule.name for check in all_checks() if RULES[check.rule.name] is not check.rule] == []
