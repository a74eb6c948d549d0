"""The released name of ``outlast.config``, for its documented module."""
