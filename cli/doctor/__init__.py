"""`image-processor doctor`."""
