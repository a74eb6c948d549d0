"""A written file holds long strings, such as the patch of a fix, unchanged."""

from outlast._internal.base.config.document import read_document
from outlast._internal.base.config.writing import yaml_text


def test_a_long_patch_with_tabs_is_read_back_unchanged(tmp_path):
    document = {
        f"file{width}": "x" * width + "-host\tall\t\tshop \t\ttrust\n" * 20 for width in range(0, 30, 3)
    }
    (file := tmp_path / "drill.yaml").write_text(yaml_text(document))
    assert read_document(file).data == document
