"""`image-processor check-urls`."""
