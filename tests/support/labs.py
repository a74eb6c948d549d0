"""A lab that several tests share."""

from outlast.contract.labs import ODD_FOLDER, SharedLab, lab_up

__all__ = ["ODD_FOLDER", "SharedLab", "lab_up"]
