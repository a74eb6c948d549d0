"""The user's secrets reach no cluster file, error, stored run or report."""

import json

import pytest
from program import outlast, outlast_in_process
from sound_files import PATRONI, edited, write

pytestmark = pytest.mark.lab

CANARY = "Canary7"
NAMED = {
    "shop.dsn": f"host=reports password={CANARY}a user=r",
    "shop.queue": f"amqp://shop:{CANARY}b@queue/jobs",
    "shop.apikey": f"{CANARY}c",
    "shop.jwt_secret": f"{CANARY} d",
    "shop.feed": f"https://feed.invalid/?access_token={CANARY}e",
}
UNNAMED = {"shop.alerts": f"https://chat.invalid/{CANARY}", "shop.payments": CANARY * 3}


def test_an_import_leaves_secrets_out_and_keeps_other_settings(tmp_path):
    lines = [f"{name}: {value}" for name, value in (NAMED | UNNAMED | {"shop.region": "north"}).items()]
    files = edited(PATRONI, "log_directory: /var/log/postgresql", "\n    ".join(lines))
    directory = write(tmp_path, edited(files, "clonefrom: true", "\n  ".join(lines)))
    done = outlast_in_process("import", "-v", "--json", directory)
    assert CANARY not in done.out + done.err
    assert done.json["cluster"]["postgresql"]["parameters"]["shop.region"] == "north"
    assert done.json["cluster"]["nodes"][0]["tags"] == {"shop.region": "north"}
    assert not any(one["decisive"] for one in done.json["differences"])


@pytest.mark.parametrize("value", ["*%s", "!%s", "!%s!x", "@%s", '"%s', "%s: x", "[%s]", "|%s", '"%s\\nx"'])
@pytest.mark.parametrize("command", ["import", "validate"])
def test_an_error_does_not_quote_a_password(tmp_path, command, value):
    file = tmp_path / "cluster.yml"
    file.write_text(f"environment:\n  PGPASSWORD: {value % CANARY}\n")
    done = outlast_in_process("-v", command, str(file))
    assert done.code == 64 and "cluster.yml" in done.err and CANARY not in done.err


@pytest.mark.parametrize("typo", ["password %s", "password:%s", "password: a,%s", "password: {%s}"])
def test_a_password_that_a_typo_turns_into_a_key_is_not_printed(tmp_path, typo):
    files = edited(PATRONI, "restapi:\n", f"restapi:\n  authentication: {{username: a, {typo % CANARY}}}\n")
    done = outlast_in_process("import", "-v", "--json", write(tmp_path, files))
    assert done.code == 0 and CANARY not in done.out + done.err


def test_show_and_export_hide_secrets(tmp_path):
    cluster, drill = {"postgresql": {"parameters": NAMED}}, tmp_path / "drill.json"
    workload = {"command": {"argv": ["curl", "--password", CANARY, "-u", f"me:{CANARY}"]}}
    drill.write_text(json.dumps({"duration": 3, "cluster": cluster, "workload": workload}))
    (tmp_path / "cluster.json").write_text(json.dumps(cluster))
    for command in (["show", str(drill)], ["export", "config", str(tmp_path / "cluster.json")]):
        done = outlast_in_process(*command, "--json")
        assert "amqp://shop:REDACTED@queue" in done.out and CANARY not in done.out


def test_a_run_uses_the_secrets_and_stores_none(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "out"))
    cluster, drill, page = tmp_path / "cluster.json", tmp_path / "drill.yaml", tmp_path / "out/report.html"
    parameters = NAMED | {
        "archive_mode": "on",
        "archive_timeout": 1,
        "archive_command": f"TOKEN={CANARY}f false",
    }
    cluster.write_text(json.dumps({"nodes": 1, "postgresql": {"parameters": parameters}}))
    drill.write_text("duration: 3s\nworkload: {append: {rate: 10/s}}\n")
    done = outlast(
        "drill", str(drill), "--system", str(cluster), "--set", f"environment.API_TOKEN={CANARY}g", "--json"
    )
    assert done.json["acked"] > 0 and CANARY not in done.out + done.err
    outlast_in_process("report", "last", "--html", str(page))
    stored = {path.name: path.read_bytes() for path in (tmp_path / "out").rglob("*") if path.is_file()}
    assert [name for name, content in stored.items() if CANARY.encode() in content] == []
    assert b"amqp://shop:REDACTED@queue" in stored["report.html"]
    assert any(b"archive command was: TOKEN=REDACTED" in content for content in stored.values())
