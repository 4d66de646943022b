"""Changes, trashes and deletes stored images."""
