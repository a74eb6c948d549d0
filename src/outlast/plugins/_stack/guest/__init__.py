"""What runs on a sealed host. These modules start once for each boot, so they import little."""
