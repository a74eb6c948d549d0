"""A lab starts from a copy only if that is complete."""

from outlast._internal.lab.interfaces.start_copy import StartCopy


def test_the_first_copy_is_kept(tmp_path):
    copy = StartCopy(tmp_path / "copy")
    copy.path.touch()
    assert copy.load() is None
    copy.save("first.tar", b"one")
    copy.save("second.tar", b"two")
    assert copy.load() == ("first.tar", b"one")


def test_a_copy_whose_writer_was_killed_is_replaced(tmp_path):
    copy = StartCopy(tmp_path / "copy")
    copy.path.write_bytes(bytes(256) + b"half of an archive")
    assert copy.load() is None
    copy.save("whole.tar", b"all")
    assert copy.load() == ("whole.tar", b"all")
