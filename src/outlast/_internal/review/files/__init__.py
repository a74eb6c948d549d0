"""Reviews the user's configuration files without running anything, and corrects errors that have an automatic fix."""

from outlast.plugins._stack.review.corrections import corrected_files
from outlast.plugins._stack.review.findings import review_clusters, review_files, review_found

__all__ = ["corrected_files", "review_clusters", "review_files", "review_found"]
