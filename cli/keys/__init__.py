"""`image-processor keys`."""
