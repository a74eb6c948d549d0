"""sh, envsubst and sed judge the files that Outlast expects a container's startup script to render."""

import os
import subprocess

import pytest
from offline import write_files
from skips import needs

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.compose.compose_files import load_project
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.rendering import StartupRenderer

pytestmark = needs("envsubst")

COMPOSE = "services:\n  db: {image: patroni, entrypoint: /start.sh, volumes: ['./start.sh:/start.sh']}\n"
VARIABLES = {"HOSTNAME": "db", "NODE": "a", "ZONE": "east", "EMPTY": "", "SECRET": "x&y"}
TEMPLATE = "name: ${NODE}\nhost: $NODE.$ZONE\npassword: '@WORD@ @WORD@'\n"


def predicted_and_real(directory, script):
    files = {
        "compose.yaml": COMPOSE,
        "start.sh": f"#!/bin/sh\n{script}\nexec patroni /p.yml\n",
        "p.tpl": TEMPLATE,
    }
    write_files(directory, files)
    project = load_project([Source.read(str(directory / "compose.yaml"))])
    ((name, service),) = project.model["services"].items()
    renderer = StartupRenderer(Container(name, service, project), VARIABLES, "10.0.0.1")
    documents = [text.lstrip("\n") for _, text in renderer.documents()]
    variables = VARIABLES | {"PATH": os.environ["PATH"]}
    subprocess.run(["sh", "-ec", script], cwd=directory, env=variables, timeout=20, check=True)
    return documents[0] if documents else renderer.template("/p.tpl", TEMPLATE), (
        directory / "p.yml"
    ).read_text()


@pytest.mark.parametrize(
    "script",
    [
        "envsubst < p.tpl > p.yml",
        "cat p.tpl | envsubst '$ZONE' > p.yml",
        "ZONE=west\nenvsubst < p.tpl > p.yml",
        'sed "s/@WORD@/$NODE/g" p.tpl > p.yml',
        "cp p.tpl p.yml\nsed -i -e \"s|@WORD@|${OTHER:-b}|g\" -e 's/$ZONE/$NODE-1/' p.yml",
        'cat > p.yml <<EOF\nname: "$NODE"\nttl: ${EMPTY:-30}${EMPTY-1}\nEOF',
        "cat > p.yml <<'EOF'\nname: $NODE\nEOF",
        "cat > p.yml <<EOF\npassword: a\\$NODE\\\\b\nname: \\\\$NODE\nEOF",
    ],
)
def test_the_predicted_file_is_the_one_that_the_script_writes(tmp_path, script):
    predicted, real = predicted_and_real(tmp_path, script)
    assert predicted == real


@pytest.mark.parametrize(
    "script", ['sed "s/@WORD@/$SECRET/" p.tpl > p.yml', "sed 's/@W.*@/b/' p.tpl > p.yml"]
)
def test_a_substitution_that_is_not_literal_is_left_undone(tmp_path, script):
    predicted, real = predicted_and_real(tmp_path, script)
    assert predicted == TEMPLATE != real
