"""Archives: many originals in one ZIP."""
