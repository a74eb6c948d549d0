"""Reviews the user's configuration files without running anything, and corrects errors that have an automatic fix."""

from outlast._internal.review.files.corrections import corrected_files
from outlast._internal.review.files.findings import review_clusters, review_files, review_found

__all__ = ["corrected_files", "review_clusters", "review_files", "review_found"]
