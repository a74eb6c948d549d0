"""A .env file that names a database is pointed out."""

import os

from program import outlast_in_process

from outlast._internal.postgres.application.env_files import warnings_in


def test_an_assessment_names_the_line_but_not_the_value(tmp_path, monkeypatch):
    (tmp_path / ".env").write_text("DEBUG=1\nexport DATABASE_URL='postgresql://me:hunter2@/notes'\n")
    monkeypatch.chdir(tmp_path)
    done = outlast_in_process("assess", "--dry-run", "--", "sleep", "1")
    assert ".env:2 sets DATABASE_URL" in done.err
    assert "hunter2" not in done.out + done.err


def test_comments_templates_directories_and_pipes_are_ignored(tmp_path):
    (tmp_path / ".env").mkdir()
    os.mkfifo(tmp_path / ".env.secrets")
    (tmp_path / ".env.example").write_text("DATABASE_URL=x\n")
    (tmp_path / ".env.local").write_bytes(b"# DATABASE_URL=x\nOLD_DATABASE_URL=\xff\n")
    assert not list(warnings_in(tmp_path))
