"""`image-processor jobs`."""
