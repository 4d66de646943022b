"""Archives: many originals in one download."""
