"""A lab starts from a copy only if that is complete."""

from outlast._internal.lab.interfaces.start_copy import StartCopy


def _save(copy, name, content):
    source = copy.path.with_name(name)
    source.write_bytes(content)
    copy.save(source)


def _load(copy):
    directory = copy.path.with_name("lab")
    directory.mkdir(exist_ok=True)
    if not copy.load(directory):
        return None
    (file,) = directory.iterdir()
    return file.name, file.read_bytes()


def test_the_first_copy_is_kept(tmp_path):
    copy = StartCopy(tmp_path / "copy")
    copy.path.touch()
    assert _load(copy) is None
    _save(copy, "first.tar", b"one")
    _save(copy, "second.tar", b"two")
    assert _load(copy) == ("first.tar", b"one")


def test_a_copy_whose_writer_was_killed_is_replaced(tmp_path):
    copy = StartCopy(tmp_path / "copy")
    copy.path.write_bytes(bytes(256) + b"half of an archive")
    assert _load(copy) is None
    _save(copy, "whole.tar", b"all")
    assert _load(copy) == ("whole.tar", b"all")
