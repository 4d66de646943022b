"""`image-processor failed`."""
