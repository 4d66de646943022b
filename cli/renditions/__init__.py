"""`image-processor renditions`."""
