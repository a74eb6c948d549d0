"""The secrets of a project's .env files are hidden, whether or not the program is given them."""

import pytest

from outlast._internal.base.secrets import redacted_log
from outlast._internal.postgres.application.env_secrets import secrets_of_env_files
from outlast._internal.postgres.application.settings import ProgramSettings


def logged(project, files, printed, **settings):
    for name, text in files.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text)
    settings = ProgramSettings(**{"argv": ["python", "shop.py"], "directory": str(project), **settings})
    return redacted_log(f"got {printed} here", secrets_of_env_files(settings))


@pytest.mark.parametrize(
    ("text", "printed"),
    [
        ("PGPASSWORD=Canary-81x", "Canary-81x"),
        ("PGPASSWORD=swordfish", "swordfish"),
        ("PGPASSWORD=Canary-81x\nPGPASSWORD=other", "Canary-81x"),
        ("DATABASE_URL=postgres://me:Canary%4081x@db/shop", "Canary@81x"),
        ("PART=fish\nPGPASSWORD=sword${PART}", "swordfish"),
        (r"PGPASSWORD='Ann\'s canary'", "Ann's canary"),
        ("PGPASSWORD=canary81#x", "canary81"),
        ("PGPASSWORD=`canary81`", "canary81"),
        ('A="open\nPGPASSWORD: canary81\nB="x', "canary81"),
        ("MAIL=Tr0ub4dor&3", "Tr0ub4dor&3"),
        ('SIGNING_KEY="first-canary\nsecond-canary"', "second-canary"),
    ],
)
def test_a_secret_is_hidden_when_it_is_printed_without_its_name(tmp_path, text, printed):
    assert logged(tmp_path, {"settings": text}, printed, env_file=["settings"]) == "got REDACTED here"


@pytest.mark.parametrize(
    "name", [".env", ".env.production", "prod.env", "../.env", "src/shop/.env", ".envs/.local/.postgres"]
)
def test_a_file_that_the_program_may_load_by_itself_counts_too(tmp_path, name):
    (tmp_path / "shop").mkdir()
    assert logged(tmp_path / "shop", {name: "API_TOKEN=Canary-81x"}, "Canary-81x") == "got REDACTED here"


@pytest.mark.parametrize("command", ["node --env-file=live app.js", "set -a; . ./live; ./app"])
def test_a_file_that_a_command_loads_counts_too(tmp_path, command):
    files = {"live": "API_TOKEN=Canary-81x"}
    assert logged(tmp_path, files, "Canary-81x", argv=["sh", "-c", command]) == "got REDACTED here"


def test_ordinary_values_and_passwords_that_are_everyday_names_stay_readable(tmp_path):
    text = "PGUSER=ann\nPGPASSWORD=ann\nDB_PASSWORD=postgres\nAPI_TOKEN=shop\nPGHOST=db1.example.com\nPORT=8000\n"
    printed = "ann postgres shop.py db1.example.com 8000"
    assert logged(tmp_path, {".env": text}, printed) == f"got {printed} here"
