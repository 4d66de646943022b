"""`image-processor hide`: replaces an image with a redacted picture, and trashes the image."""
