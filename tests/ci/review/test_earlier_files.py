"""``--from``: where the earlier files come from, and where the option is refused."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from program import outlast_in_process
from sound_clusters import write_cluster

import outlast
from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.resuming.inputs import name_subject
from outlast._internal.assess.sources import earlier_files
from outlast._internal.assess.sources.revisions import selection
from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.assess import change_review
from outlast._internal.results.history.rollout import Rollout


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    git("init", "--quiet", "--initial-branch=main")


@pytest.fixture
def planned(monkeypatch):
    """Replace the plan of a change with one that a test can choose, and record the earlier paths."""
    state = {"rollout": Rollout()}

    def plan(old_paths, *_others):
        state["old"] = old_paths
        return state["rollout"]

    monkeypatch.setattr(change_review, "plan_rollout", plan)
    write_cluster(Path("shop"), "patroni")
    commit()
    return state


def git(*words):
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    subprocess.run(["git", *identity, *words], check=True, capture_output=True)


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def commit(files=None):
    write(files or {})
    git("add", "--all")
    git("commit", "--quiet", "--allow-empty", "--message=change")


def earlier(*sources, from_="main", **options):
    messages = []
    arguments = AssessArguments(sources=sources, seed=1, from_=from_, **options)
    return [Path(path) for path in earlier_files.earlier_sources(arguments, messages.append)], "\n".join(
        messages
    )


def review(*words):
    return outlast_in_process("assess", *words, "--review-only")


def test_a_revision_gives_only_the_named_paths_in_a_private_directory(monkeypatch):
    commit({"db/prod/a.conf": "old", "db/run.sh": "true", "db/other": "x"})
    Path("db/run.sh").chmod(0o755)
    commit()
    write({"db/prod/a.conf": "new"})
    Path("db/run.sh").chmod(0o644)
    monkeypatch.chdir("db")
    (directory, script), messages = earlier("prod", "run.sh")
    assert (directory / "a.conf").read_text() == "old"
    assert os.access(script, os.X_OK)
    assert not script.with_name("other").exists()
    assert script.parents[2].stat().st_mode & 0o077 == 0
    assert f"are in {script.parents[1]}" in messages
    assert earlier("prod", "run.sh")[0] == [directory, script]


@pytest.mark.parametrize("is_absolute", [False, True])
def test_a_link_leads_where_it_did_in_the_revision(is_absolute):
    write({"v1/site/a.conf": "old", "v2/site/a.conf": "new", "shared/b.conf": "old"})
    Path("v1/site/b.conf").symlink_to(
        Path("shared/b.conf").absolute() if is_absolute else "../../shared/b.conf"
    )
    Path("v1/site/loop").symlink_to("loop/deeper")
    Path("prod").symlink_to("v1")
    commit()
    write({"shared/b.conf": "new"})
    Path("prod").unlink()
    Path("prod").symlink_to("v2")
    (site,), _ = earlier("prod/site")
    assert [(site / name).read_text() for name in ("a.conf", "b.conf")] == ["old", "old"]


def test_a_compose_file_brings_what_it_mounts():
    compose = "services:\n  db:\n    volumes: [./a.yml:/a.yml, ../etc/b.cfg:/b.cfg]\n"
    commit({"db/compose.yml": compose, "db/a.yml": "a", "etc/b.cfg": "b"})
    (file,), _ = earlier("db/compose.yml")
    assert [(file.parent / name).read_text() for name in ("a.yml", "../etc/b.cfg")] == ["a", "b"]


def test_ignored_files_are_todays_and_are_named():
    commit({".gitignore": ".pgpass\n", "prod/a.conf": "old", "prod/.pgpass": "secret"})
    write({"prod/added.conf": "new"})
    (directory,), messages = earlier("prod")
    assert sorted(path.name for path in directory.iterdir()) == [".pgpass", "a.conf"]
    assert "git does not track prod/.pgpass" in messages


def test_an_ignored_source_has_no_revision():
    commit({".gitignore": "prod\n", "prod/a.conf": "new"})
    with pytest.raises(ConfigError, match="the revision main has no prod"):
        earlier("prod")


def test_a_submodule_has_its_earlier_commit(monkeypatch):
    git("init", "--quiet", "prod/roles")
    with monkeypatch.context() as inside:
        inside.chdir("prod/roles")
        commit({"a.yml": "old"})
    commit()
    write({"prod/roles/a.yml": "new"})
    (directory,), _ = earlier("prod")
    assert (directory / "roles/a.yml").read_text() == "old"


def test_no_filter_or_monitor_runs():
    commit({".gitattributes": "* filter=mark\n", "prod/a.conf": "old"})
    git("config", "filter.mark.smudge", "touch ran; cat")
    git("config", "core.fsmonitor", "touch ran; true")
    (directory,), _ = earlier("prod")
    assert (directory / "a.conf").read_text() == "old"
    assert not Path("ran").exists()


def test_a_cluster_file_gives_the_files_that_it_listed():
    commit({"cluster.yaml": "files: one\n", "one/a.conf": "old"})
    write({"cluster.yaml": "files: two\n", "two/a.conf": "new"})
    (directory,), _ = earlier("cluster.yaml")
    assert (directory / "a.conf").read_text() == "old"
    assert earlier("one", from_="cluster.yaml")[0] == [Path("two")]


def test_a_path_wins_over_a_revision():
    commit({"prod/a.conf": "new", "main/a.conf": "old"})
    paths, messages = earlier("prod")
    assert paths == [Path("main")]
    assert "both a path and a git revision" in messages


@pytest.mark.parametrize("name", ["--all", "^main", "main..main", "main:prod", "unknown"])
def test_what_names_no_commit_is_refused(name):
    commit({"prod/a.conf": "old"})
    with pytest.raises(ConfigError, match="is neither a path nor a git revision"):
        earlier("prod", from_=name)


def test_a_shallow_clone_gets_a_hint():
    commit({"prod/a.conf": "old"})
    commit()
    git("clone", "--quiet", "--depth=1", Path.cwd().as_uri(), "../shallow")
    with pytest.raises(ConfigError) as refusal:
        earlier("../shallow/prod", from_="HEAD~1")
    assert "fetch-depth: 0" in refusal.value.hint


def test_a_large_revision_is_refused(monkeypatch):
    commit({"prod/a.conf": "12345"})
    monkeypatch.setattr(selection, "BYTES_MAX", 4)
    with pytest.raises(ConfigError, match="can have at most"):
        earlier("prod")


@pytest.mark.parametrize("from_", ["main", "../old", "../old/plays/site.yml"])
def test_an_earlier_playbook_has_its_own_inventory_and_variables(from_, monkeypatch):
    commit({"plays/site.yml": "- hosts: all\n", "inventory": "old", "vars.yml": "old", "ansible.cfg": "old"})
    shutil.copytree(".", "../old")
    write({"inventory": "new", "vars.yml": "new", "ansible.cfg": "new"})
    playbooks = []
    monkeypatch.setattr(
        earlier_files, "render_into_cache", lambda playbook, *_: playbooks.append(playbook) or ""
    )
    earlier("plays/site.yml", from_=from_, inventory=("inventory",), extra_vars=("@vars.yml",))
    (playbook,) = playbooks
    files = [*playbook.inventories, *playbook.variable_files, playbook.directory / "ansible.cfg"]
    assert [Path(file).read_text() for file in files] == ["old"] * 3


def test_an_untracked_inventory_stands_beside_the_earlier_variables(monkeypatch):
    commit({"site.yml": "- hosts: all\n", "prod/group_vars/all.yml": "old"})
    write({"prod/hosts": "generated", "prod/group_vars/all.yml": "new"})
    monkeypatch.setattr(earlier_files, "render_into_cache", lambda playbook, *_: playbook.inventories[0])
    (inventory,), messages = earlier("site.yml", inventory=("prod/hosts",))
    assert (inventory.parent / "group_vars/all.yml").read_text() == "old"
    assert "git does not track prod/hosts" in messages


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["patroni"], "the preset patroni has no files"),
        (["shop", "--translate"], "cannot be combined with --translate"),
        (["shop", "--nodes", "5"], "cannot be combined with --nodes"),
        (["shop", "--set", "sync=on"], "cannot be combined with --set sync"),
        (["shop", "--in-place"], "cannot be combined with --in-place"),
        (["shop", "--kubernetes", "test"], "cannot be combined with --kubernetes"),
        (["--compose", "compose.yml"], "cannot be combined with --compose"),
        (["shop", "--", "sleep", "1"], "cannot be combined with a program"),
        (["-", "--review-only"], "cannot be combined with standard input"),
        (["described.yaml"], "the cluster file described.yaml lists no files"),
        (["operator.yaml"], "cannot be used with Kubernetes manifests"),
        (["shop"], "shop has no configuration of Patroni"),
        (["shop", "--from", ""], "is empty"),
    ],
)
def test_from_is_refused_where_it_cannot_run(words, message):
    manifest = "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: shop}\nspec: {numberOfInstances: 3}\n"
    write({"shop/a.conf": "", "described.yaml": "system: patroni\n", "operator.yaml": manifest})
    done = outlast_in_process("assess", "--from", "shop", *words)
    assert done.code == 64
    assert f"--from: {message}" in " ".join(done.err.split())


def test_the_rehearsal_cannot_be_selected_without_from():
    assert "requires --from" in outlast_in_process("assess", "patroni", "--only", "rollout").err


def test_the_python_api_takes_from():
    with pytest.raises(ConfigError, match="the preset patroni has no files"):
        outlast.assess("patroni", from_=Path("old"))


@pytest.mark.parametrize(
    ("rollout", "code"), [(Rollout(), 0), (Rollout(obstacle="No."), 1), (Rollout(not_rehearsed="No."), 2)]
)
def test_a_review_exits_by_the_plan_of_the_change(planned, rollout, code):
    planned["rollout"] = rollout
    done = review("shop", "--from", "main", "--json", "--sarif", "log.sarif")
    assert (done.code, done.json["rollout"]["source"]) == (code, "main")
    assert (done.json["changes"], done.json["runbook"]) == ([], [])
    assert ('"ruleId": "rollout"' in Path("log.sarif").read_text()) == bool(rollout.obstacle)


def test_the_next_command_keeps_from(planned):
    assert "outlast assess ./shop --from main --dry-run" in review("shop", "--from", "main").out


def test_a_path_in_outlast_yaml_is_relative_to_that_file(planned):
    write({"ci/outlast.yaml": "sources: ../shop\nfrom: old\n"})
    write_cluster(Path("ci/old"), "patroni")
    assert review("ci/outlast.yaml").code == 0
    assert planned["old"] == ("ci/old",)


def test_a_revision_in_outlast_yaml_is_not_taken_for_a_path_elsewhere(planned):
    write({"ci/outlast.yaml": "sources: ../shop\nfrom: main\n", "main/a.conf": ""})
    assert review("ci/outlast.yaml").code == 0
    assert "/revisions/" in planned["old"][0]


def test_other_earlier_files_are_another_subject():
    commit({"prod/a.conf": "old", "old/a.conf": "old"})
    commit()
    subjects = [
        name_subject(AssessArguments(sources=("prod",), seed=1, from_=name))
        for name in (None, "old", "HEAD~1", "HEAD", "main")
    ]
    assert len(set(subjects)) == 4
    assert subjects[-1] == subjects[-2]


@pytest.mark.parametrize(
    ("drill", "hint"),
    [("minor-upgrade", "outlast assess NEW --from OLD"), ("major-upgrade", "only on a preset")],
)
def test_an_upgrade_drill_on_own_files_names_the_rehearsal(drill, hint):
    write_cluster(Path("shop"), "by host")
    done = outlast_in_process("drill", drill, "--system", "shop")
    assert done.code == 64
    assert hint in " ".join(done.err.split())
    assert "profile" not in done.err


@pytest.mark.parametrize("drill", ["archive-gap", "dns-down"])
def test_a_built_in_drills_own_settings_are_not_blamed_on_the_user(drill):
    write_cluster(Path("shop"), "by host")
    done = outlast_in_process("drill", drill, "--system", "shop")
    assert f"the built-in drill {drill} configures its own cluster" in done.err
